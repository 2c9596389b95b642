//! The code of kvraft's planted bugs that are too long for one line. It is wrong on purpose.
//!
//! `clerk.rs` contains the client's mistakes, and `store.rs` those of the state machine. The bugs
//! are described in [`crate::rsm::Bug`] and in `src/bugs/`.

mod clerk;
mod store;

pub(super) use store::is_before_end;
