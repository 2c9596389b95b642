//! Deliberately wrong versions of the core's rules. Only `bug!` lines call these functions.

use crate::raft::core::Raft;
use crate::raft::extensions::reads::ReadOrigin;
use crate::raft::message::AppendOutcome;
use crate::raft::progress::Progress;
use crate::raft::types::{EntryId, HardState, Index, Membership, Role, SnapshotMeta};
use crate::raft::writes::Writes;
use labrpc::NodeId;
use std::collections::BTreeMap;

/// `VoteIndexBeforeTerm`: the longer log wins, even if it ends in an older term.
pub(crate) fn compare_index_first(candidate: EntryId, own: EntryId) -> bool {
    (candidate.index, candidate.term) >= (own.index, own.term)
}

/// `VoteRejectsIfEitherGreater`: a shorter log loses, even if it ends in a later term.
pub(crate) fn compare_separately(candidate: EntryId, own: EntryId) -> bool {
    candidate.term >= own.term && candidate.index >= own.index
}

/// `ElectionQuorumEven`: exactly half of the votes is enough.
pub(crate) fn has_half_of_the_votes(raft: &Raft) -> bool {
    let votes = raft.quorum().count(|node| raft.candidate.votes_received.contains(&node));
    2 * votes >= raft.membership().voters.len()
}

/// `LeaderStateNotReset`: carries `matchIndex` over from the last time this server was leader.
pub(crate) fn keep_old_match_indexes(raft: &mut Raft, fresh: BTreeMap<NodeId, Progress>) {
    for (peer, old) in std::mem::replace(&mut raft.leader.progress, fresh) {
        raft.on_accepted(peer, old.match_index);
    }
}

/// `MatchGuessOnElection`: acts as if every follower had acknowledged the whole log.
pub(crate) fn assume_logs_match(raft: &mut Raft, last: Index) {
    for peer in raft.peers() {
        raft.on_accepted(peer, last);
    }
}

/// `BacktrackStuck`: if the terms conflict, reports the end of the log instead of the conflict.
pub(crate) fn report_last_index(rejection: AppendOutcome, last: Index) -> AppendOutcome {
    match rejection {
        AppendOutcome::Rejected { conflict_term: Some(_), .. } => {
            AppendOutcome::Rejected { prev: last, conflict: last, conflict_term: None }
        }
        other => other,
    }
}

/// `SnapshotBeforeTerm`: a write that contains a snapshot leaves the new term for the next write.
pub(crate) fn delay_term(writes: &Writes, current: HardState) -> HardState {
    if writes.snapshot.is_some() { writes.hard_state } else { current }
}

/// `OlderLocalSnapshotWins`: stores an outdated snapshot under the id of the installed one.
pub(crate) fn accept_older_snapshot(raft: &Raft, index: Index) -> Option<EntryId> {
    let installed = raft.persistent.snapshot.last;
    if index > installed.index { raft.persistent.log.id_at(index) } else { Some(installed) }
}

/// `MembershipNotInSnapshot`: a new snapshot reuses the membership of the previous one.
pub(crate) fn previous_membership(raft: &Raft) -> Membership {
    raft.persistent.snapshot.membership.clone()
}

/// `InstallKeepsMembership`: ignores the membership in the leader's snapshot.
pub(crate) fn keep_own_membership(raft: &Raft, meta: SnapshotMeta) -> SnapshotMeta {
    SnapshotMeta { membership: raft.membership().clone(), ..meta }
}

/// `FollowerIndexUnconfirmed`: a leader answers without confirming that it is still the leader.
pub(crate) fn grant_unconfirmed(raft: &mut Raft, follower: ReadOrigin) {
    if raft.volatile.role == Role::Leader {
        raft.grant_read(follower, raft.volatile.commit_index);
    }
}
