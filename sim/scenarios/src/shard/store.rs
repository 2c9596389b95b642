//! Sharded store: part 4B of the course with both challenges, and extended scenarios.
//!
//! The checks include the linearizability of the client history, and the ownership of each shard.

use super::{AdministratorSteps, QUERY_LATEST, join, leave, move_shard};
use crate::kv::load::{Load, Mix};
use labrpc::sim::{DurationRange, LatencyTail, SimDuration};
use sim_model::kit::Scenario;
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{ELECTION_TIMEOUT, PlanBuilder, unreliable_network};
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, Condition, Knobs, KvOp, Plan, Selector, Step};

pub const SCENARIOS: &[Scenario] = &[
    Scenario::course(
        "shard-static",
        "One of two groups crashes; the other must serve its own shards.",
        static_groups,
    ),
    Scenario::course(
        "shard-join-leave",
        "A group joins and the first one leaves; every shard must move with its data.",
        join_leave,
    ),
    Scenario::course(
        "shard-snapshot",
        "Groups join and leave, and all servers restart from snapshots; no data may be lost.",
        snapshot,
    ),
    Scenario::course(
        "shard-missed-changes",
        "Groups miss configuration changes while they are down; they must apply the changes one by one.",
        missed,
    ),
    Scenario::course(
        "shard-concurrent-1",
        "Groups join and leave under load; the history must be linearizable.",
        |builder| Storm::new(3).plan(builder),
    ),
    Scenario::course(
        "shard-concurrent-2",
        "Groups join, leave, and restart under load; the history must be linearizable.",
        |builder| Storm::new(3).restarts().plan(builder),
    ),
    Scenario::course(
        "shard-concurrent-3",
        "Groups join, leave, and restart from snapshots under load; the history must be linearizable.",
        |builder| Storm::new(3).restarts().snapshots().plan(builder),
    ),
    Scenario::course(
        "shard-unreliable-1",
        "Groups join and leave on a lossy network; the history must be linearizable.",
        |builder| Storm::new(3).lossy().plan(builder),
    ),
    Scenario::course(
        "shard-unreliable-2",
        "Groups join, leave, and take snapshots on a lossy network; the history must be linearizable.",
        |builder| Storm::new(3).lossy().snapshots().plan(builder),
    ),
    Scenario::course(
        "shard-unreliable-3",
        "Groups join, leave, and restart on a lossy network; the history must be linearizable.",
        |builder| Storm::new(3).lossy().snapshots().restarts().plan(builder),
    ),
    Scenario::course(
        "shard-deletion",
        "Shards move repeatedly; their previous owners must delete the data.",
        deletion,
    ),
    Scenario::course(
        "shard-deletion-concurrent",
        "Shards move under load while groups restart; their previous owners must delete the data.",
        |builder| {
            let mut plan = Storm::new(3).restarts().snapshots().plan(builder);
            plan.then(expect_little_disk());
            plan
        },
    ),
    Scenario::course(
        "shard-unaffected",
        "One group is down; the others must serve their shards without delay.",
        unaffected,
    ),
    Scenario::course(
        "shard-partial",
        "One group is down during a migration; shards that have arrived must be served at once.",
        partial,
    ),
    Scenario::extended(
        "shard-swaps",
        "Two groups exchange shards repeatedly under load; no data may be lost.",
        swaps,
    ),
    Scenario::extended(
        "shard-storm",
        "Configurations change faster than shards can move; no data may be lost.",
        |builder| {
            let mut plan =
                Storm::new(4).paced(SimDuration::millis(40), 30).snapshots().plan(builder);
            plan.net.tails =
                vec![LatencyTail { ppm: 50_000, delay: DurationRange::millis(50, 1_500) }];
            plan.net.duplicate = 50_000;
            plan
        },
    ),
    Scenario::extended(
        "shard-restart-mid-migration",
        "Whole groups restart from small snapshots while shards move; the migration must complete.",
        |it| Storm::new(3).paced(SimDuration::millis(300), 8).restarts().snapshots().plan(it),
    ),
    Scenario::extended(
        "shard-leave-all",
        "All groups leave and some join again; no data may be lost.",
        leave_all,
    ),
    Scenario::extended(
        "shard-partitions",
        "Groups and the controller are partitioned under load; the history must be linearizable.",
        partitions,
    ),
];

