//! Part 5A: a group of servers that serves some shards, and the clerk of such a group.

use crate::kvraft::{LeaderFinder, forward};
use crate::kvsrv::{VersionedMap, put_outcome};
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::kv::{PutError, Version};
use shardlab_labs::rsm::{RaftLink, Rsm, StateMachine, WrongLeader};
use shardlab_labs::shard::{
    ConfigNum, GroupCall, GroupClerk, GroupError, SHARDS, ShardGroup, key_to_shard,
};
use shardlab_labs::{Bytes, Env, Kind, NodeId, Rpc, decode, encode};
use std::sync::Arc;
use std::time::Duration;

/// How long a clerk looks for a leader. A group that has left may never answer.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
struct Get {
    key: String,
}

impl Rpc for Get {
    const KIND: Kind = Kind::new("ShardGet");
    type Reply = Result<Result<Option<(String, Version)>, GroupError>, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct Put {
    key: String,
    value: String,
    version: Version,
}

impl Rpc for Put {
    const KIND: Kind = Kind::new("ShardPut");
    type Reply = Result<Result<Result<(), PutError>, GroupError>, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct Freeze {
    shard: usize,
    num: ConfigNum,
}

impl Rpc for Freeze {
    const KIND: Kind = Kind::new("Freeze");
    type Reply = Result<Option<Bytes>, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct Install {
    shard: usize,
    content: Bytes,
    num: ConfigNum,
}

impl Rpc for Install {
    const KIND: Kind = Kind::new("Install");
    type Reply = Result<(), WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct Delete {
    shard: usize,
    num: ConfigNum,
}

impl Rpc for Delete {
    const KIND: Kind = Kind::new("Delete");
    type Reply = Result<(), WrongLeader>;
}

/// The steps of a move are in the log too, so all servers take them between the same two puts.
#[derive(Serialize, Deserialize)]
enum GroupOp {
    Get(Get),
    Put(Put),
    Freeze(Freeze),
    Install(Install),
    Delete(Delete),
}

#[derive(Clone, Serialize, Deserialize)]
enum Holding {
    Absent,
    Serving(VersionedMap),
    /// The encoded keys, for each controller that repeats the freeze.
    Frozen(Bytes),
}

#[derive(Clone, Serialize, Deserialize)]
struct Shard {
    /// The number of the latest move. It outlives the keys, to fence off late controllers.
    num: ConfigNum,
    holding: Holding,
}

impl Shard {
    fn freeze(&mut self, num: ConfigNum) -> Option<Bytes> {
        if let Holding::Serving(map) = &self.holding
            && num > self.num
        {
            *self = Shard { num, holding: Holding::Frozen(encode(map)) };
        }
        match &self.holding {
            Holding::Frozen(content) if num == self.num => Some(content.clone()),
            _ => None,
        }
    }

    fn install(&mut self, content: &[u8], num: ConfigNum) {
        // With an equal number, a repeated install would undo the puts since the first one.
        if num > self.num {
            *self = Shard { num, holding: Holding::Serving(decode(content)) };
        }
    }

    fn delete(&mut self, num: ConfigNum) {
        if num == self.num && matches!(self.holding, Holding::Frozen(_)) {
            self.holding = Holding::Absent;
        }
    }
}

struct GroupMachine {
    shards: Vec<Shard>,
}

impl GroupMachine {
    fn map_of(&mut self, key: &str) -> Result<&mut VersionedMap, GroupError> {
        match &mut self.shards[key_to_shard(key)].holding {
            Holding::Serving(map) => Ok(map),
            Holding::Absent | Holding::Frozen(_) => Err(GroupError::WrongGroup),
        }
    }
}

impl StateMachine for GroupMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        match decode(op) {
            GroupOp::Get(Get { key }) => encode(&self.map_of(&key).map(|map| map.get(&key))),
            GroupOp::Put(Put { key, value, version }) => {
                encode(&self.map_of(&key).map(|map| map.put(key, value, version)))
            }
            GroupOp::Freeze(Freeze { shard, num }) => encode(&self.shards[shard].freeze(num)),
            GroupOp::Install(Install { shard, content, num }) => {
                self.shards[shard].install(&content, num);
                encode(&())
            }
            GroupOp::Delete(Delete { shard, num }) => {
                self.shards[shard].delete(num);
                encode(&())
            }
        }
    }

    fn snapshot(&self) -> Bytes {
        encode(&self.shards)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.shards = decode(snapshot);
    }
}

/// The servers of a group.
pub struct ShardGroupServer;

impl ShardGroup for ShardGroupServer {
    fn serve(env: Env, raft: RaftLink, is_first: bool) {
        let holding =
            if is_first { Holding::Serving(VersionedMap::default()) } else { Holding::Absent };
        let machine = GroupMachine { shards: vec![Shard { num: 0, holding }; SHARDS] };
        let rsm = Arc::new(ReplicatedStateMachine::new(env.clone(), raft, Box::new(machine)));
        forward(&env, &rsm, GroupOp::Get);
        forward(&env, &rsm, GroupOp::Put);
        forward(&env, &rsm, GroupOp::Freeze);
        forward(&env, &rsm, GroupOp::Install);
        forward(&env, &rsm, GroupOp::Delete);
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn GroupClerk> {
        Box::new(GroupClient { group: LeaderFinder::new(env.clone(), servers), env })
    }
}

/// The clerk of one group.
struct GroupClient {
    env: Env,
    group: LeaderFinder,
}

impl GroupClient {
    /// Like [`LeaderFinder::call`], but gives up.
    async fn call<T, A>(&mut self, args: A) -> Result<(T, bool), GroupError>
    where
        A: Rpc<Reply = Result<T, WrongLeader>>,
    {
        self.env.timeout(PATIENCE, self.group.call(&args)).await.ok_or(GroupError::Unknown)
    }
}

impl GroupClerk for GroupClient {
    fn get<'a>(&'a mut self, key: &'a str) -> GroupCall<'a, Option<(String, Version)>> {
        Box::pin(async move { self.call(Get { key: key.to_owned() }).await?.0 })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> GroupCall<'a, Result<(), PutError>> {
        Box::pin(async move {
            let args = Put { key: key.to_owned(), value: value.to_owned(), version };
            match self.call(args).await? {
                (Ok(result), is_retry) => Ok(put_outcome(result, is_retry)),
                // An earlier attempt may have been executed before the freeze.
                (Err(_), true) => Err(GroupError::Unknown),
                (Err(error), false) => Err(error),
            }
        })
    }

    fn freeze_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, Option<Bytes>> {
        Box::pin(async move { Ok(self.call(Freeze { shard, num }).await?.0) })
    }

    fn install_shard(&mut self, shard: usize, content: Bytes, num: ConfigNum) -> GroupCall<'_, ()> {
        Box::pin(async move { self.call(Install { shard, content, num }).await.map(drop) })
    }

    fn delete_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, ()> {
        Box::pin(async move { self.call(Delete { shard, num }).await.map(drop) })
    }
}
