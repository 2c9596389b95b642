//! Part 5D: transactions across groups, with two-phase locking and two-phase commit.

use crate::leases::LeaderFinder;
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future;
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::{RaftLink, Replicated, TypedStateMachine, WrongLeader};
use shardlab_labs::txn::{TxnAborted, TxnClerk, TxnGroups, TxnResult, TxnStep, TxnStore};
use shardlab_labs::{Env, Kind, Rpc, async_methods};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The store with transactions.
pub struct TwoPhaseStore;

impl TxnStore for TwoPhaseStore {
    fn serve(env: Env, link: RaftLink, groups: TxnGroups, group: usize) {
        //~ begin 5D "Start the state machine, the handlers, and a task for abandoned locks."
        let raft = link.raft.clone();
        let empty = ShardMachine { env: env.clone(), state: ListShard::default() };
        //~ bug
        let max_log_bytes = link.max_log_bytes.filter(|_| !env.bug("shard-takes-no-snapshots"));
        //~ bug
        let link = RaftLink { max_log_bytes, ..link };
        let shard = Replicated::start::<ReplicatedStateMachine>(env.clone(), link, empty);
        let server = TxnParticipant { env: env.clone(), raft, shard: shard.clone(), groups, group };
        env.spawn(server.resolve_abandoned());
        let for_votes = shard.clone();
        env.handle(move |prepare: PrepareTxn| for_votes.submit(TxnCommand::Prepare(prepare)));
        env.handle(move |decide: DecideTxn| shard.submit(TxnCommand::Decide(decide)));
        //~ end
    }

    fn clerk(env: Env, groups: TxnGroups) -> Box<dyn TxnClerk> {
        let finder = |servers: &Vec<_>| LeaderFinder::new(env.clone(), servers.clone());
        let leaders = groups.servers.iter().map(finder).collect();
        Box::new(TxnCoordinator { env, groups, leaders })
    }
}

//~ begin 5D silent "Add your calls, the state machine with its locks, and the server."
// The clerk coordinates. The first group of a transaction is its home, and the first decision in
// the log of the home is the outcome. Any group may propose an abort there, so no lock depends on
// the survival of a client.

/// A transaction that holds locks for one to two such intervals counts as abandoned. A wrong guess
/// costs an abort, never safety.
const ABANDONED_AFTER: Duration = Duration::from_millis(1_500);
/// How often a clerk asks for locks that another transaction holds, before it aborts.
const LOCK_ATTEMPTS: u32 = 3;
const LOCK_PAUSE: Duration = Duration::from_millis(20);

type TxnNumber = u64;

/// Phase one: asks a group to lock the keys of its steps, and to promise that it can commit them.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct PrepareTxn {
    txn: TxnNumber,
    home: usize,
    steps: Vec<TxnStep>,
}

/// How far a transaction has come in one group.
#[derive(PartialEq, Serialize, Deserialize)]
enum TxnStatus {
    /// The group holds the locks, and votes for the commit. These are the results of its reads.
    Prepared(Vec<Vec<u64>>),
    /// Another transaction holds a lock. A later attempt may succeed.
    Locked,
    Committed,
    Aborted,
}

impl TxnStatus {
    fn ended(is_committed: bool) -> TxnStatus {
        if is_committed { TxnStatus::Committed } else { TxnStatus::Aborted }
    }
}

impl Rpc for PrepareTxn {
    const KIND: Kind = Kind::new("Prepare");
    type Reply = Result<TxnStatus, WrongLeader>;
}

/// Phase two: proposes the outcome to the home, or announces the outcome to another group.
#[derive(Serialize, Deserialize)]
struct DecideTxn {
    txn: TxnNumber,
    commit: bool,
}

