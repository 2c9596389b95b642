//! The plans of `compare`: the same faults and the same load for a sharded store and for a ring.
//!
//! Both have nine servers in three zones. The sharded store has a controller and two groups, each
//! with one server in each zone. In the ring, each key has one home in each zone.

use labrpc::Rng;
use labrpc::sim::{DurationRange, NetConditions, SimDuration};
use sim_model::kit::Suite;
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Client, Fault, KvOp, Op, Plan, Selector};
use sim_model::system::ring::{LWW_PREFIX, RingKnobs, RingQuorums};

/// The clients begin at this time, so that they know their servers before the fault.
const START: SimDuration = SimDuration::secs(3);
/// The fault and the measurement begin at this time, and last until the clients are done.
pub const OUTAGE_START: SimDuration = SimDuration::secs(5);
/// An operation without a reply after this time has failed.
const COMPARISON_TIMEOUT: SimDuration = SimDuration::secs(1);
/// The delay of each message in [`staleness`].
pub const STALENESS_DELAY: DurationRange = DurationRange::millis(1, 60);

/// What goes wrong during a comparison.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outage {
    /// Nothing.
    None,
    /// The network loses a tenth of the messages.
    Loss,
    /// The servers of one zone crash.
    OneZone,
    /// One zone is cut off from the others, together with a third of the clients.
    Partition,
    /// The servers of two zones crash.
    TwoZones,
}

impl Outage {
    /// All outages, with their names.
    pub const ALL: [(Outage, &str); 5] = [
        (Outage::None, "no fault"),
        (Outage::Loss, "10 % loss"),
        (Outage::OneZone, "one zone down"),
        (Outage::Partition, "partition"),
        (Outage::TwoZones, "two zones down"),
    ];
}

fn zone(number: u32) -> Selector {
    Selector::s(number).or(Selector::s(number + 3)).or(Selector::s(number + 6))
}

fn empty_plan(suite: &Suite, seed: u64, servers: u32) -> Plan {
    let mut plan = Plan::new("compare", seed, servers);
    plan.suite = suite.name.into();
    plan.knobs.operation_timeout = COMPARISON_TIMEOUT;
    plan
}

/// The plan for a ring with these quorums, or else for a sharded store.
pub fn under_outage(
    suite: &Suite,
    quorums: Option<RingQuorums>,
    outage: Outage,
    seed: u64,
) -> Plan {
    let mut plan = empty_plan(suite, seed, if quorums.is_some() { 9 } else { 3 });
    plan.net.delay = DurationRange::millis(1, 5);
    plan.clients.push(idle_client(Selector::All));
    if let Some(quorums) = quorums {
        plan.knobs.ring = RingKnobs { quorums, zones: 3, ..RingKnobs::default() };
    } else {
        plan.groups = 3;
        // The first attempt can time out, but it is safe to repeat.
        for millis in [1_000, 2_000] {
            plan.invoke_at(SimDuration::millis(millis), KvOp::Join { groups: vec![2, 3] });
        }
    }
    let (mut rng, hit) = (Plan::rng("compare", seed), zone(seed as u32 % 3 + 1));
    for number in 2..=7 {
        let ops = updates(&mut rng, number);
        plan.clients.push(Client { talks_to: Selector::All, from: START, ops });
        if outage == Outage::Partition {
            let from = if number <= 3 { hit.clone().not() } else { hit.clone() };
            let action = Action::CutClient { client: number, from };
            plan.faults.push(Fault { at: OUTAGE_START, action });
        }
    }
    let action = match outage {
        Outage::None => None,
        Outage::Loss => Some(Action::Net(NetConditions {
            drop: 100_000,
            drop_reply: 100_000,
            ..plan.net.clone()
        })),
        Outage::OneZone => Some(Action::Crash { who: hit, power: true }),
        Outage::Partition => Some(Action::Partition(vec![hit])),
        Outage::TwoZones => Some(Action::Crash { who: hit.not(), power: true }),
    };
    plan.faults.extend(action.map(|action| Fault { at: OUTAGE_START, action }));
    plan.sleep(START).await_clients();
    plan
}

/// Twenty times, a client reads one of four keys and then writes it.
fn updates(rng: &mut Rng, client: u32) -> Vec<Op> {
    let update = |nth| {
        let (key, value) = (format!("{LWW_PREFIX}k{}", rng.below(4)), format!("{client}.{nth}"));
        let after = SimDuration::micros(rng.below(1_000_000));
        let get = Op::Kv { after, op: KvOp::Get { key: key.clone() } };
        [get, Op::Kv { after: SimDuration::ZERO, op: KvOp::Put { key, value } }]
    };
    (0..20).flat_map(update).collect()
}

/// A ring of three servers with R = W = 1. One client writes through the first server, and another
/// reads through the second. More readers would cause read repairs, which the model ignores.
pub fn staleness(suite: &Suite, seed: u64) -> Plan {
    let mut plan = empty_plan(suite, seed, 3);
    plan.knobs.ring.quorums = RingQuorums { r: 1, w: 1, sloppy: false };
    plan.net.delay = STALENESS_DELAY;
    let (mut rng, key) = (Plan::rng("staleness", seed), format!("{LWW_PREFIX}k"));
    let mut client = |server, count, pauses: std::ops::RangeInclusive<u64>, op: KvOp| {
        let op =
            |_| Op::Kv { after: SimDuration::micros(rng.in_range(pauses.clone())), op: op.clone() };
        Client { talks_to: Selector::s(server), from: START, ops: (0..count).map(op).collect() }
    };
    let put = KvOp::Put { key: key.clone(), value: "v".into() };
    plan.clients.push(client(1, 160, 100_000..=200_000, put));
    plan.clients.push(client(2, 600, 0..=10_000, KvOp::Get { key }));
    plan.sleep(START).await_clients();
    plan
}
