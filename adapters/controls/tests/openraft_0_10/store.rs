//! A log and a state machine in memory. Each write is durable when the library learns of its end.
//!
//! The log leaves out the optional `save_committed`.

use crate::Words;
use futures::{Stream, TryStreamExt};
use openraft_0_10::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft_0_10::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft_0_10::{
    EntryPayload, LogIdOptionExt, LogState, RaftLogReader, RaftSnapshotBuilder, Snapshot,
    StoredMembership,
};
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Clone, Default)]
pub(crate) struct AppliedWords {
    pub(crate) meta: SnapshotMetaOf<Words>,
    pub(crate) text: String,
}

impl AppliedWords {
    fn into_snapshot(self) -> SnapshotOf<Words, String> {
        Snapshot { meta: self.meta, snapshot: self.text }
    }
}

/// What survives a crash.
#[derive(Clone, Default)]
pub(crate) struct WordDisk {
    pub(crate) vote: Option<VoteOf<Words>>,
    pub(crate) purged: Option<LogIdOf<Words>>,
    pub(crate) log: BTreeMap<u64, EntryOf<Words>>,
    pub(crate) snapshot: Option<AppliedWords>,
}

/// The store of one node, from a start until the next crash.
#[derive(Clone)]
pub(crate) struct WordStore {
    disk: Arc<Mutex<WordDisk>>,
    machine: Arc<Mutex<AppliedWords>>,
    /// While a test holds this lock, no installation begins, as on a slow disk.
    pub(crate) installing: Arc<tokio::sync::Mutex<()>>,
    /// The same for a purge.
    pub(crate) purging: Arc<tokio::sync::Mutex<()>>,
}

impl WordStore {
    pub(crate) fn open(disk: WordDisk) -> WordStore {
        WordStore {
            machine: Arc::new(Mutex::new(disk.snapshot.clone().unwrap_or_default())),
            disk: Arc::new(Mutex::new(disk)),
            installing: Arc::default(),
            purging: Arc::default(),
        }
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, WordDisk> {
        self.disk.lock().unwrap()
    }

    pub(crate) fn machine(&self) -> MutexGuard<'_, AppliedWords> {
        self.machine.lock().unwrap()
    }
}

impl RaftLogReader<Words> for WordStore {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<Words>>> {
        let log = &self.disk().log;
        // The trait demands an error for a hole.
        let mut holes = log.keys().zip(log.keys().skip(1)).flat_map(|(one, &next)| one + 1..next);
        if let Some(index) = holes.find(|index| range.contains(index)) {
            return Err(io::Error::other(format!("the log has a hole at {index}")));
        }
        Ok(log.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Words>>> {
        Ok(self.disk().vote)
    }
}

impl RaftLogStorage<Words> for WordStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Words>> {
        let disk = self.disk();
        let last = disk.log.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: disk.purged, last_log_id: last.or(disk.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Words>) -> io::Result<()> {
        self.disk().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Words>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Words>> + Send,
    {
        self.disk().log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Words>>) -> io::Result<()> {
        self.disk().log.retain(|&index, _| index < last.next_index());
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Words>) -> io::Result<()> {
        let _turn = self.purging.lock().await;
        let mut disk = self.disk();
        disk.log.retain(|&index, _| index > last.index);
        disk.purged = Some(last);
        Ok(())
    }
}

impl RaftStateMachine<Words> for WordStore {
    type SnapshotData = String;
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<Words>>, StoredMembershipOf<Words>)> {
        let meta = self.machine().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Words>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let AppliedWords { meta, text } = &mut *self.machine();
            meta.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(more) => text.push_str(&more),
                EntryPayload::Membership(members) => {
                    meta.last_membership = StoredMembership::new(meta.last_log_id, members);
                }
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Words>,
        text: String,
    ) -> io::Result<()> {
        let _turn = self.installing.lock().await;
        let state = AppliedWords { meta: meta.clone(), text };
        self.disk().snapshot = Some(state.clone());
        *self.machine() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Words, String>>> {
        Ok(self.disk().snapshot.clone().map(AppliedWords::into_snapshot))
    }
}

impl RaftSnapshotBuilder<Words> for WordStore {
    type SnapshotData = String;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Words, String>> {
        let state = self.machine().clone();
        self.disk().snapshot = Some(state.clone());
        Ok(state.into_snapshot())
    }
}
