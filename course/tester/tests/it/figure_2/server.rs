//! A Raft that follows Figures 2 and 13 sentence by sentence, in five correct designs.
//!
//! The bug of a plan names a rule to leave out, or a mistake to make.

use shardlab_labs::raft::ServerRole::{Candidate, Follower, Leader};
use shardlab_labs::raft::{
    AppendEntries, AppendEntriesReply, AppendOutcome, ApplyMsg, Entry, InstallSnapshot,
    InstallSnapshotReply, Io, Message, Persistent, Raft, RaftConfig, RaftStatus, RequestVote,
    RequestVoteReply, ServerRole, Snapshot,
};
use shardlab_labs::{Bytes, Index, NodeId, Term, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// Moves nextIndex only with replies, and sends all missing entries in each request.
pub const PLAIN: u8 = 0;
/// Moves nextIndex when it sends, limits its batches, sends empty heartbeats and probes, ignores
/// stale requests, and resets its timer with each new term.
pub const PIPELINED: u8 = 1;
/// Sends only at ticks, repeats its requests for votes, and has longer timeouts.
pub const TICKING: u8 = 2;
/// Goes back for each mismatch, even an outdated one, and sends again after each reply
/// while a follower lacks entries.
pub const EAGER: u8 = 3;
/// Sends new entries and commits by moving its next heartbeat to the present.
pub const DEFERRING: u8 = 4;

const TICK: Duration = Duration::from_millis(10);
const BATCH: usize = 32;

pub struct TextbookRaft<const DESIGN: u8> {
    config: RaftConfig,
    state: Persistent,
    role: ServerRole,
    commit: Index,
    applied: Index,
    votes: Vec<NodeId>,
    next: BTreeMap<NodeId, Index>,
    matched: BTreeMap<NodeId, Index>,
    first_timeout: Option<Duration>,
    timer: Time,
    tick: Time,
    retry: Time,
    outbox: Vec<(NodeId, Message)>,
}

fn keeps(io: &Io, rule: &str) -> bool {
    !io.bug(rule)
}

impl<const DESIGN: u8> Raft for TextbookRaft<DESIGN> {
    fn new(config: RaftConfig, mut state: Persistent, io: &mut Io) -> Self {
        if !keeps(io, "restore-term") {
            state.term = state.log.last_term();
        }
        state.voted_for.take_if(|_| !keeps(io, "restore-vote"));
        if !keeps(io, "restore-log") {
            state.log.truncate_from(state.log.snapshot().index.next());
        }
        let commit = if keeps(io, "commit-from-zero") { Index(0) } else { state.log.last_index() };
        let mut server = TextbookRaft {
            config,
            state,
            role: Follower,
            commit,
            applied: Index(0),
            votes: Vec::new(),
            next: BTreeMap::new(),
            matched: BTreeMap::new(),
            first_timeout: None,
            timer: io.now(),
            tick: io.now(),
            retry: io.now(),
            outbox: Vec::new(),
        };
        server.reset_timer("", io);
        if server.state.log.snapshot().index > Index(0) {
            server.deliver_snapshot("restore-snapshot", io);
        }
        server
    }

    fn status(&self) -> RaftStatus<'_> {
        RaftStatus { state: &self.state, role: self.role, commit_index: self.commit }
    }

    fn deadline(&self) -> Time {
        if DESIGN == TICKING { self.tick } else { self.timer }
    }

    fn on_timeout(&mut self, io: &mut Io) {
        self.tick = io.now() + TICK;
        match self.role {
            Candidate if io.now() < self.timer && io.now() >= self.retry => self.ask_for_votes(io),
            _ if io.now() < self.timer => {}
            Leader => self.send_heartbeats("repeat-heartbeats", io),
            Follower if keeps(io, "follower-campaigns") => self.campaign(io),
            Candidate if keeps(io, "candidate-campaigns-again") => self.campaign(io),
            _ => self.reset_timer("", io),
        }
        // Entries of an earlier term may be gone, so their acknowledgements must not leave.
        let current = self.outbox.drain(..).filter(|(_, it)| it.term() == self.state.term);
        current.for_each(|(to, message)| io.send(to, message));
    }

    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io) {
        let (adopt, refuse) = match message {
            Message::RequestVote(_) => ("term-of-vote-request", "refuse-stale-candidate"),
            Message::RequestVoteReply(_) => ("term-of-vote-reply", "ignore-stale-vote"),
            Message::AppendEntries(_) => ("term-of-append", "refuse-stale-leader"),
            Message::AppendEntriesReply(_) => ("term-of-append-reply", "ignore-stale-success"),
            Message::InstallSnapshot(_) => ("term-of-install", "refuse-stale-snapshot"),
            Message::InstallSnapshotReply(_) => ("term-of-install-reply", ""),
        };
        if message.term() > self.state.term && keeps(io, adopt) {
            self.adopt_term(message.term(), io);
        }
        if message.term() < self.state.term && keeps(io, refuse) {
            return self.refuse(from, &message, io);
        }
        match message {
            Message::RequestVote(request) => self.on_request_vote(from, &request, io),
            Message::RequestVoteReply(reply) => self.on_vote_reply(from, &reply, io),
            Message::AppendEntries(request) => {
                let has_gap = request.prev_log_index > self.state.log.last_index();
                let reset = if has_gap { "reset-at-mismatch" } else { "reset-at-heartbeat" };
                self.follow("follow-leader", reset, io);
                let (term, outcome) = (self.state.term, self.append(request, io));
                self.send(
                    from,
                    Message::AppendEntriesReply(AppendEntriesReply { term, outcome }),
                    io,
                );
            }
            Message::InstallSnapshot(request) => self.on_install(from, request.snapshot, io),
            _ if self.role != Leader => {}
            Message::AppendEntriesReply(reply) => self.on_append_reply(from, reply.outcome, io),
            Message::InstallSnapshotReply(reply) => {
                reply.match_index.into_iter().for_each(|index| self.on_match(from, index, io));
            }
        }
    }

    fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index> {
        match self.role {
            Follower if keeps(io, "follower-refuses-command") => return None,
            Candidate if keeps(io, "candidate-refuses-command") => return None,
            _ => {}
        }
        if keeps(io, "append-command") {
            self.state.log.push(Entry { term: self.state.term, command });
        }
        self.save("save-command", io);
        if DESIGN == DEFERRING {
            self.timer = io.now();
        } else if self.role == Leader && !io.bug("command-waits-for-heartbeat") {
            self.config.peers.clone().into_iter().for_each(|peer| self.replicate(peer, BATCH, io));
        }
        if self.config.peers.is_empty() && keeps(io, "commit-alone") {
            self.commit_up_to(self.state.log.last_index(), io);
        }
        Some(self.state.log.last_index())
    }

    fn snapshot(&mut self, index: Index, data: Bytes, io: &mut Io) {
        let is_old = index <= self.state.log.snapshot().index;
        if (is_old && keeps(io, "ignore-own-old-snapshot")) || !keeps(io, "compact") {
            return;
        }
        let term = self.state.log.term_at(index).filter(|_| keeps(io, "term-of-last-included"));
        self.state.log.compact(Snapshot { index, term: term.unwrap_or(self.state.term), data });
        if io.bug("compaction-drops-suffix") {
            self.state.log.truncate_from(index.next());
        }
        self.save("save-own-snapshot", io);
    }
}

