//! Laggard: a follower is away while the others take snapshots. After its return it receives
//! messages twice, the second time late, and may still apply entries from before its absence.
//!
//! Targets snapshots that are installed over newer state, twice, partially, or concurrently with
//! the service's own snapshots (§7).

use super::{NemesisSteps, frequent_snapshots, later, remove_rule};
use crate::feature::Feature;
use crate::messages::sent;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::plan::{Action, RuleAction, Selector};
use sim_model::system::MessageClass;

pub(super) const NEMESIS: Feature = Feature {
    name: "laggard",
    about: "a follower is away while the others take snapshots, and receives messages twice after its return",
    needs: |it| it.knows_messages(),
    install: |builder, plan, duration| {
        frequent_snapshots(builder, plan);
        let late = DurationRange::of(
            SimDuration::millis(200),
            SimDuration::millis(builder.rng.in_range(400..=4_000)),
        );
        let class = *builder.rng.pick(&[
            MessageClass::Install,
            MessageClass::Install,
            MessageClass::Append,
        ]);
        // The follower's service is slower than the load, so that entries still wait for the
        // service when the follower leaves and when it returns.
        let lag = DurationRange::of(
            SimDuration::millis(40),
            SimDuration::millis(builder.rng.in_range(50..=250)),
        );
        let slow = (!builder.abilities.own_state && builder.rng.chance(700_000)).then_some(lag);
        for (nth, at) in
            builder.times(duration, DurationRange::millis(1_500, 6_000)).into_iter().enumerate()
        {
            let (who, rule_name) = (format!("laggard {nth}"), format!("twice {nth}"));
            let laggard = Selector::bound(&who);
            plan.at(at, Action::Bind { name: who, who: Selector::Followers.any(1) });
            let down = builder.rng.chance(300_000);
            let leaves = if down {
                Action::Crash { who: laggard.clone(), power: true }
            } else {
                Action::DisconnectFromServers(laggard.clone())
            };
            if let Some(lag) = slow {
                plan.at(at, Action::SlowService { who: laggard.clone(), lag });
            }
            let leaves_at = later(
                at,
                slow.map_or(SimDuration::ZERO, |_| {
                    SimDuration::millis(builder.rng.in_range(200..=1_000))
                }),
            );
            plan.at(leaves_at, leaves);
            let away = if slow.is_some() { 300..=2_000 } else { 500..=4_000 };
            let back = later(leaves_at, SimDuration::millis(builder.rng.in_range(away)));
            plan.at(
                back,
                sent(Selector::All, laggard.clone())
                    .of([class])
                    .rule(&rule_name, RuleAction::Duplicate(late)),
            );
            plan.at(back, if down { Action::Restart(laggard) } else { Action::Connect(laggard) });
            plan.at(later(back, SimDuration::millis(1_500)), remove_rule(&rule_name));
            if slow.is_some() {
                plan.at(
                    later(back, SimDuration::secs(2)),
                    Action::SlowService { who: Selector::All, lag: plan.knobs.apply_lag },
                );
            }
        }
    },
    ..Feature::NEMESIS
};
