//! The first half of a start: a server reads its log. It sends and receives nothing yet.

use crate::raft::bugs::Bug;
use crate::raft::config::Config;
use crate::raft::driver::node::{BootError, DriverOptions};
use crate::raft::ready::{SnapshotSource, SnapshotWrite, Write};
use crate::raft::storage::{self, Record};
use crate::raft::types::{Entry, EntryId, HardState, Membership, Payload, Saved, SnapshotMeta};
use labrpc::persister::{Persister, Snapshots};
use labrpc::{DiskError, Env};

/// A server that has read its log, for [`crate::raft::Node::start_with`].
pub struct Recovery {
    pub(crate) config: Config,
    pub(crate) options: DriverOptions,
    pub(crate) persister: Persister,
    pub(crate) saved: Saved,
}

impl Recovery {
    /// Reads the log, or initializes an empty disk.
    ///
    /// # Errors
    /// [`BootError`], if the disk fails, or if the server must not use the files on it.
    pub async fn read(
        env: &Env,
        config: Config,
        options: DriverOptions,
    ) -> Result<Self, BootError> {
        let bug = config.bug.and_then(Bug::in_persister);
        let (persister, records) = Persister::open(env.disk(), &options.identity, bug).await?;
        Ok(Recovery { config, options, persister, saved: Saved::recover(records.iter())? })
    }

    /// Replaces a lost log with one that begins after a durable snapshot. This is safe only if the
    /// snapshot covers an entry that was proposed after the log was lost.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn replace_log(
        env: &Env,
        options: &DriverOptions,
        snapshot: SnapshotMeta,
    ) -> Result<(), DiskError> {
        let hard_state = HardState { term: snapshot.last.term, vote: None };
        let saved = Saved { hard_state, snapshot: Some(snapshot), entries: Vec::new() };
        Persister::replace(env.disk(), &options.identity, &storage::records_of(&saved)).await
    }

    /// The persistent state.
    pub fn saved(&self) -> &Saved {
        &self.saved
    }

    /// The snapshot files beside the log.
    pub fn snapshots(&self) -> Snapshots {
        self.persister.snapshots()
    }

    /// The membership in force at an entry. `None` if the log lacks the entry.
    pub fn membership_at(&self, id: EntryId) -> Option<&Membership> {
        let Saved { snapshot, entries, .. } = &self.saved;
        let known = if id == self.saved.base() {
            0
        } else {
            entries.iter().position(|entry| entry.id == id)? + 1
        };
        let in_log =
            entries[..known].iter().rev().find_map(|Entry { payload, .. }| match payload {
                Payload::Membership(membership) => Some(membership),
                Payload::Noop | Payload::Command(_) => None,
            });
        let in_snapshot = snapshot.as_ref().map(|meta| &meta.membership);
        Some(in_log.or(in_snapshot).unwrap_or(&self.config.membership))
    }

    /// Records a snapshot of committed entries that the service has made durable, with the effect
    /// of an InstallSnapshot (Figure 13, rules 6 and 7). Ignores one that covers nothing new.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn record_snapshot(&mut self, meta: SnapshotMeta) -> Result<(), DiskError> {
        if meta.last.index <= self.saved.base().index {
            return Ok(());
        }
        // No server may have entries of a later term than its own.
        let hard_state = HardState { term: meta.last.term, vote: None };
        let hard_state = (hard_state.term > self.saved.hard_state.term).then_some(hard_state);
        let source = SnapshotSource::Service(meta.last.index);
        let snapshot = Some(SnapshotWrite { meta: meta.clone(), source });
        let records = storage::records(&Write { seq: 0, snapshot, hard_state, log: None });
        self.persister.append_and_sync(records.iter()).await?;
        for record in hard_state.map(Record::HardState).into_iter().chain([Record::Snapshot(meta)])
        {
            self.saved.replay(record).expect("only an entry can leave a gap");
        }
        Ok(())
    }
}
