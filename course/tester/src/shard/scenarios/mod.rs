//! The tests of parts 5A to 5C. They have fewer groups and keys than those of the course, because
//! each runs with many seeds.

mod faults;

use super::ops::ControllerJob::{self, Join, JoinOrLeave, Leave, Recover};
use super::ops::Interruption::{self, Crash, Partition, Pause};
use super::ops::ShardOp::{self, CheckOwners, Query, Resume};
use super::ops::key_in;
use super::{FIRST_GROUP, KEY_GROUP};
use crate::exact_put::ExactPut;
use crate::workload::{KeyLoad, KeyOp, black_box_plan, client_with, custom, parse};
use ShardNetwork::{Lossy, Reliable};
use labrpc::sim::SimDuration;
use shardlab_labs::shard::{Gid, SHARDS};
use sim::plan::{Client, Condition, KvOp, OnTimeout, Op, Plan, Selector, Step};
use sim::scenario::dsl::idle_client;
use sim::scenario::{PlanBuilder, Scenario, unreliable_network};
use sim::system::MessageClass;

pub fn of_part(part: &str) -> &'static [Scenario] {
    match part {
        "5A" => MOVING_SHARDS,
        "5B" => FAILED_CONTROLLER,
        _ => CONCURRENT_CONTROLLERS,
    }
}

const MOVING_SHARDS: &[Scenario] = &[
    Scenario::course(
        "5a-init-query",
        "One controller stores the first configuration; another must read it.",
        init_query,
    ),
    Scenario::course(
        "5a-one-group",
        "One group has all shards; it must serve them after its leader crashes.",
        one_group,
    ),
    Scenario::course(
        "5a-join",
        "A second group joins; each group must serve its shards while the other is down.",
        join,
    ),
    Scenario::course(
        "5a-delete",
        "Half of the shards move away; their data must vanish from the disks of the old owner.",
        delete,
    ),
    Scenario::course(
        "5a-join-leave",
        "The first group leaves, is shut down and joins again; no key may be lost.",
        join_leave,
    ),
    Scenario::course(
        "5a-many-join-leave",
        "Three groups join and leave one by one; no key may be lost.",
        |builder| many_join_leave(builder, Reliable),
    ),
    Scenario::course(
        "5a-many-join-leave-unreliable",
        "Three groups join and leave on a lossy network; no key may be lost.",
        |builder| many_join_leave(builder, Lossy),
    ),
    Scenario::course(
        "5a-shutdown",
        "All groups lose power after shards have moved; each must recover exactly its shards.",
        shutdown,
    ),
    Scenario::course(
        "5a-progress-shutdown",
        "Two of four groups are down; the other two must serve their shards.",
        progress_shutdown,
    ),
    Scenario::course(
        "5a-progress-join",
        "The controller pauses within each change; shards that do not move must be served.",
        progress_join,
    ),
    Scenario::course(
        "5a-one-clerk",
        "One clerk works while groups join and leave; its history must be linearizable.",
        |builder| clerks_during_changes(builder, 1, Reliable),
    ),
    Scenario::course(
        "5a-many-clerks",
        "Five clerks work while groups join and leave; their history must be linearizable.",
        many_clerks,
    ),
    Scenario::course(
        "5a-one-clerk-unreliable",
        "One clerk works while shards move on a lossy network; its history must be linearizable.",
        |builder| clerks_during_changes(builder, 1, Lossy),
    ),
    Scenario::course(
        "5a-many-clerks-unreliable",
        "Five clerks work while shards move on a lossy network; the history must be linearizable.",
        |builder| clerks_during_changes(builder, 5, Lossy),
    ),
    Scenario::extended(
        "5a-unusual-puts",
        "Puts have wrong versions and unusual keys and values; a move must keep each of them.",
        unusual_puts,
    ),
    Scenario::extended(
        "5a-repeated-steps",
        "The tester moves a shard back and forth, and repeats old steps; they must do nothing.",
        faults::repeated_steps,
    ),
    Scenario::extended(
        "5a-silent-group",
        "A group is down for seconds within a move; controller and clerks must try again.",
        faults::silent_group,
    ),
    Scenario::extended(
        "5a-leader-changes",
        "Leaders are deposed while puts wait; a put that is committed anyway must not fail.",
        |builder| KEY_GROUP.leader_changes(cluster(builder, 2, Reliable)),
    ),
    Scenario::extended(
        "5a-stale-leader",
        "A leader is replaced without knowing; it must neither read nor refuse on its own.",
        |builder| KEY_GROUP.stale_leader(cluster(builder, 2, Reliable), &mut builder.rng),
    ),
    Scenario::extended(
        "5a-outage",
        "Servers crash before they answer a put, some for many seconds; no clerk may give up.",
        |builder| KEY_GROUP.outage(cluster(builder, 2, Reliable), &mut builder.rng),
    ),
    Scenario::swarm(
        "5a-swarm",
        "Shards move while each seed draws its own partitions, crashes, pauses and network.",
        faults::swarm_of_moves,
    ),
];