/// The first group that stores shards. Group 1 is the controller.
pub(super) const FIRST_GROUP: u32 = 2;
/// The groups that store shards, by number.
pub(crate) const G2: u32 = 2;
pub(crate) const G3: u32 = 3;
pub(super) const G4: u32 = 4;
/// Number of keys. Of the default 10 shards, 8 contain one or more of these keys.
pub(super) const KEYS: u64 = 20;
/// Load with all types of operations on shared keys.
const MIX: Mix = Mix { append: 450, put: 50, cas: 50, delete: 20, scan: 5 };

/// Returns a plan with a controller and `groups` groups. Client 1 administers the controller; the
/// other clients use the store.
pub(super) fn sharded_cluster(
    builder: &mut PlanBuilder,
    groups: u32,
    clients: u32,
    ops: u32,
) -> Plan {
    sharded_cluster_with(builder, groups, load(clients, ops))
}

fn load(clients: u32, ops: u32) -> Load {
    Load { keys: KEYS, mix: MIX, pause: SimDuration::millis(80), ..Load::of(clients, ops) }
}

pub(super) fn sharded_cluster_with(builder: &mut PlanBuilder, groups: u32, load: Load) -> Plan {
    let mut plan = builder.plan_with_knobs(3);
    plan.groups = groups + 1;
    plan.knobs.snapshot_every = None;
    plan.clients = vec![idle_client(Selector::All)];
    plan.clients.extend(load.clients(builder, 2));
    plan
}

fn expect_little_disk() -> Step {
    // The store holds about 10,000 bytes. The snapshot of a server may contain all this data, and a
    // copy for the next owner. The log may contain as much again before the next snapshot. With
    // chunks of 200 bytes, record frames take a third of the log.
    Step::ExpectDiskUsage { on: Selector::All, at_most: 60_000, within: SimDuration::secs(20) }
}

fn static_groups(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 2, 3, 60);
    plan.administer([join(&[G2, G3]), QUERY_LATEST]).sleep(SimDuration::secs(3));
    plan.power_off(Selector::Group(G2));
    plan.sleep(SimDuration::secs(1)).restart(Selector::Group(G2));
    plan.await_clients();
    plan
}

fn join_leave(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 2, 3, 80);
    plan.administer([join(&[G2])])
        .sleep(SimDuration::secs(2))
        .administer([join(&[G3]), QUERY_LATEST])
        .sleep(SimDuration::secs(2));
    plan.administer([leave(&[G2]), QUERY_LATEST]).sleep(SimDuration::secs(3));
    // The group has handed over all its shards.
    plan.power_off(Selector::Group(G2));
    plan.await_clients();
    plan.restart(Selector::Group(G2));
    plan
}

fn snapshot(builder: &mut PlanBuilder) -> Plan {
    let mut plan = join_leave(builder);
    plan.knobs.snapshot_bytes = Some(500);
    plan.power_off(Selector::All).sleep_millis(500).restart(Selector::All);
    plan.administer([join(&[G2]), QUERY_LATEST]).sleep(ELECTION_TIMEOUT);
    plan
}

fn missed(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 3, 3, 80);
    plan.administer([join(&[G2])]).sleep(SimDuration::secs(1));
    plan.power_off(Selector::Group(G3));
    plan.administer([join(&[G3, G4]), move_shard(0, G2), move_shard(1, G2), QUERY_LATEST])
        .sleep(SimDuration::secs(1));
    plan.restart(Selector::Group(G3)).sleep(SimDuration::secs(1));
    plan.power_off(Selector::Group(G2));
    plan.administer([leave(&[G4]), move_shard(2, G3), QUERY_LATEST])
        .sleep(SimDuration::secs(1))
        .restart(Selector::Group(G2));
    plan.await_clients();
    plan
}