impl Rpc for DecideTxn {
    const KIND: Kind = Kind::new("Decide");
    type Reply = Result<TxnStatus, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
enum TxnCommand {
    Prepare(PrepareTxn),
    Decide(DecideTxn),
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
struct ListShard {
    lists: BTreeMap<String, Vec<u64>>,
    /// These transactions hold a shared lock for each read, and an exclusive one for each append.
    prepared: BTreeMap<TxnNumber, PrepareTxn>,
    /// Whether each ended transaction is committed. A late request must not lock or append again.
    outcomes: BTreeMap<TxnNumber, bool>,
}

impl ListShard {
    /// Executes steps on copies of their lists.
    fn read(&self, steps: &[TxnStep]) -> Vec<Vec<u64>> {
        let (mut copies, mut reads) = (BTreeMap::new(), Vec::new());
        for step in steps {
            let stored = || self.lists.get(step.key()).cloned().unwrap_or_default();
            let list: &mut Vec<u64> = copies.entry(step.key()).or_insert_with(stored);
            match step {
                TxnStep::Read(_) => reads.push(list.clone()),
                TxnStep::Append(_, value) => list.push(*value),
            }
        }
        reads
    }

    fn decide(&mut self, DecideTxn { txn, commit }: DecideTxn) -> TxnStatus {
        let is_committed = *self.outcomes.entry(txn).or_insert(commit);
        if let Some(prepared) = self.prepared.remove(&txn).filter(|_| is_committed) {
            for step in prepared.steps {
                if let TxnStep::Append(key, value) = step {
                    self.lists.entry(key).or_default().push(value);
                }
            }
        }
        TxnStatus::ended(is_committed)
    }
}

#[derive(Debug)]
struct ShardMachine {
    env: Env,
    state: ListShard,
}

impl ShardMachine {
    fn conflicts(&self, held: &TxnStep, wanted: &TxnStep) -> bool {
        let is_read = |step: &TxnStep| matches!(step, TxnStep::Read(_));
        //~ bug
        if self.env.bug("read-locks-released-early") && is_read(held) {
            return false;
        }
        held.key() == wanted.key() && !(is_read(held) && is_read(wanted))
    }

    /// Takes all locks or none. A repeated request gets the same reads, because of the locks.
    fn prepare(&mut self, request: PrepareTxn) -> TxnStatus {
        if let Some(is_committed) = self.state.outcomes.get(&request.txn) {
            return TxnStatus::ended(*is_committed);
        }
        let others = self.state.prepared.values().filter(|other| other.txn != request.txn);
        let mut locks = others.flat_map(|other| &other.steps);
        if locks.any(|held| request.steps.iter().any(|wanted| self.conflicts(held, wanted))) {
            return TxnStatus::Locked;
        }
        let reads = self.state.read(&request.steps);
        self.state.prepared.insert(request.txn, request);
        TxnStatus::Prepared(reads)
    }
}

impl TypedStateMachine for ShardMachine {
    type Op = TxnCommand;
    type Output = TxnStatus;
    type Snapshot = ListShard;

    fn do_op(&mut self, op: TxnCommand) -> TxnStatus {
        match op {
            TxnCommand::Prepare(request) => self.prepare(request),
            TxnCommand::Decide(request) => self.state.decide(request),
        }
    }

    fn snapshot(&self) -> ListShard {
        //~ bug
        if self.env.bug("snapshot-without-prepared") {
            return ListShard { prepared: BTreeMap::new(), ..self.state.clone() };
        }
        self.state.clone()
    }

    fn restore(&mut self, snapshot: ListShard) {
        self.state = snapshot;
    }

    fn state(&self) -> Option<&dyn std::fmt::Debug> {
        Some(self)
    }
}

struct TxnParticipant {
    env: Env,
    raft: RaftNode,
    shard: Replicated<ShardMachine>,
    groups: TxnGroups,
    group: usize,
}

impl TxnParticipant {
    /// Ends each transaction that two rounds in a row find prepared.
    async fn resolve_abandoned(self) {
        //~ bug
        if self.env.bug("abandoned-locks-stay") {
            return;
        }
        let mut suspects = BTreeSet::new();
        loop {
            self.env.sleep(ABANDONED_AFTER).await;
            let prepared = self.shard.read(|shard| shard.state.prepared.clone());
            let is_leader = self.raft.state().1;
            let abandoned = prepared.values().filter(|it| is_leader && suspects.contains(&it.txn));
            // The limit keeps a home that is down from delaying the next round.
            let attempts = future::join_all(abandoned.map(|it| self.resolve(it.txn, it.home)));
            self.env.timeout(ABANDONED_AFTER, attempts).await;
            suspects = prepared.into_keys().collect();
        }
    }

