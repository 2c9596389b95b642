//! Draws the faults. A program does not say which node leads, so the seed picks the victims.

use super::{fingerprint, load};
use crate::plans::options::RunShape;
use crate::workload::Workload;
use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, RunLimits, SimDuration};
use sim::plan::{Action, Plan, RuleAction, Selector};
use sim::scenario::dsl::idle_client;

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
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum NodeScenario {
    /// Deliver every message
    NoFaults,
    /// Repeatedly cut off a minority of the servers
    Partitions,
    /// Partition the servers for longer than the client timeout, as Maelstrom does
    LongPartitions,
    /// Lose one message in twenty, and delay the others by up to 25 ms
    Lossy,
    /// Pause a minority of the servers, and resume them later
    Pauses,
    /// Kill and restart a minority of the servers, losing their in-memory state
    Kills,
    /// Cut the power of some or all modules, which loses or tears their unsynced writes
    PowerFailures,
    /// Mix the faults given by --nemesis (by default partitions, message loss and pauses)
    Swarm,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum NemesisKind {
    Partition,
    Loss,
    Pause,
    Kill,
    Power,
}

impl NemesisKind {
    pub fn scenario(self) -> NodeScenario {
        match self {
            NemesisKind::Partition => NodeScenario::LongPartitions,
            NemesisKind::Loss => NodeScenario::Lossy,
            NemesisKind::Pause => NodeScenario::Pauses,
            NemesisKind::Kill => NodeScenario::Kills,
            NemesisKind::Power => NodeScenario::PowerFailures,
        }
    }
}

impl NodeScenario {
    pub fn name(self) -> &'static str {
        match self {
            Self::NoFaults => "no-faults",
            Self::Partitions => "partitions",
            Self::LongPartitions => "long-partitions",
            Self::Lossy => "lossy",
            Self::Pauses => "pauses",
            Self::Kills => "kills",
            Self::PowerFailures => "power-failures",
            Self::Swarm => "swarm",
        }
    }

    pub fn loses_requests(self) -> bool {
        matches!(self, Self::Lossy | Self::Pauses | Self::Kills | Self::PowerFailures)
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
            rules.min_successes = 10;
        }
        plan.clients = vec![idle_client(Selector::All)];
        plan.clients.extend(load::clients(&mut rng, workload, shape, millis));
        FaultScript { plan: &mut plan, rng, shape, left: millis }.write(self);
        rules.fingerprint = fingerprint(&plan);
        plan.script.splice(..2, rules.warm_up());
        plan
    }
}

struct FaultScript<'a> {
    plan: &'a mut Plan,
    rng: Rng,
    shape: &'a RunShape,
    /// The rest of the load, in milliseconds.
    left: u64,
}

impl FaultScript<'_> {
    fn write(mut self, scenario: NodeScenario) {
        let is_swarm = scenario == NodeScenario::Swarm;
        let mut kinds = if is_swarm { self.swarm_kinds() } else { vec![scenario] };
        if kinds.contains(&NodeScenario::Lossy) {
            let drop = if is_swarm { *self.rng.pick(&[0, 10_000, 50_000]) } else { 50_000 };
            let delay = DurationRange::millis(1, 25);
            self.plan.act(Action::Net(NetConditions { delay, drop, ..NetConditions::default() }));
        }
        if kinds.contains(&NodeScenario::PowerFailures) {
            // With a slow sync, more failures interrupt one.
            self.plan.disk.sync = DurationRange::millis(1, 5);
        }
        kinds.retain(|it| !matches!(it, NodeScenario::NoFaults | NodeScenario::Lossy));
        while self.left > 0 && !kinds.is_empty() {
            let kind = *self.rng.pick(&kinds);
            let speed = if is_swarm { *self.rng.pick(&[1, 3, 10]) } else { 1 };
            self.add_fault(kind, speed);
        }
        self.sleep(self.left);
    }

    fn swarm_kinds(&mut self) -> Vec<NodeScenario> {
        let mut kinds = match &*self.shape.nemesis {
            [] if self.shape.availability.is_some() => vec![NemesisKind::Partition],
            [] => vec![NemesisKind::Partition, NemesisKind::Loss, NemesisKind::Pause],
            chosen => chosen.into(),
        };
        self.rng.shuffle(&mut kinds);
        kinds.truncate(self.rng.in_range(1..=kinds.len() as u64) as usize);
        let names = Vec::from_iter(kinds.iter().map(|it| it.scenario().name()));
        self.plan.sampled.push(format!("faults: {}", names.join(", ")));
        kinds.into_iter().map(NemesisKind::scenario).collect()
    }

    fn sleep(&mut self, millis: u64) {
        let millis = millis.min(self.left);
        self.plan.sleep(SimDuration::millis(millis));
        self.left -= millis;
    }

    fn add_fault(&mut self, kind: NodeScenario, speed: u64) {
        let minority = self.rng.in_range(1..=((self.plan.servers - 1) / 2).max(1).into());
        let who = Selector::All.any(minority as u32);
        let restart = Action::Restart(Selector::All);
        // A fault outlasts the usual election timeouts.
        let mut calm = 300..=800;
        let mut length = 1_000..=3_000;
        let (begin, end) = match kind {
            NodeScenario::Pauses => (vec![Action::Pause(who)], Action::Resume(Selector::All)),
            NodeScenario::Kills => (vec![Action::Crash { who, power: false }], restart),
            NodeScenario::PowerFailures => {
                (calm, length) = (500..=2_500, 100..=1_000);
                // The other servers can make up for what a minority loses.
                let who = if self.rng.chance(500_000) { Selector::All } else { who };
                (vec![Action::Crash { who, power: true }], restart)
            }
            NodeScenario::LongPartitions => {
                let tenth = (self.shape.nemesis_interval.unwrap_or(10.0) * 100.0) as u64;
                (calm, length) = (tenth..=10 * tenth, 6 * tenth..=14 * tenth);
                (self.split(), Action::Heal)
            }
            _ => (vec![Action::Partition(vec![who])], Action::Heal),
        };
        let [calm, length] = [calm, length].map(|range| self.rng.in_range(range) / speed);
        // Even the shortest run has a fault.
        self.sleep(calm.min(self.left / 3));
        begin.into_iter().for_each(|action| _ = self.plan.act(action));
        self.sleep(length);
        self.plan.act(end);
    }

    /// Jepsen's partitions: one server, a third, a half, or a ring of overlapping majorities.
    fn split(&mut self) -> Vec<Action> {
        let count = self.plan.servers;
        if count < 4 || self.rng.chance(750_000) {
            let size = *self.rng.pick(&[1, count / 3, count / 2]);
            return vec![Action::Partition(vec![Selector::All.any(size.max(1))])];
        }
        let mut ring = Vec::from_iter(1..=count);
        let reach = (count / 2).div_ceil(2);
        self.rng.shuffle(&mut ring);
        let at = |place: u32| Selector::s(ring[(place % count) as usize]);
        let cut = |place| {
            let far = (place + reach + 1..place + count - reach).map(at);
            Some(Action::Cut { from: at(place), to: far.reduce(Selector::or)? })
        };
        (0..count).filter_map(cut).collect()
    }
}