const FAILED_CONTROLLER: &[Scenario] = &[
    Scenario::course(
        "5b-group-down",
        "A group is down during a join and during a leave; each must complete when it returns.",
        group_down,
    ),
    Scenario::course(
        "5b-recover-controller",
        "Controllers crash between two calls; their successors must complete the changes.",
        recover_controller,
    ),
    Scenario::extended(
        "5b-successor-waits",
        "A controller crashes together with the groups; its successor must omit no step.",
        faults::successor_waits,
    ),
    Scenario::swarm(
        "5b-swarm",
        "Controllers and their successors crash, while each seed draws its own other faults.",
        faults::swarm_of_crashes,
    ),
];

const CONCURRENT_CONTROLLERS: &[Scenario] = &[
    Scenario::course(
        "5c-concurrent",
        "Controllers compete for each number; only one of their configurations may take effect.",
        |builder| concurrent(builder, Reliable),
    ),
    Scenario::course(
        "5c-concurrent-unreliable",
        "Controllers compete on a lossy network; only one may win each number.",
        |builder| concurrent(builder, Lossy),
    ),
    Scenario::course(
        "5c-partition-join",
        "A controller is cut off within a join and returns late; it must undo no write.",
        partition_join,
    ),
    Scenario::course(
        "5c-partition-recovery",
        "Controllers are cut off, superseded and reconnected; they must change nothing.",
        |builder| partition_recovery(builder, 0, Reliable),
    ),
    Scenario::course(
        "5c-partition-recovery-unreliable",
        "Superseded controllers return on a lossy network; they must change nothing.",
        |builder| partition_recovery(builder, 0, Lossy),
    ),
    Scenario::course(
        "5c-partition-recovery-clerks",
        "Superseded controllers return while clerks work; the history must be linearizable.",
        |builder| partition_recovery(builder, 3, Reliable),
    ),
    Scenario::course(
        "5c-partition-recovery-clerks-unreliable",
        "Superseded controllers return among clerks and losses; the history must be linearizable.",
        |builder| partition_recovery(builder, 3, Lossy),
    ),
    Scenario::extended(
        "5c-late-delete",
        "An old delete arrives while a later move has frozen the shard; the shard must survive.",
        late_delete,
    ),
    Scenario::extended(
        "5c-late-rival",
        "A controller returns before it has stored anything; it must not displace a later change.",
        late_rival,
    ),
    Scenario::extended(
        "5c-idle-successor",
        "A successor with nothing to complete returns late; it must not disturb a later change.",
        idle_successor,
    ),
    Scenario::extended(
        "5c-group-gone",
        "A superseded controller continues after a group has left for good; it must return.",
        faults::group_gone,
    ),
    Scenario::swarm(
        "5c-swarm",
        "Rivals and successors are cut off and return, while each seed draws its own faults.",
        faults::swarm_of_rivals,
    ),
];

