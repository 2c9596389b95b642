//! The status that a node reports. The status comes from the node's local state and can be
//! outdated.

use super::config::NodeRole;
use super::registry::NodeInfo;
use super::room::{NodeRooms, room_cell};
use crate::files::DISK;
use comfy_table::{Table, presets::NOTHING};
use labrpc::NodeId;
use labrpc::net::{Counters, DiskCounters, DiskLatencies, MessageCounters, QueueLengths};
use rustix::fs::statvfs;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shardlab::engine::CacheStats;
use shardlab::operations::{DrainState, DrainStates};
use shardlab::operations::{ServerReport, ServerState};
use shardlab::raft::{Role, Totals};
use shardlab::shardkv::MIGRATION_KINDS;
use std::collections::BTreeMap;
use std::path::Path;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Status {
    pub id: NodeId,
    pub name: String,
    pub role: NodeRole,
    /// The number of starts on this data directory, including the current one.
    pub boot: u32,
    pub pid: u32,
    /// The role in Raft: `leader`, `follower` or `candidate`. Pre-candidates count as candidates.
    pub state: String,
    pub is_leader: bool,
    pub term: u64,
    /// The candidate that got the node's vote in this term.
    pub vote: Option<NodeId>,
    pub leader: Option<NodeId>,
    pub log: LogStatus,
    /// The members of the node's group, according to its log.
    pub members: GroupMembers,
    /// The nodes that have accepted a connection from this node since its process started.
    pub accepted_by: Vec<NodeId>,
    /// `None` if the service did not reply in time.
    pub service: Option<ServiceStatus>,
    /// Counters since the start of the process.
    pub counters: NodeCounters,
    /// The file system with the node's data. `None` if the system does not report it.
    pub disk_space: Option<DiskSpace>,
}

/// The size of a file system, in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DiskSpace {
    /// What the node can still write.
    pub free: u64,
    pub total: u64,
}

/// What a backup or a recording leaves free, so that a node on the same disk can log and restart.
const NODE_RESERVE: u64 = 4 << 20;

impl DiskSpace {
    /// Whether this many further bytes would take the reserve of the file system of `path`.
    pub(crate) fn would_fill(path: &Path, bytes: u64) -> bool {
        DiskSpace::of(path).is_some_and(|space| space.free < bytes + NODE_RESERVE)
    }

    /// Returns the space for the files of the node with this data directory. They may have a file
    /// system of their own.
    pub(crate) fn of(dir: &Path) -> Option<DiskSpace> {
        let found = statvfs(dir.join(DISK)).or_else(|_| statvfs(dir)).ok()?;
        let bytes = |blocks: u64| blocks.saturating_mul(found.f_frsize);
        Some(DiskSpace { free: bytes(found.f_bavail), total: bytes(found.f_blocks) })
    }
}

pub use shardlab::operations::{GroupMembers, LogStatus, ServiceStatus};

/// What the procedures need from the status of a node.
pub(crate) fn report_of((node, status): &(NodeInfo, Option<Status>)) -> ServerReport {
    let state = status.as_ref().map(|status| {
        let pulls = status.counters.messages.get(MIGRATION_KINDS.query.name());
        ServerState {
            id: status.id,
            is_leader: status.is_leader,
            term: status.term,
            leader: status.leader,
            log: status.log,
            members: status.members.clone(),
            service: status.service.clone(),
            pulled: pulls.map_or((0, 0), |it| (it.received, it.received_bytes)),
        }
    });
    ServerReport { id: node.id, name: node.name.clone(), role: node.role, state }
}

