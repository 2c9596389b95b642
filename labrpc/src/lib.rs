//! `labrpc` is the environment of a node: its clock, network, disk, tasks and randomness.
//!
//! The code of a node gets one [`Env`] at each boot, and may access the outside world only through
//! this `Env`. The name comes from the course (MIT 6.824), whose `labrpc` simulates the network
//! between servers. This crate also covers everything else that a node may touch.
//!
//! A protocol consists of async functions that use their `Env`. Here a server replies to requests,
//! and a client calls the server with a deadline:
//!
//! ```
//! use labrpc::{CallError, Env, Kind, NodeId};
//! use std::time::Duration;
//!
//! const HELLO: Kind = Kind::new("hello");
//!
//! async fn server(env: Env) {
//!     let mut count = 0;
//!     loop {
//!         let request = env.accept().await;
//!         count += 1;
//!         env.reply(&request, format!("request {count} of this boot"));
//!     }
//! }
//!
//! async fn client(env: Env) -> Result<(), CallError> {
//!     let deadline = env.now() + Duration::from_secs(1);
//!     let reply = env.call(NodeId(1), HELLO, "anyone there?", deadline).await?;
//!     assert!(reply.starts_with(b"request "));
//!     Ok(())
//! }
//! ```
//!
//! # Backends
//!
//! The same code runs unchanged on two backends:
//!
//! * `sim` (feature `sim`, enabled by default): a simulated world with virtual time, in which
//!   messages, disks, clocks and nodes can fail. Runs with the same seeds, settings and commands
//!   are identical. This backend is built on madsim's executor.
//! * `net` (feature `net`): the clock, sockets and files of a real machine, on tokio.
//!
//! One program may use both. No type of madsim or tokio appears in the interface of [`Env`].
//!
//! # Storage
//!
//! The [`persister`] stores a log and snapshots on the [`Disk`] of either backend. [`wal`] defines
//! the format of these files. Code that cannot wait reaches the same disk as a [`BlockingDisk`].
//!
//! # Observation
//!
//! A protocol reports what it does as [`Event`]s. Apart from this vocabulary, the crate contains no
//! knowledge of any protocol.

#![warn(missing_docs)]

#[cfg(not(any(feature = "sim", feature = "net")))]
compile_error!("labrpc needs a backend: enable its feature `sim`, its feature `net`, or both");

mod blocking;
mod boots;
mod disk;
mod disk_op;
mod env;
mod event;
mod event_display;
mod id;
pub mod inspection;
mod locks;
mod message;
#[cfg(feature = "net")]
pub mod net;
mod pending_call;
pub mod persister;
mod rng;
pub mod settings;
#[cfg(feature = "sim")]
pub mod sim;
mod time;
mod tuning;
pub mod wal;

pub use blocking::{BlockingDisk, BlockingFile};
pub use disk::Disk;
pub use disk_op::DiskError;
pub use env::{Env, Sleep};
pub use event::{
    EntryPayload, Event, Index, Members, PartStage, Role, ShardChange, SourceLine, Term,
    VoteRefusal,
};
pub use id::{Boot, NodeId};
pub use locks::lock;
pub use message::{CallError, Direction, Kind, OneWayMessage, Request};
pub use pending_call::PendingCall;
pub use rng::{Reseed, Rng};
pub use time::Time;
pub use tuning::Tuning;
