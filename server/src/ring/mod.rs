//! The ring as real processes. A node boots the same [`shardlab::ring::RingServer`] as the
//! simulator.
//!
//! * `file`, `certificates`: the configuration;
//! * `service`: a node in this process; `http`: its paths;
//! * `connection`: the client; `report`: the status as a table, as JSON and as metrics.

mod certificates;
pub(crate) mod connection;
pub(crate) mod file;
mod http;
pub(crate) mod old_files;
pub mod report;
pub(crate) mod service;

pub use crate::cluster::file::TomlTls;
pub use connection::{RingConnection, RingStatuses};
pub use file::{RING_FILE, RingFile, RingHttp, RingNodeEntry};
pub(crate) use service::check_format;
pub use service::run;
