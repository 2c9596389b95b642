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
    role: ServerRole,
    commit_index: Index,
    /// For a leader, the time of its next heartbeat. For other roles, the election timeout.
    deadline: Time,
    //~ begin 3A silent "Add the state of a candidate."
    /// The servers that have voted for this candidate in its current term.
    votes: BTreeSet<NodeId>,
    //~ end
    //~ begin 3B silent "Add the rest of the volatile state of Figure 2."
    last_applied: Index,
    /// What this leader knows of each follower.
    followers: BTreeMap<NodeId, FollowerIndexes>,
    //~ end
}

//~ begin 3B silent "Add the types that you need."
/// `nextIndex` and `matchIndex` of Figure 2.
#[derive(Clone, Copy)]
struct FollowerIndexes {
    next: Index,
    matched: Index,
}
//~ end

impl Raft for RaftServer {
    fn new(config: RaftConfig, saved: Persistent, io: &mut Io) -> RaftServer {
        let mut server = RaftServer {
            config,
            state: saved,
            role: ServerRole::Follower,
            commit_index: Index(0),
            deadline: io.now(),
            //~ begin 3A silent "Initialize your fields."
            votes: BTreeSet::new(),
            //~ end
            //~ begin 3B silent "Initialize your fields."
            last_applied: Index(0),
            followers: BTreeMap::new(),
            //~ end
        };
        //~ bug
        if io.bug("restart-forgets-vote") {
            server.state.voted_for = None;
        }
        server.reset_election_timer(io);
        //~ begin 3D if-tested(io) "§7: after a restart, the service begins with the snapshot."
        if server.state.log.snapshot().index > Index(0) {
            server.deliver_snapshot(io);
        }
        //~ end
        server
    }

    fn status(&self) -> RaftStatus<'_> {
        RaftStatus { state: &self.state, role: self.role, commit_index: self.commit_index }
    }

    fn deadline(&self) -> Time {
        self.deadline
    }

    fn on_timeout(&mut self, io: &mut Io) {
        //~ begin 3A "§5.2: a leader sends heartbeats; any other server starts an election."
        match self.role {
            ServerRole::Leader => self.send_heartbeats(io),
            ServerRole::Follower | ServerRole::Candidate => self.campaign(io),
        }
        //~ end
    }

    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io) {
        self.observe_term(message.term(), io);
        match message {
            Message::RequestVote(request) => self.on_request_vote(from, &request, io),
            Message::RequestVoteReply(reply) => self.on_vote_reply(from, &reply, io),
            Message::AppendEntries(request) => self.on_append_entries(from, request, io),
            Message::AppendEntriesReply(reply) => self.on_append_reply(from, &reply, io),
            Message::InstallSnapshot(request) => self.on_install_snapshot(from, request, io),
            Message::InstallSnapshotReply(reply) => self.on_install_reply(from, &reply, io),
        }
    }

    fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index> {
        //~ begin 3B "§5.3: a leader appends the command, and sends it to the followers at once."
        if self.role != ServerRole::Leader {
            return None;
        }
        self.state.log.push(Entry { term: self.state.term, command });
        self.persist(io);
        for peer in self.config.peers.clone() {
            self.send_append(peer, io);
        }
        // A cluster of one server gets no replies.
        self.advance_commit_index(io);
        Some(self.state.log.last_index())
        //~ end
    }

    fn snapshot(&mut self, index: Index, data: Bytes, io: &mut Io) {
        //~ begin 3D "§7: compact the log, unless a newer snapshot has arrived meanwhile."
        //~ bug
        if io.bug("log-never-compacted") {
            return;
        }
        if let Some(entry) = self.state.log.get(index) {
            let term = entry.term;
            //~ bug
            let term = if io.bug("snapshot-has-current-term") { self.state.term } else { term };
            self.state.log.compact(Snapshot { index, term, data });
            self.persist(io);
        }
        //~ end
    }
}

// --- elections

impl RaftServer {
    fn reset_election_timer(&mut self, io: &mut Io) {
        //~ begin 3A "§5.2: choose a new random timeout between the bounds in the configuration."
        let (min, max) = (self.config.min_election_timeout, self.config.max_election_timeout);
        self.deadline = io.now() + io.random_between(min, max);
        //~ end
    }

