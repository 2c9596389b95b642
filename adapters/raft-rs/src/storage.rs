//! `raft::Storage` on the simulated disk.

use bytes::Bytes;
use labrpc::{EntryPayload, Index, Term};
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, EntryType, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Result, Storage, StorageError};
use sim_library::{LogId, LogStore, StoredEntry, StoredSnapshot};
use std::cell::Cell;

pub struct DiskStorage {
    pub log: LogStore,
    /// The configuration before the first entry. All servers get the same one, also spares.
    pub initial: ConfState,
    /// The library has asked for a snapshot that the stored one cannot serve as.
    pub needs_snapshot: Cell<bool>,
}

pub fn last_of(snapshot: &Snapshot) -> LogId {
    (Index(snapshot.get_metadata().index), Term(snapshot.get_metadata().term))
}

pub fn stored_snapshot(last: LogId, members: &ConfState, state: Bytes) -> StoredSnapshot {
    StoredSnapshot { last, meta: members.write_to_bytes().expect("a state encodes").into(), state }
}

fn members_of(snapshot: &StoredSnapshot) -> ConfState {
    ConfState::parse_from_bytes(&snapshot.meta).expect("`stored_snapshot` wrote the bytes")
}

pub fn library_entry(entry: &StoredEntry) -> Entry {
    let (entry_type, data) = match &entry.payload {
        EntryPayload::Noop => (EntryType::EntryNormal, Bytes::new()),
        EntryPayload::Command(command) => (EntryType::EntryNormal, command.clone()),
        EntryPayload::Membership(_) => (EntryType::EntryConfChangeV2, entry.extra.clone()),
    };
    Entry { entry_type, data, index: entry.id.0.0, term: entry.id.1.0, ..Entry::default() }
}

impl Storage for DiskStorage {
    fn initial_state(&self) -> Result<RaftState> {
        let image = self.log.image();
        let (Term(term), vote, _) = image.vote;
        let (Index(commit), _) = image.commit.unwrap_or_default().max(image.covered());
        let vote = vote.map_or(0, |node| node.0.into());
        let members = image.snapshot.as_ref().map_or_else(|| self.initial.clone(), members_of);
        Ok(RaftState::new(HardState { term, vote, commit, ..HardState::default() }, members))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> Result<Vec<Entry>> {
        if low < self.first_index()? {
            return Err(StorageError::Compacted.into());
        }
        let (limit, mut size) = (max_size.into().unwrap_or(u64::MAX), 0);
        let fits = |entry: &Entry| {
            size += u64::from(entry.compute_size());
            entry.index == low || size <= limit
        };
        Ok(self.log.image().entries(low..high).map(library_entry).take_while(fits).collect())
    }

    fn term(&self, index: u64) -> Result<u64> {
        let image = self.log.image();
        match (image.entries(index..=index).next(), image.purged.unwrap_or_default()) {
            (Some(entry), _) => Ok(entry.id.1.0),
            (None, (Index(purged), Term(term))) if index == purged => Ok(term),
            (None, (Index(purged), _)) if index < purged => Err(StorageError::Compacted.into()),
            (None, _) => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> Result<u64> {
        Ok(self.log.image().purged.unwrap_or_default().0.0 + 1)
    }

    fn last_index(&self) -> Result<u64> {
        Ok(self.log.image().last().unwrap_or_default().0.0)
    }

    fn snapshot(&self, request_index: u64, to: u64) -> Result<Snapshot> {
        if let Some(stored) = &self.log.image().snapshot {
            let it = members_of(stored);
            // A server ignores a snapshot in which it is no member.
            let is_member =
                [&it.voters, &it.voters_outgoing, &it.learners].iter().any(|it| it.contains(&to));
            if is_member && stored.last.0.0 >= request_index {
                let mut snapshot = Snapshot { data: stored.state.clone(), ..Snapshot::default() };
                let meta = snapshot.mut_metadata();
                (Index(meta.index), Term(meta.term)) = stored.last;
                meta.set_conf_state(it);
                return Ok(snapshot);
            }
        }
        self.needs_snapshot.set(true);
        Err(StorageError::SnapshotTemporarilyUnavailable.into())
    }
}
