//! Part 5A: a group of servers that serves some shards, and the clerk of such a group.

use shardlab_labs::kv::{PutError, Version};
use shardlab_labs::rsm::RaftLink;
use shardlab_labs::shard::{ConfigNum, GroupCall, GroupClerk, ShardGroup};
use shardlab_labs::{Bytes, Env, NodeId};
//~ begin 5A silent "Import what you need, for example your `ReplicatedStateMachine`."
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::rsm::{Rsm, StateMachine, WrongLeader};
use shardlab_labs::shard::{GroupError, SHARDS, key_to_shard};
use shardlab_labs::{Kind, Rpc, decode, encode};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
//~ end

/// The servers of a group.
pub struct ShardGroupServer;

impl ShardGroup for ShardGroupServer {
    fn serve(env: Env, raft: RaftLink, is_first: bool) {
        //~ begin 5A "Create the replicated state machine, and register the handlers."
        let phase = if is_first { ShardPhase::Serving } else { ShardPhase::Absent };
        let shards = vec![StoredShard { num: 1, phase, keys: BTreeMap::new() }; SHARDS];
        let machine = GroupMachine {
            shards,
            //~ bug
            env: env.clone(),
        };
        let rsm = Arc::new(ReplicatedStateMachine::new(env.clone(), raft, Box::new(machine)));
        submit_calls(&env, &rsm, GroupOp::Get);
        submit_calls(&env, &rsm, GroupOp::Put);
        submit_calls(&env, &rsm, GroupOp::Freeze);
        submit_calls(&env, &rsm, GroupOp::Install);
        submit_calls(&env, &rsm, GroupOp::Delete);
        //~ end
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn GroupClerk> {
        Box::new(GroupClient {
            env,
            servers,
            //~ begin 5A silent "Initialize your fields."
            leader: 0,
            //~ end
        })
    }
}

/// The clerk of one group.
struct GroupClient {
    env: Env,
    servers: Vec<NodeId>,
    //~ begin 5A silent "Add your fields."
    /// The position of the server that has answered last.
    leader: usize,
    //~ end
}

impl GroupClerk for GroupClient {
    fn get<'a>(&'a mut self, key: &'a str) -> GroupCall<'a, Option<(String, Version)>> {
        Box::pin(async move {
            //~ begin 5A "Find the leader, but give up after a while."
            self.call(&GroupGetArgs { key: key.into() }).await?.0
            //~ end
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> GroupCall<'a, Result<(), PutError>> {
        Box::pin(async move {
            //~ begin 5A "A refusal proves nothing if an earlier attempt may have taken effect."
            let args = GroupPutArgs { key: key.into(), value: value.into(), version };
            let (result, is_retry) = self.call(&args).await?;
            //~ bug
            if self.env.bug("wrong-group-hides-lost-put") && result.is_err() {
                return result;
            }
            match result {
                Ok(Err(PutError::Version)) if is_retry => Ok(Err(PutError::Maybe)),
                Err(GroupError::WrongGroup) if is_retry => Err(GroupError::Unknown),
                result => result,
            }
            //~ end
        })
    }

    fn freeze_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, Option<Bytes>> {
        Box::pin(async move {
            //~ begin 5A "Ask the group to freeze the shard."
            Ok(self.call(&FreezeShardArgs { shard, num }).await?.0)
            //~ end
        })
    }

    fn install_shard(&mut self, shard: usize, content: Bytes, num: ConfigNum) -> GroupCall<'_, ()> {
        Box::pin(async move {
            //~ begin 5A "Ask the group to install the shard."
            self.call(&InstallShardArgs { shard, content, num }).await.map(drop)
            //~ end
        })
    }

    fn delete_shard(&mut self, shard: usize, num: ConfigNum) -> GroupCall<'_, ()> {
        Box::pin(async move {
            //~ begin 5A "Ask the group to delete the shard."
            self.call(&DeleteShardArgs { shard, num }).await.map(drop)
            //~ end
        })
    }
}

//~ begin 5A silent "Add your calls and your state machine. Each step of a move goes through Raft."
const CALL_TIMEOUT: Duration = Duration::from_millis(250);
/// The pause after no server has given a result, which leaves time for an election.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
const ROUNDS: usize = 2;

impl GroupClient {
    /// Tries one server after another. Also returns whether an earlier attempt may have taken
    /// effect.
    async fn call<A, T>(&mut self, args: &A) -> Result<(T, bool), GroupError>
    where
        A: Rpc<Reply = Result<T, WrongLeader>>,
    {
        let rounds = ROUNDS;
        //~ bug
        let rounds = if self.env.bug("group-clerk-never-gives-up") { usize::MAX } else { rounds };
        let mut is_retry = false;
        for _ in 0..rounds {
            for _ in 0..self.servers.len() {
                let server = self.servers[self.leader];
                if let Some(Ok(result)) = self.env.call(server, args, CALL_TIMEOUT).await {
                    return Ok((result, is_retry));
                }
                is_retry = true;
                self.leader = (self.leader + 1) % self.servers.len();
            }
            self.env.sleep(ROUND_PAUSE).await;
        }
        Err(GroupError::Unknown)
    }
}

#[derive(Serialize, Deserialize)]
struct GroupGetArgs {
    key: String,
}

#[derive(Serialize, Deserialize)]
struct GroupPutArgs {
    key: String,
    value: String,
    version: Version,
}

#[derive(Serialize, Deserialize)]
struct FreezeShardArgs {
    shard: usize,
    num: ConfigNum,
}

#[derive(Serialize, Deserialize)]
struct InstallShardArgs {
    shard: usize,
    content: Bytes,
    num: ConfigNum,
}

#[derive(Serialize, Deserialize)]
struct DeleteShardArgs {
    shard: usize,
    num: ConfigNum,
}

impl Rpc for GroupGetArgs {
    const KIND: Kind = Kind::new("Group.Get");
    type Reply = Result<Result<Option<(String, Version)>, GroupError>, WrongLeader>;
}

impl Rpc for GroupPutArgs {
    const KIND: Kind = Kind::new("Group.Put");
    type Reply = Result<Result<Result<(), PutError>, GroupError>, WrongLeader>;
}

impl Rpc for FreezeShardArgs {
    const KIND: Kind = Kind::new("FreezeShard");
    type Reply = Result<Option<Bytes>, WrongLeader>;
}

impl Rpc for InstallShardArgs {
    const KIND: Kind = Kind::new("InstallShard");
    type Reply = Result<(), WrongLeader>;
}

impl Rpc for DeleteShardArgs {
    const KIND: Kind = Kind::new("DeleteShard");
    type Reply = Result<(), WrongLeader>;
}

/// An entry of the log.
#[derive(Serialize, Deserialize)]
enum GroupOp {
    Get(GroupGetArgs),
    Put(GroupPutArgs),
    Freeze(FreezeShardArgs),
    Install(InstallShardArgs),
    Delete(DeleteShardArgs),
}

/// Answers each call of `A` with the result of its operation.
fn submit_calls<A, T>(env: &Env, rsm: &Arc<ReplicatedStateMachine>, to_op: fn(A) -> GroupOp)
where
    A: Rpc<Reply = Result<T, WrongLeader>>,
    T: serde::de::DeserializeOwned,
{
    let rsm = rsm.clone();
    env.handle(move |args: A| {
        let (rsm, op) = (rsm.clone(), encode(&to_op(args)));
        async move { rsm.submit(op).await.map(|result| decode(&result)) }
    });
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum ShardPhase {
    Absent,
    Serving,
    Frozen,
}

#[derive(Clone, Serialize, Deserialize)]
struct StoredShard {
    /// The latest configuration that has moved this shard to or from this group. It outlives the
    /// keys, because it fences off the late requests of earlier moves.
    num: ConfigNum,
    phase: ShardPhase,
    keys: BTreeMap<String, (String, Version)>,
}

struct GroupMachine {
    shards: Vec<StoredShard>,
    //~ bug
    env: Env,
}

impl StateMachine for GroupMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        match decode(op) {
            GroupOp::Get(args) => encode(&self.get(&args.key)),
            GroupOp::Put(args) => encode(&self.put(args)),
            GroupOp::Freeze(args) => encode(&self.freeze(&args)),
            GroupOp::Install(args) => {
                self.install(&args);
                encode(&())
            }
            GroupOp::Delete(args) => {
                self.delete(&args);
                encode(&())
            }
        }
    }

