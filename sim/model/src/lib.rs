//! The vocabulary of the laboratory: plans, the interfaces of systems, and what a check is.
//!
//! This package executes nothing. A library that depends on it instead of on `sim` is not compiled
//! again when a check or the runner changes.

#![warn(missing_docs)]

pub mod checks;
#[doc(hidden)]
pub mod compat;
mod field_path;
pub mod plan;
mod plan_file;
pub mod system;

pub use history;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::plan::cluster_procedure::ClusterProcedure;
    pub use crate::plan::extended::PlannedCall;
    pub use crate::plan::lock_delay::{LockDelay, LockPlace};
    pub use crate::plan::operator::{
        MoveFailure, Operator, OperatorCommand, Procedure, RingProcedure,
    };
    pub use crate::plan::pipeline::{Pipeline, PipelineStep};
    pub use crate::plan::selector::BUSIEST;
    pub use crate::plan::spec::NEWEST_FORMAT;
    pub use crate::plan::spec::RunSpec;
    pub use crate::plan::step::ANY_FILE;
    pub use crate::released_option_methods;
    pub use crate::system::code::{CodeAct, CodeEvent, CodeObserver, CodeRemark};
    pub use crate::system::logged_call::LoggedCall;
    pub use crate::system::operated_cluster::{
        BackupKey, ClusterCall, ClusterFiles, ClusterListing, ClusterResult, ClusterStep,
        OperatedCluster, WATCH_BOUND, WATCH_PROGRESS, WatcherStep,
    };
    pub use crate::system::operated_ring::{
        CopyRequest, OperatedRing, RingCall, RingClaim, RingInspector, RingListing, RingResult,
        RingRow, RingRows, RingSnapshot, RingSpaceProbe, RingVector,
    };
    pub use crate::system::operations::{MachineChange, Machines, ProcedureFailure};
    pub use crate::system::user_program::{UserProgram, missed_situation};
    pub use history::internal::KvCall;
    pub use history::internal::escaped;
}
