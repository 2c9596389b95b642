//! Membership changes, one server at a time (thesis 4).
//!
//! A membership is a log entry. It is in force on a server as soon as it is in the log of that
//! server, committed or not (4.1). So two servers may use different memberships at the same time.
//! This is safe if the two memberships differ by at most one voter: then any majority of one shares
//! a voter with any majority of the other. Two rules ensure that. A leader starts a change only
//!
//! * when the previous change is committed, and
//! * when it has committed an entry of its term. Before that, another log may still contain an
//!   earlier leader's change that this leader never saw (Ongaro's correction of 2015 to 4.1).
//!
//! A change that lacks a majority can be neither committed nor undone. So for an operator, the
//! leader first sends a round of heartbeats, which a majority of the new voters must answer.
//!
//! A new server starts as a *learner*: it receives the log, but has no vote. It can become a voter
//! when it has caught up (4.2.1). A leader that removes itself continues, without counting itself,
//! until the removal is committed. Then it steps down (4.2.2). A removed server that does not know
//! of its removal may still request votes. With check quorum, the others ignore these requests
//! while they hear from a leader (4.2.3).

use crate::raft::bugs::bug;
use crate::raft::catch_up::errand::Errand;
use crate::raft::core::Raft;
use crate::raft::message::{Message, RequestVote, TimeoutNow};
use crate::raft::progress::{CatchUpRound, Progress};
use crate::raft::quorum::Quorum;
use crate::raft::ready::ProposeError;
use crate::raft::types::{Entry, EntryId, Index, Membership, Payload, Role, SnapshotMeta};
use labrpc::{NodeId, Time};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::fmt;

/// A change to the membership that concerns one server.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Add a server that receives the log and has no vote.
    AddLearner(NodeId),
    /// Make a learner a voter.
    Promote(NodeId),
    /// Remove a voter or a learner.
    Remove(NodeId),
}

impl fmt::Display for MembershipChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MembershipChange::AddLearner(node) => write!(f, "add {node} as a learner"),
            MembershipChange::Promote(node) => write!(f, "make {node} a voter"),
            MembershipChange::Remove(node) => write!(f, "remove {node}"),
        }
    }
}

/// Why a leader refuses a membership change.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ChangeError {
    /// The leader has not committed an entry of its term.
    #[error("no entry of this term is committed yet")]
    TermNotCommitted,
    /// The previous change is not committed.
    #[error("another membership change is in progress")]
    InProgress,
    /// The learner lacks too many entries: as a voter, it could delay the cluster (thesis 4.2.1).
    #[error("{0} has not caught up with the log yet")]
    Behind(NodeId),
    /// Of the voters after the change, fewer than a majority have replied within an election
    /// timeout. The change might never commit, and then it could not be undone either.
    #[error("fewer than a majority of the new voters are reachable")]
    TooFewReachable,
    /// Only a learner can become a voter.
    #[error("cannot make {0} a voter: it is not a learner")]
    NotALearner(NodeId),
    /// The server to add is already a member.
    #[error("cannot add {0}: it is already a member")]
    Member(NodeId),
    /// The server to remove is not a member.
    #[error("cannot remove {0}: it is not a member")]
    NotAMember(NodeId),
    /// Without voters, the cluster could never decide anything again.
    #[error("cannot remove {0}: it is the last voter")]
    LastVoter(NodeId),
}

impl ChangeError {
    /// Whether the same change can succeed later.
    pub fn is_transient(self) -> bool {
        use ChangeError::{Behind, InProgress, TermNotCommitted, TooFewReachable};
        matches!(self, TermNotCommitted | InProgress | Behind(_) | TooFewReachable)
    }
}

impl Membership {
    /// The membership after a change.
    ///
    /// # Errors
    /// [`ChangeError::Member`], [`ChangeError::NotALearner`], [`ChangeError::NotAMember`] or
    /// [`ChangeError::LastVoter`], if the change does not fit this membership.
    pub fn with(&self, change: MembershipChange) -> Result<Membership, ChangeError> {
        use MembershipChange::{AddLearner, Promote, Remove};
        let Membership { mut voters, mut learners } = self.clone();
        match change {
            AddLearner(node) if self.contains(node) => return Err(ChangeError::Member(node)),
            AddLearner(node) => learners.push(node),
            Promote(node) if !learners.contains(&node) => {
                return Err(ChangeError::NotALearner(node));
            }
            Promote(node) => {
                learners.retain(|&learner| learner != node);
                voters.push(node);
            }
            Remove(node) if !self.contains(node) => return Err(ChangeError::NotAMember(node)),
            Remove(node) if voters == [node] => return Err(ChangeError::LastVoter(node)),
            Remove(node) => {
                voters.retain(|&voter| voter != node);
                learners.retain(|&learner| learner != node);
            }
        }
        voters.sort_unstable();
        learners.sort_unstable();
        Ok(Membership { voters, learners })
    }

