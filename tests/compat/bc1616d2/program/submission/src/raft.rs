//! Lab 3: Raft. "Figure 2" and the sections refer to the extended paper.

use shardlab_labs::raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, ApplyMsg, Entry, InstallSnapshot,
    InstallSnapshotReply, Io, Message, Persistent, Raft, RaftConfig, RaftStatus, RequestVote,
    RequestVoteReply, ServerRole, Snapshot,
};
use shardlab_labs::{Bytes, Index, NodeId, Term, Time};
use std::collections::{BTreeMap, BTreeSet};

/// One server of a Raft cluster.
pub struct RaftServer {
    config: RaftConfig,
    /// The persistent state of Figure 2: term, vote and log.
    state: Persistent,
    role: PeerRole,
    /// Entries are applied as soon as they are committed, so this is also `lastApplied`.
    commit_index: Index,
    /// For a leader, the time of its next heartbeat. For other roles, the election timeout.
    deadline: Time,
}

/// Each role owns its volatile state, so none of it can leak into a later term.
enum PeerRole {
    Follower,
    Candidate { voters: BTreeSet<NodeId> },
    Leader { followers: BTreeMap<NodeId, FollowerIndexes> },
}

/// What a leader knows of one follower.
struct FollowerIndexes {
    next: Index,
    matched: Index,
    /// Normally `next` advances with each request, so that an entry travels once. While the leader
    /// searches for the end of the common log, `next` stays put. That tells the answer to the
    /// search from the refusals of older requests, which would each cause a retransmission.
    is_probing: bool,
}

impl Raft for RaftServer {
    fn new(config: RaftConfig, saved: Persistent, io: &mut Io) -> RaftServer {
        let snapshot = saved.log.snapshot();
        let commit_index = snapshot.index;
        if commit_index > Index(0) {
            io.apply(ApplyMsg::Snapshot(snapshot.clone()));
        }
        let mut server = RaftServer {
            config,
            state: saved,
            role: PeerRole::Follower,
            commit_index,
            deadline: io.now(),
        };
        server.reset_election_timer(io);
        server
    }

    fn status(&self) -> RaftStatus<'_> {
        let role = match self.role {
            PeerRole::Follower => ServerRole::Follower,
            PeerRole::Candidate { .. } => ServerRole::Candidate,
            PeerRole::Leader { .. } => ServerRole::Leader,
        };
        RaftStatus { state: &self.state, role, commit_index: self.commit_index }
    }

    fn deadline(&self) -> Time {
        self.deadline
    }

    fn on_timeout(&mut self, io: &mut Io) {
        if self.is_leader() {
            self.send_heartbeats(io);
        } else {
            self.campaign(io);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io) {
        self.observe_term(message.term(), io);
        let is_current = message.term() == self.state.term;
        match message {
            Message::RequestVote(request) => self.on_request_vote(from, &request, io),
            Message::AppendEntries(request) => self.on_append_entries(from, request, io),
            Message::InstallSnapshot(request) => self.on_install_snapshot(from, request, io),
            // A reply of an earlier term says nothing about this election or this log.
            _ if !is_current => {}
            Message::RequestVoteReply(reply) => self.on_vote_reply(from, &reply, io),
            Message::AppendEntriesReply(reply) => self.on_append_reply(from, &reply, io),
            Message::InstallSnapshotReply(reply) => self.on_install_reply(from, &reply, io),
        }
    }

    fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index> {
        let PeerRole::Leader { followers } = &self.role else { return None };
        let in_step = followers.iter().filter(|(_, progress)| !progress.is_probing);
        let in_step: Vec<NodeId> = in_step.map(|(peer, _)| *peer).collect();
        self.state.log.push(Entry { term: self.state.term, command });
        io.persist(&self.state);
        for peer in in_step {
            self.replicate_to(peer, io);
        }
        // A leader without peers is a majority by itself.
        self.commit_what_a_majority_has(io);
        Some(self.state.log.last_index())
    }

    fn snapshot(&mut self, index: Index, data: Bytes, io: &mut Io) {
        // The entry is gone if a newer snapshot of the leader has overtaken the service.
        if let Some(&Entry { term, .. }) = self.state.log.get(index) {
            self.state.log.compact(Snapshot { index, term, data });
            io.persist(&self.state);
        }
    }
}

// --- elections

impl RaftServer {
    fn is_leader(&self) -> bool {
        matches!(self.role, PeerRole::Leader { .. })
    }

    fn majority(&self) -> usize {
        let servers = self.config.peers.len() + 1;
        servers / 2 + 1
    }

    fn reset_election_timer(&mut self, io: &mut Io) {
        let RaftConfig { min_election_timeout, max_election_timeout, .. } = self.config;
        self.deadline = io.now() + io.random_between(min_election_timeout, max_election_timeout);
    }

