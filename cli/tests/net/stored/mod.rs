//! The clusters, backups and rings in `tests/stored`, which the releases have written.

mod engine;
pub(crate) mod fixture;
mod interrupted;
mod missing_nodes;
mod newer;
mod releases;
mod upgrade;
mod versions;
