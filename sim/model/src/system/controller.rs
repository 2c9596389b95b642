//! The interface between the runner and a shard controller.
//!
//! The runner needs a client of the shard controller, to join and remove groups, move shards and
//! query configurations. Groups have the numbers that the plan gives them.

use crate::system::kv::{CallError, ClerkSetup};
use futures::future::BoxFuture;
use labrpc::{Env, NodeId, Time};
use std::collections::BTreeSet;
use std::fmt;

/// A shard controller that the runner can test.
pub trait ControllerSystem: Send + Sync {
    /// Creates a client of the controller. `env` is the environment of the client's own node.
    fn controller(&self, env: Env, setup: ClerkSetup) -> Box<dyn Controller>;
}

/// A client of the shard controller. It makes one request after another.
pub trait Controller: Send {
    /// Sends a request and waits for the reply, until `deadline` on the clock of the client's node.
    /// If the caller drops the future, the outcome is unknown.
    ///
    /// # Errors
    /// [`CallError`] says whether the request may have taken effect.
    fn request<'a>(
        &'a mut self,
        request: &'a ControllerRequest,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ControllerReply, CallError>>;
}

/// A request to the shard controller.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ControllerRequest {
    /// Add these groups.
    Join(Vec<u32>),
    /// Remove these groups.
    Leave(Vec<u32>),
    /// Move a shard (the first number) to a group (the second number).
    Move(u32, u32),
    /// Query the configuration with this number. `None`: the latest one.
    Query(Option<u64>),
    /// Replace the list of servers of a group. No shard moves.
    SetServers(u32, Vec<NodeId>),
}

/// A reply from the shard controller.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ControllerReply {
    /// The change created the configuration with this number.
    Created(u64),
    /// The request was invalid and changed nothing.
    Invalid,
    /// The reply to a query.
    Config(ObservedConfig),
}

/// A configuration as a client received it.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct ObservedConfig {
    /// The number; 0 is the initial configuration.
    pub num: u64,
    /// The group that owns each shard, if any.
    pub shards: Vec<Option<u32>>,
    /// The groups.
    pub groups: BTreeSet<u32>,
}

/// Formats numbers with commas between them.
struct List<'a>(&'a [u32]);

impl fmt::Display for List<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbers: Vec<String> = self.0.iter().map(u32::to_string).collect();
        f.write_str(&numbers.join(", "))
    }
}

impl fmt::Display for ControllerRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ControllerRequest::Join(groups) => write!(f, "join of {}", List(groups)),
            ControllerRequest::Leave(groups) => write!(f, "leave of {}", List(groups)),
            ControllerRequest::Move(shard, group) => {
                write!(f, "move of shard {shard} to group {group}")
            }
            ControllerRequest::Query(Some(num)) => write!(f, "configuration {num}"),
            ControllerRequest::Query(None) => f.write_str("the latest configuration"),
            ControllerRequest::SetServers(group, servers) => {
                let servers: Vec<u32> = servers.iter().map(|server| server.0).collect();
                write!(f, "change of the servers of group {group} to {}", List(&servers))
            }
        }
    }
}

impl fmt::Display for ControllerReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ControllerReply::Created(num) => write!(f, "created configuration {num}"),
            ControllerReply::Invalid => f.write_str("invalid request"),
            ControllerReply::Config(ObservedConfig { num, shards, .. }) => {
                let owner =
                    |owner: &Option<u32>| owner.map_or("-".into(), |group| group.to_string());
                write!(
                    f,
                    "configuration {num}: {}",
                    shards.iter().map(owner).collect::<Vec<_>>().join(" ")
                )
            }
        }
    }
}
