//! The invariants of one Raft group, each in its own file.

mod acked_entry_retained;
mod acked_survives;
mod apply_order;
mod check_quorum;
mod commit_quorum;
mod committed_immutable;
#[cfg(test)]
mod dialect_tests;
mod disruptive_server;
mod election_safety;
mod election_timeout;
mod index_order;
mod leader_append_only;
mod leader_completeness;
mod learner_caught_up;
mod log_well_formed;
pub(crate) mod membership_change;
mod message_immutable;
mod monotonic;
mod persist_before_send;
mod read_index;
mod recovery;
mod replication_match;
mod resources;
mod retry_storm;
mod snapshot_matches_log;
pub(crate) mod stalemate;
mod state_digest;
mod term_catch_up;
mod transfer_ends;
mod unique_entry;
mod vote_once;
mod vote_refusal;

use crate::ghost::{Fact, GhostState, GroupLoad, Invariant};
use crate::marks::MarkCounts;
use labrpc::sim::EventTime;
use sim_model::checks::{CheckInfo, FactKind, Needs, Violation, When};
use sim_model::plan::Plan;
use sim_model::system::SystemUnderTest;
use std::sync::Arc;

/// Defines [`Invariants`] from the module, the type and the first value of each invariant.
macro_rules! invariants {
    ($plan:ident, $is_operation:ident; $($module:ident: $type:ident = $new:expr,)+) => {
        /// The invariants that the plan does not disable.
        pub(crate) struct Invariants {
            $($module: Option<$module::$type>,)+
        }

        impl Invariants {
            pub fn new($plan: &Plan, $is_operation: retry_storm::IsOperation) -> Invariants {
                $(use $module::$type;)+
                $(let $module = Some($new).filter(|_| !$plan.disables($module::INFO.id));)+
                Invariants { $($module,)+ }
            }

            pub fn infos(&self) -> Vec<&'static CheckInfo> {
                [$(self.$module.as_ref().map(Invariant::info),)+].into_iter().flatten().collect()
            }

            fn all(&mut self) -> impl Iterator<Item = &mut dyn Invariant> {
                let all = [$(self.$module.as_mut().map(|it| it as &mut dyn Invariant),)+];
                all.into_iter().flatten()
            }

            /// Shows a fact to the invariants that watch its kind. The compiler selects them.
            #[inline(always)]
            fn check<const KIND: usize, const AFTER: bool>(
                &mut self,
                known: &GhostState,
                fact: &Fact<'_>,
            ) -> Result<(), Breach> {
                $(if const { watches(&$module::INFO, KIND, AFTER) }
                    && let Some(it) = &mut self.$module
                    && let Err(detail) =
                        if AFTER { it.after(known, fact) } else { it.before(known, fact) }
                {
                    return Err(breach(it, detail, known, fact));
                })+
                Ok(())
            }
        }
    };
}

invariants! { plan, is_operation;
    election_safety: ElectionSafety = ElectionSafety::default(),
    vote_once: VoteOnce = VoteOnce::default(),
    monotonic: Monotonic = Monotonic,
    term_catch_up: TermCatchUp = TermCatchUp::default(),
    persist_before_send: PersistBeforeSend = PersistBeforeSend::default(),
    index_order: IndexOrder = IndexOrder,
    log_well_formed: LogWellFormed = LogWellFormed,
    unique_entry: UniqueEntry = UniqueEntry::default(),
    leader_append_only: LeaderAppendOnly = LeaderAppendOnly,
    acked_entry_retained: FollowerAckRetained = FollowerAckRetained::default(),
    replication_match: ReplicationMatch = ReplicationMatch,
    commit_quorum: CommitQuorum = CommitQuorum,
    membership_change: MembershipChange = MembershipChange,
    committed_immutable: CommittedImmutable = CommittedImmutable,
    leader_completeness: LeaderCompleteness = LeaderCompleteness,
    apply_order: ApplyOrder = ApplyOrder,
    snapshot_matches_log: SnapshotMatchesLog = SnapshotMatchesLog,
    state_digest: StateDigest = StateDigest,
    recovery: Recovery = Recovery::default(),
    acked_survives: ClientAckCommitted = ClientAckCommitted,
    read_index: ReadIndex = ReadIndex,
    message_immutable: MessageImmutable = MessageImmutable,
    resources: ResourceBounds = ResourceBounds::new(plan),
    retry_storm: RetryStorm = RetryStorm::new(is_operation),
    transfer_ends: TransferEnds = TransferEnds::new(plan),
    check_quorum: CheckQuorum = CheckQuorum::new(plan),
    disruptive_server: DisruptiveServer = DisruptiveServer::new(plan),
    election_timeout: ElectionTimeout = ElectionTimeout::new(plan),
    vote_refusal: RefusedVotes = RefusedVotes::new(plan),
    learner_caught_up: LearnerCaughtUp = LearnerCaughtUp::new(plan),
}

