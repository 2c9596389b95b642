//! How a server stores its log and snapshots on disk.
//!
//! 1. This file turns each write into log records, and rebuilds the persistent state from those
//!    records. It does no I/O.
//! 2. `recovery.rs` reads the log when a server starts.
//! 3. `snapshot_store.rs` holds the contents of snapshots.
//!
//! See `docs/reference/disk-format.md` for the byte layout. The simulator checks this code by
//! decoding the same records with an independent decoder and comparing the results.

pub(super) mod recovery;
pub(super) mod snapshot_store;

use super::ready::Write;
use super::types::{Entry, EntryId, HardState, Index, Saved, SnapshotMeta};
use labrpc::persister::SnapshotId;
use labrpc::wal::Records;
use serde::{Deserialize, Serialize};

/// One record of the log file. A later record overrides earlier ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Record<S = SnapshotMeta, E = Entry> {
    /// A snapshot. It replaces the log up to the snapshot's last entry. If the log lacks that
    /// entry, the snapshot replaces the whole log.
    Snapshot(S),
    /// The term and the vote.
    HardState(HardState),
    /// The entries after this index are truncated.
    Truncate(Index),
    /// An entry. It replaces the entry at its index and truncates all entries after it.
    Entry(E),
}

/// A record that borrows its content.
type RecordRef<'a> = Record<&'a SnapshotMeta, &'a Entry>;

/// An entry is missing from the log on disk. This program never writes such a log, so the state of
/// the server is unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "the log on the disk has a gap: entry {found} follows {last}; remove this node from the \
     cluster, and add a new node with a new name"
)]
pub struct LogGap {
    /// The last entry before the gap.
    pub last: EntryId,
    /// The first entry after the gap.
    pub found: EntryId,
}

/// Why a server cannot recover its state from the records of its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Unreadable {
    /// An entry is missing.
    #[error(transparent)]
    Gap(#[from] LogGap),
    /// The checksum of a record is correct, but the record does not decode.
    #[error(
        "the log on the disk is intact, but another program or another version wrote it; check \
         that this is the right directory"
    )]
    UnknownFormat,
}

/// The name under which the persister stores the snapshot with this last entry.
pub fn snapshot_id(last: EntryId) -> SnapshotId {
    SnapshotId(last.index.0, last.term.0)
}

fn encode<S: Serialize, E: Serialize>(all: impl IntoIterator<Item = Record<S, E>>) -> Records {
    let mut records = Records::default();
    all.into_iter().for_each(|record| push(&mut records, &record));
    records
}

fn push(records: &mut Records, record: &impl Serialize) {
    records.push_with(|bytes| {
        labgob::encode_into(bytes, record).expect("`MAX_COMMAND` bounds the size of a record");
    });
}

/// The records of a write.
///
/// Their order matters: any prefix of them can survive a power failure. The term comes before the
/// entries and snapshots that may belong to it. Otherwise a server could restart in an older term
/// than that of its last entry.
pub fn records(write: &Write) -> Records {
    let entries = write.log.as_ref().map_or(&[][..], |log| &log.entries);
    let bytes = entries.iter().map(|entry| entry.payload.size() + 24).sum();
    let mut records = Records::with_capacity(entries.len() + 1, bytes);
    let mut add = |record: RecordRef<'_>| push(&mut records, &record);
    if let Some(hard_state) = write.hard_state {
        add(Record::HardState(hard_state));
    }
    if let Some(snapshot) = &write.snapshot {
        add(Record::Snapshot(&snapshot.meta));
    }
    if let Some(log) = &write.log {
        // The record of an entry also truncates what follows. Without entries, the truncation needs
        // its own record.
        if log.entries.is_empty() {
            add(Record::Truncate(log.after));
        }
        log.entries.iter().map(Record::Entry).for_each(add);
    }
    records
}