const WRITE: ShardOp = ShardOp::WriteShards { bytes: 0 };
const READ: ShardOp = ShardOp::ReadShards { except: Vec::new() };
/// About the number of calls that the move of six shards takes, with the search for two leaders.
const CALLS_OF_A_CHANGE: u64 = 26;
/// Later than the limit of a client's operation, whose report says more.
const SCRIPT_LIMIT: SimDuration = SimDuration::secs(400);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ShardNetwork {
    Reliable,
    Lossy,
}

/// A plan with the groups from 2 to `last`. With half of the seeds, the groups take snapshots.
fn cluster(builder: &mut PlanBuilder, last: Gid, network: ShardNetwork) -> Plan {
    let mut plan = black_box_plan(builder, 3);
    plan.groups = last;
    plan.knobs.snapshot_bytes = *builder.rng.pick(&[None, Some(1_000)]);
    plan.final_phase.within = SimDuration::secs(150);
    if network == Lossy {
        plan.net = unreliable_network();
    }
    plan
}

fn control(job: ControllerJob) -> ShardOp {
    ShardOp::Control { job, interrupt: None }
}

fn interrupted(job: ControllerJob, fault: Interruption) -> ShardOp {
    ShardOp::Control { job, interrupt: Some(fault) }
}

fn read_except(groups: &[Gid]) -> ShardOp {
    ShardOp::ReadShards { except: groups.to_vec() }
}

fn any_call(builder: &mut PlanBuilder, last: u64) -> u32 {
    builder.rng.in_range(1..=last) as u32
}

/// A pause or a partition.
fn cut_off(builder: &mut PlanBuilder, nth: u32) -> Interruption {
    *builder.rng.pick(&[Pause(nth), Partition(nth)])
}

/// Adds clients that use random keys for about as long as the first client changes configurations.
fn add_clerks(builder: &mut PlanBuilder, plan: &mut Plan, clients: u32) {
    let load = KeyLoad { clients, ops: 30, keys: 8, pause: SimDuration::millis(40) };
    for mut client in load.draw(builder) {
        for op in &mut client.ops {
            if let Op::Kv { op: KvOp::Custom(key_op), after } = op {
                *op = Op::Kv { after: *after, op: custom(&ShardOp::Key(parse(key_op))) };
            }
        }
        plan.clients.push(client);
    }
}

/// Ends a plan whose clients have their own operations.
fn with_first_client(mut plan: Plan, client: Client) -> Plan {
    plan.clients.insert(0, client);
    plan.then(Step::AwaitClients { within: SCRIPT_LIMIT });
    plan
}

/// A plan whose script alternates between operations of one client and faults of servers.
struct ShardScript {
    plan: Plan,
    invoked: u32,
}

impl ShardScript {
    fn new(mut plan: Plan) -> ShardScript {
        plan.clients.push(idle_client(Selector::All));
        ShardScript { plan, invoked: 0 }
    }

    fn start(&mut self, ops: impl IntoIterator<Item = ShardOp>) -> &mut Plan {
        for op in ops {
            self.plan.invoke(1, custom(&op));
            self.invoked += 1;
        }
        &mut self.plan
    }

    /// Waits for these operations and for all earlier ones.
    fn run(&mut self, ops: impl IntoIterator<Item = ShardOp>) -> &mut Plan {
        self.start(ops);
        let condition = Condition::Completed { client: 1, count: self.invoked };
        self.plan.then(Step::Await {
            condition,
            within: SCRIPT_LIMIT,
            on_timeout: OnTimeout::Violation,
        })
    }

    /// Shows that the other groups do not depend on this one.
    fn read_without(&mut self, gid: Gid) {
        self.plan.crash(Selector::Group(gid));
        self.run([read_except(&[gid])]).restart(Selector::Group(gid));
    }
}