    fn snapshot(&self) -> Bytes {
        encode(&self.shards)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        //~ bug
        if self.env.bug("snapshot-omits-ownership") {
            let saved = decode::<Vec<StoredShard>>(snapshot);
            self.shards.iter_mut().zip(saved).for_each(|(shard, saved)| shard.keys = saved.keys);
            return;
        }
        self.shards = decode(snapshot);
    }
}

impl GroupMachine {
    /// Decides when the operation is applied: a freeze may precede it in the log.
    fn serving(&mut self, key: &str) -> Result<&mut StoredShard, GroupError> {
        //~ bug
        if self.env.bug("freeze-stops-whole-group")
            && self.shards.iter().any(|shard| shard.phase == ShardPhase::Frozen)
        {
            return Err(GroupError::WrongGroup);
        }
        let shard = &mut self.shards[key_to_shard(key)];
        //~ bug
        if self.env.bug("frozen-shard-served") && shard.phase == ShardPhase::Frozen {
            return Ok(shard);
        }
        if shard.phase == ShardPhase::Serving { Ok(shard) } else { Err(GroupError::WrongGroup) }
    }

    fn get(&mut self, key: &str) -> Result<Option<(String, Version)>, GroupError> {
        Ok(self.serving(key)?.keys.get(key).cloned())
    }

