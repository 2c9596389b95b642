//! Planted bugs in duplicate detection. This code is wrong on purpose.

use super::{DedupResult, Session};
use labrpc::Index;

impl<R> DedupResult<R> {
    /// `DedupWindowTooSmall`: forgets an operation that is more than ten log entries old.
    pub(super) fn fresh_if_old(self, session: &Session<R>, index: Index) -> DedupResult<R> {
        match &session.last {
            Some((at, _)) if index.0 > at.0 + 10 => DedupResult::Fresh,
            _ => self,
        }
    }

    /// `RetryRefusedAsStale`: refuses a retry instead of returning the saved reply.
    pub(super) fn stale_if_duplicate(self) -> DedupResult<R> {
        match self {
            DedupResult::Duplicate(..) => DedupResult::Stale,
            other => other,
        }
    }
}

impl<R> Session<R> {
    /// `DedupNotInSnapshot`: a session that has forgotten its last operation.
    pub(super) fn blank() -> Session<R> {
        Session { seq: 0, last: None, counted: 0 }
    }
}