/// Has no group for shards, so that it passes before the groups are written.
fn init_query(builder: &mut PlanBuilder) -> Plan {
    with_first_client(cluster(builder, 1, Reliable), client_with([Query]))
}

fn one_group(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 2, Reliable));
    script.run([WRITE, READ]).crash(Selector::Leader);
    script.run([READ, WRITE]);
    script.plan
}

fn join(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 3, Reliable));
    script.run([WRITE, control(Join(3)), CheckOwners]);
    script.read_without(2);
    script.read_without(3);
    script.plan
}

fn delete(builder: &mut PlanBuilder) -> Plan {
    const VALUE_BYTES: u32 = 2_000;
    const LOG_BYTES: u32 = 500;
    let mut plan = cluster(builder, 3, Reliable);
    plan.knobs.snapshot_bytes = Some(LOG_BYTES);
    // The first shard stays and the last one moves. These puts make both groups take a snapshot.
    let fill_log = |shard| ShardOp::Key(KeyOp::Fill(key_in(shard, 'f'), LOG_BYTES));
    let ops = [ShardOp::WriteShards { bytes: VALUE_BYTES }, control(Join(3))];
    let ops = ops.into_iter().chain([0, SHARDS - 1, 0, SHARDS - 1].map(fill_log));
    let mut plan = with_first_client(plan, client_with(ops));
    // Each group has half of the data. Another quarter is left for the log and other state.
    let at_most = u64::from(VALUE_BYTES) * SHARDS as u64 * 3 / 4;
    plan.then(Step::ExpectDiskUsage { on: Selector::All, at_most, within: SimDuration::secs(5) });
    plan
}

fn unusual_puts(builder: &mut PlanBuilder) -> Plan {
    let puts = ExactPut::unusual().map(ShardOp::PutAndGet);
    let ops = puts.chain([Join(3), Leave(2)].map(control));
    with_first_client(cluster(builder, 3, Reliable), client_with(ops))
}

fn join_leave(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 3, Reliable));
    // The clerk does not see the leave, so it first asks the group that is down.
    script.run([WRITE, control(Join(3)), READ, control(Leave(2))]).crash(Selector::Group(2));
    script.run([WRITE]).restart(Selector::Group(2));
    script.run([control(Join(2)), READ]);
    script.read_without(3);
    script.plan
}

/// The groups from 3 to `last` join, and then all groups but one leave, in a random order.
fn joins_and_leaves(builder: &mut PlanBuilder, last: Gid) -> [Vec<ShardOp>; 2] {
    let mut leaving: Vec<Gid> = (FIRST_GROUP..=last).collect();
    builder.rng.shuffle(&mut leaving);
    let leaves = leaving.into_iter().skip(1).map(Leave).map(control).collect();
    [(3..=last).map(Join).map(control).collect(), leaves]
}

fn many_join_leave(builder: &mut PlanBuilder, network: ShardNetwork) -> Plan {
    let [joins, leaves] = joins_and_leaves(builder, 5);
    let ops = [vec![WRITE], joins, vec![CheckOwners, WRITE], leaves].concat();
    with_first_client(cluster(builder, 5, network), client_with(ops))
}

fn shutdown(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, 4, Reliable);
    // Small, so that the moves are in snapshots at the time of the crash.
    plan.knobs.snapshot_bytes = Some(200);
    let (mut script, groups) = (ShardScript::new(plan), Selector::Group(1).not());
    script.run([WRITE, control(Join(3)), control(Join(4)), WRITE]).power_off(groups.clone());
    script.plan.sleep(SimDuration::millis(100)).restart(groups);
    script.run([CheckOwners, READ, control(Leave(3))]);
    script.plan
}

