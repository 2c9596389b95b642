//! Log replication (§5.3, §5.4.2; Figure 2, AppendEntries).

use super::bugs::bug;
use super::config::MAX_COMMAND;
use super::core::Raft;
use super::message::{AppendEntries, AppendEntriesReply, AppendOutcome, Message};
use super::progress::{Mode, Progress};
use super::quorum::reached_by;
use super::ready::{Promise, ProposeError};
use super::types::{Entry, EntryId, Index, Payload, Role, Term};
use bytes::Bytes;
use labrpc::{Event, NodeId};

impl Raft {
    // --- the leader

    /// Figure 2, leaders, second rule (§5.3): append a client's command to the log. The result is
    /// the id of the entry. When the service applies the entry's index, it learns whether this
    /// entry was committed.
    pub(super) fn on_propose(&mut self, id: u64, command: Bytes) {
        let result = self.propose(Payload::Command(command));
        self.output.proposals.push((id, result));
    }

    pub(super) fn propose(&mut self, payload: Payload) -> Result<EntryId, ProposeError> {
        if self.volatile.role != Role::Leader {
            return Err(ProposeError::NotLeader(self.volatile.leader));
        }
        if payload.size() > MAX_COMMAND {
            return Err(ProposeError::TooLarge(payload.size()));
        }
        let last = self.last_log().index;
        let uncommitted = last.0 - self.volatile.commit_index.0;
        // Without a no-op, only a new entry can commit those of earlier terms (§5.4.2).
        let is_full = uncommitted >= self.config.max_uncommitted
            || (self.has_backlog_up_to(last) && self.last_log().term == self.term());
        if self.leader.transfer.is_some() || is_full {
            return Err(ProposeError::Busy);
        }
        let id = EntryId::new(self.term(), last.next());
        self.append(Entry { id, payload });
        Ok(id)
    }

    /// Whether the entries up to `index` that the service has not applied take too much memory.
    fn has_backlog_up_to(&self, index: Index) -> bool {
        let log = &self.persistent.log;
        let bytes =
            log.bytes_after(self.volatile.last_applied).saturating_sub(log.bytes_after(index));
        bytes > self.config.max_backlog_bytes
    }

    /// Handles the timers of a leader.
    pub(super) fn on_leader_timeout(&mut self) {
        let now = self.now;
        if let Some(failed) = self.leader.transfer.take_if(|transfer| now >= transfer.deadline) {
            self.output.emit(Event::TransferFailed { to: failed.to });
        }
        if self.now >= self.leader.check_quorum_deadline {
            self.check_quorum();
        }
        if self.volatile.role == Role::Leader && self.now >= self.leader.heartbeat_deadline {
            self.broadcast_heartbeat();
        }
    }

    /// Steps down if no majority has replied within the shortest election timeout. Another server
    /// may already lead, and clients should look for that server (thesis 6.2).
    fn check_quorum(&mut self) {
        self.leader.check_quorum_deadline = self.now + self.config.election_timeout.0;
        let has_quorum = self.quorum().reached(|node| self.is_active(node));
        if self.config.check_quorum && !has_quorum && !bug!(self, LeaderStaysWithoutQuorum) {
            self.become_follower(self.term(), None);
        }
    }

    /// Whether a member has replied within the shortest election timeout. The leader itself counts
    /// as active.
    pub(super) fn is_active(&self, node: NodeId) -> bool {
        let min = self.config.election_timeout.0;
        let has_replied = |progress: &Progress| self.now < progress.last_contact + min;
        node == self.config.me || self.leader.progress.get(&node).is_some_and(has_replied)
    }

    /// Figure 2, leaders, first rule (§5.2): send heartbeats, so that no follower starts an
    /// election. Heartbeats also announce the commit index.
    pub(super) fn broadcast_heartbeat(&mut self) {
        self.leader.heartbeat_deadline = self.now + self.config.heartbeat;
        if let Some(contact) = self.majority_contact() {
            self.learn_commit_index(self.volatile.commit_index, contact);
        }
        if self.config.lease.is_some() {
            self.leader.reads.begin_lease_round(self.now, self.config.election_timeout.0);
        }
        for peer in self.peers() {
            self.send_heartbeat(peer);
        }
    }

