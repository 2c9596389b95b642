//! The node registry: the addresses of all nodes. Each node has a copy, and nodes exchange updates.
//!
//! A node starts with the nodes of its cluster configuration. Every second it exchanges registries
//! with another node, and so learns about new groups and changed addresses.
//!
//! A node updates its own entry at each start, with its boot number. Of two entries for the same
//! node, the one with the higher boot number wins. The entry of a removed node has
//! [`NodeInfo::REMOVED`], which is higher than any boot number. So the order in which nodes
//! exchange entries does not matter.

use super::admin::{self, AdminReply, AdminRequest};
use super::config::{ClusterConfig, NodeConfig, NodeRole, RemovedNode};
use super::protocol_config::ProtocolAddresses;
use labrpc::net::{FIRST_CLIENT, Host};
use labrpc::{Env, NodeId};
use serde::{Deserialize, Serialize};
use shardlab::shardmaster::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

/// Time between two exchanges, unless a message lacks an address before that.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);
/// How often to check for messages that were dropped for lack of an address.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const EXCHANGE_TIMEOUT: Duration = Duration::from_millis(500);
/// Limits the memory that other nodes can make this node use.
const MAX_ENTRIES: usize = 1 << 12;

/// The registry's entry for one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeInfo {
    pub id: NodeId,
    pub name: String,
    pub role: NodeRole,
    /// `host:port`.
    pub address: String,
    /// The path of the data directory on the node's machine; empty if the node has not reported it.
    pub data_dir: String,
    /// The number of the boot in which the node reported this entry; 0 if the entry comes from a
    /// cluster configuration; [`NodeInfo::REMOVED`] if the node was removed.
    pub boot: u32,
    /// The URL at which the node serves HTTP, for example `http://10.0.0.1:8001`; empty if it does
    /// not.
    pub http: String,
    /// Where the clients of Redis and memcached connect to the node.
    pub protocols: ProtocolAddresses,
}

impl NodeInfo {
    /// Higher than any boot number, so that a removed node cannot return.
    pub const REMOVED: u32 = u32::MAX;

    /// Returns false for a malformed entry. Entries come from the network, and their text is
    /// printed on terminals.
    fn is_valid(&self) -> bool {
        let texts =
            [(&self.name, 64), (&self.address, 300), (&self.data_dir, 4_096), (&self.http, 310)];
        let is_node = (1..FIRST_CLIENT).contains(&self.id.0);
        let protocols = self.protocols.iter().map(|(_, address)| (address, 300));
        is_node
            && texts
                .into_iter()
                .chain(protocols)
                .all(|(text, max)| text.len() <= max && !text.contains(char::is_control))
    }

    pub const fn is_removed(&self) -> bool {
        self.boot == NodeInfo::REMOVED
    }

    fn from_removed(id: NodeId, removed: &RemovedNode) -> NodeInfo {
        let RemovedNode { name, role, .. } = removed.clone();
        NodeInfo {
            id,
            name,
            role,
            address: String::new(),
            data_dir: String::new(),
            boot: NodeInfo::REMOVED,
            http: String::new(),
            protocols: ProtocolAddresses::default(),
        }
    }

    /// Returns the entries for all nodes of a cluster configuration, including removed ones.
    pub fn all_from_config(config: &ClusterConfig) -> Vec<NodeInfo> {
        let removed =
            config.removed.iter().map(|(id, removed)| NodeInfo::from_removed(*id, removed));
        let nodes = config.nodes.values().map(|node| NodeInfo::from_config(config, node));
        nodes.chain(removed).collect()
    }

    pub fn from_config(config: &ClusterConfig, node: &NodeConfig) -> NodeInfo {
        let NodeConfig { id, role, ref name, ref address, .. } = *node;
        NodeInfo {
            id,
            name: name.clone(),
            role,
            address: address.clone(),
            data_dir: String::new(),
            boot: 0,
            http: config.http_url(node),
            protocols: config.protocols_advertised(node),
        }
    }
}

