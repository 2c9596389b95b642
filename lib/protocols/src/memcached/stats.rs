//! The counters of a node, and the reply to `stats`.

use super::VERSION;
use super::reply::{ReplyForm, write_line};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// What `stats` reports about the process.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemcachedOptions {
    pub pid: u32,
    pub started_unix_millis: u64,
}

/// The state that the memcached connections of a node share.
#[derive(Debug)]
pub struct MemcachedNode {
    options: MemcachedOptions,
    open_connections: AtomicU64,
    totals: StatTotals,
}

/// The counters that `stats reset` clears.
#[derive(Default, Debug)]
struct StatTotals {
    connections: AtomicU64,
    hits: AtomicU64,
    misses: AtomicU64,
    stores: AtomicU64,
    flushes: AtomicU64,
}

impl MemcachedNode {
    pub fn new(options: MemcachedOptions) -> MemcachedNode {
        MemcachedNode { options, open_connections: 0.into(), totals: StatTotals::default() }
    }

    pub(super) fn count_opened(&self) {
        self.open_connections.fetch_add(1, Relaxed);
        self.totals.connections.fetch_add(1, Relaxed);
    }

    pub(super) fn count_closed(&self) {
        self.open_connections.fetch_sub(1, Relaxed);
    }

    pub(super) fn count_result(&self, form: ReplyForm, key_existed: bool) {
        let counter = match form {
            ReplyForm::Value { .. } if key_existed => &self.totals.hits,
            ReplyForm::Value { .. } => &self.totals.misses,
            ReplyForm::Stored | ReplyForm::Swapped => &self.totals.stores,
            _ => return,
        };
        counter.fetch_add(1, Relaxed);
    }

    pub(super) fn count_flush(&self) {
        self.totals.flushes.fetch_add(1, Relaxed);
    }

    pub(super) fn reset_stats(&self) {
        let StatTotals { connections, hits, misses, stores, flushes } = &self.totals;
        for counter in [connections, hits, misses, stores, flushes] {
            counter.store(0, Relaxed);
        }
    }

    /// `now` is the Unix time in milliseconds. `keys` is `None` if the cluster does not reply.
    pub(super) fn write_stats(&self, now: u64, keys: Option<u64>, output: &mut Vec<u8>) {
        let (hits, misses) = (self.totals.hits.load(Relaxed), self.totals.misses.load(Relaxed));
        let numbers = [
            ("pid", self.options.pid.into()),
            ("uptime", now.saturating_sub(self.options.started_unix_millis) / 1_000),
            ("time", now / 1_000),
            ("pointer_size", usize::BITS.into()),
            ("curr_connections", self.open_connections.load(Relaxed)),
            ("total_connections", self.totals.connections.load(Relaxed)),
            ("cmd_get", hits + misses),
            ("cmd_set", self.totals.stores.load(Relaxed)),
            ("cmd_flush", self.totals.flushes.load(Relaxed)),
            ("get_hits", hits),
            ("get_misses", misses),
            ("evictions", 0),
        ];
        for (name, number) in numbers.into_iter().chain(keys.map(|keys| ("curr_items", keys))) {
            write_line(format_args!("STAT {name} {number}"), output);
        }
        write_line(concat!("STAT shardlab_version ", env!("CARGO_PKG_VERSION")), output);
        write_line(format_args!("STAT version {VERSION}\r\nEND"), output);
    }
}
