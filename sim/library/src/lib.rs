//! What a Raft library leaves to its application, ready for the laboratory: a [`LogStore`] on the
//! simulated disk, a key/value [`KvService`] with its clerk, and a policy for membership changes.
//!
//! This package knows no library. `docs/how-to/test-a-library.md` shows how an adapter uses it.

#![warn(missing_docs)]

mod clocks;
mod membership;
mod on_node;
#[cfg(feature = "tokio")]
mod select;
mod service;
mod store;
mod system;

pub use clocks::has_exact_clocks;
pub use membership::{MemberChange, next_change};
pub use on_node::booted;
#[cfg(feature = "tokio")]
pub use select::seeded_select;
pub use service::{CLIENT, KvClerks, KvService, describe_client_message};
pub use store::{
    LogId, LogImage, LogRecord, LogStore, StoreTracker, StoredEntry, StoredSnapshot, recover,
};
pub use system::{RaftLibrary, suites};

use bytes::Bytes;
use sim_model::system::SystemUnderTest;
use sim_scenarios::{Suite, swarm};
use std::sync::Arc;

/// The swarms for a Raft, or for a key/value service if the system has one.
pub fn suite(system: impl SystemUnderTest) -> Suite {
    let swarms = match system.as_kv() {
        None => [swarm::RAFT_SWARMS, &[swarm::MINORITY_SWARM]],
        Some(_) => [swarm::KV_SWARMS, &[]],
    };
    Suite::of(Arc::new(system), swarms.into_iter().flatten())
}

/// The [flaw](RaftLibrary::flaw) of a request to append entries with these indexes, if the first
/// one should be `first`.
pub fn misplaced_entry(first: u64, indexes: impl IntoIterator<Item = u64>) -> Option<String> {
    let (index, due) = indexes.into_iter().zip(first..).find(|(index, due)| index != due)?;
    Some(format!("it has #{index} in place of #{due}"))
}

/// Encodes a message or a record.
///
/// # Panics
/// If the value exceeds the limits of `labgob`.
pub fn encode(value: &impl serde::Serialize) -> Bytes {
    labgob::encode(value).expect("the values of a run are small").into()
}
