//! What servers report about themselves, and what that says about their group.

use super::role::NodeRole;
use crate::raft::{Membership, Node, View};
use crate::shardkv::GroupStatus;
use crate::shardmaster::{ConfigNum, ShardConfig, ShardId};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A server in the registry.
#[derive(Clone, Debug)]
pub struct ServerReport {
    pub id: NodeId,
    pub name: String,
    pub role: NodeRole,
    /// `None` if the server has not replied.
    pub state: Option<ServerState>,
}

/// The local state of a server. It can be outdated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ServerState {
    pub id: NodeId,
    pub is_leader: bool,
    pub term: u64,
    pub leader: Option<NodeId>,
    pub log: LogStatus,
    pub members: GroupMembers,
    /// `None` if the service did not reply in time.
    pub service: Option<ServiceStatus>,
    /// The messages and bytes of migrations that it has received, if its network counts them.
    pub pulled: (u64, u64),
}

/// The members of a replica group or of the controller.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct GroupMembers {
    pub voters: Vec<NodeId>,
    /// Servers that receive the log but do not vote yet.
    pub learners: Vec<NodeId>,
    /// Whether the node knows that this configuration is committed.
    pub committed: bool,
}

impl GroupMembers {
    pub(crate) fn of(node: &Node) -> GroupMembers {
        let (since, membership) = &*node.membership();
        let Membership { voters, learners } = membership.clone();
        GroupMembers { voters, learners, committed: *since <= node.view().commit }
    }

    /// Lists the members by the names that `name` returns.
    pub fn describe(&self, name: impl Fn(NodeId) -> String) -> String {
        let names =
            |nodes: &[NodeId]| nodes.iter().map(|node| name(*node)).collect::<Vec<_>>().join(" ");
        let learners = match &*self.learners {
            [] => String::new(),
            learners => format!(", learners: {}", names(learners)),
        };
        let pending = if self.committed { "" } else { ", not committed yet" };
        format!("{}{learners}{pending}", names(&self.voters))
    }
}

/// Indexes in the log of the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LogStatus {
    /// The index after the snapshot, where the log begins.
    pub first: u64,
    pub last: u64,
    /// The log is durable up to this index.
    pub durable: u64,
    pub commit: u64,
    /// The service has applied the log up to this index.
    pub applied: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServiceStatus {
    Controller {
        /// The latest configuration that the server has applied.
        config: ConfigNum,
        /// The number of groups in that configuration.
        groups: usize,
    },
    Group {
        /// The configuration that the group has adopted.
        config: ConfigNum,
        /// The shards that the group serves.
        owned: Vec<ShardId>,
        /// The number of shards that the group still has to fetch.
        incoming: usize,
        /// The number of shards that the group no longer owns, but keeps until the new owners have
        /// copies.
        outgoing: usize,
        /// The number of keys in each shard of `owned`, in the same order.
        keys: Vec<u64>,
    },
}

impl fmt::Display for ServiceStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServiceStatus::Controller { config, groups: 1 } => write!(f, "1 group in {config}"),
            ServiceStatus::Controller { config, groups } => {
                write!(f, "{groups} groups in {config}")
            }
            ServiceStatus::Group { config, owned, incoming, outgoing, .. } => {
                write!(f, "{} in {config}", ranges(owned))?;
                if *incoming > 0 {
                    write!(f, ", {incoming} incoming")?;
                }
                if *outgoing > 0 {
                    write!(f, ", {outgoing} outgoing")?;
                }
                Ok(())
            }
        }
    }
}

/// Formats sorted shard numbers as ranges: `0-3 7`.
fn ranges(owned: &[ShardId]) -> String {
    let adjacent = |one: &ShardId, next: &ShardId| one.0 + 1 == next.0;
    let ranges = owned.chunk_by(adjacent).map(|range| match range {
        [ShardId(only)] => only.to_string(),
        range => format!("{}-{}", range[0].0, range[range.len() - 1].0),
    });
    let ranges: Vec<String> = ranges.collect();
    if ranges.is_empty() { "none".into() } else { ranges.join(" ") }
}

impl From<&ShardConfig> for ServiceStatus {
    fn from(latest: &ShardConfig) -> ServiceStatus {
        ServiceStatus::Controller { config: latest.num, groups: latest.groups.len() }
    }
}

impl From<GroupStatus> for ServiceStatus {
    fn from(status: GroupStatus) -> ServiceStatus {
        let incoming = status.incoming.len();
        let outgoing = status.frozen.len();
        ServiceStatus::Group {
            config: status.config,
            owned: status.owned,
            incoming,
            outgoing,
            keys: status.keys,
        }
    }
}

pub(crate) fn log_status(view: &View) -> LogStatus {
    LogStatus {
        first: view.snapshot.index.0 + 1,
        last: view.last.index.0,
        durable: view.durable.0,
        commit: view.commit.0,
        applied: view.applied.0,
    }
}

/// The servers of a group or of the controller.
pub struct GroupView {
    pub role: NodeRole,
    pub servers: Vec<ServerReport>,
}

impl GroupView {
    pub(super) fn among(servers: &[ServerReport], role: NodeRole) -> GroupView {
        GroupView { role, servers: servers.iter().filter(|it| it.role == role).cloned().collect() }
    }

    pub(super) fn statuses(&self) -> impl Iterator<Item = &ServerState> {
        self.servers.iter().filter_map(|server| server.state.as_ref())
    }

    /// The node that claims to lead, unless another one knows a leader of a later term.
    pub fn leader(&self) -> Option<&ServerState> {
        let led = self.statuses().filter(|status| status.is_leader || status.leader.is_some());
        led.max_by_key(|status| (status.term, status.is_leader)).filter(|status| status.is_leader)
    }

    /// The voters according to the leader or, without a leader, the node with the latest log.
    pub fn voters(&self) -> Vec<NodeId> {
        let latest = || self.statuses().max_by_key(|status| (status.term, status.log.last));
        match self.leader().or_else(latest) {
            Some(status) => status.members.voters.clone(),
            None => self.servers.iter().map(|server| server.id).collect(),
        }
    }

    /// Whether the group has no leader, and too few voters reply to elect one. A leader shows that
    /// there is a majority, even if the caller cannot reach it: a leader without one steps down.
    pub fn lacks_majority(&self) -> bool {
        self.leader().is_none() && 2 * self.replying_voters() <= self.voters().len()
    }

    pub(super) fn replying_voters(&self) -> usize {
        let voters = self.voters();
        self.statuses().filter(|status| voters.contains(&status.id)).count()
    }

    /// What an operator can do about a group without a majority, as the end of an error.
    pub(super) fn advice(&self) -> &'static str {
        match 2 * self.replying_voters() <= self.voters().len() {
            true => {
                "start the servers that are down, or use `cluster recover` if they are lost for good"
            }
            false => "check `cluster status`",
        }
    }

    /// Why the group serves no requests, as text that follows its name.
    pub fn outage(&self) -> Option<String> {
        if self.lacks_majority() {
            let replying = self.replying_voters();
            let voters = self.voters().len();
            return Some(format!("has no majority: {replying} of {voters} servers reply"));
        }
        self.leader().is_none().then(|| "has no leader".into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shard_numbers_are_printed_as_ranges() {
        let formatted =
            |numbers: &[u32]| ranges(&numbers.iter().copied().map(ShardId).collect::<Vec<_>>());
        assert_eq!(formatted(&[]), "none");
        assert_eq!(formatted(&[3]), "3");
        assert_eq!(formatted(&[0, 1, 2, 7, 9, 10]), "0-2 7 9-10");
    }
}
