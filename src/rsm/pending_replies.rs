//! The requests that wait for the outcome of an operation.
//!
//! A client that times out sends its request again, often to the same leader while the first try is
//! still uncommitted. Both requests then share one log entry. If each retry appended another entry,
//! a slow cluster would become slower with every client that retries, and would not recover.

use super::sessions::SessionId;
use labrpc::settings;
use labrpc::{NodeId, Tuning};
use std::collections::BTreeMap;

/// Identifies an operation across its retries.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum OperationKey {
    /// The registration of a session: client and nonce.
    Register(NodeId, u64),
    /// A command of a session: session and sequence number.
    Operate(SessionId, u64),
    /// An idempotent command: its digest.
    Idempotent(u64),
}

/// The maximum number of requests that wait for one operation. A further request replaces the
/// oldest, which gets no reply. A client waits only for its latest request, but messages can
/// overtake each other, so the server cannot tell which one that is.
const MAX_REQUESTS: usize = 4;

/// The waiting requests, by operation. `T` is what the server needs to reply to a request.
#[derive(Debug)]
pub struct PendingReplies<T> {
    waiting: BTreeMap<OperationKey, Vec<T>>,
    max_requests: usize,
}

impl<T> PendingReplies<T> {
    pub fn new(tuning: &Tuning) -> PendingReplies<T> {
        let max_requests = settings::WAITING_RETRIES.limit(tuning, MAX_REQUESTS);
        PendingReplies { waiting: BTreeMap::new(), max_requests }
    }

    pub(super) fn operation_count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn check_gauge(&self) {
        let most = self.waiting.values().map(Vec::len).max().unwrap_or(0);
        let bound = self.max_requests as u64;
        crate::gauge::check("waiting_retries", "retries of one operation", most as u64, bound);
    }

    /// Adds a request. Returns true if it is the first for this operation.
    pub fn add(&mut self, key: OperationKey, request: T) -> bool {
        let requests = self.waiting.entry(key).or_default();
        let is_first = requests.is_empty();
        if requests.len() == self.max_requests {
            requests.remove(0);
        }
        requests.push(request);
        is_first
    }

    /// Removes and returns all requests for this operation.
    pub fn take(&mut self, key: OperationKey) -> Vec<T> {
        self.waiting.remove(&key).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_tries_of_an_operation_wait_together() {
        let mut pending = PendingReplies::new(&Tuning::default());
        let [first, second] = [1, 2].map(|seq| OperationKey::Operate(SessionId(7), seq));
        assert!(pending.add(first, "try 1"));
        assert!(!pending.add(first, "try 2"));
        assert!(pending.add(second, "another operation"));
        assert_eq!(pending.take(first), ["try 1", "try 2"]);
        assert!(pending.take(first).is_empty());
        assert!(pending.add(first, "a retry after the reply"));
    }

    #[test]
    fn only_the_latest_tries_get_a_reply() {
        let mut pending = PendingReplies::new(&Tuning::default());
        let key = OperationKey::Register(NodeId(9), 1);
        (0..10).for_each(|attempt| _ = pending.add(key, attempt));
        assert_eq!(pending.take(key), [6, 7, 8, 9]);
    }
}
