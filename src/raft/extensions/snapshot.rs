//! Log compaction and snapshots (§7, Figure 13; thesis 5).
//!
//! The core stores no bytes of a snapshot. A leader asks its driver to send a chunk. If the chunks
//! arrive in order, the follower passes them to its own driver.

use crate::pacing::pace::SMALLEST_PIECE;
use crate::raft::bugs::{self, bug};
use crate::raft::catch_up::errand::{Cargo, Errand};
use crate::raft::catch_up::link::{Freshness, Link};
use crate::raft::core::Raft;
use crate::raft::message::{InstallSnapshot, InstallSnapshotReply, Message};
use crate::raft::progress::{Mode, Progress};
use crate::raft::ready::{Outgoing, Promise, ReceivedChunk, SnapshotSource, SnapshotWrite};
use crate::raft::types::{EntryId, Index, Role, SnapshotMeta};
use labrpc::settings;
use labrpc::{Event, NodeId};

/// The number of heartbeats for which a leader waits for a follower that needs a snapshot. If the
/// follower sends no reply for this long, the leader stops keeping entries for the follower. If the
/// follower acknowledges no chunk for this long, the leader starts again with a newer snapshot, if
/// there is one.
pub(crate) const MAX_UNANSWERED: u32 = 20;

/// The size of a repeated chunk. If the first copy is only slow, the repetition wastes almost
/// nothing. If that copy is lost, the reply to the repetition continues the transfer.
const REPEATED_BYTES: u64 = 1 << 10;

/// With more bytes of entries after a snapshot, a follower gets a newer one.
const STALE_SNAPSHOT_BYTES: u64 = 256 << 10;

/// A snapshot that a leader is sending to this server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Incoming {
    /// The last entry that the snapshot covers. It identifies the snapshot.
    pub last: EntryId,
    /// The number of bytes received so far.
    pub received: u64,
}

impl Raft {
    // --- snapshots of this server's service

    /// The service has a snapshot of its state at `index`, which replaces the log up to there (§7).
    pub(crate) fn on_compact(&mut self, index: Index) {
        // A snapshot that was installed meanwhile may cover more. Then this one is ignored.
        let installed = self.persistent.snapshot.last;
        let last = if index > installed.index { self.persistent.log.id_at(index) } else { None };
        bug!(self, OlderLocalSnapshotWins => let last = bugs::accept_older_snapshot(self, index));
        let Some(last) = last.filter(|_| index <= self.volatile.last_delivered) else { return };
        // A snapshot must name the members of the cluster. A new server does not know them before
        // the first membership in its log.
        if self.volatile.memberships.at(index).voters.is_empty() {
            return;
        }
        let membership = self.volatile.memberships.at(last.index).clone();
        bug!(self, MembershipNotInSnapshot => let membership = bugs::previous_membership(self));
        self.output.emit(Event::Compacted { index: last.index, term: last.term });
        self.set_snapshot(SnapshotMeta { last, membership }, SnapshotSource::Service(index));
    }

    fn set_snapshot(&mut self, meta: SnapshotMeta, source: SnapshotSource) {
        self.volatile.memberships.rebase(&meta, self.last_log().index);
        self.persistent.snapshot = meta.clone();
        self.writes.snapshot = Some(SnapshotWrite { meta, source });
    }

    /// Removes the entries that the durable snapshot covers, unless a follower still needs them.
    pub(crate) fn compact_log(&mut self) {
        let log = &self.persistent.log;
        let kept_after = self.kept_in_memory_after();
        let covered = self.persistent.durable_snapshot.last.index;
        let retained_after = log.before_last_bytes(self.config.retained_bytes);
        let index = kept_after.map_or(covered, |kept| kept.min(covered)).min(retained_after);
        if let Some(last) = self.persistent.log.id_at(index) {
            self.archive_up_to(index);
            bug!(self, BoundaryTermWrong => let last = EntryId { index, ..EntryId::ZERO });
            self.persistent.log.compact(last);
        }
    }

