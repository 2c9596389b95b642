//! The plans for real processes. A program does not say which node leads, so the seed picks the
//! victims of each fault.

use crate::client::{KEYS, Workload, WorkloadOp};
use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use sim::plan::{Action, Client, Condition, KvOp, OnTimeout, Op, Plan, Selector, Step};
use sim::scenario::dsl::idle_client;
use std::time::Duration;

/// Whether each client of a server writes. These clients contact no other server. At a server that
/// is cut off, the writers mostly wait for their timeouts, so only a reader sees its stale values.
const CLIENT_WRITES: [bool; 3] = [true, true, false];
/// The longest pause of a client before an operation, in milliseconds.
const MAX_PAUSE: u64 = 100;

/// The faults of a run.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ProcessScenario {
    /// Deliver every message within milliseconds
    NoFaults,
    /// Cut a minority of the servers off, again and again
    Partitions,
    /// Lose one message in twenty, and delay the others by up to 25 ms
    Lossy,
    /// Stop a minority of the processes (SIGSTOP), and continue them later
    Pauses,
    /// Kill a minority of the processes, and start them again without their memory
    Kills,
}

/// The dimensions of a run.
pub struct RunShape {
    pub workload: Workload,
    pub servers: u32,
    /// The length of the load, in milliseconds.
    pub millis: u64,
    /// See `--wait`.
    pub wait: Duration,
}

impl ProcessScenario {
    pub fn name(self) -> &'static str {
        match self {
            ProcessScenario::NoFaults => "no-faults",
            ProcessScenario::Partitions => "partitions",
            ProcessScenario::Lossy => "lossy",
            ProcessScenario::Pauses => "pauses",
            ProcessScenario::Kills => "kills",
        }
    }

    pub fn plan(self, shape: &RunShape, seed: u64) -> Plan {
        let rng = &mut Plan::rng(self.name(), seed);
        let mut plan = Plan::new(self.name(), seed, shape.servers);
        plan.suite = shape.workload.name().into();
        plan.knobs.noop = false;
        plan.final_phase.converge = false;
        // The clients and the relays have limits of their own, with messages that explain more.
        let unlimited = SimDuration::secs(1_000_000);
        (plan.final_phase.within, plan.limits.time) = (unlimited, unlimited);
        (plan.limits.events_per_ms, plan.limits.events) = (u64::MAX, u64::MAX);
        plan.limits.bytes = u64::MAX;

        plan.clients = vec![idle_client(Selector::All)];
        for writes in CLIENT_WRITES {
            plan.clients.extend((1..=shape.servers).map(|it| client(rng, shape, it, writes)));
        }
        plan.invoke(1, custom(WorkloadOp::WarmUp)).then(Step::Await {
            condition: Condition::Completed { client: 1, count: 1 },
            within: SimDuration(shape.wait + Duration::from_secs(10)),
            on_timeout: OnTimeout::Violation,
        });
        self.add_faults(rng, shape, &mut plan);
        plan
    }

    fn add_faults(self, rng: &mut Rng, shape: &RunShape, plan: &mut Plan) {
        let mut left = shape.millis;
        while left > 0 {
            let minority = rng.in_range(1..=((shape.servers - 1) / 2).max(1).into()) as u32;
            let victims = Selector::All.any(minority);
            let (begin, end) = match self {
                ProcessScenario::NoFaults => break,
                ProcessScenario::Lossy => {
                    plan.act(Action::Net(lossy_network()));
                    break;
                }
                ProcessScenario::Partitions => (Action::Partition(vec![victims]), Action::Heal),
                ProcessScenario::Pauses => (Action::Pause(victims), Action::Resume(Selector::All)),
                ProcessScenario::Kills => {
                    (Action::Crash { who: victims, power: false }, Action::Restart(Selector::All))
                }
            };
            // A fault outlasts the usual election timeouts. Even the shortest run has one.
            let calm = rng.in_range(300..=800).min(left / 2);
            let fault = rng.in_range(1_000..=3_000).min(left - calm);
            plan.sleep(SimDuration::millis(calm)).act(begin);
            plan.sleep(SimDuration::millis(fault)).act(end);
            left -= calm + fault;
        }
        plan.sleep(SimDuration::millis(left));
    }
}

fn lossy_network() -> NetConditions {
    NetConditions { delay: DurationRange::millis(1, 25), drop: 50_000, ..NetConditions::default() }
}

/// The pauses of the client alone fill the time of the load.
fn client(rng: &mut Rng, shape: &RunShape, server: u32, writes: bool) -> Client {
    let (mut ops, mut millis) = (Vec::new(), 0);
    while millis < shape.millis {
        let (pause, key) = (rng.in_range(1..=MAX_PAUSE), rng.below(KEYS));
        let op = match (shape.workload, rng.below(8)) {
            (Workload::Echo, _) => WorkloadOp::Echo,
            (Workload::LinKv, 0 | 1) if writes => WorkloadOp::Write(key),
            (Workload::LinKv, 2 | 3) if writes => WorkloadOp::Cas(key),
            (Workload::LinKv, 4) if writes => WorkloadOp::CasFromUnused(key),
            (Workload::LinKv, _) => WorkloadOp::Read(key),
        };
        ops.push(Op::Kv { after: SimDuration::millis(pause), op: custom(op) });
        millis += pause;
    }
    Client { talks_to: Selector::s(server), from: SimDuration::ZERO, ops }
}

fn custom(op: WorkloadOp) -> KvOp {
    KvOp::Custom(serde_json::json!(op))
}
