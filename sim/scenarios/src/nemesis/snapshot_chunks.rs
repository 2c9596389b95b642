//! Snapshot chunks: a follower or the leader is cut off in the middle of a snapshot transfer.
//! Before the transfer can continue, the leader may have a later snapshot, or another server may
//! have replaced the leader. Each chunk arrives a second time, seconds later.
//!
//! Targets followers that combine chunks of different snapshots, attempts or leaders, and leaders
//! that continue at another offset than the follower expects (Figure 13, rules 1 to 4).

use super::{NemesisSteps, frequent_snapshots, it, later, other};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, RuleAction, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "snapshot-chunks",
    about: "followers or leaders are cut off in the middle of a snapshot transfer, and all chunks arrive twice",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        frequent_snapshots(builder, plan);
        plan.knobs.chunk = *builder.rng.pick(&[100, 200]);
        if !builder.abilities.own_state {
            (plan.knobs.snapshot_every, plan.knobs.snapshot_ballast) =
                (Some(10), plan.knobs.chunk * 30);
        }
        let late = DurationRange::of(
            SimDuration::millis(1_000),
            SimDuration::millis(builder.rng.in_range(2_000..=6_000)),
        );
        let (all, chunks) = (Selector::All, MessageClass::Install);
        let twice =
            sent(all.clone(), all).of([chunks]).rule("late chunks", RuleAction::Duplicate(late));
        plan.at(SimDuration::ZERO, twice);
        // A follower that returns after a while often needs a snapshot.
        for (nth, at) in
            builder.times(duration, DurationRange::millis(2_000, 5_000)).into_iter().enumerate()
        {
            let name = format!("receiver {nth}");
            let receiver = Selector::bound(&name);
            let back = later(at, SimDuration::millis(builder.rng.in_range(600..=1_500)));
            plan.at(at, Action::Bind { name, who: Selector::Followers.any(1) });
            plan.at(at, Action::DisconnectFromServers(receiver.clone()));
            plan.at(back, Action::Connect(receiver));
        }
        // A leader replaces the snapshot in transfer with a later one after 20 heartbeats without
        // an acknowledged chunk. Some absences last longer than that.
        let cut_off = builder.rng.pick(&[it(), it(), other()]).clone();
        let short = DurationRange::millis(300, 1_500);
        let long = DurationRange::millis(2_000, 3_500);
        let away = *builder.rng.pick(&[short, long]);
        let soon = DurationRange::of(SimDuration::ZERO, SimDuration::millis(40));
        let then = [
            (soon, Action::DisconnectFromServers(cut_off.clone())),
            (away, Action::Connect(cut_off)),
        ];
        plan.whenever(TriggerEvent::Delivered(chunks), SimDuration::secs(4), 1_000_000, then);
    },
    ..Feature::NEMESIS
};