    /// Called for each message, before its handler.
    fn observe_term(&mut self, term: Term, io: &mut Io) {
        if term <= self.state.term {
            return;
        }
        // Other roles keep their timer, or a candidate that cannot win would delay those that can.
        if self.is_leader() {
            self.reset_election_timer(io);
        }
        self.role = PeerRole::Follower;
        self.state.term = term;
        self.state.voted_for = None;
        io.persist(&self.state);
    }

    fn campaign(&mut self, io: &mut Io) {
        self.state.term = self.state.term.next();
        self.state.voted_for = Some(self.config.me);
        io.persist(&self.state);
        self.role = PeerRole::Candidate { voters: BTreeSet::new() };
        self.reset_election_timer(io);
        let request = RequestVote {
            term: self.state.term,
            last_log_index: self.state.log.last_index(),
            last_log_term: self.state.log.last_term(),
        };
        for &peer in &self.config.peers {
            io.send(peer, Message::RequestVote(request.clone()));
        }
        self.count_vote(self.config.me, io);
    }

    fn on_request_vote(&mut self, from: NodeId, request: &RequestVote, io: &mut Io) {
        let Persistent { term, voted_for, ref log } = self.state;
        let is_up_to_date =
            (request.last_log_term, request.last_log_index) >= (log.last_term(), log.last_index());
        let vote_granted =
            request.term == term && voted_for.is_none_or(|vote| vote == from) && is_up_to_date;
        if vote_granted {
            self.state.voted_for = Some(from);
            io.persist(&self.state);
            self.reset_election_timer(io);
        }
        io.send(from, Message::RequestVoteReply(RequestVoteReply { term, vote_granted }));
    }

    fn on_vote_reply(&mut self, from: NodeId, reply: &RequestVoteReply, io: &mut Io) {
        if reply.vote_granted {
            self.count_vote(from, io);
        }
    }

    fn count_vote(&mut self, voter: NodeId, io: &mut Io) {
        let PeerRole::Candidate { voters } = &mut self.role else { return };
        voters.insert(voter);
        if voters.len() >= self.majority() {
            let next = self.state.log.last_index().next();
            let fresh =
                |&peer| (peer, FollowerIndexes { next, matched: Index(0), is_probing: false });
            self.role =
                PeerRole::Leader { followers: self.config.peers.iter().map(fresh).collect() };
            self.send_heartbeats(io);
        }
    }

    /// Follows the sender of a request, unless its term is over. Returns whether it does.
    fn accept_leader(&mut self, term: Term, io: &mut Io) -> bool {
        let is_current = term == self.state.term;
        if is_current {
            self.role = PeerRole::Follower;
            self.reset_election_timer(io);
        }
        is_current
    }
}

// --- replication: the leader

impl RaftServer {
    fn send_heartbeats(&mut self, io: &mut Io) {
        self.deadline = io.now() + self.config.heartbeat;
        for peer in self.config.peers.clone() {
            self.replicate_to(peer, io);
        }
    }

    /// Sends a follower the log from its next index, or the snapshot if that covers this index.
    fn replicate_to(&mut self, peer: NodeId, io: &mut Io) {
        let Some(progress) = self.role.progress_of(peer) else { return };
        let Persistent { term, ref log, .. } = self.state;
        let prev_log_index = Index(progress.next.0 - 1);
        let Some(prev_log_term) = log.term_at(prev_log_index) else {
            progress.is_probing = true;
            let snapshot = log.snapshot().clone();
            io.send(peer, Message::InstallSnapshot(InstallSnapshot { term, snapshot }));
            return;
        };
        let entries = log.entries_from(progress.next);
        if !progress.is_probing {
            progress.next = log.last_index().next();
        }
        let leader_commit = self.commit_index;
        let request = AppendEntries { term, prev_log_index, prev_log_term, entries, leader_commit };
        io.send(peer, Message::AppendEntries(request));
    }

    fn on_append_reply(&mut self, from: NodeId, reply: &AppendEntriesReply, io: &mut Io) {
        match reply.outcome {
            AppendOutcome::Success { match_index } => self.on_match(from, match_index, io),
            AppendOutcome::Mismatch { prev_log_index, retry_from } => {
                self.on_mismatch(from, prev_log_index, retry_from, io);
            }
            AppendOutcome::StaleTerm => {}
        }
    }

    fn on_match(&mut self, peer: NodeId, index: Index, io: &mut Io) {
        let Some(progress) = self.role.progress_of(peer) else { return };
        progress.matched = progress.matched.max(index);
        if index.next() >= progress.next {
            progress.next = index.next();
            progress.is_probing = false;
            if index < self.state.log.last_index() {
                self.replicate_to(peer, io);
            }
        }
        self.commit_what_a_majority_has(io);
    }

