//! Part 5A: a group of servers that serves some shards, and the clerk of such a group.

use shardlab_labs::kv::{PutError, Version};
use shardlab_labs::rsm::RaftLink;
use shardlab_labs::shard::{ConfigNum, GroupClerk, GroupError, ShardGroup};
use shardlab_labs::{Bytes, Env, NodeId, async_methods};
//~ begin 5A silent "Import what you need, for example your `ReplicatedStateMachine`."
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::rsm::{Replicated, TypedStateMachine, WrongLeader};
use shardlab_labs::shard::{SHARDS, key_to_shard};
use shardlab_labs::{Kind, Rpc, decode, encode};
use std::collections::BTreeMap;
use std::time::Duration;
//~ end

//~ begin 5C silent "Check that a late step changes nothing. Your code for 5A may suffice."
//~ end

/// The servers of a group.
pub struct ShardGroupServer;

impl ShardGroup for ShardGroupServer {
    fn serve(env: Env, raft: RaftLink, is_first: bool) {
        //~ begin 5A "Start a `Replicated` state machine, and register the handlers."
        let phase = if is_first { ShardPhase::Serving } else { ShardPhase::Absent };
        let shards = vec![StoredShard { num: 1, phase, keys: BTreeMap::new() }; SHARDS];
        let machine = GroupMachine {
            shards,
            //~ bug
            env: env.clone(),
        };
        let machine = Replicated::start::<ReplicatedStateMachine>(env.clone(), raft, machine);
        submit_calls(&env, &machine, GroupOp::Get);
        submit_calls(&env, &machine, GroupOp::Put);
        submit_calls(&env, &machine, GroupOp::Freeze);
        submit_calls(&env, &machine, GroupOp::Install);
        submit_calls(&env, &machine, GroupOp::Delete);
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

#[async_methods]
impl GroupClerk for GroupClient {
    async fn get(&mut self, key: &str) -> Result<Option<(String, Version)>, GroupError> {
        //~ begin 5A "Find the leader, but give up after a while."
        match self.call(&GroupGetArgs { key: key.into() }).await?.0 {
            GroupOutput::Found(found) => Ok(found),
            _ => Err(GroupError::WrongGroup),
        }
        //~ end
    }

    async fn put(
        &mut self,
        key: &str,
        value: &str,
        version: Version,
    ) -> Result<Result<(), PutError>, GroupError> {
        //~ begin 5A "A refusal proves nothing if an earlier attempt may have taken effect."
        let args = GroupPutArgs { key: key.into(), value: value.into(), version };
        let (output, is_retry) = self.call(&args).await?;
        //~ bug
        if self.env.bug("wrong-group-hides-lost-put") && matches!(output, GroupOutput::WrongGroup) {
            return Err(GroupError::WrongGroup);
        }
        match output {
            GroupOutput::Stored(Err(PutError::Version)) if is_retry => Ok(Err(PutError::Maybe)),
            GroupOutput::Stored(result) => Ok(result),
            GroupOutput::WrongGroup if is_retry => Err(GroupError::Unknown),
            _ => Err(GroupError::WrongGroup),
        }
        //~ end
    }

    async fn freeze_shard(
        &mut self,
        shard: usize,
        num: ConfigNum,
    ) -> Result<Option<Bytes>, GroupError> {
        //~ begin 5A "Ask the group to freeze the shard."
        match self.call(&FreezeShardArgs { shard, num }).await?.0 {
            GroupOutput::Frozen(content) => Ok(Some(content)),
            _ => Ok(None),
        }
        //~ end
    }

    async fn install_shard(
        &mut self,
        shard: usize,
        content: Bytes,
        num: ConfigNum,
    ) -> Result<(), GroupError> {
        //~ begin 5A "Ask the group to install the shard."
        self.call(&InstallShardArgs { shard, content, num }).await.map(drop)
        //~ end
    }

    async fn delete_shard(&mut self, shard: usize, num: ConfigNum) -> Result<(), GroupError> {
        //~ begin 5A "Ask the group to delete the shard."
        self.call(&DeleteShardArgs { shard, num }).await.map(drop)
        //~ end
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
    async fn call(
        &mut self,
        args: &impl Rpc<Reply = GroupReply>,
    ) -> Result<(GroupOutput, bool), GroupError> {
        let rounds = ROUNDS;
        //~ bug
        let rounds = if self.env.bug("group-clerk-never-gives-up") { usize::MAX } else { rounds };
        let mut is_retry = false;
        for _ in 0..rounds {
            for _ in 0..self.servers.len() {
                let server = self.servers[self.leader];
                if let Some(Ok(output)) = self.env.call(server, args, CALL_TIMEOUT).await {
                    return Ok((output, is_retry));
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
    type Reply = GroupReply;
}

impl Rpc for GroupPutArgs {
    const KIND: Kind = Kind::new("Group.Put");
    type Reply = GroupReply;
}

impl Rpc for FreezeShardArgs {
    const KIND: Kind = Kind::new("FreezeShard");
    type Reply = GroupReply;
}

impl Rpc for InstallShardArgs {
    const KIND: Kind = Kind::new("InstallShard");
    type Reply = GroupReply;
}

impl Rpc for DeleteShardArgs {
    const KIND: Kind = Kind::new("DeleteShard");
    type Reply = GroupReply;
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

/// The result of a [`GroupOp`].
#[derive(Serialize, Deserialize)]
enum GroupOutput {
    Found(Option<(String, Version)>),
    Stored(Result<(), PutError>),
    /// The group has refused a get or a put.
    WrongGroup,
    /// The content of the shard.
    Frozen(Bytes),
    /// This step of a move is complete.
    Done,
}

type GroupReply = Result<GroupOutput, WrongLeader>;

/// Answers each call of `A` with the result of its operation.
fn submit_calls<A>(env: &Env, machine: &Replicated<GroupMachine>, to_op: fn(A) -> GroupOp)
where
    A: Rpc<Reply = GroupReply>,
{
    let machine = machine.clone();
    env.handle(move |args: A| machine.submit(to_op(args)));
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
enum ShardPhase {
    Absent,
    Serving,
    Frozen,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct StoredShard {
    /// The latest configuration that has moved this shard to or from this group. It outlives the
    /// keys, because it fences off the late requests of earlier moves.
    num: ConfigNum,
    phase: ShardPhase,
    keys: BTreeMap<String, (String, Version)>,
}

#[derive(Debug)]
struct GroupMachine {
    shards: Vec<StoredShard>,
    //~ bug
    env: Env,
}

impl TypedStateMachine for GroupMachine {
    type Op = GroupOp;
    type Output = GroupOutput;
    type Snapshot = Vec<StoredShard>;

    fn do_op(&mut self, op: GroupOp) -> GroupOutput {
        match op {
            GroupOp::Get(args) => {
                self.get(&args.key).map_or(GroupOutput::WrongGroup, GroupOutput::Found)
            }
            GroupOp::Put(args) => {
                self.put(args).map_or(GroupOutput::WrongGroup, GroupOutput::Stored)
            }
            GroupOp::Freeze(args) => {
                self.freeze(&args).map_or(GroupOutput::Done, GroupOutput::Frozen)
            }
            GroupOp::Install(args) => {
                self.install(&args);
                GroupOutput::Done
            }
            GroupOp::Delete(args) => {
                self.delete(&args);
                GroupOutput::Done
            }
        }
    }

    fn snapshot(&self) -> Vec<StoredShard> {
        self.shards.clone()
    }

    fn restore(&mut self, saved: Vec<StoredShard>) {
        //~ bug
        if self.env.bug("snapshot-omits-ownership") {
            self.shards.iter_mut().zip(saved).for_each(|(shard, saved)| shard.keys = saved.keys);
            return;
        }
        self.shards = saved;
    }

    fn state(&self) -> Option<&dyn std::fmt::Debug> {
        Some(self)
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
