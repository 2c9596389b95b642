//! The invariants of one Raft group, each in its own file.

mod acked_entry_retained;
mod acked_survives;
mod apply_order;
mod check_quorum;
mod commit_quorum;
mod committed_immutable;
mod disruptive_server;
mod election_safety;
mod index_order;
mod leader_append_only;
mod leader_completeness;
mod learner_caught_up;
mod log_well_formed;
mod membership_change;
mod message_immutable;
mod monotonic;
mod persist_before_send;
mod read_index;
mod recovery;
mod replication_match;
mod resources;
mod retry_storm;
mod snapshot_matches_log;
mod state_digest;
mod term_catch_up;
mod transfer_ends;
mod unique_entry;
mod vote_once;

use crate::ghost::{Fact, GhostState, GroupLoad, Invariant};
use crate::marks::MarkCounts;
use labrpc::sim::EventTime;
use sim_model::checks::{FactKind, Needs, Violation, When};
use sim_model::plan::Plan;
use sim_model::system::SystemUnderTest;
use std::sync::Arc;

/// The invariants that the plan does not disable.
pub(crate) fn invariants(
    plan: &Plan,
    is_operation: retry_storm::IsOperation,
) -> Vec<Box<dyn Invariant>> {
    let all: Vec<Box<dyn Invariant>> = vec![
        Box::new(election_safety::ElectionSafety::default()),
        Box::new(vote_once::VoteOnce::default()),
        Box::new(monotonic::Monotonic),
        Box::new(term_catch_up::TermCatchUp::default()),
        Box::new(persist_before_send::PersistBeforeSend::default()),
        Box::new(index_order::IndexOrder),
        Box::new(log_well_formed::LogWellFormed),
        Box::new(unique_entry::UniqueEntry::default()),
        Box::new(leader_append_only::LeaderAppendOnly),
        Box::new(acked_entry_retained::FollowerAckRetained::default()),
        Box::new(replication_match::ReplicationMatch),
        Box::new(commit_quorum::CommitQuorum),
        Box::new(membership_change::MembershipChange),
        Box::new(committed_immutable::CommittedImmutable),
        Box::new(leader_completeness::LeaderCompleteness),
        Box::new(apply_order::ApplyOrder),
        Box::new(snapshot_matches_log::SnapshotMatchesLog),
        Box::new(state_digest::StateDigest),
        Box::new(recovery::Recovery::default()),
        Box::new(acked_survives::ClientAckCommitted),
        Box::new(read_index::ReadIndex),
        Box::new(message_immutable::MessageImmutable),
        Box::new(resources::ResourceBounds::new(plan)),
        Box::new(retry_storm::RetryStorm::new(is_operation)),
        Box::new(transfer_ends::TransferEnds::new(plan)),
        Box::new(check_quorum::CheckQuorum::new(plan)),
        Box::new(disruptive_server::DisruptiveServer::new(plan)),
        Box::new(learner_caught_up::LearnerCaughtUp::new(plan)),
    ];
    all.into_iter()
        .filter(|invariant| !plan.disabled_checks.iter().any(|id| id == invariant.info().id))
        .collect()
}

/// The ghost state of one group, and the invariants that check it.
#[doc(hidden)]
pub struct Oracle {
    /// The state of the group, as facts have shown it.
    pub known: GhostState,
    /// How many times the run reached each coverage mark.
    pub marks: MarkCounts,
    invariants: Vec<Box<dyn Invariant>>,
    /// For each kind of fact: the invariants that look at it before and after the ghost state
    /// changes.
    before: [Vec<usize>; FactKind::COUNT],
    after: [Vec<usize>; FactKind::COUNT],
}

impl Oracle {
    /// Creates the oracle of one group for a run of `system`. `group` is the number of the group,
    /// from 1.
    pub fn new(plan: &Plan, group: u32, system: &Arc<dyn SystemUnderTest>) -> Oracle {
        let service = system.clone();
        let is_operation =
            move |command: &[u8]| service.as_kv()?.decode_command(group, command).map(drop);
        let invariants = invariants(plan, Box::new(move |command| is_operation(command).is_some()));
        let (mut before, mut after): (
            [Vec<usize>; FactKind::COUNT],
            [Vec<usize>; FactKind::COUNT],
        ) = Default::default();
        for (at, invariant) in invariants.iter().enumerate() {
            for kind in invariant.info().watches {
                match invariant.info().when {
                    When::Before => before[*kind as usize].push(at),
                    When::After => after[*kind as usize].push(at),
                }
            }
        }
        let voters = plan.voter_ids(group).into_iter().collect();
        let mut known = GhostState::with_voters(plan.group_servers(group)[0], plan.servers, voters);
        known.own_state = system.capabilities().own_state;
        Oracle { known, marks: MarkCounts::new(plan.server_count()), invariants, before, after }
    }

    /// Checks a fact and adds the fact to the ghost state. Returns the first violation.
    pub fn learn(&mut self, stamp: EventTime, fact: &Fact<'_>) -> Option<Violation> {
        self.known.stamp = stamp;
        let kind = fact.kind() as usize;
        for &at in &self.before[kind] {
            if let Err(detail) = self.invariants[at].before(&self.known, fact) {
                return Some(Violation::of(self.invariants[at].info(), detail, stamp));
            }
        }
        self.marks.before(&self.known, fact);
        self.known.learn(fact);
        for &at in &self.after[kind] {
            if let Err(detail) = self.invariants[at].after(&self.known, fact) {
                return Some(Violation::of(self.invariants[at].info(), detail, stamp));
            }
        }
        None
    }

    /// Checks the whole run at its end.
    pub fn at_end(&mut self, stamp: EventTime, load: &GroupLoad) -> Option<Violation> {
        let seconds = stamp.at.nanos() as f64 / 1e9;
        let violation = |invariant: &mut Box<dyn Invariant>| {
            let detail = invariant.at_end(&self.known, seconds, load).err()?;
            Some(Violation::of(invariant.info(), detail, stamp))
        };
        self.invariants.iter_mut().find_map(violation)
    }

    /// The names of checks that the implementation does not report enough for.
    pub fn not_checked(&self, decodes_messages: bool) -> Vec<&'static str> {
        let is_missing = |needs| match needs {
            Needs::Nothing => false,
            Needs::Events => !self.known.emits,
            Needs::Wire => !decodes_messages,
            Needs::EventsAndWire => !self.known.emits || !decodes_messages,
            // `Oracles` reports these checks, for all groups together.
            Needs::Log => false,
        };
        let checks = self.invariants.iter().map(|invariant| invariant.info());
        checks.filter(|check| is_missing(check.needs)).map(|check| check.id).collect()
    }
}

/// A violation of `recovery`: a server could not read its disk after a power failure.
#[doc(hidden)]
pub fn recovery_violation(detail: String, stamp: EventTime) -> Violation {
    Violation::of(&recovery::INFO, detail, stamp)
}