pub(crate) fn reports_of(nodes: &[(NodeInfo, Option<Status>)]) -> Vec<ServerReport> {
    nodes.iter().map(report_of).collect()
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct NodeCounters {
    /// Received messages.
    pub received: u64,
    /// Messages accepted for sending, except replies. Some of them may have been dropped later.
    pub sent: u64,
    /// Messages in either direction that were dropped, for example because a queue was full, or
    /// because the peer was unreachable or had no known address.
    pub dropped: u64,
    pub refused_connections: u64,
    /// Disk writes.
    pub writes: u64,
    /// Bytes written to disk.
    pub bytes: u64,
    pub syncs: u64,
    /// All disk operations, including reads, renames and removals.
    pub disk_operations: u64,
    /// Messages exchanged with other nodes and with clients, by kind.
    pub messages: BTreeMap<String, MessageCounters>,
    /// The messages that wait at this moment.
    pub queues: QueueLengths,
    pub disk_latencies: DiskLatencies,
    /// Counters of the Raft server.
    pub raft: Totals,
    /// The cache of the disk engine; all zeros with the memory engine.
    pub cache: CacheStats,
}

impl NodeCounters {
    pub(crate) fn new(host: Counters, raft: Totals, cache: CacheStats) -> NodeCounters {
        let Counters { received, overflowed, without_address, turned_away, disk, peers, .. } = host;
        let sent = peers.values().map(|peer| peer.sent).sum();
        let unsent: u64 = peers.values().map(|peer| peer.overflowed + peer.unreachable).sum();
        let dropped = overflowed + without_address + unsent;
        let disk_operations = disk.operations();
        let DiskCounters { writes, bytes, syncs, .. } = disk;
        let refused_connections = turned_away;
        let messages = host.messages.into_iter();
        NodeCounters {
            received,
            sent,
            dropped,
            refused_connections,
            writes,
            bytes,
            syncs,
            disk_operations,
            messages: messages.map(|(kind, counters)| (kind.to_string(), counters)).collect(),
            cache,
            queues: host.queues,
            disk_latencies: host.disk_latencies,
            raft,
        }
    }
}

pub(crate) const fn state_name(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::PreCandidate | Role::Candidate => "candidate",
    }
}

/// Formats a table with one row per node. Unreachable nodes have the state `down`. If a node serves
/// HTTP, the table has a column for that.
pub fn table(nodes: &[(NodeInfo, Option<Status>)]) -> String {
    table_with(nodes, &DrainStates::new())
}

/// Like [`table`], and says whether the nodes of groups that have left are still needed.
pub fn table_with(nodes: &[(NodeInfo, Option<Status>)], states: &DrainStates) -> String {
    table_with_versions(nodes, states, None)
}

/// The versions stand before the shards, so that scripts find all other columns in their places.
pub(crate) fn table_with_versions(
    nodes: &[(NodeInfo, Option<Status>)],
    states: &DrainStates,
    reports: Option<(&NodeRooms, &BTreeMap<NodeId, String>)>,
) -> String {
    let has_http = nodes.iter().any(|(node, _)| !node.http.is_empty());
    let row = |node: [String; 3], http: &str, columns: [String; 6], reported: [&str; 2]| {
        let http = has_http.then(|| String::from(if http.is_empty() { "-" } else { http }));
        let ([raft @ .., shards], reported) =
            (columns, reports.map(|_| reported.map(String::from)));
        node.into_iter()
            .chain(http)
            .chain(raft)
            .chain(reported.into_iter().flatten())
            .chain([shards])
    };
    let mut table = Table::new();
    table.load_style(NOTHING);
    let names = ["NODE", "GROUP", "ADDRESS"].map(String::from);
    let columns = ["STATE", "TERM", "LOG", "COMMIT", "APPLIED", "SHARDS"].map(String::from);
    table.set_header(row(names, "HTTP", columns, ["ROOM", "VERSION"]));
    for (node, status) in nodes {
        let service = status.as_ref().and_then(|status| status.service.clone());
        let shards = shards_cell(service, states.get(&node.role));
        let columns = match status {
            None => ["down", "-", "-", "-", "-", &shards].map(String::from),
            Some(Status { state, term, log, .. }) => [
                state.clone(),
                term.to_string(),
                format!("{}..{}", log.first, log.last),
                log.commit.to_string(),
                log.applied.to_string(),
                shards,
            ],
        };
        let names = [node.name.clone(), node.role.to_string(), node.address.clone()];
        let version = reports.and_then(|(_, all)| all.get(&node.id)).map_or("-", String::as_str);
        let room = reports.map(|(rooms, _)| room_cell(rooms, node.id)).unwrap_or_default();
        table.add_row(row(names, &node.http, columns, [&room, version]));
    }
    table.column_iter_mut().for_each(|column| _ = column.set_padding((0, 2)));
    table.trim_fmt() + "\n"
}

