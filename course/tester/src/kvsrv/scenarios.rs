//! The tests of lab 2.

use super::LockStep::{self, Acquire, Release, Work};
use super::SingleKvOp;
use crate::workload::{KeyLoad, KeyOp, black_box_plan, client_with};
use labrpc::sim::SimDuration;
use sim::plan::{Action, Client, Plan};
use sim::scenario::{PlanBuilder, Scenario, unreliable_network};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "2-reliable-put",
        "One client puts with right and wrong versions; each result must be exact.",
        reliable_put,
    ),
    Scenario::course(
        "2-put-concurrent",
        "Ten clients race to update one key; the history must be linearizable.",
        race,
    ),
    Scenario::course(
        "2-many-clerks",
        "500 clerks put once each; a put may cost only one request and one reply.",
        many_clerks,
    ),
    Scenario::course(
        "2-unreliable-net",
        "One client puts and reads on a lossy network; a refused retry must end with `Maybe`.",
        |builder| {
            let round = |_| [KeyOp::Put("k".into()), KeyOp::Get("k".into())];
            lossy(plan_of(builder, vec![client_with((0..100).flat_map(round))]))
        },
    ),
    Scenario::extended(
        "2-put-concurrent-unreliable",
        "Ten clients race to update one key on a lossy network; the history must be linearizable.",
        |builder| lossy(race(builder)),
    ),
    Scenario::course("2-lock-basic", "One client acquires and releases a lock.", |builder| {
        let section = SingleKvOp::Section(vec![Acquire("a".into()), Release("a".into())]);
        plan_of(builder, vec![client_with([section])])
    }),
    Scenario::course(
        "2-lock-nested",
        "One client holds two locks at once, in both orders; neither may block the other.",
        nested,
    ),
    Scenario::course(
        "2-lock-one-client",
        "One client takes a lock again and again; each call must return.",
        |builder| contend(builder, 1, 30),
    ),
    Scenario::course(
        "2-lock-many-clients",
        "Ten clients compete for a lock; only one may hold it.",
        |builder| contend(builder, 10, 4),
    ),
    Scenario::course(
        "2-lock-one-client-unreliable",
        "One client takes a lock again and again on a lossy network; each call must return.",
        |builder| lossy(contend(builder, 1, 30)),
    ),
    Scenario::course(
        "2-lock-many-clients-unreliable",
        "Ten clients compete for a lock on a lossy network; only one may hold it.",
        |builder| lossy(contend(builder, 10, 4)),
    ),
];

fn plan_of(builder: &mut PlanBuilder, clients: Vec<Client>) -> Plan {
    let mut plan = Plan { clients, ..black_box_plan(builder, 1) };
    plan.await_clients();
    plan
}

fn lossy(plan: Plan) -> Plan {
    Plan { net: unreliable_network(), ..plan }
}

fn reliable_put(builder: &mut PlanBuilder) -> Plan {
    let (get, put) =
        (|key: &str| KeyOp::Get(key.into()), |key: &str, at| KeyOp::PutAt(key.into(), at));
    let present = [put("k", 0), get("k"), put("k", 0), put("k", 2), get("k"), put("k", 1)];
    let missing = [put("y", 1), get("y")];
    plan_of(builder, vec![client_with(present.into_iter().chain(missing))])
}

fn race(builder: &mut PlanBuilder) -> Plan {
    let load = KeyLoad { clients: 10, ops: 15, keys: 1, pause: SimDuration::millis(30) };
    let clients = load.draw(builder);
    plan_of(builder, clients)
}

/// The course measures the heap, to reject a server that remembers each clerk. The simulator cannot
/// attribute memory to a node. This test rejects only sessions that cost messages.
fn many_clerks(builder: &mut PlanBuilder) -> Plan {
    const CLERKS: u32 = 500;
    let turn = |nth| [SingleKvOp::NewClerk, SingleKvOp::Key(KeyOp::PutAt("k".into(), nth))];
    let mut plan = black_box_plan(builder, 1);
    plan.clients = vec![client_with((0..CLERKS).flat_map(turn))];
    plan.act(Action::Count("puts".into())).await_clients();
    plan.expect_messages("puts", 0, 2 * u64::from(CLERKS));
    plan
}

fn nested(builder: &mut PlanBuilder) -> Plan {
    let (take, free) = (|name: &str| Acquire(name.into()), |name: &str| Release(name.into()));
    let sections = [
        vec![take("a"), take("b"), free("b"), free("a")],
        vec![take("b"), take("a"), free("a"), take("a"), free("b"), free("a")],
    ];
    plan_of(builder, vec![client_with(sections.map(SingleKvOp::Section))])
}

/// Each client first holds two locks at once, and then one lock `turns` times.
fn contend(builder: &mut PlanBuilder, clients: u32, turns: u32) -> Plan {
    let mut section = |names: &[&str]| {
        // Some turns outlast a retry, so a client that is wrong about its put meets the holder.
        let longest = *builder.rng.pick(&[20, 20, 20, 400]);
        let work = Work(SimDuration::millis(builder.rng.in_range(1..=longest)));
        let each =
            |step: fn(String) -> LockStep| names.iter().map(move |name| step((*name).into()));
        SingleKvOp::Section(each(Acquire).chain([work]).chain(each(Release)).collect())
    };
    let names = |turn| if turn == 0 { &["a", "b"][..] } else { &["a"] };
    let client = |_| client_with((0..=turns).map(|turn| section(names(turn))));
    let clients = (0..clients).map(client).collect();
    plan_of(builder, clients)
}
