//! Runs an ordinary Go server, unchanged, with a client that uses the server's own library.
//!
//! * Before a run: `description`, `nodes` and `procedures` read the user's file, and `build` and
//!   `driver` make the modules.
//! * In a run: `system` gives each server a `machine`, `clients` drives the client's guest,
//!   `deployment` carries out procedures, and `situations` reads logs and `assertions`.
//! * The package `sim-streams` draws the load and the faults, and keeps the history.
//!
//! [`library`] has what the adapters of Raft libraries in Go share.
//!
//! `docs/how-to/test-a-go-server.md` is the guide.

#![warn(missing_docs)]

mod assertions;
mod build;
mod checks;
mod clients;
mod deployment;
mod description;
mod driver;
pub mod library;
mod machine;
mod nodes;
mod procedures;
mod program;
mod situations;
mod system;

pub use build::SelectedServer;
