//! A log and a state machine in memory. Each write is durable when the library learns of its end.
//!
//! The state machine is the documented kind "with persistent snapshot".

use crate::Texts;
use openraft::storage::{LogFlushed, RaftLogStorage, RaftStateMachine};
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, LogState, RaftLogReader, RaftSnapshotBuilder, Snapshot,
    SnapshotMeta, StorageError, StoredMembership, Vote,
};
use std::collections::BTreeMap;
use std::io::Cursor;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;

type StoreResult<T> = Result<T, StorageError<u64>>;

/// An operation that a test can stall, as a slow disk does.
#[derive(Clone, Copy, PartialEq)]
pub enum SlowStep {
    /// Delays only the callback of `append`: a crash keeps the entries.
    Flush,
    Install,
    Purge,
}

#[derive(Clone, Default)]
pub struct AppliedText {
    pub meta: SnapshotMeta<u64, EmptyNode>,
    pub text: String,
}

impl AppliedText {
    fn into_snapshot(self) -> Snapshot<Texts> {
        Snapshot { meta: self.meta, snapshot: Box::new(Cursor::new(self.text.into_bytes())) }
    }
}

/// What survives a crash.
#[derive(Clone, Default)]
pub struct DurableParts {
    /// Leaves out the optional `save_committed`, as the trait's default does.
    pub omits_committed: bool,
    pub committed: Option<LogId<u64>>,
    pub vote: Option<Vote<u64>>,
    pub purged: Option<LogId<u64>>,
    pub log: BTreeMap<u64, Entry<Texts>>,
    pub snapshot: Option<AppliedText>,
}

/// The store of one node, from a start until the next crash.
#[derive(Clone)]
pub struct TextStore {
    disk: Arc<Mutex<DurableParts>>,
    machine: Arc<Mutex<AppliedText>>,
    stalled: watch::Sender<Vec<SlowStep>>,
}

impl TextStore {
    pub fn open(disk: DurableParts) -> TextStore {
        TextStore {
            machine: Arc::new(Mutex::new(disk.snapshot.clone().unwrap_or_default())),
            disk: Arc::new(Mutex::new(disk)),
            stalled: watch::Sender::default(),
        }
    }

    pub fn disk(&self) -> MutexGuard<'_, DurableParts> {
        self.disk.lock().unwrap()
    }

    pub fn machine(&self) -> MutexGuard<'_, AppliedText> {
        self.machine.lock().unwrap()
    }

    /// Makes these steps wait before they have any effect, and resumes all others.
    pub fn stall(&self, steps: &[SlowStep]) {
        self.stalled.send_replace(steps.to_vec());
    }

    async fn pass(&self, step: SlowStep) {
        self.stalled.subscribe().wait_for(|steps| !steps.contains(&step)).await.unwrap();
    }
}

impl RaftLogReader<Texts> for TextStore {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> StoreResult<Vec<Entry<Texts>>> {
        Ok(self.disk().log.range(range).map(|(_, entry)| entry.clone()).collect())
    }
}

impl RaftLogStorage<Texts> for TextStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> StoreResult<LogState<Texts>> {
        let disk = self.disk();
        let last = disk.log.values().next_back().map(|entry| entry.log_id);
        Ok(LogState { last_purged_log_id: disk.purged, last_log_id: last.or(disk.purged) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u64>) -> StoreResult<()> {
        self.disk().vote = Some(*vote);
        Ok(())
    }

    async fn read_vote(&mut self) -> StoreResult<Option<Vote<u64>>> {
        Ok(self.disk().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId<u64>>) -> StoreResult<()> {
        self.disk().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> StoreResult<Option<LogId<u64>>> {
        let disk = self.disk();
        Ok(disk.committed.filter(|_| !disk.omits_committed))
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Texts>) -> StoreResult<()>
    where
        I: IntoIterator<Item = Entry<Texts>> + Send,
    {
        self.disk().log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        let store = self.clone();
        tokio::spawn(async move {
            store.pass(SlowStep::Flush).await;
            flushed.log_io_completed(Ok(()));
        });
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u64>) -> StoreResult<()> {
        self.disk().log.retain(|&index, _| index < from.index);
        Ok(())
    }

    async fn purge(&mut self, last: LogId<u64>) -> StoreResult<()> {
        self.pass(SlowStep::Purge).await;
        let mut disk = self.disk();
        disk.log.retain(|&index, _| index > last.index);
        disk.purged = Some(last);
        Ok(())
    }
}

impl RaftStateMachine<Texts> for TextStore {
    type SnapshotBuilder = Self;

    async fn applied_state(
        &mut self,
    ) -> StoreResult<(Option<LogId<u64>>, StoredMembership<u64, EmptyNode>)> {
        let meta = self.machine().meta.clone();
        Ok((meta.last_log_id, meta.last_membership))
    }

    async fn apply<I>(&mut self, entries: I) -> StoreResult<Vec<()>>
    where
        I: IntoIterator<Item = Entry<Texts>> + Send,
    {
        let AppliedText { meta, text } = &mut *self.machine();
        let apply = |entry: Entry<Texts>| {
            meta.last_log_id = Some(entry.log_id);
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(more) => text.push_str(&more),
                EntryPayload::Membership(members) => {
                    meta.last_membership = StoredMembership::new(meta.last_log_id, members);
                }
            }
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn begin_receiving_snapshot(&mut self) -> StoreResult<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u64, EmptyNode>,
        data: Box<Cursor<Vec<u8>>>,
    ) -> StoreResult<()> {
        self.pass(SlowStep::Install).await;
        let text = String::from_utf8(data.into_inner()).unwrap();
        let state = AppliedText { meta: meta.clone(), text };
        self.disk().snapshot = Some(state.clone());
        *self.machine() = state;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> StoreResult<Option<Snapshot<Texts>>> {
        Ok(self.disk().snapshot.clone().map(AppliedText::into_snapshot))
    }
}

impl RaftSnapshotBuilder<Texts> for TextStore {
    async fn build_snapshot(&mut self) -> StoreResult<Snapshot<Texts>> {
        let mut state = self.machine().clone();
        // Snapshots with equal ids have equal bytes.
        state.meta.snapshot_id = format!("{:?} {}", state.meta.last_log_id, state.text);
        self.disk().snapshot = Some(state.clone());
        Ok(state.into_snapshot())
    }
}