fn progress_shutdown(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 5, Reliable));
    let mut gids = [2, 3, 4, 5];
    builder.rng.shuffle(&mut gids);
    script.run([WRITE, control(Join(3)), control(Join(4)), control(Join(5))]);
    script.plan.crash(Selector::Group(gids[0]).or(Selector::Group(gids[1])));
    script.run([read_except(&gids[..2])]);
    script.plan
}

fn progress_join(builder: &mut PlanBuilder) -> Plan {
    let mut ops = vec![WRITE, control(Join(3))];
    for job in [Join(4), Leave(4), Join(4)] {
        // Each of these changes moves four shards, so it has more calls than this.
        let pause = Pause(any_call(builder, 13));
        ops.extend([interrupted(job, pause), WRITE, CheckOwners, Resume]);
    }
    with_first_client(cluster(builder, 4, Reliable), client_with(ops))
}

fn clerks_during_changes(builder: &mut PlanBuilder, clerks: u32, network: ShardNetwork) -> Plan {
    let mut plan = cluster(builder, 4, network);
    add_clerks(builder, &mut plan, clerks);
    let mut changer = client_with(joins_and_leaves(builder, 4).concat());
    for op in &mut changer.ops {
        if let Op::Kv { after, .. } = op {
            *after = SimDuration::millis(builder.rng.in_range(0..=300));
        }
    }
    with_first_client(plan, changer)
}

/// Without losses, a put is rarely retried across a move. So the first join begins while a put
/// waits in the log of the old owner, for a time in which its clerk may or may not give up.
fn many_clerks(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 4, Reliable));
    script.plan.clients.push(idle_client(Selector::All));
    add_clerks(builder, &mut script.plan, 4);
    let key = key_in(SHARDS / 2, 'w');
    let stall = SimDuration::millis(builder.rng.in_range(200..=1_200));
    script.run([ShardOp::Key(KeyOp::Get(key.clone()))]);
    let old_owner = Selector::Group(FIRST_GROUP);
    script.plan.hold("commits", MessageClass::AppendReply, old_owner.clone(), old_owner);
    script.plan.invoke(2, custom(&ShardOp::Key(KeyOp::Put(key)))).sleep(SimDuration::millis(50));
    let mut changes = joins_and_leaves(builder, 4).concat().into_iter();
    script.start(changes.next()).sleep(stall).release("commits");
    for change in changes {
        script.plan.sleep(SimDuration::millis(builder.rng.in_range(100..=400)));
        script.start([change]);
    }
    script.run([]);
    script.plan
}

fn group_down(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 3, Reliable));
    script.run([WRITE]);
    // First the old owner is down, then the new one.
    for (down, job) in [(2, Join(3)), (3, Leave(2))] {
        let outage = SimDuration::millis(builder.rng.in_range(2_000..=5_000));
        script.plan.crash(Selector::Group(down));
        script.start([control(job)]).sleep(outage).restart(Selector::Group(down));
        script.run([CheckOwners, READ]);
    }
    script.plan
}

fn recover_controller(builder: &mut PlanBuilder) -> Plan {
    let mut ops = vec![WRITE];
    for round in 0..3 {
        let crash = Crash(any_call(builder, CALLS_OF_A_CHANGE));
        ops.push(interrupted(JoinOrLeave(3), crash));
        if round == 1 {
            ops.push(interrupted(Recover, Crash(any_call(builder, CALLS_OF_A_CHANGE / 2))));
        }
        ops.extend([control(Recover), CheckOwners, WRITE]);
    }
    with_first_client(cluster(builder, 3, Reliable), client_with(ops))
}

