//! The names that methods, constants and variants have in release 220e376, and the methods that
//! take the released [`Call`].

// Constants and functions stand in for renamed variants.
#![allow(non_snake_case, non_upper_case_globals)]

use crate::shard::{ConfigHistory, Ownership};
use crate::{
    Configuration, Fact, FactKind, GhostServer, GhostState, GroupIndex, LogView, Mark, Oracles,
    ServiceMarks, Violation,
};
use history::Call;
use labrpc::sim::{EventTime, NodeSet, View};
use labrpc::{Event, Index, Members, NodeId, ShardChange, Term, Time};
use sim_model::system::controller::{ControllerRequest, ObservedConfig};
use sim_model::system::kv::{ClerkReply, LogPosition, LoggedOperation};

#[doc(hidden)]
impl Configuration {
    #[deprecated(note = "use `count_voters`")]
    pub fn count(&self, of: NodeSet) -> usize {
        self.count_voters(of)
    }

    #[deprecated(note = "use `has_majority`")]
    pub fn decides(&self, of: NodeSet) -> bool {
        self.has_majority(of)
    }
}

#[doc(hidden)]
impl Fact<'_> {
    #[deprecated(note = "use `kind`")]
    pub fn sort(&self) -> FactKind {
        self.kind()
    }
}

#[doc(hidden)]
impl GroupIndex {
    #[deprecated(note = "use `log_position`")]
    pub fn place(self, index: Index) -> LogPosition {
        self.log_position(index)
    }

    #[deprecated(note = "use `to_word`")]
    pub fn word(self) -> u64 {
        self.to_word()
    }

    #[deprecated(note = "use `from_word`")]
    pub fn of_word(word: u64) -> GroupIndex {
        Self::from_word(word)
    }
}

#[doc(hidden)]
impl GhostState {
    #[deprecated(note = "use `reported_state_digest`")]
    pub fn state(&self, index: Index) -> Option<u64> {
        self.reported_state_digest(index)
    }

    #[deprecated(note = "use `configuration`")]
    pub fn electorate(&self) -> &Configuration {
        self.configuration()
    }

    #[deprecated(note = "use `configuration_of`")]
    pub fn electorate_of(&self, node: NodeId) -> Configuration {
        self.configuration_of(node)
    }

    #[deprecated(note = "use `server_ids`")]
    pub fn all(&self) -> NodeSet {
        self.server_ids()
    }

    #[deprecated(note = "use `commit_index`")]
    pub fn commit(&self) -> Index {
        self.commit_index()
    }

    #[deprecated(note = "use `commit_before_term`")]
    pub fn committed_before(&self, term: Term) -> Index {
        self.commit_before_term(term)
    }

    #[deprecated(note = "use `committed_state_digest`")]
    pub fn committed_digest(&self, index: Index) -> Option<u64> {
        self.committed_state_digest(index)
    }

    #[deprecated(note = "use `servers_where`")]
    pub fn who(&self, is: impl Fn(&GhostServer) -> bool) -> NodeSet {
        self.servers_where(is)
    }
}

#[doc(hidden)]
impl LogView {
    #[deprecated(note = "use `contains`")]
    pub fn has(&self, index: Index, term: Term, hash: u64) -> bool {
        self.contains(index, term, hash)
    }

    #[deprecated(note = "use `configurations`")]
    pub fn memberships(&self) -> &[(Index, Members)] {
        self.configurations()
    }

    #[deprecated(note = "use `configuration_entry`")]
    pub fn membership_at(&self, index: Index) -> Option<&Members> {
        self.configuration_entry(index)
    }

    #[deprecated(note = "use `truncate_from`")]
    pub fn cut(&mut self, from: Index) {
        self.truncate_from(from);
    }

    #[deprecated(note = "use `install_snapshot`")]
    pub fn cover(&mut self, index: Index, term: Term, chain: Option<u64>) {
        self.install_snapshot(index, term, chain);
    }
}

#[doc(hidden)]
impl Mark {
    #[deprecated(note = "use `VoteRefusedLogBehind`")]
    pub const VoteRefusedByLog: Self = Self::VoteRefusedLogBehind;
    #[deprecated(note = "use `VoteRefusedAlreadyVoted`")]
    pub const VoteRefusedVoted: Self = Self::VoteRefusedAlreadyVoted;
    #[deprecated(note = "use `VoteRequestIgnored`")]
    pub const RequestIgnored: Self = Self::VoteRequestIgnored;
    #[deprecated(note = "use `LeaderReelected`")]
    pub const LeaderStayed: Self = Self::LeaderReelected;
    #[deprecated(note = "use `OldTermCommittedIndirectly`")]
    pub const CommittedOldWithNew: Self = Self::OldTermCommittedIndirectly;
    #[deprecated(note = "use `AppendRefused`")]
    pub const RefusedAppend: Self = Self::AppendRefused;
    #[deprecated(note = "use `NextIndexSkippedBack`")]
    pub const SteppedBackATerm: Self = Self::NextIndexSkippedBack;
    #[deprecated(note = "use `AppendBeforeSnapshot`")]
    pub const AppendBelowBase: Self = Self::AppendBeforeSnapshot;
    #[deprecated(note = "use `DuplicateDelivered`")]
    pub const CopyDelivered: Self = Self::DuplicateDelivered;
    #[deprecated(note = "use `UnsyncedEntriesLost`")]
    pub const TornTail: Self = Self::UnsyncedEntriesLost;
    #[deprecated(note = "use `CommittedByBareMajority`")]
    pub const CommittedAlone: Self = Self::CommittedByBareMajority;
    #[deprecated(note = "use `TransferStarted`")]
    pub const Transferred: Self = Self::TransferStarted;
    #[deprecated(note = "use `ApplyBurst`")]
    pub const AppliedAtOnce: Self = Self::ApplyBurst;
    #[deprecated(note = "use `LeaderRemovedItself`")]
    pub const LeaderTookItselfOut: Self = Self::LeaderRemovedItself;
    #[deprecated(note = "use `ConfigChangeTruncated`")]
    pub const ChangeCutOff: Self = Self::ConfigChangeTruncated;
    #[deprecated(note = "use `RemovedServerElected`")]
    pub const LeavingServerElected: Self = Self::RemovedServerElected;
    #[deprecated(note = "use `OperationDuplicated`")]
    pub const OperationAgain: Self = Self::OperationDuplicated;
    #[deprecated(note = "use `ShardReturned`")]
    pub const ShardCameBack: Self = Self::ShardReturned;
    #[deprecated(note = "use `ShardMovedAgain`")]
    pub const ShardWentOn: Self = Self::ShardMovedAgain;
    #[deprecated(note = "use `ShardUnassigned`")]
    pub const ShardOfNobody: Self = Self::ShardUnassigned;
    #[deprecated(note = "use `GroupLagged`")]
    pub const GroupFarBehind: Self = Self::GroupLagged;
}