/// The records that describe a whole state, in the same order as those of a write.
pub fn records_of(saved: &Saved) -> Records {
    let snapshot = saved.snapshot.iter().map(RecordRef::Snapshot);
    let entries = saved.entries.iter().map(Record::Entry);
    encode(std::iter::once(Record::HardState(saved.hard_state)).chain(snapshot).chain(entries))
}

/// Decodes a record.
///
/// # Errors
/// [`Unreadable::UnknownFormat`], if the bytes are not a record of this version.
#[inline]
pub fn decode(bytes: &[u8]) -> Result<Record, Unreadable> {
    labgob::decode(bytes).map_err(|_| Unreadable::UnknownFormat)
}

impl Saved {
    /// The last entry of the log, or of the snapshot if the log is empty.
    pub fn last(&self) -> EntryId {
        self.entries.last().map_or(self.base(), |entry| entry.id)
    }

    /// The last entry that the snapshot covers; [`EntryId::ZERO`] if there is none.
    pub fn base(&self) -> EntryId {
        self.snapshot.as_ref().map_or(EntryId::ZERO, |meta| meta.last)
    }

    #[inline]
    fn truncate(&mut self, after: Index) {
        let kept = after.0.saturating_sub(self.base().index.0) as usize;
        if kept < self.entries.len() {
            self.entries.truncate(kept);
        }
    }

    /// Applies one record to this state.
    ///
    /// # Errors
    /// [`LogGap`], if the record is an entry and the one before it is missing.
    #[inline]
    pub fn replay(&mut self, record: Record) -> Result<(), LogGap> {
        match record {
            Record::HardState(hard_state) => self.hard_state = hard_state,
            Record::Truncate(after) => self.truncate(after),
            Record::Entry(entry) => {
                self.truncate(entry.id.index.prev());
                let last = self.last();
                if entry.id.index != last.index.next() {
                    return Err(LogGap { last, found: entry.id });
                }
                self.entries.push(entry);
            }
            Record::Snapshot(meta) => {
                match self.entries.iter().position(|entry| entry.id == meta.last) {
                    Some(at) => drop(self.entries.drain(..=at)),
                    None => self.entries.clear(),
                }
                self.snapshot = Some(meta);
            }
        }
        Ok(())
    }

