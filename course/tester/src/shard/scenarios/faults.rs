//! The plans of parts 5A to 5C in which groups fail while shards move, and the swarms.

use super::ShardNetwork::Reliable;
use super::{
    CALLS_OF_A_CHANGE, ShardScript, WRITE, any_call, cluster, control, cut_off, interrupted,
    with_first_client,
};
use crate::service_faults::{FaultSeries, millis_in, without_replies};
use crate::shard::FIRST_GROUP;
use crate::shard::ops::ControllerJob::{Join, JoinOrLeave, Leave, Recover};
use crate::shard::ops::Interruption::{Crash, Pause, PauseAtDelete, PauseAtInstall};
use crate::shard::ops::ShardOp::{self, CheckOwners, Key, NextStep, RepeatSteps, Resume};
use crate::shard::ops::key_in;
use crate::workload::{KeyOp, client_with, custom};
use labrpc::sim::{NetConditions, SimDuration};
use shardlab_labs::shard::{Gid, SHARDS};
use sim::plan::{Action, Client, Op, Plan, Selector, Step};
use sim::scenario::PlanBuilder;
use sim::scenario::dsl::idle_client;

const LOG_BYTES: u32 = 500;
/// Room for the log and for the state of a group, besides its values.
const SPARE_BYTES: u32 = 6_000;

fn shard_groups() -> Selector {
    Selector::Group(1).not()
}

pub fn repeated_steps(builder: &mut PlanBuilder) -> Plan {
    let mut plan = cluster(builder, 3, Reliable);
    // Small, so that a restart must find the number and the state of the shard in a snapshot.
    plan.knobs.snapshot_bytes = Some(*builder.rng.pick(&[50, 50, 1_000]));
    plan.final_phase.serve = false;
    let (mut script, restart_at) = (ShardScript::new(plan), builder.rng.below(8));
    for nth in 0..8 {
        script.start([NextStep]);
        if nth == restart_at {
            script.run([]).power_off(shard_groups()).restart(shard_groups());
            script.plan.wait_leader(shard_groups());
        }
        if nth == restart_at || builder.rng.chance(300_000) {
            script.start([RepeatSteps]);
        }
    }
    script.run([]);
    script.plan
}

/// Gives a large value to the first shards that a join moves, and makes an interrupted join. Then
/// the disks of the old owner show whether a delete was left out.
fn join_with_large_shards(
    builder: &mut PlanBuilder,
    join: impl FnOnce(&mut PlanBuilder, &mut ShardScript),
) -> Plan {
    let mut plan = cluster(builder, 3, Reliable);
    plan.knobs.snapshot_bytes = Some(LOG_BYTES);
    let mut script = ShardScript::new(plan);
    let fill = |shard, bytes| Key(KeyOp::Fill(key_in(shard, 'f'), bytes));
    script.start((0..2).map(|nth| fill(SHARDS / 2 + nth, SPARE_BYTES)));
    join(builder, &mut script);
    script.run([fill(0, LOG_BYTES), fill(0, LOG_BYTES)]);
    let (on, at_most) = (Selector::Group(FIRST_GROUP), SPARE_BYTES.into());
    script.plan.then(Step::ExpectDiskUsage { on, at_most, within: SimDuration::secs(5) });
    script.plan
}

/// Longer than the clerk of a group keeps trying.
fn long_outage(builder: &mut PlanBuilder) -> SimDuration {
    let longest = *builder.rng.pick(&[5_000, 30_000]);
    millis_in(&mut builder.rng, 2_000..=longest)
}

pub fn silent_group(builder: &mut PlanBuilder) -> Plan {
    join_with_large_shards(builder, |builder, script| {
        script.plan.clients.extend([idle_client(Selector::All), idle_client(Selector::All)]);
        let key = key_in(SHARDS - 1, 'k');
        let [update, put, get] =
            [KeyOp::Update, KeyOp::Put, KeyOp::Get].map(|op| custom(&Key(op(key.clone()))));
        script.plan.invoke(2, update).await_completed(2, 1);
        let (pause, gid) =
            *builder.rng.pick(&[(Pause(2), 2), (PauseAtInstall, 3), (PauseAtDelete, 2)]);
        script.run([interrupted(Join(3), pause)]);
        // With some seeds, the step and the put take effect just before the outage.
        let is_executed = builder.rng.chance(400_000);
        script.plan.act(without_replies(&NetConditions::default()));
        script.start([Resume]).invoke(2, put).invoke(3, get);
        if is_executed {
            script.plan.sleep(SimDuration::millis(20));
        }
        script.plan.crash(Selector::Group(gid)).act(Action::Net(NetConditions::default()));
        script.plan.sleep(long_outage(builder)).restart(shard_groups());
    })
}

