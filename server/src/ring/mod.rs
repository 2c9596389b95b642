//! The ring as real processes. A node boots the same [`shardlab::ring::RingServer`] as the
//! simulator.
//!
//! * `file`: the configuration of a ring; `node`: runs one node in this process;
//! * `connection`: the client; `report`: the status as a table, as JSON and as metrics.

mod connection;
mod file;
mod node;
pub mod report;

pub use connection::{RingConnection, RingStatuses};
pub use file::{RING_FILE, RingFile, RingNodeEntry};
pub use node::run;
