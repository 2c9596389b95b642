//! Carries out a [`Ready`]: sends its messages, starts its write and delivers committed entries.

use super::node::Delivery;
use super::{DiskState, Driver, Written};
use crate::raft::bugs::bug;
use crate::raft::bugs::in_driver::{let_snapshot_overtake, log_first};
use crate::raft::message::{InstallSnapshot, Message};
use crate::raft::ready::{Apply, Outgoing, ProposeError, Ready, Write};
use crate::raft::storage;
use crate::raft::storage::snapshot_store::{Backlog, PersistSteps, store};
use crate::raft::types::EntryId;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::persister::Persister;
use labrpc::wal::Records;
use labrpc::{NodeId, settings};
use std::sync::atomic::Ordering;

/// The driver rewrites the log file when the file is more than this many times as large as the
/// state that it describes, and larger than [`REWRITE_ABOVE`] bytes. The driver checks this only
/// when it writes a snapshot, which makes the state smaller.
const REWRITE_FACTOR: u64 = 4;
const REWRITE_ABOVE: u64 = 8 << 10;

impl Driver {
    #[inline]
    pub(super) fn carry_out(&mut self, mut ready: Box<Ready>) {
        if !ready.events.is_empty() {
            self.env.emit_with_sources(&ready.events, &ready.sources);
        }
        drain(&mut ready.chunks, |chunk| self.receiving = self.snapshots.receive(chunk));
        // Send before the write begins: the write may drop a snapshot that `send` still reads.
        ready.send.iter().for_each(|outgoing| self.send(outgoing));
        if let Some(write) = &ready.write {
            self.begin_write(write);
        } else if matches!(self.disk, DiskState::Idle(_)) {
            self.backlog = Backlog::default();
        }
        self.deliver(&mut ready.apply);
        drain(&mut ready.proposals, |(id, result)| {
            if matches!(result, Err(ProposeError::Busy | ProposeError::TooLarge(_))) {
                self.shared.refused.fetch_add(1, Ordering::Relaxed);
            }
            if let Some(caller) = self.calls.proposals.remove(&id) {
                _ = caller.send(result);
            }
        });
        drain(&mut ready.reads, |(id, result)| {
            if let Some(caller) = self.calls.reads.remove(&id) {
                _ = caller.send(result);
            }
        });
        drain(&mut self.raft.errands, |errand| self.errands.run(errand, &self.env, &self.shared));
        self.raft.recycle(ready);
        if self.has_old_snapshots {
            self.release_old_snapshots();
        }
        let state = &mut self.raft.volatile;
        if let Some(partial) = state.incoming.take_if(|it| it.last.index <= state.commit_index) {
            self.snapshots.abandon_incoming(partial.last);
        }
    }

    /// An idle server writes no further snapshot, and would keep the space of the old ones.
    #[inline(never)]
    fn release_old_snapshots(&mut self) {
        let latest = self.raft.persistent.snapshot.last;
        if self.raft.needed_snapshots().all(|needed| needed == latest) {
            self.snapshots.release_before(latest);
            self.has_old_snapshots = false;
        }
    }

    #[inline]
    fn send(&mut self, outgoing: &Outgoing) {
        match *outgoing {
            Outgoing::Message { to, ref message } => self.send_message(to, message),
            Outgoing::Chunk { to, term, ref snapshot, offset, length } => {
                let last = snapshot.last;
                let snapshot = snapshot.clone();
                let data = Bytes::new();
                let request = InstallSnapshot { term, snapshot, offset, done: false, data };
                // The core repeats an overdue chunk, even while the store reads it.
                if self.reading.get(&to).is_some_and(|(reading, _)| *reading == request) {
                    return;
                }
                let mut read = self.snapshots.read(last, offset, length);
                match (&mut read).now_or_never() {
                    Some(content) => self.send_chunk(to, request, content),
                    None => _ = self.reading.insert(to, (request, read)),
                }
            }
        }
    }

