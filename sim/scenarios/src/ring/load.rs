//! Scenarios of a ring under load, each with one kind of fault.

use super::story::{SLOPPY, ring_plan};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::{PlanBuilder, unreliable_network};
use sim_model::kit::dsl::{ScriptSteps, idle_client};
use sim_model::kit::{Requirement, Scenario, faults};
use sim_model::plan::{Action, Client, KvOp, Op, Plan, Selector};
use sim_model::system::ring::{RingKnobs, RingQuorums};

/// The clients and the faults are active for this long.
pub(super) const DURATION: SimDuration = SimDuration::secs(12);

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario::extended(
        "ring-basic",
        "Clients read and write many keys without faults; every operation succeeds.",
        |builder| without_failures(loaded(builder, 5, RingKnobs::default(), 40)),
    ),
    Scenario::extended(
        "ring-unreliable",
        "Clients contend for few keys on a network that loses messages; strict reads are current.",
        |builder| loaded(builder, 5, RingKnobs::default(), 2).with(|it| it.net = unreliable_network()),
    ),
    Scenario::extended(
        "ring-partitions",
        "The network splits again and again under sloppy quorums; no acknowledged write is lost.",
        |builder| {
            let mut plan =
                loaded(builder, 5, RingKnobs { quorums: SLOPPY, ..RingKnobs::default() }, 3);
            faults::add_family(builder, &mut plan, partition, DURATION);
            plan
        },
    ),
    Scenario::extended(
        "ring-two-zones",
        "There are fewer zones than homes; each key is on three servers, and in both zones.",
        |builder| loaded(builder, 6, RingKnobs { zones: 2, ..RingKnobs::default() }, 60),
    ),
    Scenario::extended(
        "ring-join",
        "A server joins a ring of three zones under load; each key ends up in all three zones.",
        |builder| {
            let knobs = RingKnobs { zones: 3, spares: 1, ..RingKnobs::default() };
            without_failures(with_moves(loaded(builder, 7, knobs, 60), &[(2, 7, 32)]))
        },
    )
    .requires(&[Requirement::Moves]),
    Scenario::extended(
        "ring-moves-at-once",
        "Two servers join, one leaves and one gains weight at the same time; strict reads are current.",
        |builder| {
            let plan = loaded(builder, 6, RingKnobs { spares: 2, ..RingKnobs::default() }, 10);
            without_failures(with_moves(plan, &[(2, 6, 16), (2, 5, 16), (2, 1, 0), (2, 2, 48)]))
        },
    )
    .requires(&[Requirement::Moves]),
    Scenario::extended(
        "ring-lost-disks",
        "With W = 3, two servers lose their disks; anti-entropy restores all keys in small rounds.",
        |builder| {
            let quorums = RingQuorums { r: 1, w: 3, sloppy: false };
            let knobs = RingKnobs { quorums, round_bytes: 300, ..RingKnobs::default() };
            let mut plan = loaded(builder, 4, knobs, 200);
            plan.bind("lost", Selector::All.any(2)).power_off(Selector::bound("lost"));
            plan.act(Action::Wipe { who: Selector::bound("lost"), safely: false });
            plan
        },
    ),
];

/// A plan with four clients, which use this many keys. Client 1 is idle: it requests the moves.
fn loaded(builder: &mut PlanBuilder, servers: u32, knobs: RingKnobs, keys: u64) -> Plan {
    let mut plan = ring_plan(builder, servers, knobs);
    let keys: Vec<String> = (0..keys).map(|nth| format!("k{nth}")).collect();
    plan.clients = vec![idle_client(Selector::All)];
    plan.clients.extend((0..4).map(|_| client(&mut builder.rng, &keys, 100_000, 20)));
    plan.sleep(DURATION);
    plan
}

/// Most writes follow a read of their key. `deletes` is their share of the writes, in parts per
/// million. A turn takes 0.6 s on average.
pub(super) fn client(rng: &mut Rng, keys: &[String], deletes: u32, turns: u64) -> Client {
    let mut ops = Vec::new();
    for _ in 0..turns {
        let key = rng.pick(keys).clone();
        let mut after = SimDuration::micros(rng.below(1_200_000));
        let (reads, writes) =
            *rng.pick(&[(true, true), (true, true), (true, false), (false, true)]);
        if reads {
            ops.push(Op::Kv { after, op: KvOp::Get { key: key.clone() } });
            after = SimDuration::micros(rng.below(20_000));
        }
        if writes && rng.chance(deletes) {
            ops.push(Op::Kv { after, op: KvOp::Delete { key } });
        } else if writes {
            ops.push(Op::Kv { after, op: KvOp::Put { key, value: "v".into() } });
        }
    }
    Client { talks_to: Selector::All, from: SimDuration::millis(50), ops }
}

fn without_failures(mut plan: Plan) -> Plan {
    plan.await_clients().expect_failures(0);
    plan
}

/// Each move is a second, a server, and its new number of virtual nodes.
fn with_moves(mut plan: Plan, moves: &[(u64, u32, u32)]) -> Plan {
    for &(second, server, count) in moves {
        plan.invoke_at(
            SimDuration::secs(second),
            KvOp::SetVirtualNodes { server, count, range: None },
        );
    }
    plan
}

pub(super) fn partition(builder: &mut PlanBuilder) -> (Action, Option<Action>) {
    let some = Selector::All.any(builder.rng.in_range(1..=2) as u32);
    let action = match builder.rng.below(4) {
        0 => Action::Cut { from: some, to: Selector::All.any(2) },
        _ => Action::Partition(vec![some]),
    };
    (action, Some(Action::Heal))
}
