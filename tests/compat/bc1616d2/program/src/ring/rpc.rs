//! The requests of the ring, and typed calls.

use super::object::CausalObject;
use bytes::Bytes;
use labrpc::{Env, Kind, NodeId, Time};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// From a client to any server: `(key, R)`. The reply is the merged object, if R homes replied.
pub const GET: Kind = Kind::new("get");
/// From a client to any server: `(key, object, W)`. The reply is `Some(())` if W homes have it.
pub const PUT: Kind = Kind::new("put");
/// From a coordinator to a home: a key. The reply is the home's object.
pub const FETCH: Kind = Kind::new("fetch");
/// These three carry [`KeyUpdate`]s to a home, which replies when they are durable. The kinds
/// differ only so that faults can select them.
pub const STORE: Kind = Kind::new("store");
pub const REPAIR: Kind = Kind::new("repair");
pub const SYNC: Kind = Kind::new("sync");

#[derive(Serialize, Deserialize)]
pub struct KeyUpdate {
    pub key: Bytes,
    pub object: CausalObject,
    /// The object is a tombstone that all homes have stored. A home without the key has collected
    /// the tombstone, and must not store it again.
    pub is_settled: bool,
}

pub fn encode(value: &impl Serialize) -> Bytes {
    labgob::encode(value).expect("the value is below the limit of labgob").into()
}

pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> T {
    labgob::decode(bytes).expect("all nodes run the same version")
}

/// `None`: no reply has arrived before the deadline.
pub async fn call<Reply: DeserializeOwned>(
    env: &Env,
    to: NodeId,
    kind: Kind,
    body: Bytes,
    deadline: Time,
) -> Option<Reply> {
    env.call(to, kind, body, deadline).await.ok().map(|reply| decode(&reply))
}