impl<const DESIGN: u8> TextbookRaft<DESIGN> {
    fn send(&mut self, to: NodeId, message: Message, io: &mut Io) {
        let rule = match message {
            Message::RequestVoteReply(_) => "answer-candidate",
            Message::AppendEntriesReply(_) => "answer-leader",
            Message::InstallSnapshotReply(_) => "answer-snapshot",
            _ => "",
        };
        if !keeps(io, rule) {
            return;
        }
        if DESIGN == TICKING { self.outbox.push((to, message)) } else { io.send(to, message) }
    }

    fn save(&self, rule: &str, io: &mut Io) {
        if keeps(io, rule) {
            io.persist(&self.state);
        }
    }

    fn reset_timer(&mut self, rule: &str, io: &mut Io) {
        let (min, max) = (self.config.min_election_timeout, self.config.max_election_timeout);
        let drawn = io.random_between(min, if DESIGN == TICKING { max + min / 2 } else { max });
        let first = *self.first_timeout.get_or_insert(drawn);
        if keeps(io, rule) {
            let from = if io.bug("timeouts-add-up") { self.timer } else { io.now() };
            self.timer = from + if io.bug("timeout-drawn-once") { first } else { drawn };
        }
    }

    fn is_majority(&self, count: usize, purpose: &str, io: &Io) -> bool {
        let servers = self.config.peers.len() + 1;
        let is_wrong = |how| io.bug(&format!("{how}-{purpose}"));
        match count * 2 {
            twice if twice == servers => is_wrong("half"),
            twice if twice == servers + 2 => !is_wrong("even-majority-never"),
            twice => twice > servers,
        }
    }

