//! The storage details of a group, and the features that go beyond the course.
//!
//! The first three files support migration and are best read in order. The others stand alone.
//!
//! | file | contents |
//! |---|---|
//! | `moving.rs` | how a shard is encoded and decoded piece by piece |
//! | `snapshot.rs` | the format of a group's snapshot |
//! | `receipts.rs` | duplicate detection for a command that several clients have sent |
//! | `expiry.rs` | the clocks by which keys with a TTL expire |
//! | `digest_table.rs` | a table that keeps its digest up to date, for comparing replicas |

pub(super) mod digest_table;
mod expiry;
pub(super) mod forgotten;
pub(super) mod moving;
pub(crate) mod receipts;
mod snapshot;
