//! The ring as real processes. A node boots the same [`shardlab::ring::RingServer`] as the
//! simulator.
//!
//! * `file`, `settings`: the configuration; `service`: a node in this process; `http`: its paths;
//! * `connection`: the client; `report`: the status as a table, as JSON and as metrics.

pub(crate) mod connection;
pub(crate) mod file;
mod http;
pub(crate) mod old_files;
pub mod report;
pub(crate) mod service;
pub(crate) mod settings;

pub use connection::{RingConnection, RingStatuses};
pub use file::{RING_FILE, RingFile, RingNodeEntry};
pub(crate) use service::check_format;
pub use service::{run, run_with_events};
pub use settings::RingSettings;
