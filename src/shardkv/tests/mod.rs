//! Unit tests of a group's state machine, without Raft. Start with `machine.rs`, which tests each
//! command and defines the fixtures that the other files use.

mod expiry;
mod machine;
mod random_migration;
mod transactions;
