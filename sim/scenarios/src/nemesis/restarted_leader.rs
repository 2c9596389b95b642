//! Restarted leader: a leader restarts and is elected again. Followers then receive and reject
//! requests that it sent before the restart. Soon afterwards the leader is isolated, while clients
//! still read from it.
//!
//! Targets identifiers that restart with the process: round numbers of read confirmations (thesis
//! 6.4), and request numbers.

use super::{
    BEFORE_TIMEOUT, NOW, NemesisSteps, crash, it, release, remove_rule, transfer_leadership,
};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "restarted-leader",
    about: "leaders restart, lead again, and serve reads while rejections from before the restart arrive",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        transfer_leadership(builder, plan, duration);
        // Without check-quorum the isolated server keeps believing that it leads. With the short
        // timeout, clients soon try other servers.
        plan.knobs.check_quorum &= builder.rng.chance(200_000);
        plan.knobs.attempt_timeout = SimDuration::millis(200);
        let long = DurationRange::of(
            SimDuration::millis(100),
            SimDuration::millis(builder.rng.in_range(300..=2_000)),
        );
        let then = [
            (long, sent(it(), Selector::All).of([MessageClass::Append]).hold("sent before")),
            (DurationRange::millis(20, 200), remove_rule("sent before")),
            (NOW, crash(it(), false)),
            (BEFORE_TIMEOUT, Action::Restart(it())),
            // If another server leads by now, it transfers the leadership back.
            (DurationRange::millis(200, 900), Action::Transfer { to: it() }),
            (DurationRange::millis(5, 200), release("sent before")),
            (DurationRange::millis(5, 300), Action::DisconnectFromServers(it())),
            (DurationRange::millis(800, 3_000), Action::Connect(it())),
        ];
        let rest = SimDuration::millis(builder.rng.in_range(3_000..=5_000));
        plan.whenever(TriggerEvent::Elected, rest, 900_000, then);
    },
    ..Feature::NEMESIS
};
