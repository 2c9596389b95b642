//! The procedures of a ring's operator. They know no files and no processes: see [`RingSite`].
//!
//! The nodes do the work. So if a procedure is interrupted, a move that has begun continues.

mod access;
mod contents;
mod last_copies;
mod moves;
mod removal;
mod replacement;
mod site;

pub use access::{RingAccess, RingStatuses};
pub use contents::{ScanRange, back_up, prepare_restore, restore, scan};
pub use moves::{SpreadRequest, is_drained, join, leave, spread};
pub use removal::remove;
pub use replacement::replace;
pub use site::RingSite;

use super::{RingError, RingStatus};
use crate::procedure::ProcedureError;
use labrpc::NodeId;
use std::collections::BTreeSet;

impl From<RingError> for ProcedureError {
    fn from(error: RingError) -> ProcedureError {
        let kind = match error {
            RingError::Unknown => ProcedureError::Unfinished,
            RingError::Unavailable | RingError::InvalidMove => ProcedureError::Refused,
            RingError::InvalidQuorum | RingError::TooLarge => ProcedureError::Invalid,
        };
        kind(error.to_string())
    }
}

fn refuse<T>(why: impl Into<String>) -> Result<T, ProcedureError> {
    Err(ProcedureError::Refused(why.into()))
}

/// After the first effect of a procedure, no error is a refusal.
fn unfinished(error: ProcedureError) -> ProcedureError {
    ProcedureError::Unfinished(error.to_string())
}

fn members_of(status: &RingStatus) -> impl Iterator<Item = NodeId> {
    status.members.iter().filter(|(_, member)| !member.row.has_left).map(|(id, _)| *id)
}

fn list(nodes: &BTreeSet<NodeId>) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
}
