//! Shows each finding in raft-rs 0.7.0 without the laboratory.
//!
//! A test asserts the faulty behaviour, so it fails once the library is fixed. A real `RawNode`
//! writes every message. Each assertion holds for every election timeout that the library can draw.

mod cluster;
mod elections;
mod leases;
mod panics;
mod removed_leader;
mod replication;
mod requested_snapshots;
mod server;
mod slow_disk;