    fn adopt_term(&mut self, term: Term, io: &mut Io) {
        if self.role == Leader || DESIGN == PIPELINED {
            self.reset_timer("reset-at-step-down", io);
        }
        self.state.term = term;
        self.state.voted_for.take_if(|_| keeps(io, "clear-vote"));
        if keeps(io, if self.role == Leader { "leader-steps-down" } else { "candidate-steps-down" })
        {
            self.role = Follower;
        }
        self.save("save-term", io);
    }

    fn refuse(&mut self, from: NodeId, message: &Message, io: &mut Io) {
        let term = if keeps(io, "reply-with-own-term") { self.state.term } else { message.term() };
        let reply = match message {
            Message::RequestVote(_) => {
                Message::RequestVoteReply(RequestVoteReply { term, vote_granted: false })
            }
            Message::AppendEntries(_) => {
                if io.bug("stale-leader-resets-timer") && self.role != Leader {
                    self.reset_timer("", io);
                }
                let outcome = AppendOutcome::StaleTerm;
                Message::AppendEntriesReply(AppendEntriesReply { term, outcome })
            }
            Message::InstallSnapshot(_) => {
                Message::InstallSnapshotReply(InstallSnapshotReply { term, match_index: None })
            }
            _ => return,
        };
        if DESIGN != PIPELINED {
            self.send(from, reply, io);
        }
    }

    fn follow(&mut self, role_rule: &str, timer_rule: &str, io: &mut Io) {
        if keeps(io, role_rule) {
            self.role = Follower;
        }
        self.state.voted_for.take_if(|_| io.bug("heartbeat-clears-vote"));
        self.reset_timer(timer_rule, io);
    }

    fn campaign(&mut self, io: &mut Io) {
        if keeps(io, if self.role == Follower { "increment-term" } else { "increment-term-again" })
        {
            self.state.term = self.state.term.next();
        }
        self.role = Candidate;
        self.state.voted_for = keeps(io, "vote-for-self").then_some(self.config.me);
        self.save("save-candidacy", io);
        self.votes.retain(|_| io.bug("votes-not-cleared"));
        self.reset_timer("reset-at-election", io);
        self.ask_for_votes(io);
        if self.config.peers.is_empty() && keeps(io, "win-alone") {
            self.role = Leader;
        }
    }

    fn ask_for_votes(&mut self, io: &mut Io) {
        self.retry = io.now() + self.config.heartbeat;
        let Persistent { term, ref log, .. } = self.state;
        let last_log_term = if keeps(io, "state-last-term") { log.last_term() } else { term };
        let request = RequestVote { term, last_log_index: log.last_index(), last_log_term };
        for peer in self.config.peers.clone().into_iter().skip((!keeps(io, "ask-all")).into()) {
            self.send(peer, Message::RequestVote(request.clone()), io);
        }
    }

    fn on_request_vote(&mut self, from: NodeId, request: &RequestVote, io: &mut Io) {
        let Persistent { term, voted_for, ref log } = self.state;
        let is_free = voted_for.is_none_or(|vote| vote == from && keeps(io, "repeat-vote"));
        let is_long = request.last_log_index >= log.last_index();
        let is_up_to_date = if request.last_log_term == log.last_term() {
            is_long || !keeps(io, "compare-last-indexes")
        } else {
            (request.last_log_term > log.last_term() || !keeps(io, "compare-last-terms"))
                && (is_long || !io.bug("shorter-log-refused"))
        };
        let vote_granted = (is_free || !keeps(io, "vote-once")) && is_up_to_date;
        if vote_granted {
            self.state.voted_for = keeps(io, "record-vote").then_some(from);
            self.save("save-vote", io);
            self.reset_timer("reset-at-vote", io);
        } else if io.bug("refusal-resets-timer") && self.role != Leader {
            self.reset_timer("", io);
        }
        self.send(from, Message::RequestVoteReply(RequestVoteReply { term, vote_granted }), io);
    }

