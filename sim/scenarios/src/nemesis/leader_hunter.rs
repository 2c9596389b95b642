//! Leader hunter: the leader fails within two round trips of a critical event: its election, a new
//! command, a commit, a reply, or the start of a snapshot transfer.
//!
//! Targets promises that the leader makes to followers or clients before the data is durable.

use super::{AFTER_ELECTION, BEFORE_TIMEOUT, NOW, NemesisSteps, TWO_ROUND_TRIPS, crash, it};
use crate::feature::Feature;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, TriggerEvent};

pub(super) const NEMESIS: Feature = Feature {
    name: "leader-hunter",
    about: "the leader crashes, is cut off, or is paused within two round trips of a critical event",
    install: |builder, plan, _| {
        let events = [
            TriggerEvent::Elected,
            TriggerEvent::Appended,
            TriggerEvent::Committed,
            TriggerEvent::Answered,
            TriggerEvent::SnapshotSent,
        ];
        let event = *builder.rng.pick(&events);
        let after = *builder.rng.pick(&[
            NOW,
            TWO_ROUND_TRIPS,
            DurationRange::of(SimDuration::ZERO, SimDuration::millis(2)),
        ]);
        let (strike, undo) = match builder.rng.below(4) {
            0 => (crash(it(), false), Action::Restart(it())),
            1 => (crash(it(), true), Action::Restart(it())),
            2 => (Action::DisconnectFromServers(it()), Action::Connect(it())),
            _ => (Action::Pause(it()), Action::Resume(it())),
        };
        let back = *builder.rng.pick(&[BEFORE_TIMEOUT, AFTER_ELECTION, AFTER_ELECTION]);
        // Without progress between two faults, there is nothing to lose.
        let rest = SimDuration::millis(builder.rng.in_range(300..=3_000));
        plan.whenever(
            event,
            rest,
            builder.rng.in_range(100_000..=1_000_000) as u32,
            [(after, strike), (back, undo)],
        );
    },
    ..Feature::NEMESIS
};
