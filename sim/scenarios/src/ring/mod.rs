//! Scenarios for a ring: a leaderless store in the style of Dynamo.

pub(crate) mod features;
mod full_disks;
mod load;
mod losses;
pub(crate) mod operations;
mod operator_stories;
pub(crate) mod story;
mod targeted;

pub(crate) use load::SCENARIOS as UNDER_LOAD;
pub(crate) use targeted::SCENARIOS as TARGETED;