    /// The state after all these records.
    ///
    /// # Errors
    /// [`Unreadable`], if a record does not decode, or if an entry is missing.
    pub fn recover<'a>(records: impl IntoIterator<Item = &'a [u8]>) -> Result<Saved, Unreadable> {
        let mut saved = Saved::default();
        let records = records.into_iter();
        saved.entries.reserve(records.size_hint().0.min(256));
        for record in records {
            saved.replay(decode(record)?)?;
        }
        Ok(saved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::log::LogWrite;
    use crate::raft::ready::{SnapshotSource, SnapshotWrite};
    use crate::raft::types::{Membership, Payload, Term};
    use labrpc::NodeId;

    fn entry(index: u64, term: u64) -> Entry {
        let payload = Payload::Command(vec![index as u8].into());
        Entry { id: EntryId::new(Term(term), Index(index)), payload }
    }

    fn snapshot(index: u64, term: u64) -> SnapshotMeta {
        let membership = Membership::of([NodeId(1)]);
        SnapshotMeta { last: EntryId::new(Term(term), Index(index)), membership }
    }

    fn snapshot_write(index: u64, term: u64) -> SnapshotWrite {
        SnapshotWrite { meta: snapshot(index, term), source: SnapshotSource::Service(Index(index)) }
    }

    fn recover(records: Vec<Record>) -> Result<Saved, Unreadable> {
        Saved::recover(encode(records).iter())
    }

    fn ids(saved: &Saved) -> Vec<(u64, u64)> {
        saved.entries.iter().map(|entry| (entry.id.index.0, entry.id.term.0)).collect()
    }

    #[test]
    fn an_entry_replaces_the_one_at_its_index_and_truncates_the_rest() {
        let records = [entry(1, 1), entry(2, 1), entry(3, 1), entry(2, 2)].map(Record::Entry);
        assert_eq!(ids(&recover(records.to_vec()).unwrap()), [(1, 1), (2, 2)]);
    }

    #[test]
    fn later_entries_survive_a_snapshot_only_if_the_log_contains_its_last_entry() {
        let log = [entry(1, 1), entry(2, 1), entry(3, 1)].map(Record::Entry);
        let with = |meta| recover([log.to_vec(), vec![Record::Snapshot(meta)]].concat()).unwrap();
        assert_eq!(ids(&with(snapshot(2, 1))), [(3, 1)]);
        assert_eq!(ids(&with(snapshot(2, 2))), []);
        assert_eq!(with(snapshot(9, 2)).last(), EntryId::new(Term(2), Index(9)));
    }

    #[test]
    fn a_log_with_a_gap_is_an_error() {
        let found = recover(vec![Record::Entry(entry(1, 1)), Record::Entry(entry(3, 1))]);
        assert_eq!(found, Err(LogGap { last: entry(1, 1).id, found: entry(3, 1).id }.into()));
        assert!(recover(vec![Record::Entry(entry(5, 1))]).is_err(), "entries 1 to 4 are missing");
    }

    #[test]
    fn a_record_of_another_program_is_an_error() {
        assert_eq!(Saved::recover([&b"not of Raft"[..]]), Err(Unreadable::UnknownFormat));
    }

    #[test]
    fn a_write_and_the_whole_state_recover_to_the_same() {
        let write = Write {
            seq: 1,
            snapshot: Some(snapshot_write(4, 2)),
            hard_state: Some(HardState { term: Term(3), vote: Some(NodeId(2)) }),
            log: Some(LogWrite { after: Index(4), entries: vec![entry(5, 3), entry(6, 3)] }),
        };
        let saved = Saved::recover(records(&write).iter()).unwrap();
        assert_eq!(Saved::recover(records_of(&saved).iter()).unwrap(), saved);
        assert_eq!(ids(&saved), [(5, 3), (6, 3)]);
    }

    #[test]
    fn no_prefix_of_a_write_leaves_a_log_of_a_later_term_than_the_server() {
        let hard_state = HardState { term: Term(5), vote: None };
        let old = HardState { term: Term(1), vote: None };
        let before = records_of(&Saved { hard_state: old, ..Saved::default() });
        let snapshot = Some(snapshot_write(10, 5));
        let log = LogWrite { after: Index(10), entries: vec![entry(11, 5), entry(12, 5)] };
        let write =
            Write { seq: 1, snapshot, hard_state: Some(hard_state), log: Some(log.clone()) };
        for write in [Write { log: None, ..write.clone() }, write] {
            let written = records(&write);
            for kept in 0..=written.len() {
                let torn = before.iter().chain(written.iter().take(kept));
                let saved = Saved::recover(torn).unwrap();
                assert!(saved.last().term <= saved.hard_state.term, "{kept} records of {write:?}");
            }
        }
        let whole =
            Saved { hard_state, snapshot: Some(self::snapshot(10, 5)), entries: log.entries };
        for kept in 0..=records_of(&whole).len() {
            let saved = Saved::recover(records_of(&whole).iter().take(kept)).unwrap();
            assert!(
                saved.last().term <= saved.hard_state.term,
                "{kept} records of the whole state"
            );
        }
    }

    #[test]
    fn a_truncation_without_new_entries_has_its_own_record() {
        let log = Some(LogWrite { after: Index(1), entries: vec![] });
        let write = Write { seq: 1, snapshot: None, hard_state: None, log };
        let log = encode([entry(1, 1), entry(2, 1)].map(Record::<SnapshotMeta, _>::Entry));
        let cut = records(&write);
        assert_eq!(ids(&Saved::recover(log.iter().chain(cut.iter())).unwrap()), [(1, 1)]);
    }
}
