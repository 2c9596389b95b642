//! Building plans: what the scenarios of all suites share.

use crate::kit::Requirement;
use crate::plan::{Client, Knobs, MessageClass, Op, Plan, Selector};
use crate::system::ring::{RingCapabilities, RingSystem};
use crate::system::{Capabilities, Dialect, System};
use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use std::sync::Arc;

/// The course's election timeout: the time within which a leader must be elected.
pub const ELECTION_TIMEOUT: SimDuration = SimDuration::secs(1);

/// The longest pause before an operation of a client, unless a scenario sets another maximum.
const CLIENT_PAUSE: SimDuration = SimDuration::millis(60);

/// Builds the plan of one scenario and seed.
pub struct PlanBuilder {
    /// Name of the scenario.
    name: &'static str,
    /// The seed of the plan.
    pub seed: u64,
    /// Random number generator of this scenario and seed.
    pub rng: Rng,
    /// What the system under test supports.
    pub abilities: Capabilities,
    /// How the system differs from the Raft of the thesis.
    pub dialect: Dialect,
    /// Whether the system names the message kinds of its replies.
    pub knows_replies: bool,
    /// Whether the system names the message kinds of its requests.
    knows_requests: bool,
    settings: Vec<&'static str>,
    /// Whether plans may contain a [`crate::PlannedCall`].
    pub has_extended_ops: bool,
    /// Whether the keys of a transaction may be in several shards.
    pub has_transactions_across_shards: bool,
    classes: Vec<MessageClass>,
    /// The system, if it is a ring. Its scenarios need to know the homes of a key.
    pub ring: Option<Arc<dyn RingSystem>>,
    /// What the system supports, if it is a ring.
    pub ring_abilities: RingCapabilities,
    /// Whether the system is a key/value store on Raft, with or without shards.
    pub is_store: bool,
    /// The number of combinations of all calls of [`PlanBuilder::variant`] so far.
    pub(super) variants: u64,
}

impl PlanBuilder {
    /// A builder for one scenario and seed.
    pub fn new(name: &'static str, seed: u64, system: &System) -> PlanBuilder {
        let options = system.options();
        PlanBuilder {
            name,
            seed,
            rng: Plan::rng(name, seed),
            abilities: options.capabilities,
            dialect: options.dialect,
            knows_replies: Requirement::ReplyKinds.is_met(system),
            knows_requests: Requirement::RequestKinds.is_met(system),
            classes: MessageClass::ALL
                .into_iter()
                .filter(|it| !system.kinds(*it).is_empty())
                .collect(),
            settings: options.supported_settings,
            has_extended_ops: system.as_kv().is_some_and(|kv| kv.has_extended_ops()),
            has_transactions_across_shards: system
                .as_kv()
                .is_some_and(|kv| kv.has_transactions_across_shards()),
            ring: system.ring().cloned(),
            ring_abilities: system.ring().map(|_| options.ring_capabilities).unwrap_or_default(),
            is_store: system.as_kv().is_some(),
            variants: 1,
        }
    }

    /// Returns a new random number generator for one purpose in this scenario and seed. Its draws
    /// do not affect those of [`PlanBuilder::rng`].
    pub fn separate_rng(&self, purpose: &str) -> Rng {
        Rng::new(self.seed, &format!("{}, {purpose}", self.name))
    }

    /// Chooses a number below `count`. Unlike random draws, consecutive seeds go through all
    /// combinations of these choices, so a scenario must make the same calls for each seed.
    pub fn variant(&mut self, count: usize) -> usize {
        let choice = self.seed / self.variants % count as u64;
        self.variants *= count as u64;
        choice as usize
    }

    /// Whether the system names messages of this class.
    pub fn sends(&self, class: MessageClass) -> bool {
        self.classes.contains(&class)
    }

    /// Whether the system obeys or tolerates this setting.
    pub fn supports(&self, setting: &str) -> bool {
        self.settings.contains(&setting)
    }

    /// Whether faults can target the requests and replies of the system.
    pub fn knows_messages(&self) -> bool {
        self.knows_requests && self.knows_replies
    }

    /// An empty plan with default knobs, restricted to the capabilities of the system.
    pub fn plan(&mut self, servers: u32) -> Plan {
        let mut plan = Plan::new(self.name, self.seed, servers);
        plan.knobs = self.supported(Knobs::default());
        plan
    }

    /// An empty plan with sampled knobs. Every fourth seed keeps the defaults of the course.
    pub fn plan_with_knobs(&mut self, servers: u32) -> Plan {
        if self.seed.is_multiple_of(4) {
            self.plan(servers)
        } else {
            self.plan_with_sampled_knobs(servers)
        }
    }

