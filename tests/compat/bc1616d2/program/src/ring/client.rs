//! A client. All its requests are idempotent, so it tries one server after another.

use super::object::{CausalObject, WriteId};
use super::rpc::{GET, PUT, call, encode};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::{Env, Kind, NodeId, Time};
use serde::de::DeserializeOwned;
use sim::system::ring::{RingClient, RingQuorums, WriteOutcome};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Longer than a coordinator waits for the homes.
const ATTEMPT: Duration = Duration::from_millis(500);

pub struct RetryingClient {
    env: Env,
    servers: Vec<NodeId>,
    /// What the last read of each key has seen.
    contexts: BTreeMap<Bytes, BTreeSet<WriteId>>,
}

impl RetryingClient {
    pub fn new(env: Env, mut servers: Vec<NodeId>) -> RetryingClient {
        env.rng("coordinators").shuffle(&mut servers);
        RetryingClient { env, servers, contexts: BTreeMap::new() }
    }

    async fn ask<T: DeserializeOwned>(
        &mut self,
        kind: Kind,
        body: Bytes,
        deadline: Time,
    ) -> Option<T> {
        while self.env.now() < deadline {
            let (server, until) = (*self.servers.first()?, deadline.min(self.env.now() + ATTEMPT));
            self.servers.rotate_left(1);
            if let Some(Some(reply)) = call(&self.env, server, kind, body.clone(), until).await {
                return Some(reply);
            }
            self.env.sleep_until(until).await;
        }
        None
    }
}

impl RingClient for RetryingClient {
    fn get(
        &mut self,
        key: Bytes,
        quorums: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, Option<Vec<Bytes>>> {
        Box::pin(async move {
            let object: CausalObject = self.ask(GET, encode(&(&key, quorums.r)), deadline).await?;
            self.contexts.insert(key, object.context());
            Some(object.values())
        })
    }

    fn write(
        &mut self,
        key: Bytes,
        value: Option<Bytes>,
        quorums: RingQuorums,
        deadline: Time,
    ) -> BoxFuture<'_, WriteOutcome> {
        let id = (self.env.id(), self.env.next_id_in_boot());
        let object = CausalObject {
            siblings: value.map(|value| (id, value)).into_iter().collect(),
            replaced: self.contexts.get(&key).cloned().unwrap_or_default(),
        };
        Box::pin(async move {
            match self.ask(PUT, encode(&(key, object, quorums.w)), deadline).await {
                Some(()) => WriteOutcome::Acknowledged,
                // Fewer than W homes may have the write, and anti-entropy will spread it.
                None => WriteOutcome::Unknown,
            }
        })
    }

    fn set_virtual_nodes(
        &mut self,
        _: NodeId,
        _: u32,
        _: Option<u32>,
        _: Time,
    ) -> BoxFuture<'_, WriteOutcome> {
        Box::pin(future::ready(WriteOutcome::Refused))
    }
}
