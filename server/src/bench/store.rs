//! The store under load: a cluster or a ring.

use super::BenchError;
use super::settings::Settings;
use crate::client::{Client, ClientError};
use crate::ring::RingConnection;
use bytes::Bytes;
use history::Reply;
use labrpc::Env;
use shardlab::ring::{CausalContext, RingError, WriteRequest};

/// What a load test runs against.
#[allow(clippy::large_enum_variant, reason = "a load test has only one")]
pub enum BenchStore {
    Cluster(Client),
    /// The keys must be those whose last writer wins, because the test writes without reading.
    Ring(Box<RingConnection>),
}

/// Why an operation has no reply.
pub(super) struct NoReply {
    pub may_have_executed: bool,
    pub reason: String,
}

impl From<RingError> for NoReply {
    fn from(error: RingError) -> NoReply {
        NoReply { may_have_executed: error == RingError::Unknown, reason: error.to_string() }
    }
}

impl From<ClientError> for NoReply {
    fn from(error: ClientError) -> NoReply {
        NoReply { may_have_executed: error.may_have_executed(), reason: error.to_string() }
    }
}

impl From<NoReply> for BenchError {
    fn from(error: NoReply) -> BenchError {
        BenchError::Setup(error.reason)
    }
}

impl BenchStore {
    /// Prepares the store for the clients of a test.
    pub(super) fn fit(self, settings: &Settings) -> Result<BenchStore, BenchError> {
        match self {
            BenchStore::Cluster(client) => {
                Ok(BenchStore::Cluster(client.with_max_idle_sessions(settings.clients as usize)))
            }
            BenchStore::Ring(ring) if !ring.is_lww(settings.prefix.as_bytes()) => {
                Err(BenchError::Siblings(settings.prefix.clone()))
            }
            ring => Ok(ring),
        }
    }

    pub(super) fn env(&self) -> Env {
        match self {
            BenchStore::Cluster(client) => client.env(),
            BenchStore::Ring(ring) => ring.env(),
        }
    }

    pub(super) async fn read(&self, key: Bytes) -> Result<Reply, NoReply> {
        let (value, version) = match self {
            BenchStore::Cluster(client) => client.read(key).await?,
            BenchStore::Ring(ring) => {
                (ring.clerk().get(key, None, ring.deadline()).await?.values.pop(), 0)
            }
        };
        Ok(Reply::Value { value, version })
    }

    pub(super) async fn put(&self, key: Bytes, value: Bytes) -> Result<Reply, NoReply> {
        let version = match self {
            BenchStore::Cluster(client) => client.put(key, value).await?,
            BenchStore::Ring(ring) => {
                let (value, context) = (Some(value), CausalContext::default());
                let write = WriteRequest { key, value, context, quorums: None };
                ring.clerk().write(write, ring.deadline()).await.map(|()| 0)?
            }
        };
        Ok(Reply::Written { version })
    }

    /// Whether the store has none of the keys of a test. A ring may be too old to scan.
    pub(super) async fn is_empty(&self, settings: &Settings) -> Result<bool, NoReply> {
        if let BenchStore::Cluster(client) = self {
            let (found, more) = client.scan_keys(settings.prefix.clone(), None, 1).await?;
            return Ok(found.is_empty() && !more);
        }
        for number in 0..settings.keys {
            if let Reply::Value { value: Some(_), .. } = self.read(settings.key(number)).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