fn shards_cell(mut service: Option<ServiceStatus>, state: Option<&DrainState>) -> String {
    let Some(state) = state else { return service.map_or("-".into(), |it| it.to_string()) };
    let is_drained = *state == DrainState::Drained;
    if let Some(ServiceStatus::Group { owned, incoming, outgoing, .. }) = &mut service {
        // The group must pass on all that it has or gets, even if it does not know that yet.
        *outgoing = if is_drained { 0 } else { *outgoing + owned.len() + *incoming };
    }
    match (service, is_drained) {
        (Some(service), true) => format!("{service}, safe to switch off"),
        (Some(service), false) => format!("{service}, keep running"),
        (None, true) => "safe to switch off".into(),
        (None, false) => "may have outgoing shards".into(),
    }
}

/// Like [`status_to_json`], with `safe_to_switch_off` for each node.
pub fn status_to_json_with(
    cluster: u64,
    nodes: &[(NodeInfo, Option<Status>)],
    states: &DrainStates,
) -> serde_json::Value {
    let mut json = status_to_json(cluster, nodes);
    for (nth, (node, _)) in nodes.iter().enumerate() {
        let is_drained = states.get(&node.role) == Some(&DrainState::Drained);
        json["nodes"][nth]["safe_to_switch_off"] = is_drained.into();
    }
    json
}

/// The status of a cluster for programs. Unreachable nodes have the status `null`.
pub fn status_to_json(cluster: u64, nodes: &[(NodeInfo, Option<Status>)]) -> serde_json::Value {
    let nodes =
        nodes.iter().map(|(NodeInfo { id, name, role, address, http, protocols, .. }, status)| {
            json!({
                "id": id,
                "name": name,
                "role": role,
                "address": address,
                "http": http,
                "redis": protocols.redis,
                "memcached": protocols.memcached,
                "discovery": protocols.discovery,
                "status": status,
            })
        });
    json!({ "cluster": cluster, "nodes": nodes.collect::<Vec<_>>() })
}

/// Formats the details of one node, to be printed below the table.
pub fn format_details(status: &Status) -> String {
    let Status { boot, pid, vote, leader, log, members, counters, .. } = status;
    let named = |node: &Option<NodeId>| node.map_or("none".into(), |node| node.to_string());
    let NodeCounters {
        received,
        sent,
        dropped,
        refused_connections,
        writes,
        bytes,
        syncs,
        disk_operations,
        ..
    } = counters;
    format!(
        "id        {}, boot {boot}, process {pid}\n\
         election  leader {}, vote in this term {}\n\
         members   {}\n\
         log       {}..{}, durable up to {}\n\
         messages  {received} received, {sent} sent, {dropped} dropped; {refused_connections} connections refused\n\
         disk      {disk_operations} operations, including {writes} writes ({bytes} bytes) and {syncs} syncs\n",
        status.id,
        named(leader),
        named(vote),
        members.describe(|node| node.to_string()),
        log.first,
        log.last,
        log.durable
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use shardlab::shardmaster::GroupId;

    #[test]
    fn columns_are_aligned_and_lines_have_no_trailing_spaces() {
        let node = |name: &str, role, address: &str| {
            let (name, address, empty) = (name.into(), address.into(), String::new);
            let (id, boot, protocols) = (NodeId(1), 1, Default::default());
            (
                NodeInfo {
                    id,
                    name,
                    role,
                    address,
                    data_dir: empty(),
                    boot,
                    http: empty(),
                    protocols,
                },
                None,
            )
        };
        let mut nodes = [
            node("m1", NodeRole::Controller, "a:1"),
            node("g1-1", NodeRole::Group(GroupId(1)), "10.0.0.1:7101"),
        ];
        let expected = "\
NODE  GROUP       ADDRESS        STATE  TERM  LOG  COMMIT  APPLIED  SHARDS
m1    controller  a:1            down   -     -    -       -        -
g1-1  group 1     10.0.0.1:7101  down   -     -    -       -        -
";
        assert_eq!(table(&nodes), expected);
        let node = json!({
            "id": 1, "name": "m1", "role": "controller", "address": "a:1", "http": "",
            "redis": null, "memcached": null, "discovery": null, "status": null
        });
        assert_eq!(status_to_json(7, &nodes[..1]), json!({ "cluster": 7, "nodes": [node] }));
        nodes[1].0.http = "http://a:2".into();
        let expected = "\
NODE  GROUP       ADDRESS        HTTP        STATE  TERM  LOG  COMMIT  APPLIED  SHARDS
m1    controller  a:1            -           down   -     -    -       -        -
g1-1  group 1     10.0.0.1:7101  http://a:2  down   -     -    -       -        -
";
        assert_eq!(table(&nodes), expected);
    }
}
