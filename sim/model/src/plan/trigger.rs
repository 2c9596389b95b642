//! Triggers: faults that follow an event. Many bugs show only if a fault occurs within two round
//! trips of an event, and faults at random times seldom do.
//!
//! For example: after a server has sent a snapshot, crash it within two round trips. A trigger is
//! data, like a fault at a fixed time. It can be printed, edited, and removed when a plan is
//! shrunk.

use super::step::Action;
use crate::plan::MessageClass;
use labrpc::sim::{DurationRange, SimDuration};
use serde::{Deserialize, Serialize};

/// Actions that follow an event.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trigger {
    /// The event to wait for.
    pub on: TriggerEvent,
    /// Number of matching events to ignore first.
    #[serde(default)]
    pub skip: u32,
    /// Maximum number of events to act on. `None`: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub take: Option<u32>,
    /// Share of the events to act on, in parts per million. `None`: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chance: Option<u32>,
    /// Minimum time between two events that are acted on.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub cooldown: SimDuration,
    /// The actions, in order. `$it` is the server that the event concerns, `$other` the second node
    /// of the event, and `$group` all servers in the group of `$it`.
    pub then: Vec<DelayedAction>,
}

/// An action with a delay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DelayedAction {
    /// Delay after the event, or after the previous action.
    #[serde(default = "at_once", skip_serializing_if = "is_at_once")]
    pub after: DurationRange,
    /// The action.
    pub action: Action,
}

/// An event that can set off a trigger.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum TriggerEvent {
    /// The server became the leader.
    Elected,
    /// The server was the leader and stepped down.
    Deposed,
    /// The server became a candidate.
    Candidate,
    /// The server voted for the other server.
    Voted,
    /// The server, a leader, appended a command to its log.
    Appended,
    /// The server truncated its log.
    Truncated,
    /// The server, a leader, advanced its commit index.
    Committed,
    /// The server took a snapshot and compacted its log.
    Compacted,
    /// The server, a leader, started to send a snapshot to the other server.
    SnapshotSent,
    /// The server installed a snapshot from a leader.
    SnapshotInstalled,
    /// The server crashed.
    Crashed,
    /// The server starts.
    Started,
    /// The server replied to a client.
    Answered,
    /// The server applied a configuration of the shard controller.
    ConfigAdopted,
    /// The server applied the entry that takes a shard away from its group.
    ShardFrozen,
    /// The server applied the last chunk of a shard.
    ShardInstalled,
    /// The server applied the deletion of its copy of a shard.
    ShardDeleted,
    /// A node sent a message of this class. `$it` is the sender, `$other` the receiver.
    Sent(MessageClass),
    /// A node received a message of this class. `$it` is the receiver, `$other` the sender.
    Delivered(MessageClass),
}

/// The names that the actions of a trigger can use for the nodes of its event.
pub const NAMES: [&str; 3] = ["it", "other", "group"];

fn at_once() -> DurationRange {
    DurationRange::ZERO
}

// serde passes the field by reference.
fn is_at_once(spread: &DurationRange) -> bool {
    *spread == DurationRange::ZERO
}

fn is_zero(span: &SimDuration) -> bool {
    *span == SimDuration::ZERO
}

impl TriggerEvent {
    /// The name of the event in a plan.
    pub fn name(self) -> String {
        let name = serde_json::to_string(&self).expect("an event serializes to JSON");
        name.replace('"', "")
    }
}

impl Trigger {
    /// A trigger that runs these actions after every event of this kind.
    pub fn on(
        on: TriggerEvent,
        then: impl IntoIterator<Item = (DurationRange, Action)>,
    ) -> Trigger {
        let then =
            then.into_iter().map(|(after, action)| DelayedAction { after, action }).collect();
        Trigger { on, skip: 0, take: None, chance: None, cooldown: SimDuration::ZERO, then }
    }
}
