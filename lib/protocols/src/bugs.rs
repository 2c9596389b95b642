//! The planted bugs of this package. `src/bugs/pipelines.rs` of shardlab describes them.

use crate::{Backend, BatchFuture, BatchOutcome};
use futures::FutureExt;
use futures::future::join_all;
use kvapi::Txn;

/// True if the backend plants the bug with this name. Always false without the feature `zoo`.
macro_rules! bug {
    ($backend:expr, $name:literal) => {
        (cfg!(feature = "zoo") && $backend.plants($name))
    };
}
pub(crate) use bug;

/// Submits each transaction without waiting for the result of the one before.
pub(crate) fn execute_all_at_once(backend: &dyn Backend, batch: Vec<Txn>) -> BatchFuture<'_> {
    let all = join_all(batch.into_iter().map(|txn| backend.execute(vec![txn])));
    Box::pin(all.map(|all| BatchOutcome {
        results: all.into_iter().flat_map(|outcome| outcome.results).collect(),
        rest: Vec::new(),
        reservation: None,
    }))
}
