//! Deliberately wrong versions of the driver's steps. Only `bug!` lines call these functions.

use crate::raft::driver::Written;
use crate::raft::driver::node::Delivery;
use crate::raft::storage::snapshot_store::{PersistSteps, store};
use futures::future::BoxFuture;
use labrpc::persister::Persister;
use labrpc::wal::Records;
use std::collections::VecDeque;

/// `ApplyRacesInstall`: a snapshot that was just queued jumps ahead of the waiting entries.
pub(in crate::raft) fn let_snapshot_overtake(deliveries: &mut VecDeque<Delivery>) {
    if matches!(deliveries.back(), Some(Delivery::Snapshot { .. })) {
        deliveries.rotate_right(1);
    }
}

/// `SnapLogNotAtomic`: compacts the log on disk before it writes the snapshot.
pub(in crate::raft) fn log_first(
    persister: Box<Persister>,
    snapshot: Option<PersistSteps>,
    records: Records,
    rewrites: bool,
) -> BoxFuture<'static, Written> {
    Box::pin(async move {
        let (persister, result) = store(persister, None, records, rewrites).await;
        match result {
            Ok(()) => store(persister, snapshot, Records::default(), false).await,
            Err(_) => (persister, result),
        }
    })
}