    /// The next change towards a membership of exactly these voters; `None` if no change is needed.
    /// Unwanted learners are removed first, then missing voters are added, then unwanted voters are
    /// removed, the leader last.
    pub fn next_change(&self, voters: &[NodeId], leader: NodeId) -> Option<MembershipChange> {
        let is_unwanted = |node: &&NodeId| !voters.contains(node);
        let drop_learner =
            self.learners.iter().find(is_unwanted).map(|&node| MembershipChange::Remove(node));
        let add = || {
            let missing = *voters.iter().filter(|node| !self.voters.contains(node)).min()?;
            Some(match self.learners.contains(&missing) {
                true => MembershipChange::Promote(missing),
                false => MembershipChange::AddLearner(missing),
            })
        };
        let remove = || {
            let unwanted = self.voters.iter().copied().filter(|node| is_unwanted(&node));
            unwanted.min_by_key(|&node| (node == leader, node)).map(MembershipChange::Remove)
        };
        drop_learner.or_else(add).or_else(remove)
    }
}

/// The memberships that the snapshot and the log contain, each with the index from which it is in
/// force. The first one is that of the snapshot, or the initial one. The last one is in force.
#[derive(Debug)]
pub struct Memberships {
    all: Vec<(Index, Membership)>,
    /// How many times the list has changed, so that observers can skip an unchanged list.
    pub version: u64,
}

impl Memberships {
    pub fn new(base: &SnapshotMeta) -> Memberships {
        Memberships { all: vec![(base.last.index, base.membership.clone())], version: 0 }
    }

    /// The membership in force.
    pub fn latest(&self) -> &(Index, Membership) {
        self.all.last().expect("the list always has a first membership")
    }

    /// The membership that was in force at `index`.
    pub fn at(&self, index: Index) -> &Membership {
        let in_force = self.all.iter().rev().find(|(from, _)| *from <= index);
        &in_force.unwrap_or(&self.all[0]).1
    }

    /// An entry was appended to the log. If it contains a membership, that is now in force.
    pub fn record(&mut self, entry: &Entry) {
        if let Payload::Membership(membership) = &entry.payload {
            self.all.push((entry.id.index, membership.clone()));
            self.version += 1;
        }
    }

    /// The entries starting at `from` were truncated.
    pub fn truncate(&mut self, from: Index) {
        self.all.retain(|(index, _)| *index < from);
        self.version += 1;
    }

    /// A new snapshot replaces the start of a log that ends at `last`.
    pub fn rebase(&mut self, base: &SnapshotMeta, last: Index) {
        let covered = base.last.index;
        self.all.retain(|(index, _)| *index > covered && *index <= last);
        self.all.insert(0, (covered, base.membership.clone()));
        self.version += 1;
    }
}

impl Raft {
    /// An administrator proposes a change. The result is the id of the entry with the new
    /// membership. The change is permanent when that entry is committed.
    pub(crate) fn on_change_membership(&mut self, id: u64, change: MembershipChange) {
        let result = self.change_membership(change);
        self.output.proposals.push((id, result));
    }

    /// Checks that a majority of the voters after a change has answered a heartbeat that was sent
    /// after `asked_at`. An earlier reply may come from a server that has stopped since. The first
    /// call starts these heartbeats, so the caller must ask again.
    pub(crate) fn confirm_voters(
        &mut self,
        change: MembershipChange,
        asked_at: Time,
        now: Time,
    ) -> Result<(), ProposeError> {
        if self.volatile.role != Role::Leader {
            return Err(ProposeError::NotLeader(self.volatile.leader));
        }
        self.may_change(change)?;
        let changed = self.membership().with(change)?;
        if changed.voters == self.membership().voters
            || bug!(in self.tuning, EarlierReplyCountsAsAlive)
        {
            return Ok(());
        }
        let round = self.leader.reads.round_since(asked_at, now);
        let has_answered = |node: NodeId| {
            node == self.config.me
                || self.leader.progress.get(&node).is_some_and(|it| it.round >= round)
        };
        if Quorum::of(&changed).reached(has_answered) {
            Ok(())
        } else {
            Err(ChangeError::TooFewReachable.into())
        }
    }

    fn change_membership(&mut self, change: MembershipChange) -> Result<EntryId, ProposeError> {
        if self.volatile.role != Role::Leader {
            return Err(ProposeError::NotLeader(self.volatile.leader));
        }
        self.may_change(change)?;
        let current = self.membership();
        let changed = current.with(change)?;
        let is_reachable = Quorum::of(&changed).reached(|node| self.is_active(node))
            || bug!(self, UnreachableVotersAccepted);
        if changed.voters != current.voters && !is_reachable {
            return Err(ChangeError::TooFewReachable.into());
        }
        self.propose(Payload::Membership(changed))
    }

