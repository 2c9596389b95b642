//! Recovers a log after each of its records, as if the power had failed there.
//!
//! A power failure can cut a write after any record, but a random one seldom picks the record that
//! matters. So the server's own code replays each durable record at once, and must arrive at the
//! same last entry as the [independent decoder](super::disk_decoder).

use crate::raft::storage::Record;
use crate::raft::types::{Entry, EntryId, Membership, Payload, Saved, SnapshotMeta};
use labrpc::{Index, Term};
use sim_model::system::{DurableChange, Recovered};

#[derive(Default)]
pub(super) struct TrialRecovery {
    expected: Recovered,
    /// Has the right indexes and terms, but no content.
    found: Saved,
}

fn entry(index: Index, term: Term) -> Entry {
    Entry { id: EntryId::new(term, index), payload: Payload::Noop }
}

fn snapshot(index: Index, term: Term) -> SnapshotMeta {
    SnapshotMeta { last: EntryId::new(term, index), membership: Membership::default() }
}

impl TrialRecovery {
    pub(super) fn starting_from(state: &Recovered) -> TrialRecovery {
        let found = Saved {
            snapshot: state.snapshot.as_ref().map(|(index, term, _)| snapshot(*index, *term)),
            entries: state.entries.iter().map(|(index, term, _)| entry(*index, *term)).collect(),
            ..Saved::default()
        };
        TrialRecovery { expected: state.clone(), found }
    }

    pub(super) fn replay(&mut self, change: &DurableChange) -> Result<(), String> {
        let record = match *change {
            DurableChange::HardState { .. } => return Ok(()),
            DurableChange::Truncated { from } => Record::Truncate(from.prev()),
            DurableChange::Entry { index, term, .. } => Record::Entry(entry(index, term)),
            DurableChange::Snapshot { index, term, .. } => Record::Snapshot(snapshot(index, term)),
        };
        self.expected.apply(change);
        self.found.replay(record).map_err(|_| "a server would find a gap in the log")?;
        let found = self.found.last();
        let (index, term) = self.expected.last();
        if (found.index, found.term) == (index, term) {
            return Ok(());
        }
        Err(format!(
            "after a power failure in this write, a server could recover a log up to {found} \
             instead of {index}@{term}"
        ))
    }
}