/// Configuration changes under load.
#[derive(Clone, Copy)]
pub(super) struct Storm {
    pub groups: u32,
    pub shards: u32,
    pub keys: u64,
    /// Average pause between two changes.
    pub pace: SimDuration,
    /// Number of changes.
    pub times: u32,
    pub lossy: bool,
    pub snapshots: bool,
    pub restarts: bool,
}

impl Storm {
    pub fn new(groups: u32) -> Storm {
        let (shards, keys) = (Knobs::default().shards, KEYS);
        Storm {
            groups,
            shards,
            keys,
            pace: SimDuration::millis(500),
            times: 8,
            lossy: false,
            snapshots: false,
            restarts: false,
        }
    }

    fn lossy(self) -> Storm {
        Storm { lossy: true, ..self }
    }

    pub(super) fn paced(self, pace: SimDuration, times: u32) -> Storm {
        Storm { pace, times, ..self }
    }

    pub(super) fn snapshots(self) -> Storm {
        Storm { snapshots: true, ..self }
    }

    fn restarts(self) -> Storm {
        Storm { restarts: true, ..self }
    }

    pub fn plan(self, builder: &mut PlanBuilder) -> Plan {
        // Ten clients as in the course. Short waves spread their operations over all configuration
        // changes.
        let load =
            Load { keys: self.keys, wave: 5, pause: SimDuration::millis(500), ..load(10, 40) };
        let mut plan = sharded_cluster_with(builder, self.groups, load);
        plan.knobs.shards = self.shards;
        if self.lossy {
            plan.net = unreliable_network();
        }
        if self.snapshots {
            plan.knobs.snapshot_bytes = *builder.rng.pick(&[Some(200), Some(500), Some(2_000)]);
        }
        let last = FIRST_GROUP + self.groups - 1;
        plan.administer([
            join(&[G2]),
            join(&(FIRST_GROUP + 1..=last).collect::<Vec<_>>()),
            QUERY_LATEST,
        ])
        .sleep(ELECTION_TIMEOUT);
        for _ in 0..self.times {
            let change = self.change(builder);
            plan.administer([change, QUERY_LATEST])
                .sleep(SimDuration::micros(builder.rng.below(2 * self.pace.0.as_micros() as u64)));
            if self.restarts && builder.rng.chance(300_000) {
                let who = if builder.rng.chance(300_000) {
                    Selector::All
                } else {
                    Selector::Group(builder.rng.in_range(1..=u64::from(last)) as u32)
                };
                plan.act(Action::Crash { who: who.clone(), power: builder.rng.chance(500_000) });
                plan.sleep_millis(builder.rng.below(400)).restart(who);
            }
        }
        plan.administer([join(&[G2]), QUERY_LATEST]);
        plan.await_clients();
        plan
    }

    fn change(self, builder: &mut PlanBuilder) -> KvOp {
        let group = |builder: &mut PlanBuilder| {
            FIRST_GROUP + builder.rng.below(u64::from(self.groups)) as u32
        };
        match builder.rng.below(4) {
            0 => leave(&[group(builder)]),
            1 => join(&[group(builder)]),
            _ => move_shard(builder.rng.below(self.shards.into()) as u32, group(builder)),
        }
    }
}

