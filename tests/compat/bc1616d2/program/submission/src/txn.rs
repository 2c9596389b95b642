//! Part 5D: transactions across groups, with two-phase locking and two-phase commit.
//!
//! The lowest group of a transaction is its home. The first decision in the log of the home is the
//! outcome, and all other groups hear only that outcome.

use crate::kvraft::{LeaderFinder, forward};
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future::{self, BoxFuture};
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::{RaftLink, Rsm, StateMachine, WrongLeader};
use shardlab_labs::txn::{TxnAborted, TxnClerk, TxnGroups, TxnResult, TxnStep, TxnStore};
use shardlab_labs::{Bytes, Env, Kind, Rpc, decode, encode};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a transaction may hold locks before its client is taken for dead.
const ABANDONED_AFTER: Duration = Duration::from_secs(3);
/// How often a server looks for new transactions to watch.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);
/// How often a clerk asks one group for locks that are taken, before it aborts.
const LOCK_ATTEMPTS: u32 = 20;
/// The longest pause between these attempts. Each is random, so that rivals fall out of step.
const MAX_LOCK_PAUSE_MS: u64 = 100;
/// How long a clerk tries to announce an outcome. A group that misses it asks the home.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

type TxnId = u64;

/// One list for each read.
type Reads = VecDeque<Vec<u64>>;

/// Asks a group to lock the keys of its steps, and to vote.
#[derive(Serialize, Deserialize)]
struct Prepare {
    id: TxnId,
    home: usize,
    steps: Vec<TxnStep>,
}

impl Rpc for Prepare {
    const KIND: Kind = Kind::new("Prepare");
    type Reply = Result<Vote, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
enum Vote {
    Yes(Reads),
    /// Another transaction holds a lock.
    Busy,
    /// The transaction has ended already.
    TooLate,
}

/// Proposes an outcome to the home, or announces it to another group. The reply is the outcome.
#[derive(Serialize, Deserialize)]
struct Decide {
    id: TxnId,
    outcome: TxnOutcome,
}

impl Rpc for Decide {
    const KIND: Kind = Kind::new("Decide");
    type Reply = Result<TxnOutcome, WrongLeader>;
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum TxnOutcome {
    Commit,
    Abort,
}

#[derive(Serialize, Deserialize)]
enum TxnOp {
    Prepare(Prepare),
    Decide(Decide),
}

// --- the replicated state

#[derive(Default, Serialize, Deserialize)]
struct Ledger {
    lists: BTreeMap<String, Vec<u64>>,
    /// The steps of these transactions are the locks: shared for a read, exclusive for an append.
    prepared: BTreeMap<TxnId, Prepare>,
    /// Kept forever, because a copy of a prepare can arrive after the end.
    outcomes: BTreeMap<TxnId, TxnOutcome>,
}

impl Ledger {
    fn prepare(&mut self, txn: Prepare) -> Vote {
        if self.outcomes.contains_key(&txn.id) {
            return Vote::TooLate;
        }
        let others = self.prepared.values().filter(|other| other.id != txn.id);
        let mut locks = others.flat_map(|other| &other.steps);
        if locks.any(|lock| txn.steps.iter().any(|step| conflict(lock, step))) {
            return Vote::Busy;
        }
        // A repeated prepare reads the same lists, because it has held their locks meanwhile.
        let reads = self.dry_run(&txn.steps);
        self.prepared.insert(txn.id, txn);
        Vote::Yes(reads)
    }

    /// Executes the steps on copies, because no other transaction may see the appends yet.
    fn dry_run(&self, steps: &[TxnStep]) -> Reads {
        let (mut copies, mut reads) = (BTreeMap::new(), Reads::new());
        for step in steps {
            let stored = || self.lists.get(step.key()).cloned().unwrap_or_default();
            let list = copies.entry(step.key()).or_insert_with(stored);
            match step {
                TxnStep::Read(_) => reads.push_back(list.clone()),
                TxnStep::Append(_, number) => list.push(*number),
            }
        }
        reads
    }

    fn decide(&mut self, Decide { id, outcome }: Decide) -> TxnOutcome {
        let outcome = *self.outcomes.entry(id).or_insert(outcome);
        if let Some(txn) = self.prepared.remove(&id)
            && outcome == TxnOutcome::Commit
        {
            for step in txn.steps {
                if let TxnStep::Append(key, number) = step {
                    self.lists.entry(key).or_default().push(number);
                }
            }
        }
        outcome
    }
}

fn conflict(a: &TxnStep, b: &TxnStep) -> bool {
    a.key() == b.key() && !matches!((a, b), (TxnStep::Read(_), TxnStep::Read(_)))
}

/// Shares its state with the [`Janitor`], which only reads it.
struct LedgerMachine(Arc<Mutex<Ledger>>);

impl StateMachine for LedgerMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        let mut ledger = self.0.lock().unwrap();
        match decode(op) {
            TxnOp::Prepare(txn) => encode(&ledger.prepare(txn)),
            TxnOp::Decide(decision) => encode(&ledger.decide(decision)),
        }
    }

    fn snapshot(&self) -> Bytes {
        encode(&*self.0.lock().unwrap())
    }

    fn restore(&mut self, snapshot: &[u8]) {
        *self.0.lock().unwrap() = decode(snapshot);
    }
}

// --- the server

/// The store with transactions.
pub struct TwoPhaseStore;

