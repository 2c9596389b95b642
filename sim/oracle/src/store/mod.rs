//! The checks of a key/value store. They compare its replies with a reference store that applies
//! the committed logs.

pub(crate) mod atomic_commit;
pub(crate) mod expiry;
mod reference_changes;
pub(crate) mod reference_map;
mod reference_operations;
pub(crate) mod reference_store;
pub(crate) mod reply_matches_log;
pub(crate) mod stale_read;
pub(crate) mod storage_bounds;
pub(crate) mod watch;
