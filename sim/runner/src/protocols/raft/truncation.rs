//! Decides whether a Raft must survive the loss of the last records of a log.

use crate::execution::PlanRunner;
use labrpc::persister::Directory;
use labrpc::sim::DiskVersion;
use labrpc::{Index, NodeId};
use std::collections::BTreeMap;

impl PlanRunner {
    /// The last entry that a server loses if its log is cut to `len` bytes. `None` if the cut has
    /// any other effect, for example on the vote.
    pub(super) fn last_lost_entry(&self, node: NodeId, log: &str, len: u64) -> Option<Index> {
        let mut files: BTreeMap<String, Vec<u8>> = self.lab.view(|view| {
            let disk = view.disk(node, DiskVersion::Current);
            let copy = |name: String| Some((name.clone(), disk.content(&name)?.into_owned()));
            disk.names().into_iter().filter_map(copy).collect()
        });
        let system = self.shared.system.raft()?;
        let mut before = system.recover(node, &files).ok()?;
        files.get_mut(log)?.truncate(len as usize);
        let after = system.recover(node, &files).ok()?;
        let (last, ..) = *before.entries.last()?;
        before.entries.truncate(after.entries.len());
        (before == after).then_some(last)
    }

    /// Whether a server's entry is committed, and is durable on a majority even without this
    /// server.
    pub(super) fn others_have(&self, node: NodeId, index: Index) -> bool {
        let others = self.undamaged_servers().minus(node.into());
        self.with_ghost_state(node, |known| {
            let Some(entry) = known.server(node).durable.log.get(index) else { return false };
            let copies = known.lasting_copies(index, entry.term, entry.hash).and(others);
            index <= known.commit_index() && known.quorums().suffice(copies)
        })
    }
}
