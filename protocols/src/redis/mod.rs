//! The Redis protocol, RESP2 and RESP3.

use crate::{Backend, Connection, Flow};
use bytes::BytesMut;
use futures::future::BoxFuture;
use std::sync::Arc;

/// How a node presents itself to Redis clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RedisOptions {
    /// Answer `MOVED` for the keys of other groups, instead of forwarding the commands.
    pub redirects: bool,
}

/// The state that the connections of a node share.
#[derive(Debug)]
pub struct RedisNode {
    options: RedisOptions,
}

impl RedisNode {
    pub fn new(options: RedisOptions) -> RedisNode {
        RedisNode { options }
    }
}

/// The connection of one Redis client.
pub struct RedisConnection {
    node: Arc<RedisNode>,
}

impl RedisConnection {
    pub fn new(node: Arc<RedisNode>) -> RedisConnection {
        RedisConnection { node }
    }
}

impl Connection for RedisConnection {
    fn serve<'a>(
        &'a mut self,
        _: &'a dyn Backend,
        _: &'a mut BytesMut,
        _: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Flow> {
        let _ = self.node.options;
        Box::pin(async { Flow::Close })
    }
}
