//! Old names of methods, constants and variants, for the types of Raft.

use crate::raft::message::{
    AppendEntries, AppendEntriesReply, InstallSnapshot, InstallSnapshotReply, Message,
    RequestVoteReply,
};
use crate::raft::storage::{LogGap, Record, Unreadable};
use crate::raft::{
    BootError, Bug, CatchUpRound, ChangeError, Config, DriverOptions, EntryId, HardState, Input,
    Log, Membership, MembershipChange, Node, Progress, ProposeError, Raft, ReplyFuture, Saved,
    SnapshotSource,
};
use bytes::Bytes;
use labrpc::{Env, Index, NodeId, Term, Time};
use std::time::Duration;

#[doc(hidden)]
impl Bug {
    #[deprecated(note = "use `all`")]
    pub fn every() -> impl Iterator<Item = Bug> {
        Self::all()
    }

    #[deprecated(note = "use `OF_BASIC_RAFT`")]
    pub const ALL: &'static [Bug] = Self::OF_BASIC_RAFT;
}

#[doc(hidden)]
impl CatchUpRound {
    #[deprecated(note = "use `first`")]
    pub fn begin(target: Index, started: Time) -> CatchUpRound {
        Self::first(target, started)
    }
}

#[doc(hidden)]
impl ChangeError {
    #[deprecated(note = "use `TooFewReachable`")]
    pub const TooFewHeard: Self = Self::TooFewReachable;

    #[deprecated(note = "use `is_transient`")]
    pub fn passes(self) -> bool {
        self.is_transient()
    }
}

#[doc(hidden)]
impl SnapshotSource {
    #[deprecated(note = "use `Service`")]
    pub const fn FromService(value: Index) -> Self {
        Self::Service(value)
    }

    #[deprecated(note = "use `Leader`")]
    pub const fn Received(value: EntryId) -> Self {
        Self::Leader(value)
    }
}

#[doc(hidden)]
impl Input {
    #[deprecated(note = "use `Timeout`")]
    pub const Alarm: Self = Self::Timeout;
}

#[doc(hidden)]
impl Log {
    #[deprecated(note = "use `last_compacted`")]
    pub fn start(&self) -> EntryId {
        self.last_compacted()
    }

    #[deprecated(note = "use `last_of_term_at_most`")]
    pub fn last_not_above(&self, term: Term, index: Index) -> EntryId {
        self.last_of_term_at_most(term, index)
    }

    #[deprecated(note = "use `mark_durable`")]
    pub fn saved(&mut self, id: EntryId) {
        self.mark_durable(id);
    }

    #[deprecated(note = "use `mark_snapshot_durable`")]
    pub fn saved_snapshot(&mut self, index: Index) {
        self.mark_snapshot_durable(index);
    }
}

#[doc(hidden)]
impl Membership {
    #[deprecated(note = "use `next_change`")]
    pub fn step_towards(&self, voters: &[NodeId], leader: NodeId) -> Option<MembershipChange> {
        self.next_change(voters, leader)
    }
}

#[doc(hidden)]
impl Node {
    #[deprecated(note = "use `boot`")]
    pub async fn start_up(
        env: Env,
        config: Config,
        options: DriverOptions,
    ) -> Result<Node, BootError> {
        Self::boot(env, config, options).await
    }

    #[deprecated(note = "use `start_owned`")]
    pub fn ask_start(&self, command: Bytes) -> ReplyFuture<EntryId> {
        self.start_owned(command)
    }

    #[deprecated(note = "use `read_owned`")]
    pub fn ask_read(&self) -> ReplyFuture<Index> {
        self.read_owned()
    }

    #[deprecated(note = "use `propose_membership_change`")]
    pub async fn change(&self, change: MembershipChange) -> Result<EntryId, ProposeError> {
        self.propose_membership_change(change).await
    }

    #[deprecated(note = "use `reconcile_membership`")]
    pub async fn step_towards(&self, voters: &[NodeId]) -> Result<bool, ProposeError> {
        self.reconcile_membership(voters).await
    }
}

#[doc(hidden)]
impl Progress {
    #[deprecated(note = "use `update_catch_up`")]
    pub fn catch_up(&mut self, last: Index, now: Time, timeout: Duration) {
        self.update_catch_up(last, now, timeout);
    }

    #[deprecated(note = "use `reject`")]
    pub fn step_back(&mut self, prev: Index, conflict: Index) -> bool {
        self.reject(prev, conflict)
    }

    #[deprecated(note = "use `can_send`")]
    pub fn is_open(&self, max_inflight: usize) -> bool {
        self.can_send(max_inflight)
    }

    #[deprecated(note = "use `record_sent`")]
    pub fn sent(&mut self, last: Index) {
        self.record_sent(last);
    }

    #[deprecated(note = "use `keeps_after`")]
    pub fn holds_back(&self) -> Option<Index> {
        self.keeps_after()
    }

    #[deprecated(note = "use `pending_snapshot`")]
    pub fn pinned(&self) -> Option<EntryId> {
        self.pending_snapshot()
    }
}

#[doc(hidden)]
impl Raft {
    #[deprecated(note = "use `persistent_state`")]
    pub fn image(&self) -> Saved {
        self.persistent_state()
    }

    #[deprecated(note = "use `needed_snapshots`")]
    pub fn pinned(&self) -> impl Iterator<Item = EntryId> + '_ {
        self.needed_snapshots()
    }
}

#[doc(hidden)]
impl Message {
    #[deprecated(note = "use `RequestVoteReply`")]
    pub const fn VoteReply(value: RequestVoteReply) -> Self {
        Self::RequestVoteReply(value)
    }

    #[deprecated(note = "use `AppendEntries`")]
    pub const fn Append(value: AppendEntries) -> Self {
        Self::AppendEntries(value)
    }

    #[deprecated(note = "use `AppendEntriesReply`")]
    pub const fn AppendReply(value: AppendEntriesReply) -> Self {
        Self::AppendEntriesReply(value)
    }

    #[deprecated(note = "use `InstallSnapshot`")]
    pub const fn Install(value: InstallSnapshot) -> Self {
        Self::InstallSnapshot(value)
    }

    #[deprecated(note = "use `InstallSnapshotReply`")]
    pub const fn InstallReply(value: InstallSnapshotReply) -> Self {
        Self::InstallSnapshotReply(value)
    }
}

#[doc(hidden)]
impl<S, E> Record<S, E> {
    #[deprecated(note = "use `HardState`")]
    pub const fn Hard(value: HardState) -> Self {
        Self::HardState(value)
    }

    #[deprecated(note = "use `Truncate`")]
    pub const fn Cut(value: Index) -> Self {
        Self::Truncate(value)
    }
}

#[doc(hidden)]
impl Unreadable {
    #[deprecated(note = "use `Gap`")]
    pub const fn Hole(value: LogGap) -> Self {
        Self::Gap(value)
    }

    #[deprecated(note = "use `UnknownFormat`")]
    pub const Strange: Self = Self::UnknownFormat;
}
