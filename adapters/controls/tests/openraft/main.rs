//! Controls for the findings in openraft: real nodes on tokio's paused clock, and no laboratory.
//!
//! Each test asserts the faulty behaviour, so it fails on a version that has the fix. No test
//! writes a message or a disk itself: it only delays, loses and crashes.

mod cluster;
mod elections;
mod network;
mod replication;
mod snapshots;
mod store;

use std::io::Cursor;

openraft::declare_raft_types!(
    /// The state machine is a text, and a write appends to the text.
    pub Texts: D = String, R = (), NodeId = u64, Node = openraft::EmptyNode
);