fn concurrent(builder: &mut PlanBuilder, network: ShardNetwork) -> Plan {
    const ROUNDS: u32 = 2;
    let mut script = ShardScript::new(cluster(builder, 4, network));
    script.start([WRITE]);
    // Chance rarely produces this race: one controller stops before it has stored its
    // configuration, and continues while its rival moves shards.
    for _ in 0..2 {
        let (early, late) = (any_call(builder, 3), 4 + any_call(builder, 8));
        let loser = interrupted(JoinOrLeave(3), cut_off(builder, early));
        script.start([loser, interrupted(JoinOrLeave(4), Pause(late)), Resume, CheckOwners]);
    }
    script.run([]);
    // Client n changes group n.
    for client in 2..=4 {
        script.plan.clients.push(idle_client(Selector::All));
        for job in (0..ROUNDS).flat_map(|_| [Recover, JoinOrLeave(client)]) {
            script.plan.invoke(client, custom(&control(job)));
        }
    }
    script.run([WRITE]);
    for client in 2..=4 {
        let condition = Condition::Completed { client, count: 2 * ROUNDS };
        let on_timeout = OnTimeout::Violation;
        script.plan.then(Step::Await { condition, within: SCRIPT_LIMIT, on_timeout });
    }
    script.plan
}

fn partition_join(builder: &mut PlanBuilder) -> Plan {
    let partition = Partition(4 + any_call(builder, CALLS_OF_A_CHANGE - 8));
    let ops = [WRITE, interrupted(Join(3), partition), control(Recover), WRITE, Resume, READ];
    with_first_client(cluster(builder, 3, Reliable), client_with(ops))
}

/// The group has the only copy of the shard when the delete of the earlier move arrives.
fn late_delete(builder: &mut PlanBuilder) -> Plan {
    let earlier = [interrupted(Join(3), Interruption::PauseAtDelete), control(Recover)];
    let later = [interrupted(Join(3), Interruption::CrashAtInstall), Resume, control(Recover)];
    let ops = [&[WRITE], &earlier[..], &[control(Leave(3))], &later, &[CheckOwners, READ]].concat();
    with_first_client(cluster(builder, 3, Reliable), client_with(ops))
}

/// The store has the only record of a half-done change, with the rival's number or the next one.
fn late_rival(builder: &mut PlanBuilder) -> Plan {
    let nth = any_call(builder, 3);
    let mut ops = vec![interrupted(Join(3), cut_off(builder, nth))];
    if builder.rng.chance(600_000) {
        ops.push(control(Join(4)));
    }
    ops.push(interrupted(JoinOrLeave(4), Interruption::CrashAtInstall));
    let mut script = ShardScript::new(cluster(builder, 4, Reliable));
    script.run(ops).clients.push(idle_client(Selector::All));
    // A loser may wait for the winner's change, so another client starts the successor.
    script.start([Resume]).sleep(SimDuration::millis(200)).invoke(2, custom(&control(Recover)));
    script.run([]).await_completed(2, 1);
    script.plan
}

/// Even a put of the same configuration changes the version that the other controller has read.
fn idle_successor(builder: &mut PlanBuilder) -> Plan {
    let mut ops = vec![interrupted(Recover, Pause(1 + any_call(builder, 3)))];
    let change = [interrupted(Join(3), Interruption::PauseAtInstall), control(Join(3))];
    ops.extend([builder.rng.pick(&change).clone(), Resume, Query]);
    with_first_client(cluster(builder, 3, Reliable), client_with(ops))
}

fn partition_recovery(builder: &mut PlanBuilder, clerks: u32, network: ShardNetwork) -> Plan {
    let mut plan = cluster(builder, 3, network);
    add_clerks(builder, &mut plan, clerks);
    let mut ops = vec![WRITE];
    for round in 0..2 {
        let nth = any_call(builder, CALLS_OF_A_CHANGE);
        ops.extend([interrupted(JoinOrLeave(3), cut_off(builder, nth)), control(Recover)]);
        // The shards go back, so the late calls meet groups that look as they did before.
        if round == 0 {
            ops.push(control(JoinOrLeave(3)));
        }
        ops.extend([WRITE, Resume, CheckOwners]);
    }
    with_first_client(plan, client_with(ops))
}
