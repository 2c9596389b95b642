//! The names that methods, constants and variants have in release 220e376.

use crate::checks::FactKind;
use crate::plan::{Action, KvOp, OnTimeout, Plan, Selector, Step};
use crate::system::controller::{ControllerReply, ControllerRequest};
use crate::system::{Difficulty, DiskPart, Knobs};
use labrpc::sim::SimDuration;
use labrpc::{NodeId, Rng};

#[doc(hidden)]
impl Action {
    #[deprecated(note = "use `DisconnectFromServers`")]
    pub const fn Disconnect(value: Selector) -> Self {
        Self::DisconnectFromServers(value)
    }

    #[deprecated(note = "use `RemoveRule`")]
    pub const fn Unrule(value: String) -> Self {
        Self::RemoveRule(value)
    }

    #[deprecated(note = "use `DropHeld`")]
    pub const fn Lose(value: String) -> Self {
        Self::DropHeld(value)
    }

    #[deprecated(note = "use `PauseClients`")]
    pub const fn Hush(value: SimDuration) -> Self {
        Self::PauseClients(value)
    }
}

#[doc(hidden)]
impl Knobs {
    #[deprecated(note = "use `sample`")]
    pub fn draw(rng: &mut Rng) -> Knobs {
        Self::sample(rng)
    }

    #[deprecated(note = "use `sample_snapshots`")]
    pub fn draw_snapshots(self, rng: &mut Rng) -> Knobs {
        self.sample_snapshots(rng)
    }
}

#[doc(hidden)]
impl KvOp {
    #[deprecated(note = "use `is_for_controller`")]
    pub fn is_of_controller(&self) -> bool {
        self.is_for_controller()
    }
}

#[doc(hidden)]
impl OnTimeout {
    #[deprecated(note = "use `Continue`")]
    pub const GoOn: Self = Self::Continue;
    #[deprecated(note = "use `SkipRest`")]
    pub const Skip: Self = Self::SkipRest;
}

#[doc(hidden)]
impl Plan {
    #[deprecated(note = "use `default_core_servers`")]
    pub fn core_of_each(&self) -> Option<Selector> {
        self.default_core_servers()
    }

    #[deprecated(note = "use `majority_selector`")]
    pub fn majority_of_each(&self) -> Selector {
        self.majority_selector()
    }

    #[deprecated(note = "use `group_servers`")]
    pub fn group_ids(&self, group: u32) -> Vec<NodeId> {
        self.group_servers(group)
    }

    #[deprecated(note = "use `agree_many`")]
    pub fn agree_on(&mut self, count: u32, size: u32, on: Selector) -> &mut Plan {
        self.agree_many(count, size, on)
    }
}

#[doc(hidden)]
impl Selector {
    #[deprecated(note = "use `max_server_number`")]
    pub fn largest(&self) -> u32 {
        self.max_server_number()
    }

    #[deprecated(note = "use `max_any_count`")]
    pub fn asks_for(&self) -> u32 {
        self.max_any_count()
    }
}

#[doc(hidden)]
impl Step {
    #[deprecated(note = "use `ExpectRecoveryRefused`")]
    pub const fn ExpectRefused(value: Selector) -> Self {
        Self::ExpectRecoveryRefused(value)
    }
}

#[doc(hidden)]
impl<'a> DiskPart<'a> {
    #[deprecated(note = "use `Directory`")]
    pub const Names: Self = Self::Directory;
}

#[doc(hidden)]
impl Difficulty {
    #[deprecated(note = "use `max_runs`")]
    pub fn within(self) -> u64 {
        self.max_runs()
    }
}

#[doc(hidden)]
impl FactKind {
    #[deprecated(note = "use `RecoveredEvent`")]
    pub const SaysRecovered: Self = Self::RecoveredEvent;
    #[deprecated(note = "use `TermEvent`")]
    pub const SaysTerm: Self = Self::TermEvent;
    #[deprecated(note = "use `RoleEvent`")]
    pub const SaysRole: Self = Self::RoleEvent;
    #[deprecated(note = "use `AppendedEvent`")]
    pub const SaysAppended: Self = Self::AppendedEvent;
    #[deprecated(note = "use `TruncatedEvent`")]
    pub const SaysTruncated: Self = Self::TruncatedEvent;
    #[deprecated(note = "use `ProgressEvent`")]
    pub const SaysProgress: Self = Self::ProgressEvent;
    #[deprecated(note = "use `CommittedEvent`")]
    pub const SaysCommitted: Self = Self::CommittedEvent;
    #[deprecated(note = "use `SnapshotEvent`")]
    pub const SaysSnapshot: Self = Self::SnapshotEvent;
    #[deprecated(note = "use `IgnoredEvent`")]
    pub const SaysIgnored: Self = Self::IgnoredEvent;
    #[deprecated(note = "use `OtherEvent`")]
    pub const SaysOther: Self = Self::OtherEvent;
    #[deprecated(note = "use `DurableHardState`")]
    pub const StoresHard: Self = Self::DurableHardState;
    #[deprecated(note = "use `DurableEntry`")]
    pub const StoresEntry: Self = Self::DurableEntry;
    #[deprecated(note = "use `DurableTruncation`")]
    pub const StoresCut: Self = Self::DurableTruncation;
    #[deprecated(note = "use `DurableSnapshot`")]
    pub const StoresSnapshot: Self = Self::DurableSnapshot;
    #[deprecated(note = "use `VoteMessage`")]
    pub const SendsVote: Self = Self::VoteMessage;
    #[deprecated(note = "use `LeaderMessage`")]
    pub const SendsAsLeader: Self = Self::LeaderMessage;
    #[deprecated(note = "use `OtherMessage`")]
    pub const SendsOther: Self = Self::OtherMessage;
    #[deprecated(note = "use `OpaqueMessage`")]
    pub const SendsUnexplained: Self = Self::OpaqueMessage;
    #[deprecated(note = "use `AnsweredAsLeader`")]
    pub const Claims: Self = Self::AnsweredAsLeader;
}

#[doc(hidden)]
impl ControllerReply {
    #[deprecated(note = "use `Created`")]
    pub const fn Made(value: u64) -> Self {
        Self::Created(value)
    }

    #[deprecated(note = "use `Invalid`")]
    pub const Senseless: Self = Self::Invalid;
}

#[doc(hidden)]
impl ControllerRequest {
    #[deprecated(note = "use `Query`")]
    pub const fn Config(value: Option<u64>) -> Self {
        Self::Query(value)
    }
}
