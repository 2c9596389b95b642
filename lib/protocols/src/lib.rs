//! The protocols of Redis and memcached, on top of a store.
//!
//! A [`Connection`] turns the bytes of one client into transactions for a [`Backend`], and their
//! results into bytes. This package has no sockets, tasks or clocks, so the same code serves real
//! clients and runs in the simulator.
//!
//! A command is at most one transaction for each key. No command reads a value and then writes what
//! it has computed from that value, and no command is ever executed twice.

mod backend;
mod bugs;
mod flush;
pub mod memcached;
pub mod redis;
mod window;

pub use backend::{
    Availability, Backend, BackendError, BatchFuture, BatchOutcome, ClusterHealth, Endpoint,
    Permission, ShardOwner, TxnResult,
};

use bytes::BytesMut;
use futures::future::BoxFuture;

/// The protocol state of one client's connection.
pub trait Connection: Send {
    /// Executes some of the complete commands at the start of `input`, removes them from `input`,
    /// and appends their replies to `output`.
    ///
    /// One call appends a bounded number of bytes, so the caller can wait for a slow client between
    /// calls. If an incomplete command is too large, the connection discards it or ends. So `input`
    /// is bounded too.
    fn serve<'a>(
        &'a mut self,
        backend: &'a dyn Backend,
        input: &'a mut BytesMut,
        output: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Flow>;
}

/// What the caller of [`Connection::serve`] does after it has sent the output.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Flow {
    /// Call again at once.
    Continue,
    /// Call again when more input has arrived.
    NeedInput,
    /// Close the connection.
    Close,
}
