//! Part 4B: the key/value service of lab 2 on a replicated state machine. Part 4C adds snapshots.
//!
//! Lab 5 reuses both ends of the calls: [`forward`] on a server, and [`LeaderFinder`] in a clerk.

use crate::kvsrv::{VersionedMap, put_outcome};
use crate::rsm::ReplicatedStateMachine;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future::BoxFuture;
use shardlab_labs::kv::{KvClerk, PutError, ReplicatedKv, Version};
use shardlab_labs::rsm::{RaftLink, Rsm, StateMachine, WrongLeader};
use shardlab_labs::{Bytes, Env, Kind, NodeId, Rpc, decode, encode};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a clerk waits for a reply before it tries the next server.
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a clerk waits after it has tried all servers. An election takes longer.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Asks for the value and the version of a key.
#[derive(Serialize, Deserialize)]
pub struct Get {
    /// The key.
    pub key: String,
}

impl Rpc for Get {
    const KIND: Kind = Kind::new("Get");
    type Reply = Result<Option<(String, Version)>, WrongLeader>;
}

/// Asks to replace one version of a key.
#[derive(Serialize, Deserialize)]
pub struct Put {
    /// The key.
    pub key: String,
    /// The new value.
    pub value: String,
    /// The version that the key must have.
    pub version: Version,
}

impl Rpc for Put {
    const KIND: Kind = Kind::new("Put");
    type Reply = Result<Result<(), PutError>, WrongLeader>;
}

/// An operation of a [`MapMachine`].
#[derive(Serialize, Deserialize)]
pub enum MapOp {
    /// Reads a key.
    Get(Get),
    /// Writes a key.
    Put(Put),
    /// Changes nothing. A leader commits this to prove that it still leads.
    Nothing,
}

/// The state that each server of the group has. A clone is the same state.
#[derive(Clone, Default)]
pub struct MapMachine {
    /// Shared, so that the holder of a lease can read it without the log.
    pub map: Arc<Mutex<VersionedMap>>,
}

impl StateMachine for MapMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        let mut map = self.map.lock().unwrap();
        match decode(op) {
            MapOp::Get(Get { key }) => encode(&map.get(&key)),
            MapOp::Put(Put { key, value, version }) => encode(&map.put(key, value, version)),
            MapOp::Nothing => encode(&()),
        }
    }

    fn snapshot(&self) -> Bytes {
        encode(&*self.map.lock().unwrap())
    }

    fn restore(&mut self, snapshot: &[u8]) {
        *self.map.lock().unwrap() = decode(snapshot);
    }
}

/// The service of parts 4B and 4C.
pub struct ReplicatedServer;

impl ReplicatedKv for ReplicatedServer {
    fn serve(env: Env, raft: RaftLink) {
        let machine = Box::new(MapMachine::default());
        let rsm = Arc::new(ReplicatedStateMachine::new(env.clone(), raft, machine));
        forward(&env, &rsm, MapOp::Get);
        forward(&env, &rsm, MapOp::Put);
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn KvClerk> {
        Box::new(LeaderFinder::new(env, servers))
    }
}

/// Answers each call of `A` by committing it as an operation. The state machine must encode a `T`
/// as the result of this operation.
pub fn forward<A, T, Op>(env: &Env, rsm: &Arc<ReplicatedStateMachine>, to_op: fn(A) -> Op)
where
    A: Rpc<Reply = Result<T, WrongLeader>>,
    T: DeserializeOwned,
    Op: Serialize + 'static,
{
    let rsm = Arc::clone(rsm);
    env.handle(move |args: A| {
        let (rsm, op) = (Arc::clone(&rsm), encode(&to_op(args)));
        async move { Ok(decode(&rsm.submit(op).await?)) }
    });
}

/// Calls the server of a group that currently serves.
pub struct LeaderFinder {
    env: Env,
    servers: Vec<NodeId>,
    /// The position of the server that has answered last.
    leader: usize,
}

impl LeaderFinder {
    /// Begins with the first server.
    pub fn new(env: Env, servers: Vec<NodeId>) -> LeaderFinder {
        LeaderFinder { env, servers, leader: 0 }
    }

    /// Tries one server after another until one executes the call. Also returns whether an earlier
    /// attempt may have been executed: a deposed leader answers `WrongLeader` for those too.
    pub async fn call<T, A: Rpc<Reply = Result<T, WrongLeader>>>(&mut self, args: &A) -> (T, bool) {
        let mut is_retry = false;
        loop {
            for _ in 0..self.servers.len() {
                let server = self.servers[self.leader];
                if let Some(Ok(result)) = self.env.call(server, args, REPLY_TIMEOUT).await {
                    return (result, is_retry);
                }
                is_retry = true;
                self.leader = (self.leader + 1) % self.servers.len();
            }
            self.env.sleep(ROUND_PAUSE).await;
        }
    }
}

impl KvClerk for LeaderFinder {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move { self.call(&Get { key: key.to_owned() }).await.0 })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            let args = Put { key: key.to_owned(), value: value.to_owned(), version };
            let (result, is_retry) = self.call(&args).await;
            put_outcome(result, is_retry)
        })
    }
}
