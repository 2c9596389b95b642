//! What each port does with the bytes of a connection.

use super::backend::{NodeBackend, NodeStore};
use bytes::BytesMut;
use protocols::memcached::{Discovery, MemcachedConnection, MemcachedNode};
use protocols::redis::{RedisConnection, RedisNode};
use protocols::{Connection, Flow};
use std::sync::Arc;

/// The protocol of a port.
pub trait PortService: Send + Sync + 'static {
    /// What the protocol remembers about one connection.
    type State: Send;
    /// The start of an error in this protocol.
    const ERROR: &'static str;

    fn open(&self) -> Self::State;

    /// True if the client has yet to send a password.
    fn is_anonymous(&self, _state: &Self::State) -> bool {
        false
    }

    /// True if a connection that must end still answers the input that has already arrived.
    fn answers_rest(&self, _state: &Self::State) -> bool {
        false
    }

    /// See [`Connection::serve`].
    fn serve(
        &self,
        state: &mut Self::State,
        input: &mut BytesMut,
        output: &mut Vec<u8>,
    ) -> impl Future<Output = Flow> + Send;
}

pub struct RedisService {
    pub backend: NodeBackend,
    pub node: Arc<RedisNode>,
    pub redirects: bool,
}

impl PortService for RedisService {
    type State = RedisConnection;
    const ERROR: &'static str = "-ERR";

    fn open(&self) -> RedisConnection {
        RedisConnection::new(self.node.clone())
    }

    fn is_anonymous(&self, connection: &RedisConnection) -> bool {
        connection.is_anonymous(&self.backend)
    }

    fn answers_rest(&self, connection: &RedisConnection) -> bool {
        connection.is_abandoned()
    }

    async fn serve(
        &self,
        connection: &mut RedisConnection,
        input: &mut BytesMut,
        output: &mut Vec<u8>,
    ) -> Flow {
        // Without redirections, clients learn nothing about the owners of shards.
        if self.redirects {
            self.backend.topology().require_recent().await;
        }
        connection.serve(&self.backend, input, output).await
    }
}

pub struct MemcachedService {
    pub backend: NodeBackend,
    pub node: Arc<MemcachedNode>,
}

impl PortService for MemcachedService {
    type State = MemcachedConnection;
    const ERROR: &'static str = "SERVER_ERROR";

    fn open(&self) -> MemcachedConnection {
        MemcachedConnection::new(self.node.clone())
    }

    async fn serve(
        &self,
        connection: &mut MemcachedConnection,
        input: &mut BytesMut,
        output: &mut Vec<u8>,
    ) -> Flow {
        connection.serve(&self.backend, input, output).await
    }
}

pub struct DiscoveryService {
    pub store: Arc<NodeStore>,
    pub discovery: Discovery,
}

impl PortService for DiscoveryService {
    type State = ();
    const ERROR: &'static str = MemcachedService::ERROR;

    fn open(&self) {}

    async fn serve(&self, (): &mut (), input: &mut BytesMut, output: &mut Vec<u8>) -> Flow {
        self.store.topology.require_recent().await;
        self.discovery.reply(input, &self.store.topology.live_memcached(), output)
    }
}
