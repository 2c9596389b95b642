//! Runs one node in this process. [`run`] runs a node of a cluster, and [`crate::ring::run`] a node
//! of a ring in the same shell.
//!
//! A node can be killed at any moment: it recovers from its disk at the next start. On a graceful
//! stop, a leader first transfers its leadership, so that the group does not wait for an election
//! timeout.
//!
//! * `shell`: the life of a node of either store; `addresses`: where it may listen;
//! * `cluster_service`: the server of a cluster in this shell; `listeners`: its further ports;
//! * `admin_server`: its replies about itself; `event_recorder`: its events, for the page of a run;
//! * `disk_monitor`: the state of its disk; `planted_bug`: its known bugs.

pub(crate) mod addresses;
mod admin_server;
mod cluster_service;
pub(crate) mod disk_monitor;
pub(crate) mod event_recorder;
pub(crate) mod exposure;
pub(crate) mod listeners;
pub(crate) mod planted_bug;
pub(crate) mod shell;

pub use cluster_service::run;
pub use shell::NodeError;
