//! The scenarios, their names on the command line, and the plan of each.

use super::faults::FaultScript;
use super::{fingerprint, load};
use crate::plans::options::RunShape;
use crate::workload::Workload;
use clap::ValueEnum;
use clap::builder::PossibleValue;
use labrpc::sim::{DurationRange, RunLimits, SimDuration};
use sim::FaultKind::{self, *};
use sim::plan::{Action, Plan, RuleAction, Selector};
use sim::scenario::dsl::idle_client;
use std::sync::LazyLock;

/// The highest limits that a plan may have. The relays have lower ones, which explain more.
const LIMITS: RunLimits = RunLimits {
    time: SimDuration::secs(3_600),
    events: 1_000_000_000,
    events_per_ms: 1_000_000,
    bytes: 1 << 40,
};
/// Stands for Maelstrom's latency of 0, with which virtual time could stand still.
const SHORTEST_DELAY: SimDuration = SimDuration::micros(100);

/// The faults of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum NodeScenario {
    NoFaults,
    Only(FaultKind),
    /// Maelstrom's own partitions.
    LongPartitions,
    Swarm,
}

impl ValueEnum for NodeScenario {
    /// The kinds that need TCP are missing, because nodes exchange only messages.
    fn value_variants<'a>() -> &'a [Self] {
        &[
            Self::NoFaults,
            Self::Only(Partitions),
            Self::LongPartitions,
            Self::Only(Lossy),
            Self::Only(Pauses),
            Self::Only(Kills),
            Self::Only(PowerFailures),
            Self::Swarm,
            Self::Only(Clocks),
            Self::Only(SlowDisks),
            Self::Only(HungDisks),
            Self::Only(FirstStart),
            Self::Only(FullDisks),
            Self::Only(FailedWrites),
            Self::Only(FailedSyncs),
            Self::Only(Corruption),
            Self::Only(LostDisks),
        ]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let help = match self {
            Self::NoFaults => "Deliver every message",
            Self::Only(Lossy) => "Lose one message in twenty, and delay the others by up to 25 ms",
            Self::Only(Kills) => {
                "Kill and restart a minority of the servers, losing their in-memory state"
            }
            Self::Only(kind) => kind.about().trim_end_matches('.'),
            Self::LongPartitions => {
                "Partition the servers for longer than the client timeout, as Maelstrom does"
            }
            Self::Swarm => {
                "Mix the faults given by --nemesis (by default partitions, message loss and pauses)"
            }
        };
        Some(PossibleValue::new(self.name()).help(help))
    }
}

/// A scenario as a value of `--nemesis`, where some have shorter names.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct NemesisKind(NodeScenario);

impl NemesisKind {
    pub const PARTITION: NemesisKind = NemesisKind(NodeScenario::LongPartitions);

    pub fn scenario(self) -> NodeScenario {
        self.0
    }
}

impl ValueEnum for NemesisKind {
    fn value_variants<'a>() -> &'a [Self] {
        static ALL: LazyLock<Vec<NemesisKind>> = LazyLock::new(|| {
            let all = NodeScenario::value_variants().iter().copied().map(NemesisKind);
            all.filter(|it| it.to_possible_value().is_some()).collect()
        });
        ALL.as_slice()
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        use NodeScenario::*;
        let name = match self.0 {
            NoFaults | Only(Partitions) | Swarm => return None,
            LongPartitions => "partition",
            Only(Lossy) => "loss",
            Only(Pauses) => "pause",
            Only(Kills) => "kill",
            Only(PowerFailures) => "power",
            Only(kind) => kind.name(),
        };
        Some(PossibleValue::new(name))
    }
}

impl NodeScenario {
    pub fn name(self) -> &'static str {
        match self {
            Self::NoFaults => "no-faults",
            Self::Only(kind) => kind.name(),
            Self::LongPartitions => "long-partitions",
            Self::Swarm => "swarm",
        }
    }

    pub fn loses_requests(self) -> bool {
        matches!(self, Self::Only(kind) if kind != Partitions)
    }

    /// If only a module can have these faults, what a process lacks for them.
    pub fn missing_in_processes(self) -> Option<&'static str> {
        match self {
            Self::NoFaults | Self::LongPartitions | Self::Swarm => None,
            Self::Only(Partitions | Lossy | Pauses | Kills) => None,
            Self::Only(Clocks) => Some("simulated clock that could drift or jump"),
            Self::Only(PowerFailures) => Some("simulated disk that could lose power"),
            Self::Only(_) => Some("simulated disk that could have faults"),
        }
    }

    pub fn plan(self, workload: Workload, shape: &RunShape, seed: u64) -> Plan {
        let mut rng = Plan::rng(self.name(), seed);
        let mut rules = shape.rules();
        let mut plan = Plan::new(self.name(), seed, shape.servers());
        plan.suite = workload.name().into();
        (plan.knobs.noop, plan.final_phase.converge) = (false, false);
        (plan.limits, plan.final_phase.within) = (LIMITS, SimDuration::secs(1_800));
        plan.script = rules.warm_up().into();
        if let Some(latency) = shape.latency() {
            plan.net.delay = DurationRange::of(SHORTEST_DELAY, SHORTEST_DELAY);
            if latency != DurationRange::ZERO && plan.servers > 1 && !rules.is_exponential {
                plan.act(Action::Rule {
                    name: "latency".into(),
                    from: Selector::All,
                    to: Selector::All,
                    classes: Vec::new(),
                    chance: None,
                    skip: 0,
                    take: None,
                    action: RuleAction::Delay(latency),
                });
            }
        }
        let mut millis = shape.time * 1_000;
        if self == Self::Swarm {
            // A short run tests the recovery as well as a long one.
            millis = rng.in_range(millis / 5..=millis);
        } else if matches!(workload, Workload::Echo | Workload::LinKv) && shape.has_default_load() {
            // After a crash in the first start, the load may begin while a server is down.
            rules.min_successes = if self == Self::Only(FirstStart) { 0 } else { 10 };
        }
        plan.clients = vec![idle_client(Selector::All)];
        plan.clients.extend(load::clients(&mut rng, workload, shape, millis));
        // Without latency, enough operations succeed before the first fault.
        let needs_progress =
            shape.availability.is_some() || (rules.min_successes > 0 && shape.latency().is_some());
        FaultScript { plan: &mut plan, rng, shape, left: millis, needs_progress }.write(self);
        rules.fingerprint = fingerprint(&plan);
        plan.script.splice(..2, rules.warm_up());
        plan
    }
}
