//! The oracle: checks the safety properties of Raft and its services at every event of a run.
//!
//! Each invariant has its own file, with the property, its source, and a lesson for a student whose
//! code violates the property. An invariant looks at a [`Fact`] either *before* the [`GhostState`]
//! includes the fact, to compare the two, or *after*.
//!
//! The oracle trusts no server. It compares what a server reports with the server's disk and with
//! the other servers. If an implementation does not report enough for a check, reports list the
//! check as *not checked*.

#![warn(missing_docs)]
#![cfg_attr(not(feature = "labs"), allow(dead_code, unused_imports))]

mod catalog;
mod ghost;
#[cfg(feature = "labs")]
mod groups;
mod marks;
#[cfg(feature = "labs")]
mod raft;
pub mod ring;
#[cfg(feature = "labs")]
pub mod shard;
mod stalemate;
#[cfg(feature = "labs")]
mod store;

pub use catalog::{RUNNER_CHECKS, runner_check, runner_violation};
pub use ghost::*;
pub use marks::{MARKS, Mark, MarkCounts, MarkSet, ServiceMarks, pairs};
pub use sim_model::checks::{ALWAYS_ENABLED, CheckInfo, FactKind, Needs, Violation, When};
pub use sim_model::system::ServiceSnapshot;
pub use stalemate::Stalemate;

#[cfg(feature = "labs")]
pub use {
    catalog::all_checks,
    groups::Oracles,
    raft::membership_change::check_members_in_use,
    raft::stalemate::describe_stalemate,
    raft::{Oracle, recovery_violation},
    store::expiry::ExpiringKey,
};

pub use catalog::operation_checks::OPERATION_CHECKS;
#[cfg(feature = "labs")]
pub use groups::backups::ProcedureStart;
pub use ring::facts::{RingFact, RingSnapshots};
pub use ring::losses::LossKind;
pub use ring::waivers::waiver_scopes;
#[cfg(feature = "labs")]
pub use shard::operations::{ClusterOracle, OperationFinding};
