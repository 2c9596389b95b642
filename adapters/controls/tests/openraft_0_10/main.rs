//! Controls for the findings in openraft 0.10: real nodes on tokio's paused clock.
//!
//! Each test asserts the faulty behaviour, so it fails on a version that has the fix.

mod cluster;
mod network;
mod snapshots;
mod store;

openraft_0_10::declare_raft_types!(
    /// The state machine is a text, and a write appends to the text.
    pub(crate) Words: D = String, R = (), NodeId = u64, Node = openraft_0_10::EmptyNode
);