    fn on_vote_reply(&mut self, from: NodeId, reply: &RequestVoteReply, io: &mut Io) {
        if self.role != Candidate && !(self.role == Follower && io.bug("follower-counts-votes")) {
            return;
        }
        let is_new = !self.votes.contains(&from) || io.bug("duplicate-vote-counts");
        if is_new && (reply.vote_granted || io.bug("refusal-counts")) {
            self.votes.push(from);
        }
        let votes = self.votes.len() + usize::from(keeps(io, "count-own-vote"));
        if self.is_majority(votes, "elects", io) && keeps(io, "become-leader") {
            self.role = Leader;
            self.next.retain(|_, _| !keeps(io, "reset-next-index"));
            self.matched.retain(|_, _| !keeps(io, "reset-match-index"));
            for peer in &self.config.peers {
                self.next.entry(*peer).or_insert(self.state.log.last_index().next());
                self.matched.entry(*peer).or_default();
            }
            self.send_heartbeats("first-heartbeat", io);
        }
    }

    fn send_heartbeats(&mut self, rule: &str, io: &mut Io) {
        self.timer = io.now() + self.config.heartbeat;
        if io.bug("heartbeats-at-election-timeout") {
            self.reset_timer("", io);
        }
        if keeps(io, rule) {
            self.config.peers.clone().into_iter().for_each(|peer| self.replicate(peer, 0, io));
        }
    }

    /// Only the pipelined design obeys `limit`.
    fn replicate(&mut self, peer: NodeId, limit: usize, io: &mut Io) {
        let (Persistent { term, log, .. }, next) = (&self.state, self.next[&peer]);
        if next <= log.snapshot().index {
            let request = InstallSnapshot { term: *term, snapshot: log.snapshot().clone() };
            if keeps(io, "send-snapshot") {
                self.send(peer, Message::InstallSnapshot(request), io);
            }
            return;
        }
        let mut entries = if keeps(io, "send-entries") { log.entries_from(next) } else { vec![] };
        if DESIGN == PIPELINED {
            entries.truncate(limit);
            self.next.insert(peer, Index(next.0 + entries.len() as u64));
        }
        let prev = if keeps(io, "state-previous-term") { next.prev() } else { log.last_index() };
        let request = AppendEntries {
            term: *term,
            prev_log_index: next.prev(),
            prev_log_term: log.term_at(prev).expect("nextIndex is within the log"),
            entries,
            leader_commit: if keeps(io, "state-commit") { self.commit } else { log.last_index() },
        };
        self.send(peer, Message::AppendEntries(request), io);
    }

    fn append(&mut self, request: AppendEntries, io: &mut Io) -> AppendOutcome {
        let AppendEntries { prev_log_index, prev_log_term, entries, leader_commit, .. } = request;
        let log = &mut self.state.log;
        let covered = if keeps(io, "skip-compacted") { log.snapshot().index } else { Index(0) };
        let fits = match log.term_at(prev_log_index) {
            _ if prev_log_index < log.snapshot().index => true,
            _ if entries.is_empty() && io.bug("heartbeat-unchecked") => true,
            Some(term) => term == prev_log_term || !keeps(io, "check-previous-term"),
            None => !keeps(io, "check-previous-index"),
        };
        if !fits {
            let (retry_from, last) = (self.commit.next(), log.last_index());
            if io.bug("mismatch-commits") {
                self.commit_up_to(leader_commit.min(last), io);
            }
            let goes_by_one = prev_log_index > last || io.bug("back-by-one");
            let retry_from = if goes_by_one { last.next().min(prev_log_index) } else { retry_from };
            return AppendOutcome::Mismatch { prev_log_index, retry_from };
        }
        let mut end = prev_log_index;
        for entry in entries {
            end = end.next();
            let is_stored = match log.term_at(end) {
                Some(term) if term == entry.term => !keeps(io, "keep-equal-entries"),
                Some(_) => keeps(io, "delete-conflicts"),
                None => keeps(io, "append-new-entries"),
            };
            if end > covered && is_stored {
                log.truncate_from(end);
                log.push(entry);
            }
        }
        let last = log.last_index();
        self.save("save-entries", io);
        if io.bug("commit-decreases") {
            self.commit = self.commit.min(leader_commit);
        }
        if keeps(io, "follow-commit") {
            let limit = if keeps(io, "commit-within-request") { end } else { last };
            let limit = if keeps(io, "commit-minimum") { limit } else { leader_commit };
            if DESIGN == PLAIN && leader_commit > self.commit {
                // The literal rule 5. No request of this design ends before its commit index.
                self.commit = leader_commit.min(limit);
            }
            self.commit_up_to(leader_commit.min(limit), io);
        }
        AppendOutcome::Success {
            match_index: if io.bug("whole-log-acknowledged") { last } else { end },
        }
    }