/// The known nodes. Clones share the same entries.
#[derive(Clone, Debug, Default)]
pub struct Registry(Arc<Mutex<BTreeMap<NodeId, NodeInfo>>>);

impl Registry {
    pub fn from_config(config: &ClusterConfig) -> Registry {
        let registry = Registry::default();
        registry.merge(NodeInfo::all_from_config(config));
        registry
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeInfo>> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }

    /// Adds the entries that are newer than the known ones, if they are valid and there is room.
    /// Returns the added entries that have a new address.
    pub fn merge(&self, entries: Vec<NodeInfo>) -> Vec<NodeInfo> {
        let mut nodes = self.lock();
        let mut moved = Vec::new();
        for entry in entries {
            let known = nodes.get(&entry.id);
            let is_newer = known.is_none_or(|known| known.boot < entry.boot);
            let has_room = nodes.len() < MAX_ENTRIES || known.is_some();
            if is_newer && has_room && entry.is_valid() {
                if !entry.is_removed() && known.is_none_or(|known| known.address != entry.address) {
                    moved.push(entry.clone());
                }
                super::names::learn(entry.id, &entry.name);
                nodes.insert(entry.id, entry);
            }
        }
        moved
    }

    /// Returns all entries, including those of removed nodes.
    pub(crate) fn entries(&self) -> Vec<NodeInfo> {
        self.lock().values().cloned().collect()
    }

    /// Returns the nodes of the cluster, without removed ones.
    pub fn nodes(&self) -> Vec<NodeInfo> {
        self.lock().values().filter(|entry| !entry.is_removed()).cloned().collect()
    }

    pub fn with_role(&self, role: NodeRole) -> Vec<NodeId> {
        self.lock()
            .values()
            .filter(|entry| entry.role == role && !entry.is_removed())
            .map(|entry| entry.id)
            .collect()
    }

    pub fn servers_of(&self, group: GroupId) -> Vec<NodeId> {
        self.with_role(NodeRole::Group(group))
    }

    /// Finds a node by name or address.
    pub fn find(&self, node: &str) -> Option<NodeInfo> {
        let matches = |entry: &&NodeInfo| {
            !entry.is_removed() && (entry.name == node || entry.address == node)
        };
        self.lock().values().find(matches).cloned()
    }

    /// Merges entries and gives new addresses to the host. Connections to unchanged addresses stay
    /// open.
    pub(crate) fn learn(&self, host: &Host, entries: Vec<NodeInfo>) {
        for NodeInfo { id, address, .. } in self.merge(entries) {
            host.set_peer(id, address);
        }
    }

    /// Sends `ours` to a node and merges the entries of its reply. Returns whether the node
    /// replied.
    pub(crate) async fn exchange(&self, host: &Host, with: NodeId, ours: Vec<NodeInfo>) -> bool {
        let env = host.env();
        match admin::call(&env, with, &AdminRequest::Registry(ours), env.now() + EXCHANGE_TIMEOUT)
            .await
        {
            Some(AdminReply::Registry(theirs)) => {
                self.learn(host, theirs);
                true
            }
            _ => false,
        }
    }

    /// Exchanges entries with all nodes of a role at the same time. A node calls this when it
    /// starts. If the node has lost files, the other servers of its group then refuse it early.
    pub(crate) async fn exchange_with_role(self, host: Arc<Host>, role: NodeRole) {
        let (own, ours) = (host.env().id(), self.entries());
        let peers = self.with_role(role).into_iter().filter(|peer| *peer != own);
        let exchanges = peers.map(|peer| self.exchange(&host, peer, ours.clone()));
        futures::future::join_all(exchanges).await;
    }

