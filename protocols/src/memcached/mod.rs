//! The text protocol of memcached.

mod discovery;

pub use discovery::Discovery;

use crate::{Backend, Connection, Flow};
use bytes::BytesMut;
use futures::future::BoxFuture;
use std::sync::Arc;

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
}

impl MemcachedNode {
    pub fn new(options: MemcachedOptions) -> MemcachedNode {
        MemcachedNode { options }
    }
}

/// The connection of one memcached client.
pub struct MemcachedConnection {
    node: Arc<MemcachedNode>,
}

impl MemcachedConnection {
    pub fn new(node: Arc<MemcachedNode>) -> MemcachedConnection {
        MemcachedConnection { node }
    }
}

impl Connection for MemcachedConnection {
    fn serve<'a>(
        &'a mut self,
        _: &'a dyn Backend,
        _: &'a mut BytesMut,
        output: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Flow> {
        let pid = self.node.options.pid;
        output.extend(format!("SERVER_ERROR process {pid} has no commands\r\n").bytes());
        Box::pin(std::future::ready(Flow::Close))
    }
}