    /// Called for each message, before its handler.
    fn observe_term(&mut self, term: Term, io: &mut Io) {
        //~ begin 3A "Figure 2, all servers: a server that sees a later term becomes a follower."
        //~ bug
        if io.bug("leader-ignores-later-term") && self.role == ServerRole::Leader {
            return;
        }
        if term > self.state.term {
            if self.role == ServerRole::Leader {
                // The deadline was that of a heartbeat.
                self.reset_election_timer(io);
            }
            (self.state.term, self.state.voted_for) = (term, None);
            self.role = ServerRole::Follower;
            self.persist(io);
        }
        //~ end
    }

    fn on_request_vote(&mut self, from: NodeId, request: &RequestVote, io: &mut Io) {
        //~ begin 3A "Figure 2, RequestVote: grant at most one vote in each term, and reply."
        let is_free = self.state.voted_for.is_none_or(|candidate| candidate == from);
        //~ bug
        let is_free = is_free || io.bug("votes-twice");
        let vote_granted = request.term == self.state.term && is_free;
        //~ begin 3B silent "§5.4.1: the candidate's log must be at least as up-to-date."
        let own = (self.state.log.last_term(), self.state.log.last_index());
        let is_up_to_date = (request.last_log_term, request.last_log_index) >= own;
        //~ bug
        let is_up_to_date = if io.bug("longest-log-wins") {
            request.last_log_index >= own.1
        } else {
            is_up_to_date
        };
        let vote_granted = vote_granted && is_up_to_date;
        //~ end
        if vote_granted {
            self.state.voted_for = Some(from);
            //~ bug
            if io.bug("vote-sent-before-saved") {
                let reply = RequestVoteReply { term: self.state.term, vote_granted };
                io.send(from, Message::RequestVoteReply(reply));
            }
            self.persist(io);
            // A refusal does not reset the timer, or a stale candidate could block all elections.
            self.reset_election_timer(io);
        }
        let reply = RequestVoteReply { term: self.state.term, vote_granted };
        io.send(from, Message::RequestVoteReply(reply));
        //~ end
    }

    fn on_vote_reply(&mut self, from: NodeId, reply: &RequestVoteReply, io: &mut Io) {
        //~ begin 3A "Figure 2, candidates: with the votes of a majority, become the leader."
        let is_vote = reply.vote_granted;
        //~ bug
        let is_vote = is_vote || io.bug("refusals-count-as-votes");
        if self.role == ServerRole::Candidate && reply.term == self.state.term && is_vote {
            self.count_vote(from, io);
        }
        //~ end
    }

    //~ begin 3A silent "Add the methods that you need."
    fn majority(&self) -> usize {
        let servers = self.config.peers.len() + 1;
        servers / 2 + 1
    }

    /// Starts an election (Figure 2, candidates).
    fn campaign(&mut self, io: &mut Io) {
        self.state.term = self.state.term.next();
        self.state.voted_for = Some(self.config.me);
        self.role = ServerRole::Candidate;
        self.persist(io);
        self.reset_election_timer(io);
        let request = RequestVote {
            term: self.state.term,
            last_log_index: self.state.log.last_index(),
            last_log_term: self.state.log.last_term(),
        };
        for peer in &self.config.peers {
            io.send(*peer, Message::RequestVote(request.clone()));
        }
        self.votes.clear();
        self.count_vote(self.config.me, io);
    }

    /// A set, because a reply can arrive twice.
    fn count_vote(&mut self, voter: NodeId, io: &mut Io) {
        self.votes.insert(voter);
        if self.votes.len() >= self.majority() {
            self.role = ServerRole::Leader;
            //~ begin 3B silent "Figure 2: a new leader initializes nextIndex and matchIndex."
            let (next, matched) = (self.state.log.last_index().next(), Index(0));
            let peers = self.config.peers.iter();
            self.followers = peers.map(|peer| (*peer, FollowerIndexes { next, matched })).collect();
            //~ end
            self.send_heartbeats(io);
        }
    }

    fn send_heartbeats(&mut self, io: &mut Io) {
        self.deadline = io.now() + self.config.heartbeat;
        for peer in self.config.peers.clone() {
            self.send_append(peer, io);
        }
    }

    /// Returns whether the sender leads the current term. If it does, this server follows it.
    fn accept_leader(&mut self, term: Term, io: &mut Io) -> bool {
        let is_current = term == self.state.term;
        //~ bug
        if is_current && io.bug("heartbeat-keeps-timer") {
            self.role = ServerRole::Follower;
            return true;
        }
        if is_current {
            self.role = ServerRole::Follower;
            self.reset_election_timer(io);
        }
        is_current
    }

