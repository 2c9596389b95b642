//! Double vote: two servers campaign in the same term. A voter loses power right after its vote,
//! restarts at once, and receives the request of the other candidate.
//!
//! Targets votes and terms that are sent before they are durable (§5.2), and votes that are counted
//! twice.

use super::{BEFORE_TIMEOUT, NOW, NemesisSteps, crash, it, other, release, remove_rule};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "double-vote",
    about: "vote requests are delayed, and voters lose power after their vote and are asked again",
    needs: |it| it.knows_messages(),
    install: |builder, plan, _| {
        // Similar election timeouts make concurrent candidates likely.
        plan.knobs.election = DurationRange::of(
            SimDuration::millis(150),
            SimDuration::millis(builder.rng.in_range(160..=220)),
        );
        plan.knobs.heartbeat = SimDuration::millis(50);
        let late = DurationRange::of(SimDuration::millis(5), SimDuration::millis(60));
        plan.whenever(
            TriggerEvent::Candidate,
            SimDuration::ZERO,
            700_000,
            [
                (
                    NOW,
                    sent(it(), Selector::All.any(1))
                        .of([MessageClass::VoteRequest])
                        .hold("late votes"),
                ),
                (late, remove_rule("late votes")),
                (NOW, release("late votes")),
            ],
        );
        let power = builder.rng.chance(800_000);
        let soon = DurationRange::of(SimDuration::ZERO, SimDuration::millis(3));
        plan.whenever(
            TriggerEvent::Voted,
            SimDuration::millis(20),
            500_000,
            [(soon, crash(it(), power)), (BEFORE_TIMEOUT, Action::Restart(it()))],
        );
        // Replies to one candidacy arrive during the next one.
        if builder.rng.chance(700_000) {
            let until = DurationRange::of(
                SimDuration::millis(100),
                SimDuration::millis(builder.rng.in_range(160..=350)),
            );
            let old = sent(Selector::All, it()).of([MessageClass::VoteReply]).hold("old votes");
            let then = [(NOW, old), (until, release("old votes")), (NOW, remove_rule("old votes"))];
            plan.whenever(TriggerEvent::Candidate, SimDuration::millis(350), 800_000, then);
        }
        // Most leaders are soon disconnected, which causes more elections.
        let leads_for = DurationRange::millis(200, 2_000);
        let away = [
            (leads_for, Action::DisconnectFromServers(it())),
            (DurationRange::millis(200, 800), Action::Connect(it())),
        ];
        plan.whenever(TriggerEvent::Elected, SimDuration::millis(300), 600_000, away);
        let cut = [
            (NOW, Action::Cut { from: other(), to: it() }),
            (late, Action::Restore { from: other(), to: it() }),
        ];
        plan.whenever(TriggerEvent::Voted, SimDuration::millis(50), 200_000, cut);
    },
    ..Feature::NEMESIS
};