fn deletion(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 3, 2, 40);
    plan.knobs.snapshot_bytes = Some(300);
    // Without a group, no server accepts the writes.
    plan.administer([join(&[G2])]).sleep(ELECTION_TIMEOUT);
    for key in 0..KEYS {
        plan.administer([KvOp::Put { key: format!("k{key}"), value: "x".repeat(500) }]);
    }
    plan.await_completed(1, KEYS as u32 + 1);
    for _ in 0..4 {
        plan.administer([join(&[G3]), leave(&[G2])]).sleep(SimDuration::secs(1));
        plan.administer([join(&[G4]), leave(&[G3])]).sleep(SimDuration::secs(1));
        plan.administer([join(&[G2]), leave(&[G4])]).sleep(SimDuration::secs(1));
    }
    plan.await_clients();
    plan.then(expect_little_disk());
    plan
}

fn unaffected(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 3, 4, 40);
    plan.administer([join(&[G2, G3, G4]), QUERY_LATEST]).sleep(SimDuration::secs(2));
    plan.power_off(Selector::Group(G2));
    // The shards of the dead group wait for the group to return, while the other groups serve
    // theirs. Of the 20 keys, 10 are in shards of the dead group, and reading such a key fails
    // after a second.
    plan.knobs.operation_timeout = SimDuration::secs(1);
    plan.administer([leave(&[G2]), QUERY_LATEST]).sleep(SimDuration::secs(1));
    plan.clients.push(idle_client(Selector::All));
    let client = plan.clients.len() as u32;
    for key in 0..KEYS {
        plan.invoke(client, KvOp::Get { key: format!("k{key}") });
    }
    let condition = Condition::Completed { client, count: KEYS as u32 };
    plan.expect_soon(condition, 14_000).restart(Selector::Group(G2));
    plan.await_clients();
    plan
}

fn partial(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 3, 4, 40);
    plan.administer([join(&[G2, G3]), QUERY_LATEST]).sleep(SimDuration::secs(2));
    plan.power_off(Selector::Group(G2));
    plan.administer([join(&[G4]), leave(&[G2, G3]), QUERY_LATEST])
        .sleep(SimDuration::secs(3))
        .restart(Selector::Group(G2));
    plan.await_clients();
    plan
}

fn swaps(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 2, 4, 60);
    plan.administer([join(&[G2, G3])]).sleep(ELECTION_TIMEOUT);
    for nth in 0..6 {
        let (one, other) = if nth % 2 == 0 { (G2, G3) } else { (G3, G2) };
        plan.administer(
            (0..5).flat_map(|shard| [move_shard(shard, one), move_shard(shard + 5, other)]),
        );
        plan.sleep_millis(builder.rng.in_range(20..=600));
    }
    plan.await_clients();
    plan
}

fn leave_all(builder: &mut PlanBuilder) -> Plan {
    let mut plan = sharded_cluster(builder, 3, 4, 50);
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(300)]);
    for _ in 0..2 {
        plan.administer([join(&[G2, G3])]).sleep_millis(builder.rng.in_range(100..=1_000));
        plan.administer([leave(&[G2, G3]), QUERY_LATEST])
            .sleep_millis(builder.rng.in_range(50..=500));
        plan.administer([join(&[G4]), QUERY_LATEST]).sleep_millis(builder.rng.in_range(50..=500));
        plan.administer([leave(&[G4])]);
    }
    plan.administer([join(&[G3, G4])]);
    plan.await_clients();
    plan
}

fn partitions(builder: &mut PlanBuilder) -> Plan {
    let mut plan = Storm { times: 2, ..Storm::new(3) }.plan(builder);
    let end = plan.script.pop();
    for _ in 0..4 {
        let part = builder.rng.in_range(2..=6) as u32;
        plan.act(Action::Partition(vec![Selector::All.any(part)]));
        let change = Storm::new(3).change(builder);
        plan.administer([change, QUERY_LATEST])
            .sleep_millis(builder.rng.in_range(300..=1_500))
            .act(Action::Heal);
    }
    // The last group may have left. Without a group, no server accepts operations.
    plan.administer([join(&[G2]), QUERY_LATEST]);
    plan.script.extend(end);
    plan
}
