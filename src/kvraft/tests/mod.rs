//! Unit tests of the state machine, without Raft. `machine.rs` covers the basic commands, and
//! `txn.rs` covers transactions, TTLs and the change log.

mod machine;
mod txn;
