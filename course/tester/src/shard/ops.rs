//! The operations of clients in the plans of lab 5, and which plans a part accepts.

use super::FIRST_GROUP;
use crate::exact_put::ExactPut;
use crate::workload::{KeyOp, ops_of};
use serde::{Deserialize, Serialize};
use shardlab_labs::shard::{Gid, key_to_shard};
use sim::plan::Plan;

/// An operation of a client.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ShardOp {
    /// An operation on one key.
    Key(KeyOp),
    /// Put this value with this version, and read the key.
    PutAndGet(ExactPut),
    /// Write one key of each shard, except the shards that an unfinished change moves.
    WriteShards {
        /// Of each value.
        bytes: u32,
    },
    /// Read these keys, but not those of some groups.
    ReadShards {
        /// Those groups.
        except: Vec<Gid>,
    },
    /// Read the current configuration.
    Query,
    /// Ask each group which shards it serves.
    CheckOwners,
    /// Give a job to a new controller. The operation ends when the controller returns or is
    /// interrupted.
    Control {
        /// What the controller does.
        job: ControllerJob,
        /// A fault of the controller.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        interrupt: Option<Interruption>,
    },
    /// Let all paused and partitioned controllers continue, the oldest first. Wait for them.
    Resume,
    /// Take the next step of the tester's own moves of one shard between the groups 2 and 3.
    NextStep,
    /// Repeat all of these steps so far.
    RepeatSteps,
}

impl ShardOp {
    /// Whether the operation moves a shard without a configuration that says so.
    fn bypasses_controller(&self) -> bool {
        matches!(self, ShardOp::NextStep | ShardOp::RepeatSteps)
    }
}

/// What a controller does. A change that the current configuration does not allow is skipped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControllerJob {
    Join(Gid),
    Leave(Gid),
    /// For plans that cannot know which earlier changes have succeeded.
    JoinOrLeave(Gid),
    /// Call `init_controller`.
    Recover,
}

/// A fault that strikes a controller just before it sends a call. Calls are counted from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Interruption {
    /// The controller never sends another call.
    #[serde(rename = "crash-at-call")]
    Crash(u32),
    /// The call is sent after [`ShardOp::Resume`].
    #[serde(rename = "pause-at-call")]
    Pause(u32),
    /// All calls are lost until [`ShardOp::Resume`].
    #[serde(rename = "partition-at-call")]
    Partition(u32),
    /// Like `Crash`, at the first call after the controller has begun to install a shard.
    #[serde(rename = "crash-at-install")]
    CrashAtInstall,
    /// Like `Pause`, at the first call after the controller has begun to install a shard.
    #[serde(rename = "pause-at-install")]
    PauseAtInstall,
    /// Like `Pause`, at the first call after the controller has begun to delete a shard.
    #[serde(rename = "pause-at-delete")]
    PauseAtDelete,
}

/// The first of the keys `{prefix}0`, `{prefix}1`, ... that belongs to a shard.
pub fn key_in(shard: usize, prefix: char) -> String {
    let mut keys = (0..u32::MAX).map(|n| format!("{prefix}{n}"));
    keys.find(|key| key_to_shard(key) == shard).expect("each shard has keys")
}

/// Rejects operations on groups that do not exist, and faults that the part does not cover.
pub fn check_plan(plan: &Plan, part: &str) -> Result<(), String> {
    let ops = ops_of::<ShardOp>(plan)?;
    let can_bypass = plan.groups > FIRST_GROUP
        && plan.clients.len() == 1
        && !plan.final_phase.serve
        && ops.iter().all(ShardOp::bypasses_controller);
    for op in ops {
        match op {
            ShardOp::Query => {}
            ShardOp::NextStep | ShardOp::RepeatSteps if can_bypass => {}
            ShardOp::NextStep | ShardOp::RepeatSteps => {
                return Err("`next-step` and `repeat-steps` need 3 groups, one client without \
                            other operations, and a final phase without `serve`"
                    .into());
            }
            _ if plan.groups < FIRST_GROUP => {
                return Err("group 1 only stores configurations: use at least 2 groups".into());
            }
            ShardOp::Key(op) => op.check()?,
            ShardOp::WriteShards { bytes } => KeyOp::Fill(String::new(), bytes).check()?,
            ShardOp::Control { job, interrupt } => check_control(plan, part, job, interrupt)?,
            ShardOp::PutAndGet(_)
            | ShardOp::ReadShards { .. }
            | ShardOp::CheckOwners
            | ShardOp::Resume => {}
        }
    }
    Ok(())
}

fn check_control(
    plan: &Plan,
    part: &str,
    job: ControllerJob,
    interrupt: Option<Interruption>,
) -> Result<(), String> {
    let crashes = matches!(interrupt, Some(Interruption::Crash(_) | Interruption::CrashAtInstall));
    match job {
        ControllerJob::Join(gid) | ControllerJob::Leave(gid) | ControllerJob::JoinOrLeave(gid)
            if !(FIRST_GROUP..=plan.groups).contains(&gid) =>
        {
            Err(format!("group {gid} cannot serve shards: use a group from 2 to {}", plan.groups))
        }
        _ if part < "5B" && (crashes || job == ControllerJob::Recover) => {
            Err("controllers do not crash or recover in part 5A: use the suite `5B`".into())
        }
        _ => Ok(()),
    }
}
