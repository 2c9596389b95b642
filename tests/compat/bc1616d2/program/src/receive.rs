//! Handles requests. The comments name the receiver rules of Figures 2 and 13 by their numbers.

use crate::bug::Bug;
use crate::message::{
    AppendEntriesArgs, AppendReply, Conflict, InstallReply, InstallSnapshotArgs, RequestVoteArgs,
    VoteReply,
};
use crate::state::{Role, State};
use labrpc::{Index, Term, Time};

impl State {
    /// Handles RequestVote.
    pub fn request_vote(&mut self, args: &RequestVoteArgs, now: Time) -> VoteReply {
        self.observe_term(args.term);
        // Rule 2: this server has not voted for another candidate, and the candidate's log is at
        // least as up-to-date (§5.4.1).
        let is_free = self.vote.is_none_or(|vote| vote == args.candidate);
        let theirs = (args.last_log_term, args.last_log_index);
        let is_up_to_date = theirs >= (self.log.last_term(), self.log.last());
        let is_up_to_date = is_up_to_date || self.has(Bug::VotesWithoutComparingLogs);
        // Rule 1: the candidate's term must not be stale.
        let vote_granted = args.term == self.term && is_free && is_up_to_date;
        if vote_granted {
            if self.vote.is_none() {
                self.vote = Some(args.candidate);
                self.changed();
            }
            // Figure 2, followers: granting a vote resets the election timer; refusing one does
            // not.
            self.reset_timer(now);
        }
        VoteReply { term: self.term, vote_granted }
    }

    /// Returns true if the sender is the leader of the current term, and follows it (Figure 2,
    /// followers and candidates).
    fn accept_leader(&mut self, term: Term, now: Time) -> bool {
        self.observe_term(term);
        if term < self.term {
            return false;
        }
        assert!(self.role != Role::Leader, "two leaders in {term}");
        self.role = Role::Follower;
        self.reset_timer(now);
        true
    }

    /// Handles AppendEntries.
    pub fn append_entries(&mut self, args: &AppendEntriesArgs, now: Time) -> AppendReply {
        // Rule 1.
        let is_leader = self.accept_leader(args.term, now);
        let conflict = if is_leader { self.find_conflict(args) } else { None };
        let success = is_leader && conflict.is_none();
        if success {
            self.append_new_entries(args);
        }
        AppendReply { term: self.term, success, conflict }
    }

    /// Rule 2: the log must contain the previous entry. Entries that the snapshot covers match,
    /// because they are committed.
    fn find_conflict(&self, args: &AppendEntriesArgs) -> Option<Conflict> {
        let prev = args.prev_log_index;
        match self.log.term_at(prev) {
            _ if prev < self.log.base().0 => None,
            Some(term) if term == args.prev_log_term => None,
            Some(term) => {
                Some(Conflict { term: Some(term), index: self.log.first_of_term_at(prev) })
            }
            None => Some(Conflict { term: None, index: self.log.last().next() }),
        }
    }

    fn append_new_entries(&mut self, args: &AppendEntriesArgs) {
        let mut index = args.prev_log_index;
        for entry in &args.entries {
            index = index.next();
            match self.log.term_at(index) {
                _ if index <= self.log.base().0 => continue,
                // A delayed append says nothing about the entries after its own, so keep them.
                Some(term) if term == entry.term => continue,
                // Rule 3: only a conflict removes entries.
                Some(_) => self.log.truncate_from(index),
                None => {}
            }
            // Rule 4.
            self.log.push(entry.clone());
            self.changed();
        }
        // Rule 5: commit at most up to the last new entry, since the entries after it may differ
        // from the leader's.
        self.commit_to(args.leader_commit.min(args.last_new()));
    }

    /// Handles InstallSnapshot. The snapshot arrives in one message, so rules 2 to 5 of Figure 13
    /// do not apply.
    pub fn install_snapshot(&mut self, args: &InstallSnapshotArgs, now: Time) -> InstallReply {
        let index = args.last_included_index;
        // This server has all entries up to its commit index, and the service may have applied
        // them.
        let known = if self.has(Bug::RestoresLateSnapshots) { Index(0) } else { self.commit };
        // Rule 1.
        if self.accept_leader(args.term, now) && index > known {
            // Rules 6 and 7: keep the entries after the snapshot if the log matches the snapshot.
            self.cover(index, args.last_included_term, args.data.clone());
            // Rule 8.
            self.restore = true;
            self.commit_to(index);
        }
        InstallReply { term: self.term }
    }
}
