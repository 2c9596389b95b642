//! Helps a follower catch up when it is far behind or its network link is slow.
//!
//! The paper leaves this problem to the implementer, so you can skip this folder when you study the
//! protocol. Otherwise, read the files in this order:
//!
//! 1. `link.rs`: the leader measures the link to a follower and sizes its messages to fit.
//! 2. `archive.rs`: the leader keeps compacted entries that the follower still needs.
//! 3. `errand.rs`: background jobs, called errands, that the core hands to the driver.
//!
//! The I/O for catching up is in `driver/errand_runner.rs` and `driver/keepalive.rs`.

pub(super) mod archive;
pub(super) mod errand;
pub(super) mod link;