pub fn successor_waits(builder: &mut PlanBuilder) -> Plan {
    join_with_large_shards(builder, |builder, script| {
        let crash = Crash(3 + any_call(builder, 12));
        script.run([control(Recover), interrupted(Join(3), crash)]).power_off(shard_groups());
        script.start([control(Recover)]).sleep(long_outage(builder)).restart(shard_groups());
        // The join is skipped, unless the first controller has crashed before it stored anything.
        script.start([CheckOwners, control(Recover), control(Join(3))]);
    })
}

pub fn group_gone(builder: &mut PlanBuilder) -> Plan {
    let mut script = ShardScript::new(cluster(builder, 3, Reliable));
    let nth = 4 + any_call(builder, 12);
    let late = interrupted(Join(3), cut_off(builder, nth));
    let gone = *builder.rng.pick(&[2, 3]);
    script.run([late, control(Recover), control(Join(3)), control(Leave(gone))]);
    script.plan.crash(Selector::Group(gone));
    script.run([Resume]);
    script.plan
}

/// Runs the operations of a first client among faults, while two clients use shards that move.
fn swarm(builder: &mut PlanBuilder, last: Gid, ops: Vec<ShardOp>) -> Plan {
    let mut plan = cluster(builder, last, Reliable);
    let rng = &mut builder.rng;
    plan.knobs.snapshot_bytes = *rng.pick(&[None, Some(300), Some(1_000)]);
    let keys = [0, SHARDS / 2, SHARDS - 1].map(|shard| key_in(shard, 'k'));
    for _ in 0..2 {
        let op = |_| {
            let kinds = [KeyOp::Get, KeyOp::Put, KeyOp::Update];
            let op = rng.pick(&kinds)(rng.pick(&keys).clone());
            Op::Kv { after: millis_in(rng, 0..=200), op: custom(&Key(op)) }
        };
        plan.clients.push(Client { ops: (0..10).map(op).collect(), ..idle_client(Selector::All) });
    }
    plan.sleep(SimDuration::millis(300));
    FaultSeries { groups: FIRST_GROUP..=last, count: 4, longest: 500, hurries_elections: true }
        .add_to(&mut plan, rng);
    with_first_client(plan, client_with(ops))
}

pub fn swarm_of_moves(builder: &mut PlanBuilder) -> Plan {
    let gid = *builder.rng.pick(&[2, 3]);
    swarm(builder, 3, [Join(3), Leave(gid), Join(gid)].map(control).into())
}

pub fn swarm_of_crashes(builder: &mut PlanBuilder) -> Plan {
    let mut ops = vec![WRITE];
    for gid in [3, 4, *builder.rng.pick(&[2, 3, 4])] {
        let mut job = JoinOrLeave(gid);
        for _ in 0..builder.rng.in_range(1..=3) {
            ops.push(interrupted(job, Crash(any_call(builder, CALLS_OF_A_CHANGE))));
            job = Recover;
        }
        ops.push(control(Recover));
    }
    swarm(builder, 4, ops)
}

pub fn swarm_of_rivals(builder: &mut PlanBuilder) -> Plan {
    let mut ops = Vec::new();
    for job in [Join(3), Join(4), Recover] {
        // The first calls of a controller decide the race.
        let last = *builder.rng.pick(&[4, CALLS_OF_A_CHANGE]);
        let nth = any_call(builder, last);
        ops.push(interrupted(job, cut_off(builder, nth)));
    }
    let later = [Recover, JoinOrLeave(3), JoinOrLeave(*builder.rng.pick(&[2, 3, 4]))];
    ops.extend(later.into_iter().take(builder.rng.below(4) as usize).map(control));
    // The last change shows whether the late controllers have left the store in order.
    ops.extend([Resume, control(Recover), control(JoinOrLeave(4))]);
    swarm(builder, 4, ops)
}
