//! Bounds the memory of the windows that wait for their results, and of the results that wait for
//! slow clients.

use kvapi::{Txn, TxnReply};
use protocols::{BackendError, TxnResult};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::Semaphore;

/// The most memory for the windows in all lanes of a node, in bytes.
const MAX_QUEUED_IN_NODE: usize = 256 << 20;
/// Less than that, so that an unavailable shard leaves memory for the others.
const MAX_QUEUED_IN_LANE: usize = MAX_QUEUED_IN_NODE / 2;
/// The approximate memory of a queued operation besides its key and value, in bytes.
const OP_OVERHEAD: usize = 384;
/// The most memory for the values in results that their connections have not used yet, in bytes.
const MAX_UNREAD: usize = 256 << 20;
/// Results with fewer bytes of values do not count, because a connection writes them at once.
const SMALL_RESULTS: usize = 256 << 10;

/// The memory that all connections of a node share.
pub(super) struct WindowMemory {
    /// The bytes of all windows without a result.
    queued: AtomicUsize,
    /// One permit for each byte of [`MAX_UNREAD`].
    unread: Arc<Semaphore>,
}

/// Counts a window in its lane and in its node until it is dropped.
pub(super) struct QueuedBytes<'a> {
    counters: [&'a AtomicUsize; 2],
    bytes: usize,
}

impl Drop for QueuedBytes<'_> {
    fn drop(&mut self) {
        self.counters.iter().for_each(|counter| _ = counter.fetch_sub(self.bytes, Relaxed));
    }
}

impl Default for WindowMemory {
    fn default() -> WindowMemory {
        WindowMemory { queued: AtomicUsize::new(0), unread: Arc::new(Semaphore::new(MAX_UNREAD)) }
    }
}

impl WindowMemory {
    /// Counts a window here and in `in_lane`. Returns `None` if that would exceed a limit.
    pub(super) fn reserve<'a>(
        &'a self,
        in_lane: &'a AtomicUsize,
        window: &[Txn],
    ) -> Option<QueuedBytes<'a>> {
        let bytes = window.iter().map(|txn| txn.content_bytes() + txn.op_count() * OP_OVERHEAD);
        let queued = QueuedBytes { counters: [in_lane, &self.queued], bytes: bytes.sum() };
        let [in_lane, in_node] =
            queued.counters.map(|counter| counter.fetch_add(queued.bytes, Relaxed) + queued.bytes);
        (in_lane <= MAX_QUEUED_IN_LANE && in_node <= MAX_QUEUED_IN_NODE).then_some(queued)
    }

    /// Counts the values of the results until the returned reservation is dropped. If that
    /// would exceed the limit, replaces each result that has values with an error.
    pub(super) fn hold(&self, window: &[Txn], results: &mut [TxnResult]) -> Option<Box<dyn Send>> {
        let bytes: usize = results.iter().map(value_bytes).sum();
        if bytes < SMALL_RESULTS {
            return None;
        }
        if let Ok(permit) = self.unread.clone().try_acquire_many_owned(bytes as u32) {
            return Some(Box::new(permit));
        }
        let reason = "this node holds too many replies that clients have not read; retry later";
        for (txn, result) in window.iter().zip(results).filter(|(_, it)| value_bytes(it) > 0) {
            *result = Err(match txn.is_read_only() {
                true => BackendError::NotExecuted(reason.into()),
                false => BackendError::Unknown,
            });
        }
        None
    }
}

fn value_bytes(result: &TxnResult) -> usize {
    let Ok(TxnReply::Committed(results)) = result else { return 0 };
    results.iter().flat_map(|it| &it.value).map(|value| value.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use kvapi::{MAX_VALUE, OpKind, OpResult, OpStatus, TxnOp};

    #[test]
    fn a_full_lane_refuses_windows_and_leaves_memory_for_another_lane() {
        let memory = WindowMemory::default();
        let window = [TxnOp::new("a", OpKind::set(vec![0; MAX_VALUE - 1])).into()];
        let lanes: [AtomicUsize; 3] = Default::default();
        let fill = |lane| Vec::from_iter((0..1_000).map_while(|_| memory.reserve(lane, &window)));
        let mut queued = lanes.each_ref().map(fill);
        assert_eq!(queued.each_ref().map(Vec::len), [127, 127, 1]);
        queued[0].truncate(123);
        assert_eq!(fill(&lanes[0]).len(), 4);
    }

    #[test]
    fn large_results_fail_while_clients_leave_too_many_unread() {
        let memory = WindowMemory::default();
        let value = Bytes::from(vec![0; MAX_VALUE / 2]);
        let reply = |value| {
            Ok(TxnReply::Committed(vec![OpResult { status: OpStatus::Done, before: None, value }]))
        };
        let delete = TxnOp::new("a", OpKind::Delete);
        let window = [TxnOp::get("a"), delete.clone().returning_value(), delete].map(Txn::from);
        let hold = || {
            let mut results = [Some(value.clone()), Some(value.clone()), None].map(reply);
            (memory.hold(&window, &mut results), results)
        };
        let mut unread = Vec::from_iter((0..MAX_UNREAD / MAX_VALUE).map(|_| hold().0.unwrap()));
        assert!(matches!(
            hold(),
            (None, [Err(BackendError::NotExecuted(_)), Err(BackendError::Unknown), Ok(_)])
        ));
        unread.pop();
        assert!(matches!(hold(), (Some(_), [Ok(_), Ok(_), Ok(_)])));
    }
}
