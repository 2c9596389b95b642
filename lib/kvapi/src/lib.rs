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

mod action;
mod changes;
mod compat;
mod decimal;
mod expiry;
mod slots;
mod transaction;
mod txn;

pub use action::Action;
pub use transaction::{KeyOp, Transaction};

/// Why a store refuses a write that adds data, in the words of every interface.
pub const NO_ROOM: &str =
    "a node has too little disk space for this write: delete keys, or free up space on its disk";

#[doc(hidden)]
pub use action::Requirement;
pub use changes::{ChangeKind, ChangePage, KeyChange};
#[doc(hidden)]
pub use compat::extended::ExtendedOp;
#[doc(hidden)]
pub use decimal::decimal_sum;
pub use expiry::{ClockTick, MAX_TICK, MAX_TTL_MILLIS, MIN_TICK, TICK_INTERVAL, Ttl};
pub use slots::{SLOTS, hash_tag, shard_of_slot, slot_of, slots_of_shard};
#[doc(hidden)]
pub use transaction::StoreClear;
pub use txn::{
    KeyGuard, KeyInfo, MAX_BATCH_BYTES, MAX_BATCH_OPS, OpKind, OpResult, OpStatus, Precondition,
    Txn, TxnOp, TxnReply,
};

/// Maximum size of a key, in bytes.
pub const MAX_KEY: usize = 1 << 10;
/// Maximum size of a value, in bytes.
pub const MAX_VALUE: usize = 1 << 20;
