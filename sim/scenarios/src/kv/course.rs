//! The key/value scenarios of the course: parts 3A and 3B.

use super::load::{Load, Mix};
use super::{ServiceFaultSteps, get, idle_clients, put};
use labrpc::sim::SimDuration;
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
use sim_model::plan::{Action, Client, Condition, KvOp, Op, Plan, Selector, Step};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "kv-basic",
        "One client runs operations sequentially; the history must be linearizable.",
        |builder| CourseTest::new(1).plan(builder),
    ),
    Scenario::course(
        "kv-speed",
        "One client runs 1,000 operations; each may take a third of a heartbeat interval on average.",
        |builder| speed(builder, false),
    ),
    Scenario::course(
        "kv-concurrent",
        "Five clients run operations concurrently; the history must be linearizable.",
        |builder| CourseTest::new(5).plan(builder),
    ),
    Scenario::course(
        "kv-unreliable",
        "Five clients use a lossy network; the history must be linearizable.",
        |builder| CourseTest::new(5).unreliable().plan(builder),
    ),
    Scenario::course(
        "kv-unreliable-one-key",
        "Five clients append to one key over a lossy network; no append may be lost or repeated.",
        |builder| CourseTest::new(5).unreliable().one_key().plan(builder),
    ),
    Scenario::course(
        "kv-one-partition",
        "A partition blocks the minority; its pending operations must complete after the partition heals.",
        one_partition,
    ),
    Scenario::course(
        "kv-many-partitions-one-client",
        "Partitions change while one client works; the history must be linearizable.",
        |builder| CourseTest::new(1).partitions().plan(builder),
    ),
    Scenario::course(
        "kv-many-partitions-many-clients",
        "Partitions change while five clients work; the history must be linearizable.",
        |builder| CourseTest::new(5).partitions().plan(builder),
    ),
    Scenario::course(
        "kv-persist-one-client",
        "All servers restart repeatedly while one client works; no acknowledged write may be lost.",
        |builder| CourseTest::new(1).crashes().plan(builder),
    ),
    Scenario::course(
        "kv-persist-concurrent",
        "All servers restart repeatedly while five clients work; no acknowledged write may be lost.",
        |builder| CourseTest::new(5).crashes().plan(builder),
    ),
    Scenario::course(
        "kv-persist-concurrent-unreliable",
        "All servers restart repeatedly on a lossy network; no acknowledged write may be lost.",
        |builder| CourseTest::new(5).crashes().unreliable().plan(builder),
    ),
    Scenario::course(
        "kv-persist-partition",
        "Servers restart and partitions change while five clients work; the history must be linearizable.",
        |builder| CourseTest::new(5).crashes().partitions().plan(builder),
    ),
    Scenario::course(
        "kv-persist-partition-unreliable",
        "Servers restart and partitions change on a lossy network; the history must be linearizable.",
        |builder| CourseTest::new(5).crashes().partitions().unreliable().plan(builder),
    ),
    Scenario::course(
        "kv-persist-partition-unreliable-linearizable",
        "Seven servers restart under partitions and losses; the history of 15 clients must be linearizable.",
        |builder| CourseTest::new(15).crashes().partitions().unreliable().servers(7).plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-rpc",
        "A disconnected server must catch up from a snapshot and then be part of a majority.",
        snapshot_rpc,
    ),
    Scenario::course(
        "kv-snapshot-size",
        "One client overwrites a few keys; logs and snapshots must stay small.",
        size,
    ),
    Scenario::course(
        "kv-speed-with-snapshots",
        "One client runs 1,000 operations with snapshots; the time limit is that of `kv-speed`.",
        |builder| speed(builder, true),
    ),
    Scenario::course(
        "kv-snapshot-recover",
        "All servers restart from snapshots while one client works; no acknowledged write may be lost.",
        |builder| CourseTest::new(1).crashes().snapshots().plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-recover-many-clients",
        "All servers restart from snapshots while 20 clients work; no acknowledged write may be lost.",
        |builder| CourseTest::new(20).crashes().snapshots().plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-unreliable",
        "Servers take snapshots on a lossy network; the history must be linearizable.",
        |builder| CourseTest::new(5).unreliable().snapshots().plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-unreliable-recover",
        "Servers restart from snapshots on a lossy network; no acknowledged write may be lost.",
        |builder| CourseTest::new(5).unreliable().snapshots().crashes().plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-unreliable-recover-partition",
        "Servers restart from snapshots under partitions and losses; the history must be linearizable.",
        |builder| CourseTest::new(5).unreliable().snapshots().crashes().partitions().plan(builder),
    ),
    Scenario::course(
        "kv-snapshot-unreliable-recover-partition-linearizable",
        "Seven servers restart from snapshots under partitions; the history of 15 clients must be linearizable.",
        |builder| {
            CourseTest::new(15)
                .unreliable()
                .snapshots()
                .crashes()
                .partitions()
                .servers(7)
                .plan(builder)
        },
    ),
];

