//! Unit tests of the controller's state machine, without Raft.

mod machine;