    /// After its vote, a group must not abort alone: the home may have committed.
    async fn resolve(&self, txn: TxnNumber, home: usize) {
        let mut decision = DecideTxn { txn, commit: false };
        //~ bug
        let home = if self.env.bug("participant-aborts-alone") { self.group } else { home };
        if home != self.group {
            let mut home = LeaderFinder::new(self.env.clone(), self.groups.servers[home].clone());
            decision.commit = home.call(&decision).await.0 == TxnStatus::Committed;
        }
        // If this fails, the next leader finds the transaction.
        let _ = self.shard.submit(TxnCommand::Decide(decision)).await;
    }
}
//~ end

/// The clerk.
struct TxnCoordinator {
    env: Env,
    groups: TxnGroups,
    /// One for each group.
    leaders: Vec<LeaderFinder>,
}

#[async_methods]
impl TxnClerk for TxnCoordinator {
    async fn transact(&mut self, steps: &[TxnStep]) -> TxnResult {
        //~ begin 5D "Collect the votes, make the decision durable, and then announce it."
        let mut shares: BTreeMap<usize, Vec<TxnStep>> = BTreeMap::new();
        for step in steps {
            shares.entry(self.groups.group_of(step.key())).or_default().push(step.clone());
        }
        let txn = self.env.random();
        let home = *shares.keys().next().expect("there is a step");
        let mut asked = Vec::new();
        let mut votes = BTreeMap::new();
        let mut commit = true;
        // All transactions lock in ascending order of the groups, so none waits in a cycle.
        for (group, steps) in shares {
            asked.push(group);
            //~ bug
            let is_blind = steps.iter().all(|step| matches!(step, TxnStep::Append(..)));
            let vote = self.prepare(group, &PrepareTxn { txn, home, steps }).await;
            //~ bug
            if self.env.bug("commit-without-all-votes") && is_blind {
                continue;
            }
            let Some(reads) = vote else {
                commit = false;
                break;
            };
            votes.insert(group, reads.into_iter());
        }
        //~ bug
        if self.env.bug("aborts-across-groups") && asked.len() > 1 {
            commit = false;
        }
        if !self.decide(DecideTxn { txn, commit }, &asked).await {
            return Err(TxnAborted);
        }
        let reads = steps.iter().filter(|step| matches!(step, TxnStep::Read(_)));
        let list = |step: &TxnStep| votes.get_mut(&self.groups.group_of(step.key()))?.next();
        Ok(reads.map(list).collect::<Option<_>>().expect("a vote has a list for each read"))
        //~ end
    }
}

//~ begin 5D silent "Add the methods that you need."
impl TxnCoordinator {
    /// Returns the reads of a group if it votes for the commit.
    async fn prepare(&mut self, group: usize, request: &PrepareTxn) -> Option<Vec<Vec<u64>>> {
        for _ in 0..LOCK_ATTEMPTS {
            match self.leaders[group].call(request).await.0 {
                TxnStatus::Prepared(reads) => return Some(reads),
                TxnStatus::Locked => self.env.sleep(LOCK_PAUSE).await,
                TxnStatus::Committed | TxnStatus::Aborted => break,
            }
        }
        None
    }

    /// Returns whether the transaction is committed. `groups` begins with the home. It includes a
    /// group that has refused, because a late copy of the request could still take locks there.
    async fn decide(&mut self, proposal: DecideTxn, groups: &[usize]) -> bool {
        //~ bug
        if self.env.bug("announced-before-decided") {
            for group in groups.iter().rev() {
                self.leaders[*group].call(&proposal).await;
            }
            return proposal.commit;
        }
        let commit = self.leaders[groups[0]].call(&proposal).await.0 == TxnStatus::Committed;
        //~ bug
        let commit = if self.env.bug("home-decision-ignored") { proposal.commit } else { commit };
        let outcome = DecideTxn { commit, ..proposal };
        for group in &groups[1..] {
            self.leaders[*group].call(&outcome).await;
        }
        commit
    }
}
//~ end
