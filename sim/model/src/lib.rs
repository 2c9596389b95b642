//! The vocabulary of the laboratory: plans, the interfaces of systems, and what a check is.
//!
//! This package executes nothing. A library that depends on it instead of on `sim` is not compiled
//! again when a check or the runner changes.

#![warn(missing_docs)]

pub mod checks;
pub mod kit;
pub mod plan;
mod plan_file;
pub mod system;

pub use history;

pub use history::escaped;
pub use plan::cluster_procedure::ClusterProcedure;
pub use plan::extended::PlannedCall;
pub use plan::lock_delay::{LockDelay, LockPlace};
pub use plan::operator::{MoveFailure, Operator, OperatorCommand, Procedure, RingProcedure};
pub use plan::pipeline::{Pipeline, PipelineStep};
pub use plan::selector::BUSIEST;
pub use plan::step::ANY_FILE;
pub use system::code::{CodeAct, CodeEvent, CodeObserver, CodeRemark};
pub use system::operated_cluster::{
    BackupKey, ClusterCall, ClusterFiles, ClusterListing, ClusterResult, ClusterStep,
    OperatedCluster, WATCH_BOUND, WATCH_PROGRESS, WatcherStep,
};
pub use system::operated_ring::{
    CopyRequest, OperatedRing, RingCall, RingClaim, RingInspector, RingListing, RingResult,
    RingRow, RingRows, RingSnapshot, RingSpaceProbe, RingVector,
};
pub use system::operations::{MachineChange, Machines, ProcedureFailure};
pub use system::user_program::{UserProgram, missed_situation};