    fn put(&mut self, args: GroupPutArgs) -> Result<Result<(), PutError>, GroupError> {
        let keys = &mut self.serving(&args.key)?.keys;
        Ok(match keys.get(&args.key) {
            None if args.version != 0 => Err(PutError::NoKey),
            Some((_, version)) if *version != args.version => Err(PutError::Version),
            _ => {
                keys.insert(args.key, (args.value, args.version + 1));
                Ok(())
            }
        })
    }

    fn freeze(&mut self, args: &FreezeShardArgs) -> Option<Bytes> {
        let shard = &mut self.shards[args.shard];
        let is_new = args.num > shard.num;
        //~ bug
        let is_new = is_new || self.env.bug("freeze-not-fenced");
        if is_new && shard.phase == ShardPhase::Serving {
            (shard.num, shard.phase) = (args.num, ShardPhase::Frozen);
        }
        //~ bug
        if self.env.bug("repeated-freeze-refused") && !is_new {
            return None;
        }
        (shard.num == args.num && shard.phase == ShardPhase::Frozen).then(|| encode(&shard.keys))
    }

    fn install(&mut self, args: &InstallShardArgs) {
        let shard = &mut self.shards[args.shard];
        // Not for an equal number: clients may have written to the shard since the first install.
        let is_new = args.num > shard.num;
        //~ bug
        let is_new = is_new || self.env.bug("install-repeats") && args.num == shard.num;
        if is_new {
            let keys = decode(&args.content);
            *shard = StoredShard { num: args.num, phase: ShardPhase::Serving, keys };
        }
    }

    fn delete(&mut self, args: &DeleteShardArgs) {
        let shard = &mut self.shards[args.shard];
        let is_current = shard.num == args.num;
        //~ bug
        let is_current = is_current || self.env.bug("delete-not-fenced");
        if is_current && shard.phase == ShardPhase::Frozen {
            shard.phase = ShardPhase::Absent;
            //~ bug
            if self.env.bug("delete-forgets-number") {
                shard.num = 0;
            }
            //~ bug
            if self.env.bug("deleted-shard-keeps-keys") {
                return;
            }
            shard.keys.clear();
        }
    }
}
//~ end
