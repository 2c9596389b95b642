//! The oracle: checks the safety properties of Raft and its services at every event of a run.
//!
//! Each invariant has its own file, with the property, its source, and a lesson for a student whose
//! code violates the property. An invariant looks at a [`Fact`] either *before* the [`GhostState`]
//! includes the fact, to compare the two, or *after*.
//!
//! The oracle trusts no server. It compares what a server reports with the server's disk and with
//! the other servers. If an implementation does not report enough for a check, reports list the
//! check as *not checked*.

mod acked_entry_retained;
mod acked_survives;
mod apply_order;
mod check_quorum;
mod commit_quorum;
mod committed_immutable;
mod disruptive_server;
mod election_safety;
mod expiry;
mod fact;
mod ghost_state;
mod groups;
mod index_order;
mod leader_append_only;
mod leader_completeness;
mod learner_caught_up;
mod log;
mod log_well_formed;
mod mark_set;
mod marks;
mod membership_change;
mod membership_history;
mod message_immutable;
mod monotonic;
mod persist_before_send;
mod read_index;
mod recovery;
mod reference_changes;
mod reference_map;
mod reference_operations;
mod reference_store;
mod replication_match;
mod reply_matches_log;
mod resources;
mod retry_storm;
pub mod ring;
mod runner_checks;
mod service_marks;
mod snapshot_matches_log;
mod stale_read;
mod state_digest;
mod storage_bounds;
mod term_catch_up;
mod transfer_ends;
mod unique_entry;
mod vote_once;
mod watch;

#[cfg(test)]
mod testing;

pub use expiry::ExpiringKey;
pub use fact::{Fact, FactKind};
pub use ghost_state::{Committed, Durable, GhostServer, GhostState, Memory, ServiceSnapshot};
pub use ghost_state::{INITIAL_STATE_DIGEST, extend_state_digest};
pub use groups::{GroupIndex, GroupLoad, Oracles};
pub use log::{EntryDigest, LogView, hash_of_command, hash_of_payload};
pub(crate) use mark_set::MarkSet;
pub use marks::{MARKS, Mark, MarkCounts};
pub use membership_history::Configuration;
pub use runner_checks::RUNNER_CHECKS;
pub use service_marks::ServiceMarks;

use crate::history::At;
use crate::plan::Plan;
use crate::system::SystemUnderTest;
use labrpc::sim::EventTime;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[doc(hidden)]
pub use crate::compat::api::items::oracle::*;

/// Describes a check: what it checks and why.
#[derive(Debug)]
pub struct CheckInfo {
    /// The name in reports, in plans and on the command line.
    pub id: &'static str,
    /// The property, if possible in the words of the paper.
    pub property: &'static str,
    /// Where the property is stated: in the paper, the thesis, the course, or this program.
    pub source: &'static str,
    /// What a student should learn from a violation, and where to look first.
    pub lesson: &'static str,
    /// The kinds of facts that the invariant looks at. Empty for the checks of the runner.
    pub watches: &'static [FactKind],
    /// Whether the invariant looks at a fact before or after the ghost state includes the fact.
    pub when: When,
    /// What the implementation must provide for this check.
    pub needs: Needs,
}

impl CheckInfo {
    /// A check that a [black box](crate::system::black_box) makes itself.
    pub const fn external(
        id: &'static str,
        property: &'static str,
        source: &'static str,
        lesson: &'static str,
    ) -> CheckInfo {
        let (when, needs) = (When::After, Needs::Nothing);
        CheckInfo { id, property, source, lesson, watches: &[], when, needs }
    }
}

/// When an invariant looks at a fact.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum When {
    /// Before the ghost state includes the fact, to compare it with the old state.
    Before,
    /// After the ghost state includes the fact.
    After,
}