    fn on_mismatch(&mut self, peer: NodeId, refused: Index, retry_from: Index, io: &mut Io) {
        let Some(progress) = self.role.progress_of(peer) else { return };
        let is_other_request = progress.is_probing && refused.next() != progress.next;
        if refused <= progress.matched || is_other_request {
            return;
        }
        progress.next = retry_from.max(progress.matched.next());
        progress.is_probing = true;
        self.replicate_to(peer, io);
    }

    fn commit_what_a_majority_has(&mut self, io: &mut Io) {
        let PeerRole::Leader { followers } = &self.role else { return };
        let mut stored: Vec<Index> = followers.values().map(|progress| progress.matched).collect();
        stored.push(self.state.log.last_index());
        stored.sort_unstable();
        let index = stored[stored.len() - self.majority()];
        // Figure 8: a majority does not protect an entry of an earlier term.
        if self.state.log.term_at(index) == Some(self.state.term) {
            self.commit_up_to(index, io);
        }
    }

    fn commit_up_to(&mut self, target: Index, io: &mut Io) {
        while self.commit_index < target {
            let index = self.commit_index.next();
            let entry = self.state.log.get(index).expect("only applied entries are compacted");
            io.apply(ApplyMsg::Command { index, command: entry.command.clone() });
            self.commit_index = index;
        }
    }
}

impl PeerRole {
    /// `None` unless this server leads.
    fn progress_of(&mut self, peer: NodeId) -> Option<&mut FollowerIndexes> {
        match self {
            PeerRole::Leader { followers } => followers.get_mut(&peer),
            _ => None,
        }
    }
}

// --- replication: the follower

impl RaftServer {
    fn on_append_entries(&mut self, from: NodeId, request: AppendEntries, io: &mut Io) {
        let outcome = if self.accept_leader(request.term, io) {
            self.append(request, io)
        } else {
            AppendOutcome::StaleTerm
        };
        let reply = AppendEntriesReply { term: self.state.term, outcome };
        io.send(from, Message::AppendEntriesReply(reply));
    }

    /// Handles a request of the current leader.
    fn append(&mut self, request: AppendEntries, io: &mut Io) -> AppendOutcome {
        let AppendEntries { prev_log_index, prev_log_term, entries, leader_commit, .. } = request;
        let log = &mut self.state.log;
        // What the snapshot covers is committed, so it matches the log of the current leader.
        let compacted = log.snapshot().index;
        if prev_log_index > compacted && log.term_at(prev_log_index) != Some(prev_log_term) {
            let retry_from = self.retry_point(prev_log_index);
            return AppendOutcome::Mismatch { prev_log_index, retry_from };
        }
        let mut index = prev_log_index;
        for entry in entries {
            index = index.next();
            // A late request must not remove later entries, so only a conflict truncates.
            if index > compacted && log.term_at(index) != Some(entry.term) {
                log.truncate_from(index);
                log.push(entry);
            }
        }
        io.persist(&self.state);
        // Entries beyond the request may be left over from another leader.
        self.commit_up_to(leader_commit.min(index), io);
        AppendOutcome::Success { match_index: index }
    }

    /// Where the leader should continue after a mismatch. Skips a whole term to save round trips.
    fn retry_point(&self, mismatch: Index) -> Index {
        let log = &self.state.log;
        let Some(term) = log.term_at(mismatch) else { return log.last_index().next() };
        let uncommitted = (self.commit_index.0 + 1..mismatch.0).rev().map(Index);
        uncommitted.take_while(|&index| log.term_at(index) == Some(term)).last().unwrap_or(mismatch)
    }
}

// --- snapshots

impl RaftServer {
    fn on_install_snapshot(&mut self, from: NodeId, request: InstallSnapshot, io: &mut Io) {
        let InstallSnapshot { term, snapshot } = request;
        let match_index = self.accept_leader(term, io).then_some(snapshot.index);
        // An older snapshot would take the service back in time.
        if match_index.is_some() && snapshot.index > self.commit_index {
            self.install(snapshot, io);
        }
        let reply = InstallSnapshotReply { term: self.state.term, match_index };
        io.send(from, Message::InstallSnapshotReply(reply));
    }

    fn install(&mut self, snapshot: Snapshot, io: &mut Io) {
        let log = &mut self.state.log;
        let has_same_history = log.term_at(snapshot.index) == Some(snapshot.term);
        log.compact(snapshot.clone());
        if !has_same_history {
            log.truncate_from(snapshot.index.next());
        }
        io.persist(&self.state);
        self.commit_index = snapshot.index;
        io.apply(ApplyMsg::Snapshot(snapshot));
    }

    fn on_install_reply(&mut self, from: NodeId, reply: &InstallSnapshotReply, io: &mut Io) {
        if let Some(index) = reply.match_index {
            self.on_match(from, index, io);
        }
    }
}