    pub(super) fn send_chunk(
        &mut self,
        to: NodeId,
        request: InstallSnapshot,
        (data, done): (Bytes, bool),
    ) {
        self.send_message(to, &Message::InstallSnapshot(InstallSnapshot { data, done, ..request }));
    }

    fn send_message(&mut self, to: NodeId, message: &Message) {
        if self.checks_gauges {
            self.raft.check_size_of(message);
        }
        // Encode into a reused buffer and copy the result: that needs only one allocation, of the
        // exact size, for each message.
        self.scratch.clear();
        labgob::encode_into(&mut self.scratch, message).expect("the settings limit each message");
        self.env.send(to, message.kind(), Bytes::copy_from_slice(&self.scratch));
    }

    #[inline]
    fn deliver(&mut self, apply: &mut Vec<Apply>) {
        if apply.is_empty() {
            return;
        }
        self.shared.deliveries.change(|deliveries| {
            for item in apply.drain(..) {
                let delivery = match item {
                    Apply::Entry(entry) => Delivery::Entry(entry),
                    Apply::Snapshot(meta) => {
                        let content = self.snapshots.deliver(meta.last);
                        Delivery::Snapshot { meta, content }
                    }
                };
                deliveries.push_back(delivery);
                bug!(self, ApplyRacesInstall => let_snapshot_overtake(deliveries));
            }
        });
    }

    /// Starts a write. The core returns no other write before this one is durable.
    #[inline(never)]
    fn begin_write(&mut self, write: &Write) {
        let DiskState::Idle(persister) = std::mem::replace(&mut self.disk, DiskState::Changing)
        else {
            unreachable!("the core returns one write at a time");
        };
        let snapshot = write.snapshot.as_ref().map(|snapshot| {
            let needed: Vec<EntryId> = self.raft.needed_snapshots().collect();
            self.has_old_snapshots = true;
            self.snapshots.persist(snapshot, &needed)
        });
        let state = snapshot.as_ref().and_then(|_| self.shorter_log(persister.log_size()));
        let state = state.filter(|it| self.snapshots.takes_entries(it.size() as u64, 0));
        let rewrites = state.is_some();
        let records = state.unwrap_or_else(|| storage::records(write));
        self.backlog = Backlog(records.size() as u64);
        let job = self.write_job(persister, snapshot, records, rewrites);
        self.disk = DiskState::Busy(write.seq, job);
        self.is_write_new = true;
    }

    /// Returns the future that writes the snapshot, if there is one, and then the log records.
    fn write_job(
        &self,
        persister: Box<Persister>,
        steps: Option<PersistSteps>,
        log: Records,
        rewrites: bool,
    ) -> BoxFuture<'static, Written> {
        bug!(self, SnapLogNotAtomic => return log_first(persister, steps, log, rewrites));
        Box::pin(store(persister, steps, log, rewrites))
    }

    /// The records of the whole persistent state, if they should replace a log file of this size.
    fn shorter_log(&self, log_size: u64) -> Option<Records> {
        let least = settings::LOG_REWRITE_BYTES.limit(&self.raft.tuning, REWRITE_ABOVE);
        let is_worthwhile = |size: usize| log_size > least.max(REWRITE_FACTOR * size as u64);
        let state = self.raft.persistent_state();
        // The commands alone often decide it. That saves a copy of them, which can be large.
        let commands = state.entries.iter().map(|entry| entry.payload.size()).sum();
        let records = is_worthwhile(commands).then(|| storage::records_of(&state))?;
        is_worthwhile(records.size()).then_some(records)
    }
}

/// Drains a list. Most lists in a [`Ready`] are empty, and checking for that first is cheaper.
#[inline]
fn drain<T>(list: &mut Vec<T>, take: impl FnMut(T)) {
    if !list.is_empty() {
        list.drain(..).for_each(take);
    }
}
