//! Part 4B: the key/value service of lab 2 on a replicated state machine. Part 4C adds snapshots.

use crate::kvsrv::VersionedMap;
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

//~ begin 4B silent "Define the calls between clerk and server, and the operations in the log."
/// Both the request of a clerk and the operation in the log.
#[derive(Serialize, Deserialize)]
enum MapOp {
    Get { key: String },
    Put { key: String, value: String, version: Version },
}

impl Rpc for MapOp {
    const KIND: Kind = Kind::new("Execute");
    /// The encoded result of the method of [`VersionedMap`].
    type Reply = Result<Bytes, WrongLeader>;
}
//~ end

/// The state that each server of the group has.
#[derive(Default)]
struct MapMachine {
    map: Arc<Mutex<VersionedMap>>,
}

impl StateMachine for MapMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        //~ begin 4B "Decode the operation, execute it, and encode its result."
        let mut map = self.map.lock().unwrap();
        match decode(op) {
            MapOp::Get { key } => encode(&map.get(&key)),
            MapOp::Put { key, value, version } => encode(&map.put(key, value, version)),
        }
        //~ end
    }

    fn snapshot(&self) -> Bytes {
        //~ begin 4C "Encode the whole state."
        encode(&*self.map.lock().unwrap())
        //~ end
    }

    fn restore(&mut self, snapshot: &[u8]) {
        //~ begin 4C "Replace the whole state."
        *self.map.lock().unwrap() = decode(snapshot);
        //~ end
    }
}

/// The service of parts 4B and 4C.
pub struct ReplicatedServer;

impl ReplicatedKv for ReplicatedServer {
    fn serve(env: Env, raft: RaftLink) {
        //~ begin 4B "Create the replicated state machine, and submit each request to it."
        let machine = MapMachine::default();
        //~ bug
        let local = env.bug("get-skips-log").then(|| (raft.raft.clone(), machine.map.clone()));
        let rsm = Arc::new(ReplicatedStateMachine::new(env.clone(), raft, Box::new(machine)));
        env.handle(move |op: MapOp| {
            let rsm = rsm.clone();
            //~ bug
            let local = local.clone();
            async move {
                //~ bug
                if let (MapOp::Get { key }, Some((raft, map))) = (&op, local)
                    && raft.state().1
                {
                    return Ok(encode(&map.lock().unwrap().get(key)));
                }
                // Gets go through the log too: a deposed leader may not know that it is (§8).
                rsm.submit(encode(&op)).await
            }
        });
        //~ end
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn KvClerk> {
        Box::new(ReplicatedClerk {
            env,
            servers,
            //~ begin 4B silent "Initialize your fields."
            leader: 0,
            //~ end
        })
    }
}

struct ReplicatedClerk {
    env: Env,
    servers: Vec<NodeId>,
    //~ begin 4B silent "Add what the clerk remembers between operations."
    /// The position in `servers` of the last server that has executed an operation.
    leader: usize,
    //~ end
}

//~ begin 4B silent "Add the methods that you need."
impl ReplicatedClerk {
    /// Returns the result, and whether an earlier attempt may have been executed too.
    async fn execute<T: DeserializeOwned>(&mut self, op: &MapOp) -> (T, bool) {
        let mut is_retry = false;
        //~ bug
        if self.env.bug("clerk-pauses-first") {
            self.env.sleep(ROUND_PAUSE).await;
        }
        loop {
            for _ in 0..self.servers.len() {
                let reply = self.env.call(self.servers[self.leader], op, REPLY_TIMEOUT).await;
                if let Some(Ok(result)) = &reply {
                    return (decode(result), is_retry);
                }
                //~ bug
                if reply.is_some() && self.env.bug("wrong-leader-means-not-executed") {
                    self.leader = (self.leader + 1) % self.servers.len();
                    continue;
                }
                // Even after `WrongLeader`: the next leader may commit the entry of a deposed one.
                is_retry = true;
                //~ bug
                if reply.is_none() && self.env.bug("clerk-stays-with-silent-server") {
                    continue;
                }
                self.leader = (self.leader + 1) % self.servers.len();
            }
            //~ bug
            if self.env.bug("clerk-never-pauses") {
                continue;
            }
            self.env.sleep(ROUND_PAUSE).await;
        }
    }
}
//~ end

impl KvClerk for ReplicatedClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move {
            //~ begin 4B "Try the servers until one executes the operation."
            self.execute(&MapOp::Get { key: key.into() }).await.0
            //~ end
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            //~ begin 4B "As for a get. Which earlier attempts may have taken effect?"
            let op = MapOp::Put { key: key.into(), value: value.into(), version };
            match self.execute(&op).await {
                (Err(PutError::Version), true) => Err(PutError::Maybe),
                (result, _) => result,
            }
            //~ end
        })
    }
}
