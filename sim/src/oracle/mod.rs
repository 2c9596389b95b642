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
pub use service_marks::ServiceMarks;

use crate::history::At;
use crate::plan::Plan;
use crate::system::SystemUnderTest;
use labrpc::sim::EventTime;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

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
    fn of(check: &CheckInfo, detail: String, stamp: EventTime) -> Violation {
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

/// Checks that the runner makes itself, besides the [`Invariant`]s.
pub const RUNNER_CHECKS: &[CheckInfo] = &[
    CheckInfo {
        id: "progress",
        property: "Liveness: while a majority of the servers is up and connected, they elect a \
                   leader and commit new commands",
        source: "§5.2, §5.4; Students' Guide to Raft",
        lesson: "A cluster that does nothing is safe but useless. Find the servers that could have \
                 won an election, and ask what stopped them: a timer that is reset too often, \
                 votes that are refused, or a follower that never accepts AppendEntries.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "agreement",
        property: "A command is committed on the servers where the test expects it, and nowhere \
                   without a majority",
        source: "§5.3",
        lesson: "A majority suffices to commit a command, and a minority never does. Check how the \
                 leader counts replicas, and whether it keeps retrying followers that do not \
                 answer.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "convergence",
        property: "After all faults have ended and all clients have stopped, the running members \
                   of each group reach the same state, and each shard reaches its owner in the \
                   latest configuration",
        source: "§5.3, §7",
        lesson: "A follower must catch up without new client commands: heartbeats and retries have \
                 to bring it up to date. Check what the leader does after a failed AppendEntries.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "message-count",
        property: "The servers send no more messages and bytes than the work requires",
        source: "the course's tests of RPC counts and bytes; the efficiency scenarios",
        lesson: "Sending every entry again and again hides bugs and does not scale. Check what \
                 triggers a message, and whether entries are sent again before the follower can \
                 answer.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "disk-size",
        property: "The log and the snapshots on disk are no larger than the state requires",
        source: "§7; the course's tests of log and snapshot size",
        lesson: "A snapshot replaces the log that led to the state. Delete the entries that the \
                 snapshot covers. Store in the snapshot only what clients can still ask for.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "linearizability",
        property: "Linearizability: every operation appears to take effect at one instant between \
                   its invocation and its response",
        source: "Herlihy and Wing, Linearizability; §8",
        lesson: "To its clients, the cluster looks like a single server. Start at the first \
                 response that fits no order of the operations: which server sent it, and what did \
                 that server know? Typical causes are stale reads and retries that are executed \
                 twice.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "availability",
        property: "A clerk retries an operation until its deadline, unless its session was evicted. \
                   Operations succeed where the plan expects that",
        source: "the course, parts 3A and 4B: a clerk keeps trying; §8",
        lesson: "A history in which every operation fails is linearizable, and useless. Find the \
                 last response to this client, and ask why the clerk did not try again: at \
                 another server, at another group, or with a new session.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "protocol",
        property: "A command of Redis or memcached becomes the one transaction that it stands for, \
                   and its reply states the result of this transaction",
        source: "the specifications of both protocols",
        lesson: "The other checks see only transactions. A connection that sends another \
                 transaction, or misreports a result, breaks their guarantees for its client.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "limits",
        property: "A store rejects keys, values and transactions that exceed their size limits, \
                   and transactions whose keys belong to several shards",
        source: "this program: the limits of keys, values and transactions",
        lesson: "Every entry must fit into a message, and a shard can move at any time without \
                 the others. Check the limits before the command enters the log, and for each key \
                 of a transaction.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "read-age",
        property: "The age that a stale read states is in the range that the plan expects",
        source: "this program: what a stale read promises",
        lesson: "A client uses the age to decide whether it can trust the value. A heartbeat \
                 proves that the state is current only after the server has applied the commit \
                 index in that heartbeat.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "complete-digest",
        property: "The digest of a service covers its whole state: if a byte of a snapshot changes \
                   or is appended, the service refuses the snapshot or computes another digest",
        source: "the runner: `state-digest` and `snapshot-matches-log` compare only digests",
        lesson: "Replicas can diverge unnoticed in a field that the digest leaves out. Find the \
                 field at this offset of the snapshot, and add it to the digest.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "configurations",
        property: "The configurations of the shard controller are numbered consecutively and never \
                   change. A single change leads from each configuration to the next. A join or \
                   leave balances the shards with as few moves as possible. No query returns an \
                   outdated configuration",
        source: "the course, part 4A",
        lesson: "All clients and groups use these configurations to find data, so every server \
                 must compute the same ones. A configuration may depend only on the log: not on \
                 the iteration order of a hash map, and not on the server that answers.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-ownership",
        property: "At most one group serves a shard, and stops only if a configuration takes the \
                   shard away. The next owner installs exactly what the old owner froze, client \
                   sessions included, and only once. The old owner deletes its frozen copy after \
                   that. Groups adopt configurations one by one, in order",
        source: "the course, part 4B",
        lesson: "A move transfers the data and the record of executed operations together. At each \
                 step, ask what happens if all servers crash now: does some group still have the \
                 shard?",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-storage",
        property: "A group stores only the shards it serves, shards it is receiving, and frozen \
                   copies that another group still needs. It deletes a copy soon after the other \
                   group has installed the shard",
        source: "the course, part 4B, challenge 1",
        lesson: "Shards keep moving, so old copies add up. The new owner must tell the old owner \
                 that it has installed the shard, and must repeat this message until the old owner \
                 confirms it, even after a crash.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "shard-available",
        property: "A group executes operations on every shard that it owns, even while it waits \
                   for other shards",
        source: "the course, part 4B, challenge 2: unaffected shards are served during a \
                 configuration change",
        lesson: "Decide for each shard whether an operation can be executed. One status for the \
                 whole group stops shards that the configuration change does not affect.",
        watches: &[],
        when: When::After,
        needs: Needs::Log,
    },
    CheckInfo {
        id: "checker-inconclusive",
        property: "The linearizability checker reaches a verdict for every history",
        source: "the runner: a history without a verdict does not count as passed",
        lesson: "This says nothing about the system. Too many concurrent operations have an \
                 unknown outcome: give clients longer deadlines, or use fewer clients.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "panic",
        property: "No server panics",
        source: "the assertions of the implementation",
        lesson: "A failed assertion is an invariant that the code states itself. Read the \
                 assertion first, then search the trace for the event that broke it.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "budget-exceeded",
        property: "A run ends within its budget of events, bytes and virtual time",
        source: "the limits of the runner",
        lesson: "Look at the end of the trace for what repeats: a storm of retries, or a loop \
                 without progress.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
    CheckInfo {
        id: "recovery-refused",
        property: "A server starts from any state that a crash can leave on its disk",
        source: "Figure 2, persistent state",
        lesson: "A power failure can leave a torn write at the end of a file. Truncate a torn \
                 tail, and refuse to start only if earlier data is damaged.",
        watches: &[],
        when: When::After,
        needs: Needs::Nothing,
    },
];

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