    /// Whether this server may start an election: if it is a voter, or if its removal is not
    /// committed yet.
    ///
    /// A server that is being removed could have the only log that contains the removal. Then the
    /// others may be unable to win an election. Such a server does not count its own vote (thesis
    /// 4.2.2).
    ///
    /// The same can happen to a learner, if the others keep a promotion that a later leader has
    /// replaced in the learner's log. They need its vote, which it must refuse. So a learner
    /// campaigns too, but only after it has refused a candidate for its log.
    pub(crate) fn may_campaign(&self) -> bool {
        let me = self.config.me;
        let is_needed = self.candidate.outranks_a_candidate && !bug!(self, NeededLearnerKeepsStill);
        let may_in = |it: &Membership| it.voters.contains(&me) || (is_needed && it.contains(me));
        let memberships = &self.volatile.memberships;
        let (since, membership) = memberships.latest();
        let is_leaving =
            *since > self.volatile.commit_index && may_in(memberships.at(since.prev()));
        may_in(membership) || (is_leaving && !bug!(self, LeavingServerKeepsStill))
    }

    /// A candidate delays its next election for a rival that has a later log, and that it does not
    /// know as a voter. The rival gets no requests from this server, so it learns of each term too
    /// late. Without pre-votes, this server could always have voted for itself by then.
    pub(crate) fn wait_for_unknown_candidate(&mut self, from: NodeId, request: &RequestVote) {
        let is_rival = self.volatile.role == Role::Candidate && request.term == self.term();
        let is_ahead = request.last_log != self.last_log() && self.is_up_to_date(request.last_log);
        if is_rival && is_ahead && !self.membership().voters.contains(&from) {
            self.volatile.election_deadline = self.now + 2 * self.config.election_timeout.1;
        }
    }

    fn may_change(&self, change: MembershipChange) -> Result<(), ChangeError> {
        if !self.has_committed_in_term() && !bug!(self, ChangeBeforeTermCommit) {
            return Err(ChangeError::TermNotCommitted);
        }
        let (since, membership) = self.volatile.memberships.latest();
        if *since > self.volatile.commit_index && !bug!(self, ChangesOverlap) {
            return Err(ChangeError::InProgress);
        }
        let last = self.last_log().index;
        let timeout = self.config.election_timeout.0;
        let has_caught_up = |node: NodeId| {
            let progress = self.leader.progress.get(&node);
            progress.is_some_and(|progress| progress.has_caught_up(last, self.now, timeout))
        };
        match change {
            MembershipChange::Promote(node)
                if membership.learners.contains(&node)
                    && !has_caught_up(node)
                    && !bug!(self, LearnerPromotedEarly) =>
            {
                Err(ChangeError::Behind(node))
            }
            _ => Ok(()),
        }
    }

    /// Starts to replicate to new members. The leader also replicates to a removed member until the
    /// removal is committed, so that this member learns of its removal.
    pub(crate) fn track_members(&mut self) {
        let last = self.last_log().index;
        let now = self.now;
        let membership = self.membership().clone();
        for peer in membership.members().filter(|&node| node != self.config.me) {
            let progress = self.leader.progress.entry(peer);
            let progress = progress.or_insert_with(|| Progress::new(last, now));
            if !membership.learners.contains(&peer) {
                progress.catch_up = None;
            } else if progress.catch_up.is_none() {
                progress.catch_up = Some(CatchUpRound::first(last, now));
            }
        }
    }

    /// Whether the latest membership commits when the commit index rises from `before` to `index`.
    /// A learner that leads treats its first commit in the same way, and so hands over to a voter.
    pub(crate) fn commits_membership(&self, before: Index, index: Index) -> bool {
        let changed = self.volatile.memberships.latest().0;
        let is_voter = self.quorum().contains(self.config.me);
        let commits = (before < changed || !is_voter) && changed <= index;
        bug!(self, ChangeCommittedInPassing => return changed == index);
        commits
    }

    /// The latest membership is committed. The leader announces that to the removed members with
    /// one last heartbeat, and then forgets them. A leader that has removed itself steps down
    /// (thesis 4.2.2). Before that, this leader asks the voter with the highest match index to
    /// start an election.
    pub(crate) fn on_membership_committed(&mut self) {
        let membership = self.membership().clone();
        let peers = self.leader.progress.keys().copied();
        let removed: Vec<NodeId> = peers.filter(|&peer| !membership.contains(peer)).collect();
        for peer in removed {
            self.send_heartbeat(peer);
            self.leader.progress.remove(&peer);
            self.links.remove(&peer);
            self.ask_driver(Errand::Abandon(peer));
        }
        if membership.voters.contains(&self.config.me) {
            return;
        }
        self.broadcast_heartbeat();
        let by_log = |node: &&NodeId| (self.leader.match_index(**node), Reverse(**node));
        if let Some(&successor) = membership.voters.iter().max_by_key(by_log) {
            let request = TimeoutNow { term: self.term() };
            self.outbox.send_now(successor, Message::TimeoutNow(request));
        }
        self.become_follower(self.term(), None);
    }
}

#[cfg(test)]
#[path = "membership_tests.rs"]
mod tests;
