//! Lease skew: clocks run at different rates, and a leader receives late replies. Another server
//! replaces the leader, which does not learn of this while clients read from it.
//!
//! Targets leases that start when a reply arrives, or that depend on synchronized clocks (thesis
//! 6.4.1).

use super::{NOW, NemesisSteps, draw_clock_rates, it, remove_rule, transfer_leadership};
use crate::feature::{Aspect, Feature, STORES};
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, LEASE_RATES, ReadMode, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "lease-skew",
    about: "clocks drift, and leaders that receive late replies serve reads after they have been replaced",
    labs: STORES,
    needs: |it| it.knows_messages(),
    excludes: &[Aspect::ClockJumps],
    install: |builder, plan, duration| {
        transfer_leadership(builder, plan, duration);
        plan.knobs.reads = *builder.rng.pick(&[ReadMode::Lease, ReadMode::Lease, ReadMode::Index]);
        // Without an entry of the current term, a leader cannot serve reads under a lease.
        plan.knobs.noop = builder.abilities.noop;
        draw_clock_rates(builder, plan, LEASE_RATES);
        // Followers soon replace an unreachable leader, and clients soon switch servers.
        let least = builder.rng.in_range(300..=1_000);
        let part = |percent| SimDuration::millis(least * percent / 100);
        plan.knobs.election = DurationRange::of(part(100), part(builder.rng.in_range(105..=125)));
        plan.knobs.heartbeat = part(15);
        plan.knobs.attempt_timeout = SimDuration::millis(200);
        // The delay is at least half an election timeout. A lease that starts when the reply
        // arrives then overlaps with the next leader's term.
        let late = DurationRange::of(part(50), part(builder.rng.in_range(60..=95)));
        // The old leader still receives replies, but no message that reveals the new leader.
        let no_news =
            |class| sent(Selector::All, it()).of([class]).lose(format!("no news by {class:?}"));
        let news = |class| remove_rule(&format!("no news by {class:?}"));
        plan.whenever(
            TriggerEvent::Elected,
            // The cooldown leaves clients enough time to find the next leader.
            SimDuration::millis(1_300 + least * 4),
            900_000,
            [
                (
                    DurationRange::millis(100, 600),
                    sent(Selector::All, it()).of([MessageClass::AppendReply]).delay("late", late),
                ),
                (DurationRange::millis(300, 700), Action::Cut { from: it(), to: Selector::All }),
                (NOW, no_news(MessageClass::Append)),
                (NOW, no_news(MessageClass::VoteRequest)),
                (
                    DurationRange::of(part(150), part(400)),
                    Action::Restore { from: it(), to: Selector::All },
                ),
                (NOW, news(MessageClass::Append)),
                (NOW, news(MessageClass::VoteRequest)),
                (NOW, remove_rule("late")),
            ],
        );
    },
    ..Feature::NEMESIS
};