    fn on_append_reply(&mut self, from: NodeId, outcome: AppendOutcome, io: &mut Io) {
        match outcome {
            AppendOutcome::Success { .. } if io.bug("match-is-own-end") => {
                self.on_match(from, self.state.log.last_index(), io);
            }
            AppendOutcome::Success { match_index } => self.on_match(from, match_index, io),
            AppendOutcome::Mismatch { prev_log_index, retry_from } => {
                let is_news =
                    self.matched[&from] < prev_log_index && prev_log_index < self.next[&from];
                if (is_news || DESIGN == EAGER) && keeps(io, "decrement-next-index") {
                    self.next.insert(from, retry_from.max(self.matched[&from].next()));
                    self.replicate(from, 0, io);
                }
            }
            AppendOutcome::StaleTerm => {}
        }
    }

    fn on_match(&mut self, peer: NodeId, index: Index, io: &mut Io) {
        let last = self.state.log.last_index();
        if keeps(io, "update-match-index") {
            let known = if io.bug("match-decreases") { index } else { self.matched[&peer] };
            self.matched.insert(peer, index.max(known));
        }
        if keeps(io, "update-next-index") {
            self.next.insert(peer, index.min(last).next().max(self.next[&peer]));
        }
        let has_rest = (self.state.log.snapshot().index..last).contains(&self.next[&peer].prev());
        if matches!(DESIGN, PIPELINED | EAGER) && has_rest {
            self.replicate(peer, BATCH, io);
        }
        let is_committed = |index: &Index| {
            let copies = self.matched.values().filter(|matched| *matched >= index).count();
            let is_current = self.state.log.term_at(*index) == Some(self.state.term);
            self.is_majority(copies + usize::from(keeps(io, "count-own-copy")), "commits", io)
                && (is_current || !keeps(io, "commit-only-own-term"))
        };
        let highest = (self.commit.0 + 1..=index.min(last).0).map(Index).rfind(is_committed);
        if let Some(index) = highest.filter(|_| keeps(io, "leader-commits")) {
            self.commit_up_to(index, io);
            if DESIGN == DEFERRING {
                self.timer = io.now();
            }
        }
    }

    fn commit_up_to(&mut self, index: Index, io: &mut Io) {
        self.commit = self.commit.max(index);
        while self.applied < self.commit && keeps(io, "apply") {
            self.applied = self.applied.next();
            let command = self.state.log.get(self.applied).expect("the entry").command.clone();
            io.apply(ApplyMsg::Command { index: self.applied, command });
        }
    }

    fn on_install(&mut self, from: NodeId, snapshot: Snapshot, io: &mut Io) {
        self.follow("follow-sender-of-snapshot", "reset-at-snapshot", io);
        let (log, index) = (&mut self.state.log, snapshot.index);
        let known =
            if keeps(io, "ignore-old-snapshot") { self.commit } else { log.snapshot().index };
        if index > known && keeps(io, "store-snapshot") {
            let discards = match log.term_at(index) == Some(snapshot.term) {
                true => !keeps(io, "retain-suffix"),
                false => keeps(io, "discard-log"),
            };
            log.compact(snapshot);
            if discards {
                log.truncate_from(index.next());
            }
            self.save("save-snapshot", io);
            self.deliver_snapshot("reset-state-machine", io);
        } else if io.bug("old-snapshot-unanswered") {
            return;
        }
        let reply = InstallSnapshotReply { term: self.state.term, match_index: Some(index) };
        self.send(from, Message::InstallSnapshotReply(reply), io);
    }

    fn deliver_snapshot(&mut self, rule: &str, io: &mut Io) {
        let snapshot = self.state.log.snapshot().clone();
        (self.commit, self.applied) = (snapshot.index, snapshot.index);
        if keeps(io, rule) {
            io.apply(ApplyMsg::Snapshot(snapshot));
        }
    }
}
