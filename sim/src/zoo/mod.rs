//! The zoo: how reliably the checks detect the bugs that are planted in the systems.
//!
//! Each bug is measured twice: in the scenarios of the course, with the checks that need only what
//! clients and services see; and in the swarm scenarios that `hunt` runs, with all checks. A failed
//! run counts as a detection if the same run passes without the bug.

mod cache;
mod column;
mod distance;
mod measure;
mod page;
mod waits;

pub use cache::{Cache, build_id};
pub use column::{Method, RunLimits};
pub use measure::{Baseline, Detection, Measurement, measure};

pub use {
    distance::{JumpDistance, jump_distance},
    page::{Row, catalogue_row, page, table},
    waits::{detection_gaps, median},
};