    /// Sends an AppendEntries, which is empty unless the settings allow entries in heartbeats. The
    /// reply also says whether the logs match before `next_index`, so a heartbeat makes up for a
    /// lost probe.
    pub(super) fn send_heartbeat(&mut self, peer: NodeId) {
        let Some(progress) = self.leader.progress.get(&peer) else { return };
        if matches!(progress.mode, Mode::Snapshot { .. }) {
            return self.send_heartbeat_during_snapshot(peer);
        }
        let with_entries =
            !self.config.empty_heartbeats && progress.can_send(self.config.max_inflight);
        let count = if with_entries { self.config.max_entries } else { 0 };
        // The entry at `next_index` may have been compacted since the last AppendEntries.
        if self.needs_snapshot(progress.next_index) {
            self.start_snapshot(peer);
        } else {
            self.send_append_entries(peer, count);
        }
    }

    /// Figure 2, leaders, third rule (§5.3): send each follower the entries from `nextIndex` on, or
    /// a snapshot if these entries are compacted. `max_inflight` limits the unacknowledged
    /// messages. If reads wait for a round of heartbeats, starts that round first.
    pub(super) fn replicate(&mut self) {
        if self.volatile.role != Role::Leader {
            return;
        }
        if self.leader.reads.begin_round() {
            self.broadcast_heartbeat();
        }
        let (last, window) = (self.last_log().index, self.config.max_inflight);
        let is_behind = |progress: &Progress| {
            progress.next_index <= last || self.needs_snapshot(progress.next_index)
        };
        let behind =
            self.leader.progress.iter().filter(|(_, it)| it.can_send(window) && is_behind(it));
        for peer in behind.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.replicate_to(peer);
        }
    }

    fn replicate_to(&mut self, peer: NodeId) {
        while let Some(progress) = self.leader.progress.get(&peer)
            && progress.can_send(self.config.max_inflight)
        {
            if self.needs_snapshot(progress.next_index) {
                return self.start_snapshot(peer);
            }
            if progress.next_index > self.last_log().index {
                return;
            }
            self.send_append_entries(peer, self.config.max_entries);
        }
    }

    /// Sends an AppendEntries with at most `count` entries, starting with the follower's
    /// `next_index`.
    fn send_append_entries(&mut self, peer: NodeId, count: usize) {
        let log = &self.persistent.log;
        let next_index = self.leader.progress[&peer].next_index;
        let prev_log =
            log.id_at(next_index.prev()).expect("compacted entries are sent as a snapshot");
        let entries = log.slice(next_index, count, self.config.max_bytes);
        if let Some(last) = entries.last() {
            let progress = self.leader.progress.get_mut(&peer).expect("the follower is known");
            progress.record_sent(last.id.index);
        }
        let match_index = self.leader.match_index(peer);
        let request = AppendEntries {
            term: self.term(),
            prev_log,
            leader_commit: self.volatile.commit_index,
            round: self.leader.reads.round(),
            match_index,
            entries,
            match_term: log.term_at(match_index).unwrap_or(log.last_compacted().term),
        };
        // This message does not wait until the leader's own write is done: the leader counts its
        // own copy only when that copy is durable (thesis 10.2.1).
        self.outbox.send_now(peer, Message::AppendEntries(request));
    }

    /// Figure 2, leaders, third rule (§5.3): on success update `nextIndex` and `matchIndex`; on
    /// failure decrement `nextIndex` and retry.
    pub(super) fn on_append_entries_reply(&mut self, from: NodeId, reply: &AppendEntriesReply) {
        // A reply to an earlier leadership describes a log that may have changed since (Students'
        // Guide: term confusion).
        let is_current = reply.term == self.term() || bug!(self, StaleAppendReplyAccepted);
        if self.volatile.role != Role::Leader || !is_current {
            return;
        }
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        progress.last_contact = self.now;
        // `StaleTerm` answers an AppendEntries that this server sent in an earlier term. If this
        // server has restarted since then, it counts its rounds from 1 again, and the round in the
        // reply may be one that it has not started yet.
        if reply.outcome != AppendOutcome::StaleTerm || bug!(self, StaleRoundConfirmsReads) {
            progress.round = progress.round.max(reply.round);
        }
        match reply.outcome {
            AppendOutcome::Accepted { .. } if bug!(self, MatchFromCurrentLog) => {
                self.on_accepted(from, self.last_log().index);
            }
            AppendOutcome::Accepted { match_index } => self.on_accepted(from, match_index),
            AppendOutcome::Rejected { prev, conflict, conflict_term } => {
                let conflict = self.first_possible_conflict(prev, conflict, conflict_term);
                self.on_rejected(from, prev, conflict);
            }
            AppendOutcome::StaleTerm => {}
            AppendOutcome::EntriesLost { .. } if bug!(self, LostEntriesStillCounted) => {}
            AppendOutcome::EntriesLost { last } => self.on_follower_lost_entries(from, last),
        }
        self.confirm_reads();
    }

    /// The follower's log matches this one up to `match_index`.
    pub(super) fn on_accepted(&mut self, from: NodeId, match_index: Index) {
        let last = self.last_log().index;
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        let before = progress.match_index;
        progress.acknowledge(match_index);
        progress.update_catch_up(last, self.now, self.config.election_timeout.0);
        if progress.match_index > before {
            self.report_progress(from);
            self.advance_commit_index();
        }
        self.stop_keeping_entries(from);
        self.continue_transfer(from);
    }

    /// The follower's log does not contain the leader's entry at `prev`. From `conflict` on, the
    /// logs may differ.
    fn on_rejected(&mut self, from: NodeId, prev: Index, conflict: Index) {
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        if progress.reject(prev, conflict) {
            self.report_progress(from);
        }
    }

    /// The follower has lost entries that it acknowledged. They no longer count towards a majority,
    /// and the leader sends them again. Entries that are already committed stay committed: the
    /// leader has them. If this reply arrives late, the leader only sends a few entries twice.
    fn on_follower_lost_entries(&mut self, from: NodeId, last: Index) {
        let acknowledged = self.leader.match_index(from);
        let Some(progress) = self.leader.progress.get_mut(&from) else { return };
        if progress.forget_lost_entries(last) {
            self.output.emit(Event::EntriesLost { server: from, last, acknowledged });
            self.report_progress(from);
        }
    }

    fn report_progress(&mut self, peer: NodeId) {
        let Progress { match_index, next_index, .. } = self.leader.progress[&peer];
        self.output.emit(Event::Progress { peer, match_index, next_index });
    }

    /// The first index at which the logs may differ. This skips a whole term at once (§5.3): from
    /// `conflict` to `prev`, the follower has entries of `term`. They can match only where this log
    /// also has entries of `term`, so at most up to the last of those.
    fn first_possible_conflict(&self, prev: Index, conflict: Index, term: Option<Term>) -> Index {
        let Some(term) = term else { return conflict };
        let last = self.persistent.log.last_of_term_at_most(term, prev.prev());
        if last.term == term && last.index >= conflict { last.index.next() } else { conflict }
    }

    /// Stops keeping entries for a follower that received a snapshot, if the follower now has
    /// everything that the latest snapshot covers.
    fn stop_keeping_entries(&mut self, peer: NodeId) {
        let covered = self.persistent.durable_snapshot.last.index;
        let Some(progress) = self.leader.progress.get_mut(&peer) else { return };
        if progress.is_trailing && progress.match_index >= covered {
            progress.is_trailing = false;
            self.compact_log();
        }
    }

    /// Figure 2, leaders, last rule (§5.3, §5.4.2): commit the highest entry that a majority stores
    /// durably, if that entry is of the current term. All entries before it commit with it. An
    /// entry of an older term is not safe even if a majority stores it: another leader can still
    /// overwrite it (Figure 8).
    pub(super) fn advance_commit_index(&mut self) {
        let (quorum, log) = (self.quorum(), &self.persistent.log);
        let own =
            if bug!(self, LeaderCountsUndurableSelf) { log.last().index } else { log.durable() };
        // A leader that removes itself does not count its own copy (thesis 4.2.2).
        let counts_itself =
            quorum.contains(self.config.me) || bug!(self, RemovedLeaderCountsItself);
        let voters = self
            .leader
            .progress
            .iter()
            .filter(|(node, _)| quorum.contains(**node) || bug!(self, LearnersCounted));
        let match_indexes = voters.map(|(_, progress)| progress.match_index);
        let majority = if bug!(self, CommitQuorumShort) {
            (quorum.majority() - 1).max(1)
        } else {
            quorum.majority()
        };
        let stored = match_indexes.chain(counts_itself.then_some(own));
        let Some(index) = reached_by(majority, stored) else { return };
        let is_current = log.term_at(index) == Some(self.term()) || bug!(self, CommitOldTerm);
        let before = self.volatile.commit_index;
        if index > before && is_current {
            self.commit(index);
            self.start_waiting_reads();
            let changed = self.volatile.memberships.latest().0;
            let is_committed_now = if bug!(self, ChangeCommittedInPassing) {
                changed == index
            } else {
                before < changed && changed <= index
            };
            if is_committed_now {
                self.on_membership_committed();
            }
        }
    }

    /// Raises the commit index to `index`, unless the commit index is already higher.
    #[track_caller]
    fn commit(&mut self, index: Index) {
        if index > self.volatile.commit_index {
            self.volatile.commit_index = index;
            self.output.emit(Event::Committed { index });
        }
    }

    // --- the follower

    /// Figure 2, AppendEntries, receiver: the five rules in their order.
    pub(super) fn on_append_entries(&mut self, from: NodeId, request: AppendEntries) {
        // Rule 1 (§5.1): refuse an older term.
        if request.term < self.term() && !bug!(self, StaleLeaderAeAccepted) {
            if bug!(self, TimerResetByStaleRpc) {
                self.reset_election_timer();
            }
            return self.reply_to_append(from, request.round, AppendOutcome::StaleTerm);
        }
        self.follow_leader(request.term, from);
        // A late message has an old commit index. During the transfer of a snapshot, it is 0.
        if request.leader_commit >= self.volatile.commit_index.max(Index(1)) {
            self.learn_commit_index(request.leader_commit, self.now);
        }
        let conflict = self.conflict_with(request.prev_log);
        let is_acknowledged = request.prev_log.index <= request.match_index;
        if request.match_index > self.last_log().index || (is_acknowledged && conflict.is_some()) {
            return self.report_lost_entries(from, &request);
        }
        // Rule 2 (§5.3): refuse if the log does not contain `prev_log`.
        if let Some(conflict) = conflict
            && !(request.entries.is_empty() && bug!(self, HeartbeatSkipsPrevCheck))
        {
            return self.reply_to_append(from, request.round, conflict);
        }
        // As if the request were lost: the leader sends the entries again after a heartbeat.
        if self.has_backlog_up_to(self.volatile.commit_index) && !request.entries.is_empty() {
            return;
        }
        // Rules 3 and 4 (§5.3): delete conflicting entries, append new ones.
        let match_index = Index(request.prev_log.index.0 + request.entries.len() as u64);
        self.append_entries(request.entries);
        // The lost entries are back. A later leader may replace them, like any uncommitted entries.
        if !self.lacks_acknowledged_entries() || bug!(self, LossForgottenTooEarly) {
            self.volatile.lost = None;
        }
        // Rule 5: advance the commit index, at most to the last entry that this request has
        // checked. Later entries of this log may conflict with the leader's.
        let checked = if bug!(self, CommitUnclamped) { self.last_log().index } else { match_index };
        self.commit(request.leader_commit.min(checked));
        self.reply_to_append(from, request.round, AppendOutcome::Accepted { match_index });
    }

    /// Figure 2, candidates, third rule, and followers, second (§5.2): follow the leader of the
    /// current term, and reset the election timer.
    pub(super) fn follow_leader(&mut self, term: Term, leader: NodeId) {
        let me = self.config.me;
        let is_second_leader = self.volatile.role == Role::Leader && term == self.term();
        assert!(
            !is_second_leader,
            "Election Safety is violated: both {leader} and {me} lead {term}"
        );
        self.become_follower(term.max(self.term()), Some(leader));
        self.volatile.last_leader_contact = Some(self.now);
        self.reset_election_timer();
        self.repeat_read_requests(leader);
    }

    /// This server's disk has lost entries that the server acknowledged in this term. Raft assumes
    /// that this never happens (thesis 3.8): the leader may have committed them because of this
    /// server, and perhaps only these two have them. Until it has received them again, the server
    /// votes as if it still had them, and does not campaign.
    fn report_lost_entries(&mut self, leader: NodeId, request: &AppendEntries) {
        // If the leader has compacted the acknowledged entry, `match_term` may be later than the
        // term of that entry. That does no harm: every later leader has the last compacted entry,
        // which is committed.
        let acknowledged = EntryId::new(request.match_term, request.match_index);
        let last = self.last_log().index.min(request.match_index.prev());
        if self.volatile.lost < Some(acknowledged) {
            self.volatile.lost = Some(acknowledged);
            let (server, acknowledged) = (self.config.me, request.match_index);
            self.output.emit(Event::EntriesLost { server, last, acknowledged });
        }
        self.reply_to_append(leader, request.round, AppendOutcome::EntriesLost { last });
    }

    /// Whether entries that this server acknowledged are still missing.
    pub(super) fn lacks_acknowledged_entries(&self) -> bool {
        self.volatile.lost > Some(self.last_log())
    }

    /// The rejection to send if this log does not contain the leader's entry `prev`; `None` if it
    /// does.
    fn conflict_with(&self, prev: EntryId) -> Option<AppendOutcome> {
        let log = &self.persistent.log;
        // Compacted entries are committed, and every later leader has them too (Leader
        // Completeness).
        if prev.index < log.last_compacted().index {
            return None;
        }
        let last = log.last().index;
        let (conflict, conflict_term) = match log.term_at(prev.index) {
            Some(term) if term == prev.term => return None,
            Some(_) if bug!(self, BacktrackStuck) => {
                return Some(AppendOutcome::Rejected {
                    prev: last,
                    conflict: last,
                    conflict_term: None,
                });
            }
            Some(term) => (log.first_of_term_at(prev.index), Some(term)),
            None => (last.next(), None),
        };
        Some(AppendOutcome::Rejected { prev: prev.index, conflict, conflict_term })
    }

    /// Figure 2, AppendEntries rules 3 and 4: truncates the log only where an entry really
    /// conflicts. A late request must not remove entries that a later request has already appended.
    fn append_entries(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            let (log, index) = (&self.persistent.log, entry.id.index);
            let is_present = log.contains(entry.id) && !bug!(self, AeTruncatesAlways);
            if index <= log.last_compacted().index || is_present {
                continue;
            }
            if index <= log.last().index {
                self.truncate(index);
            }
            self.append(entry);
        }
    }

    /// Replies to an AppendEntries. An acceptance waits until the accepted entries are durable.
    fn reply_to_append(&mut self, to: NodeId, round: u64, outcome: AppendOutcome) {
        let entries = match outcome {
            AppendOutcome::Accepted { match_index } if !bug!(self, AckBeforeDurable) => match_index,
            _ => Index(0),
        };
        let promise = Promise { entries, ..self.promise_term() };
        let reply = AppendEntriesReply { term: self.term(), round, outcome };
        self.outbox.send_acceptance_after(promise, to, reply, self.in_flight_durable());
    }
}
