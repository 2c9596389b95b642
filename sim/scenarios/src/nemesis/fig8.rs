//! Figure 8 of the paper: leaders replicate an old entry to few followers, and crash before they
//! replicate an entry of the new term.
//!
//! Targets leaders that commit entries of older terms by counting replicas (§5.4.2). Random faults
//! seldom reach this state, because several consecutive leaders must fail this way, and the server
//! with the most divergent log must return first.

use super::{BEFORE_TIMEOUT, NOW, NemesisSteps, TWO_ROUND_TRIPS, crash, it, remove_rule};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, Selector, TriggerEvent};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "fig8",
    about: "leaders crash after replicating entries to few followers; the most divergent server returns first",
    needs: |it| it.knows_messages(),
    install: |builder, plan, _| {
        // With one entry in each request, the backlog is not replicated all at once.
        plan.knobs.max_entries = Some(1);
        plan.knobs.noop &= builder.rng.chance(300_000);
        let power = builder.rng.chance(300_000);
        // In a single group, only one or two followers receive the leader's AppendEntries requests.
        let all_but_one = Selector::All.any(plan.servers.saturating_sub(2)).and(it().not());
        plan.whenever(
            TriggerEvent::Elected,
            SimDuration::millis(builder.rng.in_range(0..=500)),
            builder.rng.in_range(500_000..=1_000_000) as u32,
            [
                (NOW, sent(it(), all_but_one).of([MessageClass::Append]).lose("fig8")),
                (
                    DurationRange::of(SimDuration::millis(3), SimDuration::millis(40)),
                    crash(it(), power),
                ),
                (TWO_ROUND_TRIPS, remove_rule("fig8")),
                (BEFORE_TIMEOUT, Action::Restart(Selector::MostDivergent)),
                (DurationRange::millis(50, 900), Action::Restart(it())),
            ],
        );
    },
    ..Feature::NEMESIS
};
