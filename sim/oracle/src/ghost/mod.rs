//! What the checks know about a group, and the facts from which they learn it.

mod fact;
pub(crate) mod ghost_state;
mod invariant;
mod log;
mod membership_history;
mod node_map;
mod position;
mod quorums;

#[cfg(test)]
pub(crate) mod testing;

pub use fact::Fact;
pub use ghost_state::{Committed, Durable, GhostServer, GhostState, Memory};
pub use ghost_state::{INITIAL_STATE_DIGEST, extend_state_digest};
pub use invariant::{CheckResult, GroupLoad, Invariant};
pub use log::{EntryDigest, LogView, hash_of_command, hash_of_payload};
pub use membership_history::Configuration;
pub(crate) use node_map::NodeMap;
pub use position::{GroupIndex, event_at};
pub use quorums::Quorums;
