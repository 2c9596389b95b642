//! The latest known boot of each peer, in memory and in the directory of the node.
//!
//! A node saves a new boot of a peer before it exchanges messages with this boot. So the node still
//! detects an outdated disk of the peer after its own restart.
//!
//! Without a shared secret or TLS, anyone can connect under any id. So the table has a limit: it
//! contains the nodes of the configuration, and at most [`MAX_OTHERS`] other nodes. It contains no
//! clients, because they have no disks.

use super::handshake::Remote;
use super::tls::is_node;
use crate::boots::{Claim, PeerBoots, Refusal};
use crate::id::NodeId;
use crate::locks::lock;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The maximum number of nodes in the table that are not in the configuration, for example because
/// they joined later. Further nodes can connect, but this node does not notice if their disks are
/// outdated.
const MAX_OTHERS: usize = 1_000;

/// For each peer, the latest boot from which a node has heard. Clones share the table.
#[derive(Clone, Debug, Default)]
pub struct LatestBoots(Arc<SharedTable>);

#[derive(Debug, Default)]
struct SharedTable {
    table: Mutex<BootTable>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct BootTable {
    boots: PeerBoots,
    /// The nodes of the configuration.
    configured: BTreeSet<NodeId>,
    /// Whether the table stays empty, so that it refuses no peer.
    admits_all: bool,
    /// How often the boots have changed.
    version: u64,
    /// The version that is on the disk.
    saved: u64,
}

impl BootTable {
    /// Whether the table can contain this peer without exceeding its limit.
    fn has_room(&self, peer: NodeId) -> bool {
        let is_other = |peer: &&NodeId| !self.configured.contains(*peer);
        self.boots.0.contains_key(&peer)
            || self.configured.contains(&peer)
            || self.boots.0.keys().filter(is_other).count() < MAX_OTHERS
    }
}

impl LatestBoots {
    /// A table with the boots that the disk contains.
    pub(super) fn from_disk(boots: PeerBoots) -> LatestBoots {
        let table = Mutex::new(BootTable { boots, ..BootTable::default() });
        LatestBoots(Arc::new(SharedTable { table, ..SharedTable::default() }))
    }

    /// Adds nodes of the configuration. The limit does not apply to them.
    pub(super) fn configure(&self, nodes: impl Iterator<Item = NodeId>) {
        lock(&self.0.table).configured.extend(nodes);
    }

    /// Ends all checks.
    pub(super) fn admit_all(&self) {
        lock(&self.0.table).admits_all = true;
    }

    /// The number of the latest known boot of a peer; 0 if there is none.
    pub(super) fn latest(&self, peer: NodeId) -> u32 {
        lock(&self.0.table).boots.latest(peer).boot
    }

    /// Checks and remembers the boot of an authenticated peer. Accepts clients, and nodes above the
    /// limit, without a check.
    ///
    /// # Errors
    /// [`Refusal`]. Then nothing changes.
    pub(super) fn admit(&self, peer: NodeId, claim: Claim) -> Result<(), Refusal> {
        let mut table = lock(&self.0.table);
        if table.admits_all || !is_node(peer) || !table.has_room(peer) {
            return Ok(());
        }
        if table.boots.admit(peer, claim)? {
            table.version += 1;
            drop(table);
            self.0.changed.notify_waiters();
        }
        Ok(())
    }

    /// Waits until a later boot of this peer is known.
    pub(super) async fn wait_until_superseded(&self, peer: Remote) {
        loop {
            // Created before the check, so that no change is missed.
            let change = self.0.changed.notified();
            if self.latest(peer.node) > peer.boot {
                return;
            }
            change.await;
        }
    }

    /// Whether there are changes that are not on the disk.
    pub(super) fn needs_saving(&self) -> bool {
        let table = lock(&self.0.table);
        table.saved < table.version
    }

    /// The boots to save, and their version for [`LatestBoots::mark_saved`].
    pub(super) fn to_save(&self) -> (PeerBoots, u64) {
        let table = lock(&self.0.table);
        (table.boots.clone(), table.version)
    }

    /// Records that this version is on the disk.
    pub(super) fn mark_saved(&self, version: u64) {
        let mut table = lock(&self.0.table);
        table.saved = table.saved.max(version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::boots::Incarnation;
    use crate::net::FIRST_CLIENT;

    /// What a peer says in its first boot.
    fn first(token: u64) -> Claim {
        let current = Incarnation { boot: 1, token };
        Claim { current, remembered: Incarnation::default() }
    }

    #[test]
    fn the_table_knows_which_boots_are_unsaved() {
        let table = LatestBoots::default();
        table.admit(NodeId(2), first(7)).unwrap();
        assert!(table.needs_saving());
        let (boots, version) = table.to_save();
        table.admit(NodeId(101), first(8)).unwrap();
        table.mark_saved(version);
        assert!(table.needs_saving(), "the last change came later");
        let again = LatestBoots::from_disk(boots);
        assert!(!again.needs_saving());
        assert_eq!(again.admit(NodeId(2), first(9)), Err(Refusal::Outdated(1)));
        assert_eq!(again.admit(NodeId(2), first(7)), Ok(()));
        assert_eq!((again.latest(NodeId(2)), again.latest(NodeId(101))), (1, 0));
    }

    #[test]
    fn invented_ids_and_clients_do_not_fill_the_table() {
        let table = LatestBoots::default();
        table.configure([NodeId(1), NodeId(2)].into_iter());
        table.admit(NodeId(1), first(5)).unwrap();
        for id in 1_000..3_000 {
            table.admit(NodeId(id), first(5)).unwrap();
            table.admit(NodeId(FIRST_CLIENT + id), first(5)).unwrap();
        }
        assert_eq!(table.to_save().0.0.len(), 1 + MAX_OTHERS);
        table.admit(NodeId(2), first(5)).unwrap();
        assert_eq!(table.admit(NodeId(2), first(6)), Err(Refusal::Outdated(1)));
        assert_eq!(table.admit(NodeId(1_000), first(6)), Err(Refusal::Outdated(1)));
    }
}
