//! Runs an ordinary Go server, unchanged, with a client that uses the server's own library.
//!
//! * Before a run: `description` reads the user's file, `build` makes both modules, and `plans`
//!   draws the load and the faults.
//! * In a run: `system` starts the servers, `clients` drives the client's guest, and `requests`
//!   words their traffic.
//!
//! `docs/how-to/test-a-go-server.md` is the guide.

#![warn(missing_docs)]

mod build;
mod checks;
mod clients;
mod description;
mod operation;
mod plans;
mod program;
mod requests;
mod system;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::build::SelectedServer;
}
