//! The state of a cluster at one moment, as the dashboard and `cluster top` show it.

use crate::cluster::config::NodeRole;
use serde::Serialize;
use std::fmt;

/// How urgently something needs attention.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    Good,
    Warning,
    /// Some requests fail.
    Critical,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Overview {
    /// The id of the cluster. It is text because JavaScript rounds large numbers.
    pub cluster: String,
    pub health: Health,
    /// A few short sentences.
    pub summary: String,
    /// The most urgent ones first.
    pub warnings: Vec<Warning>,
    /// The controller and all groups.
    pub groups: Vec<GroupOverview>,
    /// Until the controller has replied, only the shards that a group has served.
    pub shards: Vec<ShardOverview>,
    /// The hottest keys, in descending order.
    pub keys: Vec<KeyOverview>,
    /// The time between two values in the series of a group.
    pub seconds_per_value: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Warning {
    pub health: Health,
    pub text: String,
}

/// A group or the controller. The series contain one value for each slice of the last minutes, the
/// oldest first.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct GroupOverview {
    pub role: NodeRole,
    /// The name of the leader.
    pub leader: Option<String>,
    /// Whether the latest configuration has this group, so that it can get shards.
    pub has_joined: bool,
    pub nodes: Vec<NodeOverview>,
    /// Log entries that the group commits per second, whatever clients cause them.
    pub commits: f64,
    /// Requests per second that came through the gateways.
    pub requests: Vec<f64>,
    /// The median latency of these requests in milliseconds, if there were any.
    pub p50: Vec<Option<f64>>,
    /// Their 99th percentile in milliseconds.
    pub p99: Vec<Option<f64>>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct NodeOverview {
    pub name: String,
    /// `host:port` for nodes and clients.
    pub address: String,
    /// The URL of the node's own dashboard; empty if it does not serve HTTP.
    pub http: String,
    /// The role in Raft: `leader`, `follower`, `candidate` or `learner`. `former leader` if another
    /// node leads in a later term, and `-` if the node is down.
    pub state: String,
    pub condition: NodeCondition,
    /// `None` if the node is down.
    pub log: Option<LogProgress>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub struct LogProgress {
    pub term: u64,
    pub commit: u64,
    pub applied: u64,
    /// The number of committed entries that the node has not applied.
    pub lag: u64,
}

/// The worst problem of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(into = "String")]
pub enum NodeCondition {
    Good,
    DiskNearlyFull,
    /// The node lacks entries that were committed a second ago, or does not hear from its leader.
    Lagging,
    Down,
}

impl fmt::Display for NodeCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            NodeCondition::Good => "ok",
            NodeCondition::DiskNearlyFull => "disk nearly full",
            NodeCondition::Lagging => "lags",
            NodeCondition::Down => "no reply",
        })
    }
}

impl From<NodeCondition> for String {
    fn from(condition: NodeCondition) -> String {
        condition.to_string()
    }
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct ShardOverview {
    pub shard: u32,
    pub state: ShardState,
    /// The number of the group that owns the shard in the latest configuration.
    pub group: Option<u64>,
    /// The group that served the shard last, if another one owns it now.
    pub from: Option<u64>,
    /// `None` while no group serves the shard.
    pub keys: Option<u64>,
    /// Reads per second that came through the gateways.
    pub reads: f64,
    /// Writes per second that came through the gateways.
    pub writes: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ShardState {
    Served,
    /// The new owner does not serve the shard yet.
    Moving,
    /// The group that owns the shard has no leader.
    Unavailable,
    /// No group owns the shard.
    Unassigned,
}

#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct KeyOverview {
    /// The key as the end of its URL.
    pub key: String,
    pub shard: Option<u32>,
    /// Requests per second that came through the gateways.
    pub requests: f64,
}
