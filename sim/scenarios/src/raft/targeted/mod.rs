//! Targeted scenarios: for each planted bug, a short schedule in which the bug causes damage.
//!
//! Most bugs are detected long before the end of their schedule. The schedules continue, so that
//! later checks can detect the bug if the earlier ones are disabled.

mod elections;
mod membership;
mod persistence;
mod replication;
mod snapshots;

pub use elections::SCENARIOS as ELECTIONS;
pub use membership::SCENARIOS as MEMBERSHIP;
pub use persistence::SCENARIOS as PERSISTENCE;
pub use replication::SCENARIOS as REPLICATION;
pub use snapshots::SCENARIOS as SNAPSHOTS;