/// Log size above which the service takes a snapshot, in bytes.
const SNAPSHOT_BYTES: u32 = 1_000;

/// The parameters of the course's generic test.
#[derive(Clone, Copy)]
struct CourseTest {
    clients: u32,
    /// Operations of each client. `None`: as in [`CourseTest::load`].
    ops: Option<u32>,
    servers: u32,
    keys: u64,
    unreliable: bool,
    crashes: bool,
    partitions: bool,
    snapshots: bool,
    overwrites: bool,
}

impl CourseTest {
    fn new(clients: u32) -> CourseTest {
        CourseTest {
            clients,
            ops: None,
            servers: 5,
            keys: 3,
            unreliable: false,
            crashes: false,
            partitions: false,
            snapshots: false,
            overwrites: false,
        }
    }

    fn servers(self, servers: u32) -> CourseTest {
        CourseTest { servers, ..self }
    }

    fn one_key(self) -> CourseTest {
        CourseTest { keys: 1, ..self }
    }

    fn unreliable(self) -> CourseTest {
        CourseTest { unreliable: true, ..self }
    }

    fn crashes(self) -> CourseTest {
        CourseTest { crashes: true, ..self }
    }

    fn partitions(self) -> CourseTest {
        CourseTest { partitions: true, ..self }
    }

    fn snapshots(self) -> CourseTest {
        CourseTest { snapshots: true, ..self }
    }

    fn overwrites(self) -> CourseTest {
        CourseTest { overwrites: true, ..self }
    }

    /// As in the course, many clients complete more operations than one client, and fewer on a
    /// lossy network. The operations are spread over the duration of the faults.
    fn load(self) -> Load {
        let all = match (self.clients, self.unreliable) {
            (1, _) => 200,
            (_, false) => 1_400,
            (_, true) => 450,
        };
        let mix =
            if self.overwrites { Mix { append: 0, put: 700, ..Mix::COURSE } } else { Mix::COURSE };
        let load = Load {
            keys: self.keys,
            mix,
            ..Load::of(self.clients, self.ops.unwrap_or(all / self.clients))
        };
        match (self.clients, self.crashes || self.partitions) {
            (1, _) => load,
            (_, faults) => Load {
                wave: 10,
                pause: SimDuration::millis(if faults { 400 } else { 100 }),
                ..load
            },
        }
    }

    fn plan(self, builder: &mut PlanBuilder) -> Plan {
        let mut plan = builder.kv_plan(self.servers);
        if self.unreliable {
            plan.net = unreliable_network();
        }
        plan.knobs.snapshot_bytes = self.snapshots.then_some(SNAPSHOT_BYTES);
        plan.clients = self.load().clients(builder, 1);
        for _ in 0..3 {
            if self.partitions {
                plan.partition_randomly(builder, 3);
            } else {
                plan.sleep(ELECTION_TIMEOUT);
            }
            if self.crashes {
                let power = builder.rng.chance(500_000);
                plan.restart_all(power).sleep(ELECTION_TIMEOUT);
            }
        }
        plan.await_clients();
        plan
    }
}

