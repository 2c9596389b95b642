//! Lab 2: a key/value service with versioned puts on one server.

use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future::{self, BoxFuture};
use shardlab_labs::kv::{KvClerk, PutError, SingleKv, Version};
use shardlab_labs::{Env, Kind, NodeId, Rpc};
use std::collections::{BTreeMap, Bound};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a clerk waits for a reply before it sends the request again.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);

/// Asks for the value and the version of a key.
#[derive(Serialize, Deserialize)]
pub struct GetRequest {
    /// The key.
    pub key: String,
}

impl Rpc for GetRequest {
    const KIND: Kind = Kind::new("Get");
    type Reply = Option<(String, Version)>;
}

/// Asks to replace one version of a key.
#[derive(Serialize, Deserialize)]
pub struct PutRequest {
    /// The key.
    pub key: String,
    /// The new value.
    pub value: String,
    /// The version that the key must have.
    pub version: Version,
}

impl Rpc for PutRequest {
    const KIND: Kind = Kind::new("Put");
    /// Never [`PutError::Maybe`]: only the clerk knows whether it has sent the request before.
    type Reply = Result<(), PutError>;
}

/// Keys with their values and versions. Later labs use this type too.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub struct VersionedMap {
    entries: BTreeMap<String, (String, Version)>,
}

impl VersionedMap {
    /// The value and the version of a key.
    pub fn get(&self, key: &str) -> Option<(String, Version)> {
        self.entries.get(key).cloned()
    }

    /// Sets the value and increments the version, if the key has this version.
    ///
    /// # Errors
    /// [`PutError::NoKey`] or [`PutError::Version`].
    pub fn put(&mut self, key: String, value: String, version: Version) -> Result<(), PutError> {
        match self.entries.get(&key) {
            None if version != 0 => Err(PutError::NoKey),
            Some((_, current)) if *current != version => Err(PutError::Version),
            _ => {
                self.entries.insert(key, (value, version + 1));
                Ok(())
            }
        }
    }

    /// The keys from `start` on, in ascending order, with their values and versions.
    pub fn scan(&self, start: Bound<&str>) -> impl Iterator<Item = (&str, &str, Version)> {
        let entries = self.entries.range::<str, _>((start, Bound::Unbounded));
        entries.map(|(key, (value, version))| (key.as_str(), value.as_str(), *version))
    }
}

/// What a clerk may report for a put. A retry can be refused because of the clerk's own earlier
/// attempt, so that refusal does not prove that the put had no effect.
pub fn put_outcome(result: Result<(), PutError>, is_retry: bool) -> Result<(), PutError> {
    match result {
        Err(PutError::Version) if is_retry => Err(PutError::Maybe),
        other => other,
    }
}

/// The service of lab 2.
pub struct SingleServer;

impl SingleKv for SingleServer {
    fn serve(env: Env) {
        let map = Arc::new(Mutex::new(VersionedMap::default()));
        let reader = Arc::clone(&map);
        env.handle(move |args: GetRequest| future::ready(reader.lock().unwrap().get(&args.key)));
        env.handle(move |PutRequest { key, value, version }| {
            future::ready(map.lock().unwrap().put(key, value, version))
        });
    }

    fn clerk(env: Env, server: NodeId) -> Box<dyn KvClerk> {
        Box::new(SingleServerClerk { env, server })
    }
}

struct SingleServerClerk {
    env: Env,
    server: NodeId,
}

impl SingleServerClerk {
    /// Calls until the server replies. Also returns whether the request was sent more than once.
    async fn call<A: Rpc>(&self, args: &A) -> (A::Reply, bool) {
        let mut is_retry = false;
        loop {
            if let Some(reply) = self.env.call(self.server, args, REPLY_TIMEOUT).await {
                return (reply, is_retry);
            }
            is_retry = true;
        }
    }
}

impl KvClerk for SingleServerClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move { self.call(&GetRequest { key: key.to_owned() }).await.0 })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            let args = PutRequest { key: key.to_owned(), value: value.to_owned(), version };
            let (result, is_retry) = self.call(&args).await;
            put_outcome(result, is_retry)
        })
    }
}
