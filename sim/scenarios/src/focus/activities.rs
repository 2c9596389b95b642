//! Gives the system something to do, for the focuses whose faults need that.

use crate::nemesis::frequent_snapshots;
use crate::raft::membership::enable_requirements;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Action, Client, KvOp, MessageClass, Op, Plan, ReadMode, Selector};

/// Makes snapshots frequent, and longer than one chunk.
pub(super) fn snapshots_in_chunks(builder: &mut PlanBuilder, plan: &mut Plan) {
    if builder.abilities.snapshots && plan.knobs.engines == Default::default() {
        frequent_snapshots(builder, plan);
        plan.knobs.chunk = 200;
        if !builder.abilities.own_state {
            (plan.knobs.snapshot_every, plan.knobs.snapshot_ballast) = (Some(5), 1_000);
        }
    }
}

/// Adds a client that is always busy with the keys of the others. In a ring, it repeats their
/// operations. In another store, it reads at any server. Unless there are several groups, it
/// contacts only `server`. Stale reads need their own client, since other reads wait for a leader.
pub(super) fn busy_client(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    (server, stale): (Selector, bool),
    duration: SimDuration,
) {
    let reads_anywhere = builder.is_store && builder.abilities.follower_reads;
    let copy = |op: &KvOp| match op {
        KvOp::Get { .. } | KvOp::Put { .. } | KvOp::Delete { .. }
            if builder.sends(MessageClass::Replicate) =>
        {
            Some(op.clone())
        }
        KvOp::Get { key } | KvOp::Append { key, .. } if reads_anywhere => {
            Some(KvOp::GetAnywhere { key: key.clone(), stale })
        }
        _ => None,
    };
    let mut copies = Vec::from_iter(plan.service_ops().into_iter().filter_map(copy));
    if copies.is_empty() {
        return;
    }
    builder.rng.shuffle(&mut copies);
    let timed = |op| Op::Kv { after: SimDuration::micros(builder.rng.below(200_000)), op };
    let ops =
        copies.into_iter().cycle().take(10 * duration.0.as_secs() as usize).map(timed).collect();
    let talks_to = if plan.groups == 1 { server } else { Selector::All };
    plan.clients.push(Client { talks_to, from: SimDuration::ZERO, ops });
    if reads_anywhere {
        (plan.knobs.reads, plan.knobs.noop) = (ReadMode::Index, builder.abilities.noop);
    }
}

/// Lets the plan change the voters, if the system can. Returns whether it can.
pub(super) fn allow_replacements(builder: &PlanBuilder, plan: &mut Plan) -> bool {
    if builder.abilities.membership {
        plan.servers = plan.servers.max(4);
        plan.voters = Some(plan.servers - 1);
        enable_requirements(plan);
    }
    builder.abilities.membership
}

/// Asks for other voters in one group. Needs [`allow_replacements`].
pub(super) fn replacement(builder: &mut PlanBuilder, plan: &Plan) -> Action {
    let group = Selector::Group(builder.rng.in_range(1..=plan.groups.into()) as u32);
    Action::Reconfigure { voters: group.any(plan.servers - 1) }
}

/// Gives some keys other servers, if the system can: moves a shard, or ranges of a ring.
pub(super) fn data_move(builder: &mut PlanBuilder, plan: &Plan) -> Option<Action> {
    let rng = &mut builder.rng;
    let op = if plan.groups > 1 {
        let shard = rng.below(plan.knobs.shards.into()) as u32;
        KvOp::Move { shard, group: rng.in_range(2..=plan.groups.into()) as u32 }
    } else if builder.ring.is_some() && builder.ring_abilities.moves {
        let server = rng.in_range(1..=plan.servers.into()) as u32;
        KvOp::SetVirtualNodes { server, count: *rng.pick(&[0, 2, 16, 32]), range: None }
    } else {
        return None;
    };
    Some(Action::Invoke { client: 1, op })
}