/// Maximum size of the durable files at the end, in bytes, after more than 30,000 bytes were
/// written. Like the course, this allows a log of eight times the snapshot threshold, plus the
/// writes until the next snapshot. A snapshot holds a few keys, and two snapshots exist while one
/// replaces the other.
const MAX_DISK_BYTES: u64 = 10 * SNAPSHOT_BYTES as u64 + 2 * 500;

fn size(builder: &mut PlanBuilder) -> Plan {
    let mut plan =
        CourseTest { ops: Some(600), ..CourseTest::new(1) }.snapshots().overwrites().plan(builder);
    plan.then(Step::ExpectDiskUsage {
        on: Selector::All,
        at_most: MAX_DISK_BYTES,
        within: SimDuration::secs(2),
    });
    plan
}

fn speed(builder: &mut PlanBuilder, snapshots: bool) -> Plan {
    let mut plan = builder.plan(3);
    plan.knobs.snapshot_bytes = snapshots.then_some(SNAPSHOT_BYTES);
    let key = |nth| format!("k{}", nth % 3);
    let append = |nth: u32| KvOp::Append { key: key(nth), value: format!("{nth};") };
    let op = |nth| if nth % 4 == 3 { KvOp::Get { key: key(nth) } } else { append(nth) };
    let ops = (0..1_000).map(|nth| Op::Kv { after: SimDuration::ZERO, op: op(nth) }).collect();
    plan.clients = vec![Client { talks_to: Selector::All, from: ELECTION_TIMEOUT, ops }];
    // The course allows a third of a heartbeat interval for each operation.
    plan.then(Step::AwaitClients { within: SimDuration::millis(1_000 + 1_000 * 100 / 3) });
    plan
}

fn one_partition(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.kv_plan(5);
    plan.clients =
        idle_clients(&[Selector::All, Selector::s(1).or(Selector::s(2)), Selector::s(3)]);
    plan.invoke(1, put("1", "13"));
    plan.await_completed(1, 1);
    plan.act(Action::Partition(vec![Selector::s(1).or(Selector::s(2))]));
    // Client 2 reaches only the minority, so its operations stay pending.
    plan.invoke(2, put("1", "15")).invoke(2, get("1"));
    plan.wait_leader(Selector::s(3).or(Selector::s(4)).or(Selector::s(5)));
    plan.invoke(3, put("1", "14")).invoke(3, get("1"));
    plan.await_completed(3, 2);
    plan.sleep(ELECTION_TIMEOUT)
        .act(Action::Heal)
        .invoke(1, get("1"))
        .invoke(1, put("1", "16"))
        .invoke(1, get("1"));
    plan.await_completed(1, 4);
    plan.await_completed(2, 2);
    plan
}

fn snapshot_rpc(builder: &mut PlanBuilder) -> Plan {
    let mut plan = builder.kv_plan(3);
    plan.knobs.snapshot_bytes = Some(SNAPSHOT_BYTES);
    plan.clients = idle_clients(&[Selector::All]);
    plan.invoke(1, put("a", "A")).wait_leader(Selector::All);
    plan.await_completed(1, 1);
    plan.bind("away", Selector::Followers.any(1)).disconnect(Selector::bound("away"));
    for nth in 0..50 {
        plan.invoke(1, put(&format!("{nth}"), &format!("{nth}")));
    }
    plan.invoke(1, put("b", "B"));
    plan.await_completed(1, 52);
    // From now on every majority includes the server that was disconnected.
    plan.connect(Selector::bound("away")).sleep(ELECTION_TIMEOUT);
    plan.bind("rest", Selector::bound("away").not().any(1)).disconnect(Selector::bound("rest"));
    plan.invoke(1, put("c", "C"))
        .invoke(1, get("a"))
        .invoke(1, get("b"))
        .invoke(1, get("1"))
        .invoke(1, get("49"));
    plan.expect_soon(Condition::Completed { client: 1, count: 57 }, 60_000);
    plan.connect(Selector::All);
    plan
}
