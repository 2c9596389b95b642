//! Transactions, expiry and changes of the key/value stores, as plain data.
//!
//! The stores execute these values, the protocols of Redis and memcached produce them, and the
//! laboratory checks their results. The comments are the specification: the laboratory has its own
//! implementation of them. This package computes only slots and decimal sums.
//!
//! A *store* is all keys of kvraft, or one shard of shardkv. It has two counters, which begin at 0:
//!
//! * its *revision* increases by 1 with every change of a key ([`KeyChange`]);
//! * its *clock* advances only with a [`ClockTick`] in the log.

mod changes;
mod decimal;
mod encoding;
mod expiry;
mod op_kind;
mod slots;
mod txn;

/// Why a store refuses a write that adds data, in the words of every interface.
pub const NO_ROOM: &str =
    "a node has too little disk space for this write: delete keys, or free up space on its disk";

pub use changes::{ChangeKind, ChangePage, KeyChange};
pub use decimal::{MAX_DECIMAL, decimal_sum};
pub use expiry::{ClockTick, MAX_TICK, MAX_TTL_MILLIS, MIN_TICK, TICK_INTERVAL, Ttl};
pub use op_kind::{OpKind, Requirement};
pub use slots::{SLOTS, hash_tag, shard_of_slot, slot_of, slots_of_shard};
pub use txn::{
    KeyGuard, KeyInfo, MAX_BATCH_BYTES, MAX_BATCH_OPS, OpResult, OpStatus, Precondition,
    StoreClear, Txn, TxnOp, TxnReply,
};

/// Maximum size of a key, in bytes.
pub const MAX_KEY: usize = 1 << 10;
/// Maximum size of a value, in bytes.
pub const MAX_VALUE: usize = 1 << 20;
