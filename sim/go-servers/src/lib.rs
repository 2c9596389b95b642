//! Runs an ordinary Go server, unchanged, with a client that uses the server's own library.
//!
//! * Before a run: `description` and `nodes` read the user's file, and `build` makes the modules.
//! * In a run: `system` starts the servers, `clients` drives the client's guest, and `situations`
//!   reads their logs.
//! * The package `sim-streams` draws the load and the faults, and keeps the history.
//!
//! `docs/how-to/test-a-go-server.md` is the guide.

#![warn(missing_docs)]

mod build;
mod checks;
mod clients;
mod description;
mod nodes;
mod program;
mod situations;
mod system;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::build::SelectedServer;
}
