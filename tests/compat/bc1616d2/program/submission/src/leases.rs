//! Part 5D: a key/value service whose leader answers reads from its own state, under a lease.

use crate::kvraft::{Get, LeaderFinder, MapMachine, MapOp, Put};
use crate::kvsrv::VersionedMap;
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future::{self, BoxFuture};
use shardlab_labs::kv::PutError;
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::{RaftLink, Rsm, WrongLeader};
use shardlab_labs::txn::{
    FASTEST_CLOCK_PERCENT, LEASE, LeasedKv, RangeClerk, RangeEntries, RangeQuery,
    SLOWEST_CLOCK_PERCENT,
};
use shardlab_labs::{Env, Kind, NodeId, Rpc, Term, Time, decode, encode};
use std::collections::Bound;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Short enough that one slow renewal does not interrupt the service.
const RENEWAL_INTERVAL: Duration = Duration::from_millis(500);
/// How often a server looks whether it has become the leader.
const ROLE_CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Covers the rounding of clocks.
const ROUNDING_MARGIN: Duration = Duration::from_millis(1);

#[derive(Serialize, Deserialize)]
struct Range(RangeQuery);

impl Rpc for Range {
    const KIND: Kind = Kind::new("Range");
    type Reply = Result<RangeEntries, WrongLeader>;
}

/// The service with leases and range queries.
pub struct LeasedStore;

impl LeasedKv for LeasedStore {
    fn serve(env: Env, link: RaftLink) {
        let machine = MapMachine::default();
        let server = Arc::new(LeasedServer {
            env: env.clone(),
            raft: link.raft.clone(),
            map: Arc::clone(&machine.map),
            rsm: ReplicatedStateMachine::new(env.clone(), link, Box::new(machine)),
            lease: Mutex::default(),
        });
        env.spawn(Arc::clone(&server).keep_lease());
        let reader = Arc::clone(&server);
        env.handle(move |Get { key }| future::ready(reader.read(|map| map.get(&key))));
        let reader = Arc::clone(&server);
        env.handle(move |Range(query)| future::ready(reader.read(|map| select(map, &query))));
        env.handle(move |args: Put| Arc::clone(&server).put(args));
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn RangeClerk> {
        Box::new(LeaderFinder::new(env, servers))
    }
}

impl RangeClerk for LeaderFinder {
    fn range<'a>(&'a mut self, query: &'a RangeQuery) -> BoxFuture<'a, RangeEntries> {
        Box::pin(async move { self.call(&Range(query.clone())).await.0 })
    }
}

/// The time in which no other server serves, on the clock of the leader of `term`.
#[derive(Clone, Copy)]
struct Lease {
    term: Term,
    from: Time,
    until: Time,
}

struct LeasedServer {
    env: Env,
    raft: RaftNode,
    map: Arc<Mutex<VersionedMap>>,
    rsm: ReplicatedStateMachine,
    lease: Mutex<Option<Lease>>,
}

impl LeasedServer {
    async fn keep_lease(self: Arc<Self>) {
        loop {
            let pause = match self.renew().await {
                Ok(()) => RENEWAL_INTERVAL,
                Err(WrongLeader) => ROLE_CHECK_INTERVAL,
            };
            self.env.sleep(pause).await;
        }
    }

    async fn renew(&self) -> Result<(), WrongLeader> {
        // A commit proves only that there was no later leader at the time of the submit.
        let (term, until) = (self.raft.state().0, self.env.now() + LEASE);
        self.rsm.submit(encode(&MapOp::Nothing)).await?;
        let mut lease = self.lease.lock().unwrap();
        let from = match *lease {
            Some(previous) if previous.term == term => previous.from,
            // Each older lease began before now, and may run on the slowest clock while this
            // server has the fastest.
            _ => {
                let longest = LEASE * FASTEST_CLOCK_PERCENT / SLOWEST_CLOCK_PERCENT;
                self.env.now() + longest + ROUNDING_MARGIN
            }
        };
        *lease = Some(Lease { term, from, until });
        Ok(())
    }

    fn check_lease(&self) -> Result<(), WrongLeader> {
        let Lease { term, from, until } = self.lease.lock().unwrap().ok_or(WrongLeader)?;
        let is_valid = self.raft.state() == (term, true) && (from..until).contains(&self.env.now());
        is_valid.then_some(()).ok_or(WrongLeader)
    }

    fn read<T>(&self, look: impl FnOnce(&VersionedMap) -> T) -> Result<T, WrongLeader> {
        self.check_lease()?;
        Ok(look(&self.map.lock().unwrap()))
    }

    async fn put(self: Arc<Self>, args: Put) -> Result<Result<(), PutError>, WrongLeader> {
        // The holder of an older lease would not see this put.
        self.check_lease()?;
        Ok(decode(&self.rsm.submit(encode(&MapOp::Put(args))).await?))
    }
}

fn select(map: &VersionedMap, query: &RangeQuery) -> RangeEntries {
    let start = match &query.after {
        Some(after) if *after >= query.prefix => Bound::Excluded(after.as_str()),
        _ => Bound::Included(query.prefix.as_str()),
    };
    map.scan(start)
        .take_while(|(key, ..)| key.starts_with(&query.prefix))
        .take(query.limit as usize)
        .map(|(key, value, version)| (key.to_owned(), value.to_owned(), version))
        .collect()
}
