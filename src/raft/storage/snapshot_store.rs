//! Where the driver keeps the content of snapshots. The core knows only their last entries.
//!
//! [`WholeSnapshots`] is what the paper and the course assume: a snapshot is a byte string in
//! memory. A service whose state is too large for that brings its own [`SnapshotStore`].

use crate::raft::bugs::bug;
use crate::raft::config::Config;
use crate::raft::message::{AppendEntries, Message};
use crate::raft::ready::{ReceivedChunk, SnapshotSource, SnapshotWrite};
use crate::raft::storage;
use crate::raft::types::{Entry, EntryId, Index, Payload, Term};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::DiskError;
use labrpc::persister::Persister;
use labrpc::persister::Snapshots;
use labrpc::wal::Records;
use std::collections::BTreeMap;

/// Keeps the content of a server's snapshots, each under the id of its last entry. No method may
/// block.
pub trait SnapshotStore: Send {
    /// The service has called [`crate::raft::Node::snapshot`] with this content.
    fn offer(&mut self, index: Index, content: Bytes);

    /// Takes a chunk from the leader. If the store returns a future, the driver lets the next chunk
    /// wait for it.
    fn receive(&mut self, chunk: ReceivedChunk) -> Option<BoxFuture<'static, ()>>;

    /// The core has accepted a snapshot that was offered or received. Apart from newer snapshots,
    /// it needs only those in `needed` from now on.
    fn persist(&mut self, write: &SnapshotWrite, needed: &[EntryId]) -> PersistSteps;

    /// The core needs no snapshot before this one any more.
    fn release_before(&mut self, _last: EntryId) {}

    /// The log has caught up with this snapshot, so its remaining chunks will not be accepted.
    fn abandon_incoming(&mut self, _last: EntryId) {}

    /// Whether the disk has space for this many more bytes of log. The driver then writes them.
    /// The disk may not show the `unwritten` bytes yet, which it has taken before.
    fn takes_entries(&mut self, _bytes: u64, _unwritten: u64) -> bool {
        true
    }

    /// Like [`SnapshotStore::takes_entries`], for entries without which a new leader cannot answer
    /// reads. They may take the space that other entries must leave free.
    fn takes_opening_entries(&mut self, _bytes: u64, _unwritten: u64) -> bool {
        false
    }

    /// Whether the disk has space for a leader's snapshot up to the end of this chunk.
    fn takes_chunk(&mut self, _offset: u64, _bytes: u64, _is_last: bool) -> bool {
        true
    }

    /// At most `length` bytes of a snapshot from `offset`, and whether the snapshot ends with them.
    fn read(
        &mut self,
        last: EntryId,
        offset: u64,
        length: u64,
    ) -> BoxFuture<'static, (Bytes, bool)>;

    /// The service must restore this snapshot. Returns the content of its
    /// [`crate::raft::Delivery::Snapshot`].
    fn deliver(&mut self, last: EntryId) -> Bytes;
}

/// Makes a write durable. The order matters: first the snapshot, then the records that compact the
/// log (§7). The old snapshot is deleted last.
pub(crate) async fn store(
    mut persister: Box<Persister>,
    snapshot: Option<PersistSteps>,
    records: Records,
    rewrites: bool,
) -> (Box<Persister>, Result<(), DiskError>) {
    let result = async {
        let (before, after) = snapshot.map(|steps| (steps.before, steps.after)).unzip();
        if let Some(before) = before {
            before.await?;
        }
        if rewrites {
            persister.rewrite(records.iter()).await?;
        } else {
            persister.append_and_sync(records.iter()).await?;
        }
        if let Some(after) = after {
            after.await?;
        }
        Ok(())
    };
    let result = result.await;
    (persister, result)
}

/// The bytes of the write in progress, and of the leader's entries that wait for the next one.
#[derive(Default)]
pub(crate) struct Backlog(pub u64);

impl Backlog {
    /// The term of a leader's message of this size, if the disk has no space for its content.
    /// If only the entries up to a new leader's no-op fit, removes the others from the message.
    pub(crate) fn lacks_space(
        &mut self,
        store: &mut dyn SnapshotStore,
        message: &mut Message,
        size: usize,
    ) -> Option<Term> {
        match message {
            Message::AppendEntries(it) if !it.entries.is_empty() => {
                let mut bytes = size as u64;
                if !store.takes_entries(bytes, self.0) {
                    let count = opening_entries(it);
                    let cut = it.entries.drain(count..);
                    bytes -= cut.map(|entry| entry.payload.size() as u64).sum::<u64>().min(bytes);
                    if count == 0 || !store.takes_opening_entries(bytes, self.0) {
                        return Some(it.term);
                    }
                }
                self.0 += bytes;
                None
            }
            Message::InstallSnapshot(it) => {
                (!store.takes_chunk(it.offset, it.data.len() as u64, it.done)).then_some(it.term)
            }
            _ => None,
        }
    }
}