    /// Stops keeping entries for a follower that received a snapshot, if the follower now has
    /// everything that the latest snapshot covers.
    pub(crate) fn stop_keeping_entries(&mut self, peer: NodeId) {
        let covered = self.persistent.durable_snapshot.last.index;
        let Some(progress) = self.leader.progress.get_mut(&peer) else { return };
        if progress.is_trailing && progress.match_index >= covered {
            progress.is_trailing = false;
            self.compact_log();
        }
    }

    /// The snapshots that this leader is sending to followers.
    pub(crate) fn snapshots_in_transfer(&self) -> impl Iterator<Item = EntryId> + '_ {
        let leads = self.volatile.role == Role::Leader;
        self.leader.progress.values().filter(move |_| leads).filter_map(Progress::pending_snapshot)
    }

    // --- the leader

    pub(crate) fn max_unanswered(&self) -> u32 {
        settings::SNAPSHOT_PATIENCE.limit(&self.tuning, MAX_UNANSWERED)
    }

    /// Whether the entry at `next_index` is compacted, so that a follower needs a snapshot instead.
    pub(crate) fn needs_snapshot(&self, next_index: Index) -> bool {
        next_index <= self.persistent.log.last_compacted().index
    }

    /// Starts to send the latest durable snapshot to a follower.
    pub(crate) fn start_snapshot(&mut self, peer: NodeId) {
        let log = &self.persistent.log;
        bug!(self, SnapshotNeverSentWhenIdle => if log.last() == log.last_compacted() { return });
        let snapshot = self.persistent.durable_snapshot.clone();
        if snapshot.last.index < log.last_compacted().index {
            // This leader has installed a snapshot itself, which is not durable yet.
            return;
        }
        self.output.emit(Event::SnapshotSent { to: peer, index: snapshot.last.index });
        let lag = self.lag_bytes(snapshot.last.index);
        let link = self.link(peer);
        link.restart(lag);
        link.freshness = Freshness::Undecided;
        link.segment = None;
        let progress = self.leader.progress.get_mut(&peer).expect("the follower is known");
        progress.mode = Mode::Snapshot { snapshot, offset: 0, unanswered: 0 };
        progress.is_trailing = true;
        self.send_next_chunk(peer);
    }

    /// Starts again with the latest snapshot, and compacts the entries that were kept for the old
    /// one.
    fn restart_snapshot(&mut self, peer: NodeId) {
        let progress = self.leader.progress.get_mut(&peer).expect("the follower is known");
        progress.mode = Mode::Probe { is_waiting: false };
        self.start_snapshot(peer);
        self.compact_log();
    }

    fn send_next_chunk(&mut self, peer: NodeId) {
        self.link(peer).chunk_sent = self.now;
        let length = self.link(peer).pace.piece();
        self.send_chunk(peer, length);
    }

    fn send_chunk(&mut self, peer: NodeId, length: u64) {
        let term = self.term();
        let length = length.min(self.config.chunk);
        let Some(progress) = self.leader.progress.get(&peer) else { return };
        if let Mode::Snapshot { snapshot, offset, .. } = &progress.mode {
            let snapshot = snapshot.clone();
            let offset = *offset;
            self.outbox.send_chunk(Outgoing::Chunk { to: peer, term, snapshot, offset, length });
        }
    }

    /// With a heartbeat: repeats the start of the last chunk, if its reply is overdue.
    pub(crate) fn repeat_chunk(&mut self, peer: NodeId) {
        let now = self.now;
        let heartbeat = self.config.heartbeat;
        let at_first = self.max_unanswered();
        let link = self.link(peer);
        // Each round of reads sends heartbeats too. Their chunks would fill the link, and they
        // would use up the patience before any reply can arrive.
        if now < link.next_chunk_repeat {
            return;
        }
        link.next_chunk_repeat = now + heartbeat;
        // Several repetitions must fit into the patience.
        let is_overdue = now >= link.chunk_sent + link.pace.timeout().min(heartbeat * at_first / 4);
        let latest = self.persistent.durable_snapshot.last;
        let Some(progress) = self.leader.progress.get_mut(&peer) else { return };
        let Mode::Snapshot { snapshot, offset, unanswered } = &mut progress.mode else { return };
        *unanswered = unanswered.saturating_add(1);
        let patience = if *offset > 0 { self.config.snapshot_patience } else { at_first };
        if *unanswered >= patience && snapshot.last != latest {
            self.restart_snapshot(peer);
        } else if is_overdue {
            self.send_chunk(peer, REPEATED_BYTES);
        }
    }

    pub(crate) fn on_install_snapshot_reply(&mut self, from: NodeId, reply: &InstallSnapshotReply) {
        if self.volatile.role != Role::Leader || reply.term != self.term() {
            return;
        }
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        progress.last_contact = self.now;
        let Mode::Snapshot { snapshot, offset, unanswered } = &mut progress.mode else { return };
        if snapshot.last != reply.snapshot {
            return;
        }
        if !bug!(in self.tuning, TransferTimedFromStart) {
            *unanswered = 0;
        }
        if reply.done {
            progress.mode = Mode::Probe { is_waiting: false };
            progress.next_index = progress.next_index.max(reply.snapshot.index.next());
            let index = reply.snapshot.index;
            let bytes = reply.next.max(reply.offset);
            self.report_transfer(from, Cargo::SnapshotTo(from, index), bytes, true);
            let lag = self.lag_bytes(index);
            self.link(from).begin_entries(lag);
            self.on_accepted(from, index);
        } else if reply.offset == *offset {
            // Replies with another offset are ignored: they acknowledge an earlier chunk.
            *offset = reply.next;
            bug!(self, FollowerOffsetIgnored => *offset = reply.offset + self.config.chunk);
            self.continue_snapshot(from, reply);
        }
    }

    fn continue_snapshot(&mut self, peer: NodeId, reply: &InstallSnapshotReply) {
        let now = self.now;
        let heartbeat = self.config.heartbeat;
        let index = reply.snapshot.index;
        let link = self.link(peer);
        let bytes = reply.next.saturating_sub(reply.offset);
        link.allowance = link.allowance.saturating_add(reply.next).saturating_sub(reply.offset);
        // The size shows that the reply answers the first copy.
        if bytes > REPEATED_BYTES && bytes <= link.pace.piece() {
            link.pace.measure(bytes, now.since(link.chunk_sent), heartbeat);
        }
        if !self.turns_to_newer_snapshot(peer, index, reply.next) {
            self.report_transfer(peer, Cargo::SnapshotTo(peer, index), reply.next, false);
            self.send_next_chunk(peer);
        }
    }

    /// A new snapshot is durable. The transfers that wait for it turn to it before the log is
    /// compacted, so their old entries need not be archived.
    pub(crate) fn renew_waiting_transfers(&mut self) {
        let waits = |(peer, link): (&NodeId, &Link)| {
            let mode = &self.leader.progress.get(peer)?.mode;
            let Mode::Snapshot { snapshot, offset, .. } = mode else { return None };
            let is_waiting = matches!(link.freshness, Freshness::Awaited { .. });
            is_waiting.then_some((*peer, snapshot.last.index, *offset))
        };
        for (peer, sent, received) in self.links.iter().filter_map(waits).collect::<Vec<_>>() {
            self.turns_to_newer_snapshot(peer, sent, received);
        }
    }

    /// The entries after a snapshot can be as large as the state, even if they only overwrite it.
    /// So at the follower's first reply, the leader asks for a new snapshot, and sends that one
    /// unless the transfer has come too far. Returns whether the transfer idles or has restarted.
    fn turns_to_newer_snapshot(&mut self, peer: NodeId, sent: Index, received: u64) -> bool {
        let is_worthwhile = |saved: u64| saved / 4 > received;
        let latest = self.persistent.durable_snapshot.last.index;
        match std::mem::replace(&mut self.link(peer).freshness, Freshness::Decided) {
            Freshness::Undecided if self.can_archive() => {
                let stale =
                    settings::STALE_SNAPSHOT_BYTES.limit(&self.tuning, STALE_SNAPSHOT_BYTES);
                let lag = self.lag_bytes(sent);
                if lag <= stale || !is_worthwhile(lag) {
                    return false;
                }
                let index = self.volatile.last_applied;
                let deadline = self.now + self.config.heartbeat * self.max_unanswered();
                self.link(peer).freshness = Freshness::Awaited { index, deadline };
                self.ask_driver(Errand::TakeSnapshot);
                true
            }
            awaited @ Freshness::Awaited { index, deadline } if latest < index => {
                self.link(peer).freshness = awaited;
                self.now < deadline
            }
            Freshness::Awaited { .. }
                if is_worthwhile(self.lag_bytes(sent).saturating_sub(self.lag_bytes(latest))) =>
            {
                self.restart_snapshot(peer);
                self.link(peer).freshness = Freshness::Decided;
                true
            }
            _ => false,
        }
    }

    // --- the follower

    /// Figure 13, InstallSnapshot, receiver: rules 1 to 4. `install` has the others.
    pub(crate) fn on_install_snapshot(&mut self, from: NodeId, request: InstallSnapshot) {
        let last = request.snapshot.last;
        let offset = request.offset;
        let reply =
            |term, next, done| InstallSnapshotReply { term, snapshot: last, offset, next, done };
        // Rule 1: refuse an older term.
        if request.term < self.term() && !bug!(self, StaleChunkAccepted) {
            return self.reply_to_install(from, reply(self.term(), 0, false));
        }
        self.follow_leader(request.term, from);
        let term = self.term();
        if last.index <= self.volatile.commit_index && !bug!(self, StaleInstallRollsBack) {
            // This server already has everything that the snapshot covers: its committed entries
            // match the leader's log.
            self.output.emit(Event::InstallRefused { index: last.index });
            return self.reply_to_install(from, reply(term, 0, true));
        }
        // Rules 2 to 4: accept the chunks in order, starting at offset 0.
        let is_of = |incoming: &&Incoming| incoming.last == last || bug!(self, ChunksMixed);
        let incoming = self.volatile.incoming.as_ref().filter(is_of);
        let received = incoming.map_or(0, |incoming| incoming.received);
        let starts_again = offset == 0 && !self.config.snapshots_are_equal;
        if offset != received && !starts_again {
            return self.reply_to_install(from, reply(term, received, false));
        }
        let received = offset + request.data.len() as u64;
        self.volatile.incoming = (!request.done).then_some(Incoming { last, received });
        let chunk =
            ReceivedChunk { snapshot: last, offset, done: request.done, data: request.data };
        self.output.chunks.push(chunk);
        // At first, the leader may still turn to a newer snapshot.
        if request.done || received > 4 * SMALLEST_PIECE {
            let cargo = Cargo::SnapshotFrom(from, last.index);
            self.report_transfer(self.config.me, cargo, received, request.done);
        }
        if request.done {
            self.install(request.snapshot);
        }
        self.reply_to_install(from, reply(term, received, request.done));
    }

    /// Sends a reply. With `done`, the reply waits until everything that the snapshot covers is
    /// durable.
    fn reply_to_install(&mut self, to: NodeId, reply: InstallSnapshotReply) {
        let entries = if reply.done { reply.snapshot.index } else { Index(0) };
        let promise = Promise { entries, ..self.promise_term() };
        bug!(self, InstallAckedFromMemory => let promise = self.promise_term());
        self.outbox.send_after(promise, to, Message::InstallSnapshotReply(reply));
    }

    /// Rules 5 to 8: the snapshot replaces the log up to the last entry that it covers. If the log
    /// contains that entry, the entries after it stay (rule 6). If not, the whole log is removed
    /// (rule 7). In both cases, the service restores the snapshot (rule 8).
    fn install(&mut self, meta: SnapshotMeta) {
        let last = meta.last;
        let log = &mut self.persistent.log;
        let keeps_suffix = log.contains(last)
            || (log.entry(last.index).is_some() && bug!(self, InstallKeepsConflict));
        if keeps_suffix && last.index > log.last_compacted().index {
            log.compact(last);
        } else {
            log.reset(last, self.volatile.commit_index.min(last.index));
        }
        let EntryId { term, index } = last;
        self.output.emit(Event::Installed { index, term, kept_suffix: keeps_suffix });
        self.volatile.commit_index = self.volatile.commit_index.max(index);
        self.volatile.pending_restore = Some(meta.clone());
        bug!(self, InstallKeepsMembership => let meta = bugs::keep_own_membership(self, meta));
        self.set_snapshot(meta, SnapshotSource::Leader(last));
    }
}