/// A violation that fits into a register.
type Breach = Box<Violation>;

#[cold]
#[inline(never)]
fn breach(check: &dyn Invariant, detail: String, known: &GhostState, fact: &Fact<'_>) -> Breach {
    let found = Violation::of(check.info(), detail, known.stamp);
    Box::new(found.with_lesson(check.lesson(known, fact)))
}

/// Whether a check looks at this kind of fact, before or after the ghost state changes.
const fn watches(check: &CheckInfo, kind: usize, after: bool) -> bool {
    let mut at = 0;
    while at < check.watches.len() && check.watches[at] as usize != kind {
        at += 1;
    }
    at < check.watches.len() && matches!(check.when, When::After) == after
}

/// The ghost state of one group, and the invariants that check it.
pub struct Oracle {
    /// The state of the group, as facts have shown it.
    pub known: GhostState,
    /// How many times the run reached each coverage mark.
    pub marks: MarkCounts,
    invariants: Invariants,
}

impl Oracle {
    /// Creates the oracle of one group for a run of `system`. `group` is the number of the group,
    /// from 1.
    pub fn new(plan: &Plan, group: u32, system: &Arc<dyn SystemUnderTest>) -> Oracle {
        let options = system.options();
        let service = system.clone();
        let is_operation = move |command: &[u8]| {
            (service.as_kv()?.decode_calls(group, command).len() == 1).then_some(())
        };
        let mut invariants =
            Invariants::new(plan, Box::new(move |command| is_operation(command).is_some()));
        if let Some(elections) = &mut invariants.election_safety {
            elections.are_votes_hidden = !options.reads_disks;
        }
        let voters = plan.voter_ids(group).into_iter().collect();
        let mut known = GhostState::with_voters(plan.group_servers(group)[0], plan.servers, voters);
        known.dialect = options.dialect;
        known.own_state = options.capabilities.own_state;
        Oracle { known, marks: MarkCounts::new(plan.server_count()), invariants }
    }

    /// Checks a fact and adds the fact to the ghost state. Returns the first violation.
    #[inline(always)]
    pub fn learn(&mut self, stamp: EventTime, fact: &Fact<'_>) -> Option<Violation> {
        self.known.stamp = stamp;
        self.learn_any(fact).err().map(|violation| *violation)
    }

    /// Each kind has its own copy of the path, without the branches for other kinds.
    fn learn_any(&mut self, fact: &Fact<'_>) -> Result<(), Breach> {
        macro_rules! by_kind {
            ($($kind:ident)+) => {
                match fact.kind() {
                    $(FactKind::$kind => self.learn_kind::<{ FactKind::$kind as usize }>(fact),)+
                }
            };
        }
        by_kind! {
            RecoveredEvent TermEvent RoleEvent AppendedEvent TruncatedEvent ProgressEvent
            CommittedEvent SnapshotEvent IgnoredEvent OtherEvent DurableHardState DurableEntry
            DurableTruncation DurableSnapshot VoteMessage LeaderMessage OtherMessage OpaqueMessage
            Delivered Idle Applied Restored State Acked Read Booting AnsweredAsLeader Crashed
            DataLost TimersDisturbed
        }
    }

    #[inline]
    fn learn_kind<const KIND: usize>(&mut self, fact: &Fact<'_>) -> Result<(), Breach> {
        self.invariants.check::<KIND, false>(&self.known, fact)?;
        self.marks.before(&self.known, fact);
        self.known.learn(fact);
        self.invariants.check::<KIND, true>(&self.known, fact)
    }

    /// Checks the whole run at its end.
    pub fn at_end(&mut self, stamp: EventTime, load: &GroupLoad) -> Option<Violation> {
        let seconds = stamp.at.nanos() as f64 / 1e9;
        let violation = |invariant: &mut dyn Invariant| {
            let detail = invariant.at_end(&self.known, seconds, load).err()?;
            Some(Violation::of(invariant.info(), detail, stamp))
        };
        self.invariants.all().find_map(violation)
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
        let checks = self.invariants.infos().into_iter();
        checks.filter(|check| is_missing(check.needs)).map(|check| check.id).collect()
    }
}

/// A violation of `recovery`: a server could not read its disk after a power failure.
pub fn recovery_violation(detail: String, stamp: EventTime) -> Violation {
    Violation::of(&recovery::INFO, detail, stamp)
}
