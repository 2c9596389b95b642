//! Part 4B: the key/value service of lab 2 on a replicated state machine. Part 4C adds snapshots.

use crate::kvsrv::VersionedMap;
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::kv::{KvClerk, PutError, ReplicatedKv, Version};
use shardlab_labs::rsm::{RaftLink, Replicated, TypedStateMachine, WrongLeader};
use shardlab_labs::{Env, Kind, NodeId, Rpc, async_methods};
use std::time::Duration;

/// How long a clerk waits for a reply before it tries the next server.
const REPLY_TIMEOUT: Duration = Duration::from_millis(250);
/// How long a clerk waits after it has tried all servers. An election takes longer.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// An operation in the log.
#[derive(Serialize, Deserialize)]
enum MapOp {
    //~ begin 4B silent "Add a variant for each operation."
    Get { key: String },
    Put { key: String, value: String, version: Version },
    //~ end
}

/// The result of a [`MapOp`].
#[derive(Serialize, Deserialize)]
enum MapOutput {
    //~ begin 4B silent "Add a variant for the result of each operation."
    Found(Option<(String, Version)>),
    Stored(Result<(), PutError>),
    //~ end
}

//~ begin 4B silent "Define the calls between clerk and server."
/// A clerk sends the very operation that goes into the log.
impl Rpc for MapOp {
    const KIND: Kind = Kind::new("Execute");
    type Reply = Result<MapOutput, WrongLeader>;
}
//~ end

/// The state that each server of the group has.
#[derive(Default, Debug)]
struct MapMachine {
    map: VersionedMap,
}

/// What a server needs to rebuild its [`MapMachine`].
#[derive(Serialize, Deserialize)]
struct MapSnapshot {
    //~ begin 4C silent "Add the content of a snapshot."
    map: VersionedMap,
    //~ end
}

impl TypedStateMachine for MapMachine {
    type Op = MapOp;
    type Output = MapOutput;
    type Snapshot = MapSnapshot;

    fn do_op(&mut self, op: MapOp) -> MapOutput {
        //~ begin 4B "Execute the operation."
        match op {
            MapOp::Get { key } => MapOutput::Found(self.map.get(&key)),
            MapOp::Put { key, value, version } => {
                MapOutput::Stored(self.map.put(key, value, version))
            }
        }
        //~ end
    }

    fn snapshot(&self) -> MapSnapshot {
        //~ begin 4C "Copy the whole state."
        MapSnapshot { map: self.map.clone() }
        //~ end
    }

    fn restore(&mut self, snapshot: MapSnapshot) {
        //~ begin 4C "Replace the whole state."
        self.map = snapshot.map;
        //~ end
    }

    fn state(&self) -> Option<&dyn std::fmt::Debug> {
        Some(self)
    }
}

/// The service of parts 4B and 4C.
pub struct ReplicatedServer;

impl ReplicatedKv for ReplicatedServer {
    fn serve(env: Env, raft: RaftLink) {
        //~ begin 4B "Start a `Replicated` state machine, and submit each request to it."
        //~ bug
        let node = raft.raft.clone();
        let empty = MapMachine::default();
        let machine = Replicated::start::<ReplicatedStateMachine>(env.clone(), raft, empty);
        //~ bug
        if env.bug("get-skips-log") {
            return env.handle(move |op: MapOp| {
                let node = node.clone();
                let machine = machine.clone();
                async move {
                    match op {
                        MapOp::Get { key } if node.state().1 => {
                            Ok(MapOutput::Found(machine.read(|local| local.map.get(&key))))
                        }
                        op => machine.submit(op).await,
                    }
                }
            });
        }
        // Gets go through the log too: a deposed leader may not know that it is (§8).
        env.handle(move |op: MapOp| machine.submit(op));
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
    async fn execute(&mut self, op: &MapOp) -> (MapOutput, bool) {
        let mut is_retry = false;
        //~ bug
        if self.env.bug("clerk-pauses-first") {
            self.env.sleep(ROUND_PAUSE).await;
        }
        loop {
            for _ in 0..self.servers.len() {
                let reply = self.env.call(self.servers[self.leader], op, REPLY_TIMEOUT).await;
                if let Some(Ok(output)) = reply {
                    return (output, is_retry);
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

#[async_methods]
impl KvClerk for ReplicatedClerk {
    async fn get(&mut self, key: &str) -> Option<(String, Version)> {
        //~ begin 4B "Try the servers until one executes the operation."
        match self.execute(&MapOp::Get { key: key.into() }).await {
            (MapOutput::Found(found), _) => found,
            _ => unreachable!("a get has the output of a get"),
        }
        //~ end
    }

    async fn put(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        //~ begin 4B "As for a get. Which earlier attempts may have taken effect?"
        let op = MapOp::Put { key: key.into(), value: value.into(), version };
        match self.execute(&op).await {
            (MapOutput::Stored(Err(PutError::Version)), true) => Err(PutError::Maybe),
            (MapOutput::Stored(result), _) => result,
            _ => unreachable!("a put has the output of a put"),
        }
        //~ end
    }
}
