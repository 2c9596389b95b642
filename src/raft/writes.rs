//! Batches changes to the persistent state into writes.
//!
//! Only one write is in progress at a time, so changes made in the meantime go into the next one.

use super::bugs::{self, bug};
use super::core::Raft;
use super::ready::{SnapshotWrite, Write};
use super::state::PersistentState;
use super::types::{EntryId, HardState, Index, Role, SnapshotMeta};

/// The write in progress, and the state that is durable when this write is done.
#[derive(Debug)]
struct InFlight {
    seq: u64,
    hard_state: HardState,
    last: EntryId,
    snapshot: Option<SnapshotMeta>,
}

/// The writes so far, and the snapshot for the next one.
#[derive(Debug)]
pub(super) struct Writes {
    in_flight: Option<InFlight>,
    /// The number of the latest write.
    seq: u64,
    /// The term and vote of the latest write.
    pub hard_state: HardState,
    /// The snapshot that the next write must contain.
    pub snapshot: Option<SnapshotWrite>,
}

impl Writes {
    pub(super) fn new(hard_state: HardState) -> Writes {
        Writes { in_flight: None, seq: 0, hard_state, snapshot: None }
    }
}

impl Raft {
    /// The next write, unless one is still in progress or nothing has changed.
    #[inline]
    pub(super) fn take_write(&mut self) -> Option<Write> {
        let PersistentState { hard_state, log, .. } = &mut self.persistent;
        let writes = &mut self.writes;
        let has_changed =
            *hard_state != writes.hard_state || log.needs_write() || writes.snapshot.is_some();
        if writes.in_flight.is_some() || !has_changed {
            return None;
        }
        writes.seq += 1;
        let hard_state = *hard_state;
        bug!(self, SnapshotBeforeTerm => let hard_state = bugs::delay_term(writes, hard_state));
        let snapshot = writes.snapshot.take();
        let write = Write {
            seq: writes.seq,
            hard_state: (hard_state != writes.hard_state).then_some(hard_state),
            log: log.take_write(),
            snapshot,
        };
        writes.hard_state = hard_state;
        let snapshot = write.snapshot.as_ref().map(|snapshot| snapshot.meta.clone());
        writes.in_flight =
            Some(InFlight { seq: write.seq, hard_state, last: log.last(), snapshot });
        Some(write)
    }

    /// Handles a completed write by releasing the messages that were waiting for it (Figure 2:
    /// update stable storage before responding to RPCs).
    pub(super) fn on_durable(&mut self, seq: u64) {
        let Some(done) = self.writes.in_flight.take_if(|write| write.seq == seq) else { return };
        self.outbox.mark_hard_state_durable(done.hard_state);
        // Extension: snapshot.
        if let Some(meta) = done.snapshot {
            self.persistent.log.mark_snapshot_durable(meta.last.index);
            self.persistent.durable_snapshot = meta;
            self.renew_waiting_transfers();
            self.compact_log();
        }
        self.persistent.log.mark_durable(done.last);
        self.release_messages();
        if self.volatile.role == Role::Leader {
            // The leader's own copy counts from now on.
            self.advance_commit_index();
        }
    }

    /// The last index that will be durable when the write in progress is done.
    pub(super) fn in_flight_durable(&self) -> Index {
        let last = self.writes.in_flight.as_ref().map_or(Index(0), |write| write.last.index);
        last.max(self.persistent.log.durable())
    }

    /// Sends the messages whose promises are durable by now.
    #[inline]
    pub(super) fn release_messages(&mut self) {
        if self.outbox.can_release(self.persistent.log.durable()) {
            self.release_durable();
        }
    }

    fn release_durable(&mut self) {
        let me = self.config.me;
        for message in self.outbox.release(me, self.persistent.log.durable()) {
            self.on_message(me, message);
        }
    }
}
