//! The storage details of the map, and the features that go beyond the course.
//!
//! Most of these files add methods to [`super::Kv`], with the behaviour that [`kvapi`] specifies.
//! Read the first three in order, and the others as you need them:
//!
//! | file | contents |
//! |---|---|
//! | `limits.rs` | the size limits of commands and queries |
//! | `encoding.rs` | the form of a command in logs and messages |
//! | `slot.rs` | the value and metadata of one key |
//! | `edits.rs` | how a key is set or removed |
//! | `scan.rs` | prefix scans |
//! | `txn.rs`, `extended.rs` | transactions, counters and other operations |
//! | `expiry.rs`, `ticker.rs` | TTLs, and the clock ticks that the leader proposes for them |
//! | `change_log.rs` | recent changes, which watchers read |
//! | `snapshot.rs` | saving a store, and moving it to another group |
//! | `growth.rs` | which commands are refused when a disk is nearly full |

pub(super) mod change_log;
pub(super) mod edits;
mod encoding;
pub(crate) mod expiry;
mod extended;
pub(crate) mod growth;
pub(crate) mod limits;
mod scan;
pub(super) mod slot;
pub(super) mod snapshot;
pub(crate) mod ticker;
pub(crate) mod txn;