#[doc(hidden)]
impl Oracles {
    #[deprecated(note = "use `ghost_state_of_group`")]
    pub fn known(&self, group: GroupIndex) -> &GhostState {
        self.ghost_state_of_group(group)
    }

    #[deprecated(note = "use `ghost_state_of_server`")]
    pub fn known_of(&self, node: NodeId) -> &GhostState {
        self.ghost_state_of_server(node)
    }

    #[deprecated(note = "use `shard_changed`")]
    pub fn moves(
        &mut self,
        group: GroupIndex,
        index: Index,
        shard_and_config: (u32, u64),
        change: &ShardChange,
    ) {
        self.shard_changed(group, index, shard_and_config, change);
    }

    #[deprecated(note = "use `snapshot_persisted`")]
    pub fn holds(
        &mut self,
        stamp: EventTime,
        server: (GroupIndex, NodeId),
        index: Index,
        sizes: [u64; 2],
    ) -> Option<Violation> {
        self.snapshot_persisted(stamp, server, index, sizes)
    }

    #[deprecated(note = "use `operation_refused`")]
    pub fn refuses(
        &self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        call: &Call,
    ) -> Option<Violation> {
        self.operation_refused(stamp, group, index, call)
    }

    #[deprecated(note = "use `is_fully_connected`")]
    pub fn can_all_talk(&self, view: &View<'_>) -> bool {
        self.is_fully_connected(view)
    }
}

#[doc(hidden)]
impl ServiceMarks {
    #[deprecated(note = "use `operation_duplicated`")]
    pub fn is_there_again(&mut self) {
        self.operation_duplicated();
    }

    #[deprecated(note = "use `outcome_unknown`")]
    pub fn gives_up(&mut self) {
        self.outcome_unknown();
    }

    #[deprecated(note = "use `shard_event_reported`")]
    pub fn news(&mut self, event: &Event) {
        self.shard_event_reported(event);
    }

    #[deprecated(note = "use `event_emitted`")]
    pub fn says(&mut self, group: GroupIndex, event: &Event) {
        self.event_emitted(group, event);
    }
}

#[doc(hidden)]
impl ConfigHistory {
    #[deprecated(note = "use `highest_seen`")]
    pub fn told(&self) -> u64 {
        self.highest_seen()
    }

    #[deprecated(note = "use `check_change`")]
    pub fn changed(
        &mut self,
        request: ControllerRequest,
        num: u64,
        floor: u64,
    ) -> Result<(), String> {
        self.check_change(request, num, floor)
    }

    #[deprecated(note = "use `check_query`")]
    pub fn shown(
        &mut self,
        asked: Option<u64>,
        config: ObservedConfig,
        floor: u64,
    ) -> Result<(), String> {
        self.check_query(asked, config, floor)
    }
}

#[doc(hidden)]
impl Ownership {
    #[deprecated(note = "use `find_overdue_copy`")]
    pub fn left_behind(&self, now: Time, since: Time) -> Option<String> {
        self.find_overdue_copy(now, since)
    }

    #[deprecated(note = "use `find_unfinished_move`")]
    pub fn unsettled(&self) -> Option<String> {
        self.find_unfinished_move()
    }
}

#[doc(hidden)]
impl Oracles {
    pub fn operation_executed(
        &mut self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        entry: &LoggedOperation,
    ) -> Option<Violation> {
        self.call_executed(stamp, group, index, &entry.clone().into())
    }

    pub fn has_executed(&self, group: GroupIndex, index: Index, entry: &LoggedOperation) -> bool {
        self.has_executed_call(group, index, &entry.clone().into())
    }

    pub fn operation_refused(
        &self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        call: &Call,
    ) -> Option<Violation> {
        self.call_refused(stamp, group, index, &call.clone().into())
    }

    pub fn operation_invoked(&mut self, client: u32, call: &Call) {
        self.call_invoked(client, &call.clone().into());
    }

    pub fn operation_completed(
        &mut self,
        stamp: EventTime,
        client: u32,
        call: &Call,
        reply: &ClerkReply,
    ) -> Option<Violation> {
        self.call_completed(stamp, client, &call.clone().into(), reply)
    }
}

#[doc(hidden)]
impl ServiceMarks {
    pub fn completed(&mut self, client: u32, call: &Call, answer: &ClerkReply) {
        self.call_completed(client, &call.clone().into(), answer);
    }
}
