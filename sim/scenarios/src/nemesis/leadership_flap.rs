//! Leadership flap: a server leads, is deposed, and leads again. Messages from its first leadership
//! arrive during the second.
//!
//! Targets servers that accept a message without checking its term, or a reply without checking
//! which request it answers.

use super::{NOW, NemesisSteps, it, release, remove_rule, transfer_leadership};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "leadership-flap",
    about: "leaders are deposed and lead again while messages from their first leadership arrive",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        transfer_leadership(builder, plan, duration);
        let classes = [
            MessageClass::AppendReply,
            MessageClass::AppendReply,
            MessageClass::VoteReply,
            MessageClass::InstallReply,
            MessageClass::Append,
        ];
        let class = *builder.rng.pick(&classes);
        // Requests are delayed on the way to the followers, replies on the way to the leader.
        let (from, to) = if class == MessageClass::Append {
            (it(), Selector::All)
        } else {
            (Selector::All, it())
        };
        let soon = DurationRange::of(SimDuration::ZERO, SimDuration::millis(100));
        plan.whenever(
            TriggerEvent::Elected,
            SimDuration::millis(builder.rng.in_range(100..=2_000)),
            700_000,
            [
                (soon, sent(from, to).of([class]).hold("old answers")),
                (DurationRange::millis(20, 200), remove_rule("old answers")),
                (NOW, Action::DisconnectFromServers(it())),
                (DurationRange::millis(400, 1_500), Action::Connect(it())),
                // If another server leads by now, it transfers the leadership back.
                (DurationRange::millis(200, 900), Action::Transfer { to: it() }),
                (DurationRange::millis(5, 200), release("old answers")),
            ],
        );
    },
    ..Feature::NEMESIS
};