    /// Keeps the registry up to date while the host exists: exchanges entries with one node after
    /// another, every second and soon after the host drops a message for lack of an address. With
    /// `publishes`, also sends its own entries: clients only read.
    pub(crate) async fn synchronize(self, host: Weak<Host>, env: Env, publishes: bool) {
        let mut without_address = 0;
        // Spreads the first exchanges of different nodes over their peers.
        let mut turn = env.id().0 as usize;
        loop {
            let next = env.now() + EXCHANGE_INTERVAL;
            while env.now() < next {
                env.sleep(POLL_INTERVAL).await;
                let Some(host) = host.upgrade() else { return };
                let now = host.dropped_without_address();
                if std::mem::replace(&mut without_address, now) != now {
                    break;
                }
            }
            turn += 1;
            if let Some(with) = self.peer(&env, turn)
                && let Some(host) = host.upgrade()
            {
                let ours = if publishes { self.entries() } else { Vec::new() };
                self.exchange(&host, with, ours).await;
            }
        }
    }

    /// Selects the peer for a turn, round robin.
    fn peer(&self, env: &Env, turn: usize) -> Option<NodeId> {
        let nodes = self.lock();
        let peers = nodes.values().filter(|entry| entry.id != env.id() && !entry.is_removed());
        let peers: Vec<NodeId> = peers.map(|entry| entry.id).collect();
        peers.get(turn.checked_rem(peers.len())?).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(id: u32, boot: u32, address: &str) -> NodeInfo {
        let (name, role) = (format!("g1-{id}"), NodeRole::Group(GroupId(1)));
        NodeInfo {
            id: NodeId(id),
            name,
            role,
            address: address.into(),
            data_dir: String::new(),
            boot,
            http: String::new(),
            protocols: ProtocolAddresses::default(),
        }
    }

    #[test]
    fn the_highest_boot_number_wins_in_any_merge_order() {
        let entries = [
            entry(1, 0, "a:1"),
            entry(1, 1, "a:2"),
            entry(1, 3, "a:4"),
            entry(1, 2, "a:3"),
            entry(2, 1, "b:1"),
        ];
        for first in 0..entries.len() {
            let registry = Registry::default();
            let mut order = entries.to_vec();
            order.rotate_left(first);
            order.into_iter().for_each(|entry| _ = registry.merge(vec![entry]));
            assert_eq!(registry.entries(), [entry(1, 3, "a:4"), entry(2, 1, "b:1")]);
            assert!(registry.merge(entries.to_vec()).is_empty(), "all entries are known");
            assert!(
                registry.merge(vec![entry(1, 4, "a:4")]).is_empty(),
                "a restart keeps the address"
            );
            registry.merge(vec![entry(1, NodeInfo::REMOVED, "")]);
            assert!(
                registry.merge(vec![entry(1, 5, "a:5")]).is_empty(),
                "a removed node does not return"
            );
            assert_eq!((registry.nodes(), registry.find("a:4")), (vec![entry(2, 1, "b:1")], None));
        }
    }

    #[test]
    fn a_registry_is_bounded_and_rejects_clients_and_malformed_entries() {
        let registry = Registry::default();
        let invalid = [
            entry(0, 1, "a:1"),
            entry(FIRST_CLIENT, 1, "a:1"),
            entry(1, 1, "\x1b[2J"),
            entry(1, 1, &"a".repeat(301)),
            NodeInfo { http: "http://a:1/\n".into(), ..entry(1, 1, "a:1") },
            NodeInfo {
                protocols: ProtocolAddresses {
                    redis: Some("a:1\r\n".into()),
                    ..Default::default()
                },
                ..entry(1, 1, "a:1")
            },
        ];
        assert!(registry.merge(invalid.to_vec()).is_empty() && registry.entries().is_empty());
        registry.merge((1..=MAX_ENTRIES as u32 + 5).map(|id| entry(id, 1, "a:1")).collect());
        assert_eq!(registry.entries().len(), MAX_ENTRIES);
        assert_eq!(
            registry.merge(vec![entry(1, 2, "a:2")]),
            [entry(1, 2, "a:2")],
            "known nodes can still move"
        );
    }
}