    /// Sends a follower the entries that it has not been sent yet, or else a heartbeat.
    fn send_append(&mut self, peer: NodeId, io: &mut Io) {
        let log = &self.state.log;
        let next = log.last_index().next();
        //~ begin 3B silent "Figure 2, leaders: send the entries from nextIndex on."
        // Assumes that the entries arrive, so that each is sent once. If they are lost, the
        // follower refuses the next request.
        let follower = self.followers.get_mut(&peer).expect("a leader knows all followers");
        let next = std::mem::replace(&mut follower.next, next);
        //~ end
        //~ begin 3D silent "§7: if the log no longer has these entries, send the snapshot."
        if next <= log.snapshot().index {
            let (term, snapshot) = (self.state.term, log.snapshot().clone());
            follower.next = snapshot.index.next();
            return io.send(peer, Message::InstallSnapshot(InstallSnapshot { term, snapshot }));
        }
        //~ end
        let request = AppendEntries {
            term: self.state.term,
            prev_log_index: next.prev(),
            prev_log_term: log.term_at(next.prev()).expect("nextIndex is within the log"),
            entries: log.entries_from(next),
            leader_commit: self.commit_index,
        };
        io.send(peer, Message::AppendEntries(request));
    }
    //~ end
}

// --- replication

impl RaftServer {
    fn on_append_entries(&mut self, from: NodeId, request: AppendEntries, io: &mut Io) {
        //~ begin 3A "Figure 2, AppendEntries: refuse a stale leader, follow a current one, reply."
        let outcome = match self.accept_leader(request.term, io) {
            true => self.append(request, io),
            false => AppendOutcome::StaleTerm,
        };
        let reply = AppendEntriesReply { term: self.state.term, outcome };
        io.send(from, Message::AppendEntriesReply(reply));
        //~ end
    }

    /// Handles a request of the current leader. In part 3A, all logs are empty.
    fn append(&mut self, request: AppendEntries, io: &mut Io) -> AppendOutcome {
        let match_index = Index(request.prev_log_index.0 + request.entries.len() as u64);
        //~ begin 3B if-tested(io) "Figure 2, AppendEntries, rules 2 to 5. Then apply entries."
        let (prev_log_index, log) = (request.prev_log_index, &self.state.log);
        // The entries in the snapshot are committed, so they match those of any leader.
        let covered = log.snapshot().index;
        let has_prev = log.term_at(prev_log_index) == Some(request.prev_log_term);
        //~ bug
        let has_prev =
            has_prev || (io.bug("prev-term-unchecked") && log.get(prev_log_index).is_some());
        if prev_log_index >= covered && !has_prev {
            let retry_from = self.retry_from(prev_log_index);
            return AppendOutcome::Mismatch { prev_log_index, retry_from };
        }
        //~ bug
        if io.bug("append-always-truncates") && prev_log_index >= covered {
            self.state.log.truncate_from(prev_log_index.next());
        }
        for (entry, index) in request.entries.into_iter().zip(prev_log_index.0 + 1..) {
            // A late request says nothing about the entries after its own. Only a conflict
            // truncates the log.
            if Index(index) > covered && self.state.log.term_at(Index(index)) != Some(entry.term) {
                self.state.log.truncate_from(Index(index));
                self.state.log.push(entry);
            }
        }
        //~ bug
        if io.bug("entries-not-saved") {
            self.commit_up_to(request.leader_commit.min(match_index), io);
            return AppendOutcome::Success { match_index };
        }
        self.persist(io);
        // Entries after `match_index` may differ from those of the leader.
        self.commit_up_to(request.leader_commit.min(match_index), io);
        //~ end
        AppendOutcome::Success { match_index }
    }

    fn on_append_reply(&mut self, from: NodeId, reply: &AppendEntriesReply, io: &mut Io) {
        //~ begin 3B if-tested(io) "Figure 2, leaders: update the indexes, then commit or retry."
        if self.role != ServerRole::Leader || reply.term != self.state.term {
            return;
        }
        match reply.outcome {
            AppendOutcome::StaleTerm => {}
            AppendOutcome::Success { match_index } => self.record_match(from, match_index, io),
            AppendOutcome::Mismatch { prev_log_index, retry_from } => {
                let follower = self.followers.get_mut(&from).expect("a leader knows all followers");
                // A late refusal is outdated if the follower has acknowledged that entry since.
                if prev_log_index > follower.matched {
                    follower.next = retry_from.max(follower.matched.next());
                    self.send_append(from, io);
                }
            }
        }
        //~ end
    }

