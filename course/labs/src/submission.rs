//! A submission: one implementation of each interface, with its type erased.
//!
//! The tester is compiled once, and runs any value of this type. A field of one submission can
//! replace that of another, for example to run a service on a different Raft.

use crate::Env;
use crate::kv::{KvClerk, ReplicatedKv, SingleKv};
use crate::lock::Lock;
use crate::mapreduce::{Application, Coordinator, SharedFiles, Worker};
use crate::raft::{NewRaft, Raft};
use crate::rsm::{RaftLink, Rsm, StateMachine};
use crate::shard::{ConnectGroup, GroupClerk, ShardController, ShardGroup, ShardedKv};
use crate::txn::{LeasedKv, RangeClerk, TxnClerk, TxnGroups, TxnStore};
use futures::future::{self, BoxFuture};
use labrpc::{NodeId, lock};
use std::sync::{Arc, Mutex};

/// Starts a coordinator, and returns its `is_done`.
type StartCoordinator = fn(Env, Vec<String>, usize) -> Box<dyn Fn() -> bool + Send>;
type RunWorker = fn(Env, NodeId, SharedFiles, Application) -> BoxFuture<'static, ()>;
type NewLock = fn(Env, Box<dyn KvClerk>, String) -> Box<dyn Lock>;
type NewRsm = fn(Env, RaftLink, Box<dyn StateMachine>) -> Arc<dyn Rsm>;
type NewController = fn(Env, Box<dyn KvClerk>, ConnectGroup) -> Box<dyn ShardController>;
type NewShardedClerk = fn(Env, Box<dyn ShardController>, ConnectGroup) -> Box<dyn KvClerk>;

/// The implementations of the labs. Those that are not set report *not written yet*.
#[derive(Clone, Copy)]
pub struct Submission {
    /// See [`Coordinator::new`].
    pub start_coordinator: StartCoordinator,
    /// See [`Worker::run`].
    pub run_worker: RunWorker,
    /// See [`SingleKv::serve`].
    pub serve_single_kv: fn(Env),
    /// See [`SingleKv::clerk`].
    pub single_kv_clerk: fn(Env, NodeId) -> Box<dyn KvClerk>,
    /// See [`Lock::new`].
    pub new_lock: NewLock,
    /// See [`Raft::new`].
    pub new_raft: NewRaft,
    /// See [`Rsm::new`].
    pub new_rsm: NewRsm,
    /// See [`ReplicatedKv::serve`].
    pub serve_replicated_kv: fn(Env, RaftLink),
    /// See [`ReplicatedKv::clerk`].
    pub replicated_kv_clerk: fn(Env, Vec<NodeId>) -> Box<dyn KvClerk>,
    /// See [`ShardGroup::serve`].
    pub serve_shard_group: fn(Env, RaftLink, bool),
    /// See [`ShardGroup::clerk`].
    pub group_clerk: fn(Env, Vec<NodeId>) -> Box<dyn GroupClerk>,
    /// See [`ShardController::new`].
    pub new_controller: NewController,
    /// See [`ShardedKv::clerk`].
    pub sharded_kv_clerk: NewShardedClerk,
    /// See [`LeasedKv::serve`].
    pub serve_leased_kv: fn(Env, RaftLink),
    /// See [`LeasedKv::clerk`].
    pub leased_kv_clerk: fn(Env, Vec<NodeId>) -> Box<dyn RangeClerk>,
    /// See [`TxnStore::serve`].
    pub serve_txn_store: fn(Env, RaftLink, TxnGroups, usize),
    /// See [`TxnStore::clerk`].
    pub txn_clerk: fn(Env, TxnGroups) -> Box<dyn TxnClerk>,
    /// The bugs that can be planted, in one list for each lab.
    pub bugs: &'static [&'static [PlantedBug]],
}

/// A mistake that [`Env::bug`] plants in the reference solution.
#[derive(Clone, Copy, Debug)]
pub struct PlantedBug {
    /// The name, as `--bug` expects it.
    pub name: &'static str,
    /// The part that teaches this mistake. Its scenarios detect the bug.
    pub part: &'static str,
    /// The mistake, in one sentence.
    pub about: &'static str,
    /// A scenario of this part that detects the bug.
    pub scenario: &'static str,
    /// The check that fails in this scenario.
    pub check: &'static str,
}

