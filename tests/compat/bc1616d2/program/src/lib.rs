//! A second Raft, as a student of the course would write it: one struct behind a mutex, a few
//! tasks, requests and replies as in Figures 2 and 13, and `save(state, snapshot)`.
//!
//! This Raft shows that the simulator accepts other implementations. So it shares no code with the
//! first one, emits no events, and does not decode messages for the oracle. The oracle judges this
//! Raft by its disk, the entries that it applies, its clients and its progress.
//! `docs/how-to/bring-your-own-raft.md` explains the code step by step.
//!
//! * [`message`]: the requests and replies between servers;
//! * `log`, `state`: the state of Figure 2, and how time, clients, disk and service change it;
//! * `receive`: the rules for receivers; `replicate`: the rules for candidates and leaders;
//! * `server`: the tasks, the only code that waits;
//! * `lab`: the adapter for the simulator.
//!
//! [`ring`] is a second ring, for the same purpose. It shares no code with this Raft.

mod bug;
mod lab;
mod log;
pub mod message;
mod receive;
mod replicate;
pub mod ring;
mod server;
mod state;

pub use bug::Bug;
pub use lab::ForeignRaft;

/// The page about this crate, so that its examples are compiled.
#[cfg(doctest)]
#[doc = include_str!("../../../docs/how-to/bring-your-own-raft.md")]
struct Page;