impl TxnStore for TwoPhaseStore {
    fn serve(env: Env, link: RaftLink, groups: TxnGroups, group: usize) {
        let (raft, ledger) = (link.raft.clone(), Arc::default());
        let machine = Box::new(LedgerMachine(Arc::clone(&ledger)));
        let rsm = Arc::new(ReplicatedStateMachine::new(env.clone(), link, machine));
        forward(&env, &rsm, TxnOp::Prepare);
        forward(&env, &rsm, TxnOp::Decide);
        let janitor = Janitor { env: env.clone(), raft, rsm, ledger, groups, group };
        env.spawn(Arc::new(janitor).watch_all());
    }

    fn clerk(env: Env, groups: TxnGroups) -> Box<dyn TxnClerk> {
        let finder = |servers: &Vec<_>| LeaderFinder::new(env.clone(), servers.clone());
        let leaders = groups.servers.iter().map(finder).collect();
        Box::new(TxnCoordinator { env, groups, leaders })
    }
}

/// Ends the transactions of crashed clients. It runs on followers too, so that a change of the
/// leader does not restart the wait.
struct Janitor {
    env: Env,
    raft: RaftNode,
    rsm: Arc<ReplicatedStateMachine>,
    ledger: Arc<Mutex<Ledger>>,
    groups: TxnGroups,
    group: usize,
}

impl Janitor {
    /// Gives each transaction its own task, so that a silent home delays no other transaction.
    async fn watch_all(self: Arc<Self>) {
        let mut watched = BTreeSet::new();
        loop {
            self.env.sleep(WATCH_INTERVAL).await;
            let prepared: BTreeSet<TxnId> =
                self.ledger.lock().unwrap().prepared.keys().copied().collect();
            for &id in prepared.difference(&watched) {
                self.env.spawn(Arc::clone(&self).watch(id));
            }
            watched = prepared;
        }
    }

    async fn watch(self: Arc<Self>, id: TxnId) {
        self.env.sleep(ABANDONED_AFTER).await;
        while let Some(home) = self.home_if_prepared(id) {
            if self.raft.state().1 {
                self.settle(id, home).await;
            }
            self.env.sleep(WATCH_INTERVAL).await;
        }
    }

    fn home_if_prepared(&self, id: TxnId) -> Option<usize> {
        self.ledger.lock().unwrap().prepared.get(&id).map(|txn| txn.home)
    }

    async fn settle(&self, id: TxnId, home: usize) {
        let mut decision = Decide { id, outcome: TxnOutcome::Abort };
        if home != self.group {
            // The client may have committed there before it crashed.
            let mut home = LeaderFinder::new(self.env.clone(), self.groups.servers[home].clone());
            decision.outcome = home.call(&decision).await.0;
        }
        // If this fails, the transaction stays prepared, and the next leader settles it.
        let _ = self.rsm.submit(encode(&TxnOp::Decide(decision))).await;
    }
}

// --- the clerk

struct TxnCoordinator {
    env: Env,
    groups: TxnGroups,
    /// One for each group.
    leaders: Vec<LeaderFinder>,
}

impl TxnClerk for TxnCoordinator {
    fn transact<'a>(&'a mut self, steps: &'a [TxnStep]) -> BoxFuture<'a, TxnResult> {
        Box::pin(async move {
            let mut parts: BTreeMap<usize, Vec<TxnStep>> = BTreeMap::new();
            for step in steps {
                parts.entry(self.groups.group_of(step.key())).or_default().push(step.clone());
            }
            let Some(&home) = parts.keys().next() else { return Ok(Vec::new()) };
            let id = self.env.random();
            let (mut asked, mut reads) = (Vec::new(), BTreeMap::new());
            // All clerks lock in ascending order, so they never wait for each other in a cycle.
            for (group, steps) in parts {
                // A group that refuses needs the outcome too: a late copy may still get the locks.
                asked.push(group);
                let Some(lists) = self.prepare(group, &Prepare { id, home, steps }).await else {
                    break;
                };
                reads.insert(group, lists);
            }
            let outcome =
                if reads.len() == asked.len() { TxnOutcome::Commit } else { TxnOutcome::Abort };
            let (outcome, _) = self.leaders[home].call(&Decide { id, outcome }).await;
            self.announce(&asked[1..], &Decide { id, outcome }).await;
            match outcome {
                TxnOutcome::Commit => Ok(self.in_order_of(steps, reads)),
                TxnOutcome::Abort => Err(TxnAborted),
            }
        })
    }
}

impl TxnCoordinator {
    /// Returns the reads of a group, if it votes yes.
    async fn prepare(&mut self, group: usize, txn: &Prepare) -> Option<Reads> {
        for _ in 0..LOCK_ATTEMPTS {
            match self.leaders[group].call(txn).await.0 {
                Vote::Yes(reads) => return Some(reads),
                Vote::TooLate => return None,
                Vote::Busy => {}
            }
            self.env.sleep(Duration::from_millis(self.env.random() % MAX_LOCK_PAUSE_MS)).await;
        }
        None
    }

    async fn announce(&mut self, groups: &[usize], decision: &Decide) {
        let mut calls = Vec::new();
        for (group, leader) in self.leaders.iter_mut().enumerate() {
            if groups.contains(&group) {
                calls.push(leader.call(decision));
            }
        }
        self.env.timeout(ANNOUNCE_TIMEOUT, future::join_all(calls)).await;
    }

    /// Merges the reads of the groups.
    fn in_order_of(&self, steps: &[TxnStep], mut reads: BTreeMap<usize, Reads>) -> Vec<Vec<u64>> {
        let mut next_list = |key| reads.get_mut(&self.groups.group_of(key))?.pop_front();
        let read_steps = steps.iter().filter(|step| matches!(step, TxnStep::Read(_)));
        read_steps.map(|step| next_list(step.key()).expect("each read has a list")).collect()
    }
}