impl Submission {
    /// A submission in which nothing is written.
    pub const EMPTY: Submission = Submission {
        start_coordinator: |_, _, _| crate::unfinished!("1"),
        run_worker: |_, _, _, _| crate::unfinished!("1"),
        serve_single_kv: |_| crate::unfinished!("2"),
        single_kv_clerk: |_, _| crate::unfinished!("2"),
        new_lock: |_, _, _| crate::unfinished!("2"),
        new_raft: |_, _, _| crate::unfinished!("3A"),
        new_rsm: |_, _, _| crate::unfinished!("4A"),
        serve_replicated_kv: |_, _| crate::unfinished!("4B"),
        replicated_kv_clerk: |_, _| crate::unfinished!("4B"),
        serve_shard_group: |_, _, _| crate::unfinished!("5A"),
        group_clerk: |_, _| crate::unfinished!("5A"),
        new_controller: |_, _, _| crate::unfinished!("5A"),
        sharded_kv_clerk: |_, _, _| crate::unfinished!("5A"),
        serve_leased_kv: |_, _| crate::unfinished!("5D"),
        leased_kv_clerk: |_, _| crate::unfinished!("5D"),
        serve_txn_store: |_, _, _, _| crate::unfinished!("5D"),
        txn_clerk: |_, _| crate::unfinished!("5D"),
        bugs: &[],
    };

    /// Sets the coordinator and the worker of lab 1.
    pub fn with_map_reduce<C: Coordinator, W: Worker>(self) -> Submission {
        let run_worker: RunWorker = |env, to, files, app| Box::pin(W::run(env, to, files, app));
        Submission { start_coordinator: start_coordinator::<C>, run_worker, ..self }
    }

    /// Sets the key/value service of lab 2.
    pub fn with_single_kv<K: SingleKv>(self) -> Submission {
        Submission { serve_single_kv: K::serve, single_kv_clerk: K::clerk, ..self }
    }

    /// Sets the lock of lab 2.
    pub fn with_lock<L: Lock>(self) -> Submission {
        Submission { new_lock: |env, clerk, name| Box::new(L::new(env, clerk, name)), ..self }
    }

    /// Sets the Raft of lab 3.
    pub fn with_raft<R: Raft>(self) -> Submission {
        Submission { new_raft: |config, saved, io| Box::new(R::new(config, saved, io)), ..self }
    }

    /// Sets the replicated state machine of part 4A.
    pub fn with_rsm<R: Rsm>(self) -> Submission {
        Submission { new_rsm: |env, link, machine| Arc::new(R::new(env, link, machine)), ..self }
    }

    /// Sets the key/value service of parts 4B and 4C.
    pub fn with_replicated_kv<K: ReplicatedKv>(self) -> Submission {
        Submission { serve_replicated_kv: K::serve, replicated_kv_clerk: K::clerk, ..self }
    }

    /// Sets the groups of part 5A.
    pub fn with_shard_group<G: ShardGroup>(self) -> Submission {
        Submission { serve_shard_group: G::serve, group_clerk: G::clerk, ..self }
    }

    /// Sets the controller of parts 5A to 5C.
    pub fn with_controller<C: ShardController>(self) -> Submission {
        let new: NewController = |env, store, connect| Box::new(C::new(env, store, connect));
        Submission { new_controller: new, ..self }
    }

    /// Sets the clerk of the sharded store of part 5A.
    pub fn with_sharded_kv<K: ShardedKv>(self) -> Submission {
        Submission { sharded_kv_clerk: K::clerk, ..self }
    }

    /// Sets the service with leases and range queries of part 5D.
    pub fn with_leased_kv<K: LeasedKv>(self) -> Submission {
        Submission { serve_leased_kv: K::serve, leased_kv_clerk: K::clerk, ..self }
    }

    /// Sets the store with transactions of part 5D.
    pub fn with_txn_store<S: TxnStore>(self) -> Submission {
        Submission { serve_txn_store: S::serve, txn_clerk: S::clerk, ..self }
    }
}

fn start_coordinator<C: Coordinator>(
    env: Env,
    inputs: Vec<String>,
    reduce_tasks: usize,
) -> Box<dyn Fn() -> bool + Send> {
    let coordinator = Arc::new(Mutex::new(C::new(env.clone(), inputs, reduce_tasks)));
    let handler = coordinator.clone();
    env.handle(move |request: C::Request| future::ready(lock(&handler).handle(request)));
    Box::new(move || lock(&coordinator).is_done())
}
