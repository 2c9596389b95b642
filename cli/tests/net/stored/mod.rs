//! The clusters, backups and rings in `tests/stored`, which the releases have written.

pub mod fixture;
mod interrupted;
mod newer;
mod releases;
mod rollout;
mod upgrade;
mod versions;