/// How many of these entries the leader needs to commit its no-op. 0 if it has committed them.
fn opening_entries(request: &AppendEntries) -> usize {
    let is_opening = |it: &&Entry| it.id.term < request.term || it.payload == Payload::Noop;
    let count = request.entries.iter().take_while(is_opening).count();
    let last = request.entries[..count].last();
    if last.is_some_and(|last| last.id.index > request.leader_commit) { count } else { 0 }
}

/// What must happen around the record with which a snapshot replaces a part of the log (§7).
pub struct PersistSteps {
    /// Before the record is written: makes the snapshot durable.
    pub before: BoxFuture<'static, Result<(), DiskError>>,
    /// After the record is durable: removes older snapshots.
    pub after: BoxFuture<'static, Result<(), DiskError>>,
}

/// Keeps each snapshot in memory, and the latest also in a file.
pub(crate) struct WholeSnapshots {
    /// Only a planted bug reads these settings.
    config: Config,
    files: Snapshots,
    /// All snapshots that the core may still need.
    contents: BTreeMap<EntryId, Bytes>,
    /// Snapshots of the service that are not written yet.
    offered: BTreeMap<Index, Bytes>,
    /// The chunks of the snapshot that is being received.
    staged: Vec<u8>,
    /// Snapshots that are received completely, but not written yet.
    received: BTreeMap<EntryId, Bytes>,
}

impl WholeSnapshots {
    /// `contents` has the snapshot on the disk, if there is one.
    pub(crate) fn new(
        config: Config,
        files: Snapshots,
        contents: BTreeMap<EntryId, Bytes>,
    ) -> Self {
        WholeSnapshots {
            config,
            files,
            contents,
            offered: BTreeMap::new(),
            staged: Vec::new(),
            received: BTreeMap::new(),
        }
    }
}

impl SnapshotStore for WholeSnapshots {
    fn offer(&mut self, index: Index, content: Bytes) {
        self.offered.insert(index, content);
    }

    fn receive(&mut self, chunk: ReceivedChunk) -> Option<BoxFuture<'static, ()>> {
        let keep = chunk.offset as usize;
        bug!(self, RestartKeepsChunks => let keep = usize::MAX);
        self.staged.truncate(keep);
        self.staged.extend_from_slice(&chunk.data);
        if chunk.done {
            self.received.insert(chunk.snapshot, std::mem::take(&mut self.staged).into());
        }
        None
    }

    fn persist(&mut self, write: &SnapshotWrite, needed: &[EntryId]) -> PersistSteps {
        let content = match write.source {
            SnapshotSource::Service(index) => self.offered.remove(&index),
            SnapshotSource::Leader(last) => self.received.remove(&last),
        };
        let content = content.expect("the driver has passed this snapshot to the core");
        // The core has ignored or replaced all other snapshots.
        self.offered.clear();
        self.received.clear();
        self.contents.insert(write.meta.last, content.clone());
        self.contents.retain(|id, _| needed.contains(id));
        let id = storage::snapshot_id(write.meta.last);
        let writer = self.files.clone();
        let remover = self.files.clone();
        PersistSteps {
            before: Box::pin(async move { writer.write(id, &content).await }),
            after: Box::pin(async move { remover.remove_others(Some(id)).await }),
        }
    }

    fn read(
        &mut self,
        last: EntryId,
        offset: u64,
        length: u64,
    ) -> BoxFuture<'static, (Bytes, bool)> {
        let content = self.contents.get(&last).expect("the core needs this snapshot");
        let size = content.len() as u64;
        let from = offset.min(size);
        let until = offset.saturating_add(length).min(size);
        Box::pin(future::ready((content.slice(from as usize..until as usize), until == size)))
    }

    fn deliver(&mut self, last: EntryId) -> Bytes {
        self.contents.get(&last).expect("the core needs this snapshot").clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_behind_the_no_op_does_not_keep_it_from_a_full_follower() {
        let entry =
            |term, index, payload| Entry { id: EntryId::new(Term(term), Index(index)), payload };
        let command = || Payload::Command("x".into());
        let entries =
            vec![entry(1, 1, command()), entry(2, 2, Payload::Noop), entry(2, 3, command())];
        let request = |commit| AppendEntries {
            term: Term(2),
            prev_log: EntryId::ZERO,
            leader_commit: Index(commit),
            round: 0,
            match_index: Index(0),
            entries: entries.clone(),
            match_term: Term(0),
        };
        assert_eq!([0, 1, 2].map(|commit| opening_entries(&request(commit))), [2, 2, 0]);
    }
}