/// What an implementation must provide for a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Needs {
    /// Only what every implementation provides.
    Nothing,
    /// The servers emit [`labrpc::Event`]s.
    Events,
    /// The implementation decodes its messages for the runner.
    Wire,
    /// Both events and decoded messages.
    EventsAndWire,
    /// A key/value service decodes the entries of its log for the runner.
    Log,
}

/// `Err` describes the violation.
pub type CheckResult = Result<(), String>;

/// A property that must hold at every event.
pub trait Invariant: Send {
    /// Describes the check.
    fn info(&self) -> &'static CheckInfo;

    /// Checks a fact before `known` includes it.
    fn before(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let _ = (known, fact);
        Ok(())
    }

    /// Checks a fact after `known` includes it.
    fn after(&mut self, known: &GhostState, fact: &Fact<'_>) -> CheckResult {
        let _ = (known, fact);
        Ok(())
    }

    /// Checks the whole run at its end. `seconds` is its length in virtual time.
    fn at_end(&mut self, known: &GhostState, seconds: f64, load: &GroupLoad) -> CheckResult {
        let _ = (known, seconds, load);
        Ok(())
    }
}

/// A violated property, as a run reports it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the check.
    pub check: String,
    /// The property that does not hold.
    pub property: String,
    /// Where the property is stated.
    pub source: String,
    /// What to learn from the violation.
    pub lesson: String,
    /// What happened in this run.
    pub detail: String,
    /// The number of the event at which the violation was detected.
    pub event: u64,
    /// The virtual time of that event, in nanoseconds.
    pub at: u64,
}

impl Violation {
    pub(crate) fn of(check: &CheckInfo, detail: String, stamp: EventTime) -> Violation {
        Violation {
            check: check.id.into(),
            property: check.property.into(),
            source: check.source.into(),
            lesson: check.lesson.into(),
            detail,
            event: stamp.nth,
            at: stamp.at.nanos(),
        }
    }
}

/// The invariants that the plan does not disable.
fn invariants(plan: &Plan, is_operation: retry_storm::IsOperation) -> Vec<Box<dyn Invariant>> {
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

/// Checks that compare the logs of all groups.
static CROSS_GROUP_CHECKS: [&CheckInfo; 4] =
    [&reply_matches_log::INFO, &stale_read::INFO, &expiry::INFO, &watch::INFO];

/// All checks: the invariants, the checks across groups, and those of the runner.
pub fn all_checks() -> Vec<&'static CheckInfo> {
    let plan = Plan::default();
    let invariants = invariants(&plan, Box::new(|_| false));
    invariants
        .iter()
        .map(|invariant| invariant.info())
        .chain(CROSS_GROUP_CHECKS)
        .chain(RUNNER_CHECKS)
        .chain(ring::RING_CHECKS)
        .collect()
}

/// Checks that end a run. They cannot be disabled, because the run cannot continue.
pub const ALWAYS_ENABLED: [&str; 3] = ["panic", "not-written", "budget-exceeded"];

/// The check with this name, among those that the runner reports.
///
/// # Panics
/// If there is none.
pub fn runner_check(id: &str) -> &'static CheckInfo {
    let mut checks = RUNNER_CHECKS.iter().chain(CROSS_GROUP_CHECKS).chain(ring::RING_CHECKS);
    checks.find(|check| check.id == id).expect("the name is a literal in the runner")
}

/// The ghost state of one group, and the invariants that check it.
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
pub fn recovery_violation(detail: String, stamp: EventTime) -> Violation {
    Violation::of(&recovery::INFO, detail, stamp)
}

/// A violation of one of the runner's checks.
///
/// # Panics
/// If the runner has no check with this name.
pub fn runner_violation(check: &str, detail: String, stamp: EventTime) -> Violation {
    Violation::of(runner_check(check), detail, stamp)
}

/// An event of the simulator as an event of a history.
pub(crate) fn event_at(stamp: EventTime) -> At {
    At { nth: stamp.nth, nanos: stamp.at.nanos() }
}