    /// An empty plan whose knobs are always sampled.
    pub fn plan_with_sampled_knobs(&mut self, servers: u32) -> Plan {
        let mut plan = self.plan(servers);
        let knobs = Knobs::sample(&mut self.rng);
        plan.knobs = self.supported(knobs);
        plan
    }

    /// Like [`PlanBuilder::plan_with_knobs`], but the service takes snapshots: after every 10
    /// entries, or with a sampled frequency and size.
    pub fn plan_with_snapshots(&mut self, servers: u32) -> Plan {
        let mut plan = self.plan_with_knobs(servers);
        plan.knobs.snapshot_every = Some(10);
        if !self.seed.is_multiple_of(4) {
            plan.knobs = plan.knobs.sample_snapshots(&mut self.rng);
        }
        plan
    }

    /// Disables the knobs that the system does not support.
    fn supported(&self, mut knobs: Knobs) -> Knobs {
        knobs.noop &= self.abilities.noop;
        knobs.pre_vote &= self.abilities.pre_vote;
        knobs.check_quorum &= self.abilities.check_quorum;
        if !self.abilities.snapshots {
            knobs.snapshot_every = None;
        }
        knobs
    }

    /// Returns clients that append commands. With `reads`, every third operation is a read if the
    /// system supports reads.
    pub fn clients(
        &mut self,
        count: u32,
        ops: u32,
        talks_to: Selector,
        reads: bool,
    ) -> Vec<Client> {
        self.clients_with_pause(count, ops, CLIENT_PAUSE, talks_to, reads)
    }

    /// Like [`PlanBuilder::clients`], with another maximum pause before each operation.
    pub fn clients_with_pause(
        &mut self,
        count: u32,
        ops: u32,
        pause: SimDuration,
        talks_to: Selector,
        reads: bool,
    ) -> Vec<Client> {
        let reads = reads && self.abilities.reads;
        let longest = pause.0.as_micros() as u64;
        let mut clients = Vec::new();
        for _ in 0..count {
            let mut list = Vec::new();
            for n in 0..ops {
                let after = SimDuration::micros(self.rng.in_range(1_000..=longest));
                list.push(if reads && n % 3 == 2 {
                    Op::Read { after }
                } else {
                    Op::Write { after, size: 16 }
                });
            }
            clients.push(Client { talks_to: talks_to.clone(), from: SimDuration::ZERO, ops: list });
        }
        clients
    }

    /// A plan for a key/value cluster with sampled knobs.
    pub fn kv_plan(&mut self, servers: u32) -> Plan {
        let mut plan = self.plan_with_knobs(servers);
        // The service has its own state, and decides when to take a snapshot.
        plan.knobs.snapshot_every = None;
        // With a timeout of one second, clients sometimes give up while their operation is still
        // pending.
        plan.knobs.operation_timeout = *self.rng.pick(&[
            SimDuration::secs(8),
            SimDuration::secs(8),
            SimDuration::secs(8),
            SimDuration::secs(1),
        ]);
        plan
    }

    /// Draws times within the duration, separated by pauses from this range.
    pub fn times(&mut self, duration: SimDuration, pause: DurationRange) -> Vec<SimDuration> {
        let end = duration.0.as_micros() as u64;
        let least = pause.min.0.as_micros() as u64;
        let most = pause.max.0.as_micros() as u64;
        let mut at = self.rng.below(most.max(1));
        let mut times = Vec::new();
        while at < end {
            times.push(SimDuration::micros(at));
            at += self.rng.in_range(least..=most).max(1);
        }
        times
    }

    /// A random non-empty selection of the groups from 1 to `most`.
    pub fn groups(&mut self, most: u64) -> Vec<u32> {
        let mut all: Vec<u32> = (1..=most as u32).collect();
        self.rng.shuffle(&mut all);
        all.truncate(self.rng.in_range(1..=most) as usize);
        all
    }
}

/// Draws a size. Each power of two is about equally likely.
pub fn size_between(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let from = least << rng.below(u64::from((most / least).ilog2()) + 1);
    rng.in_range(from..=most.min(2 * from))
}

/// The course's unreliable network: short delays, and a loss of one in ten requests and replies.
pub fn unreliable_network() -> NetConditions {
    NetConditions {
        delay: DurationRange::of(SimDuration::micros(200), SimDuration::millis(27)),
        drop: 100_000,
        drop_reply: 100_000,
        ..NetConditions::default()
    }
}