    //~ begin 3B silent "Add the methods that you need."
    /// Skips all entries of the conflicting term, so that a long log needs few requests (§5.3).
    fn retry_from(&self, mismatch: Index) -> Index {
        let log = &self.state.log;
        let Some(term) = log.term_at(mismatch) else { return log.last_index().next() };
        let uncommitted = (self.commit_index.0 + 1..mismatch.0).rev().map(Index);
        uncommitted.take_while(|index| log.term_at(*index) == Some(term)).last().unwrap_or(mismatch)
    }

    /// Replies can arrive in any order, so the indexes only grow here.
    fn record_match(&mut self, peer: NodeId, index: Index, io: &mut Io) {
        let follower = self.followers.get_mut(&peer).expect("a leader knows all followers");
        follower.matched = follower.matched.max(index);
        follower.next = follower.next.max(index.next());
        self.advance_commit_index(io);
    }

    /// Commits what a majority stores, if that entry has the current term (§5.4.2, Figure 8).
    fn advance_commit_index(&mut self, io: &mut Io) {
        let mut stored: Vec<Index> = self.followers.values().map(|it| it.matched).collect();
        stored.push(self.state.log.last_index());
        stored.sort_unstable();
        let index = stored[stored.len() - self.majority()];
        //~ bug
        let index = match stored.get(stored.len() - self.majority() + 1) {
            Some(too_high) if io.bug("commit-without-majority") => *too_high,
            _ => index,
        };
        let is_current = self.state.log.term_at(index) == Some(self.state.term);
        //~ bug
        let is_current = is_current || io.bug("commits-older-term");
        if is_current {
            self.commit_up_to(index, io);
        }
    }

    fn commit_up_to(&mut self, index: Index, io: &mut Io) {
        self.commit_index = self.commit_index.max(index);
        while self.last_applied < self.commit_index {
            self.last_applied = self.last_applied.next();
            let entry = self.state.log.get(self.last_applied).expect("the log has this entry");
            io.apply(ApplyMsg::Command {
                index: self.last_applied,
                command: entry.command.clone(),
            });
        }
    }
    //~ end
}

// --- persistence

impl RaftServer {
    /// Call this after each change to `self.state`, before any message that depends on the change.
    fn persist(&self, io: &mut Io) {
        //~ begin 3C if-tested(io) "Figure 2: save the persistent state."
        io.persist(&self.state);
        //~ end
    }
}

// --- snapshots

impl RaftServer {
    fn on_install_snapshot(&mut self, from: NodeId, request: InstallSnapshot, io: &mut Io) {
        //~ begin 3D "Figure 13: install the snapshot unless it is outdated, and reply."
        let Snapshot { index, term, .. } = request.snapshot;
        let is_leader = self.accept_leader(request.term, io);
        // An older snapshot would take the service back to an earlier state.
        let is_new = index > self.commit_index;
        //~ bug
        let is_new = is_new
            || (io.bug("old-snapshot-installed") && index >= self.state.log.snapshot().index);
        if is_leader && is_new {
            let conflicts = self.state.log.term_at(index) != Some(term);
            //~ bug
            let conflicts = conflicts && !io.bug("conflicting-suffix-kept");
            if conflicts {
                // Rule 7: the entries after the snapshot belong to another history.
                self.state.log.truncate_from(index.next());
            }
            self.state.log.compact(request.snapshot);
            //~ bug
            if io.bug("installed-snapshot-not-saved") {
                self.deliver_snapshot(io);
                let reply =
                    InstallSnapshotReply { term: self.state.term, match_index: Some(index) };
                return io.send(from, Message::InstallSnapshotReply(reply));
            }
            self.persist(io);
            self.deliver_snapshot(io);
        }
        let match_index = is_leader.then_some(index);
        let reply = InstallSnapshotReply { term: self.state.term, match_index };
        io.send(from, Message::InstallSnapshotReply(reply));
        //~ end
    }

    fn on_install_reply(&mut self, from: NodeId, reply: &InstallSnapshotReply, io: &mut Io) {
        //~ begin 3D "The follower has everything up to the snapshot. Update its indexes."
        let is_current = self.role == ServerRole::Leader && reply.term == self.state.term;
        if let Some(index) = reply.match_index.filter(|_| is_current) {
            self.record_match(from, index, io);
        }
        //~ end
    }

    //~ begin 3D silent "Add the methods that you need."
    fn deliver_snapshot(&mut self, io: &mut Io) {
        let snapshot = self.state.log.snapshot().clone();
        (self.commit_index, self.last_applied) = (snapshot.index, snapshot.index);
        //~ bug
        if io.bug("snapshot-not-delivered") {
            return;
        }
        io.apply(ApplyMsg::Snapshot(snapshot));
    }
    //~ end
}
