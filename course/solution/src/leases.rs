//! Part 5D: a key/value service whose leader answers reads from its own state, under a lease.

use crate::kvsrv::VersionedMap;
use crate::rsm::ReplicatedStateMachine;
use serde::{Deserialize, Serialize};
use shardlab_labs::futures::future;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::{RaftLink, Replicated, TypedStateMachine, WrongLeader};
use shardlab_labs::txn::{
    FASTEST_CLOCK_PERCENT, LEASE, LeasedKv, RangeClerk, RangeEntries, RangeQuery,
    SLOWEST_CLOCK_PERCENT,
};
use shardlab_labs::{Env, Kind, NodeId, Rpc, Term, Time, async_methods};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The service with leases and range queries.
pub struct LeasedStore;

impl LeasedKv for LeasedStore {
    fn serve(env: Env, link: RaftLink) {
        //~ begin 5D "Start the state machine and a task that keeps the lease. Register handlers."
        let raft = link.raft.clone();
        let empty = SortedKeys::default();
        let keys = Replicated::start::<ReplicatedStateMachine>(env.clone(), link, empty);
        let lease = Mutex::default();
        let server = Arc::new(LeaseServer { env: env.clone(), raft, keys, lease });
        env.spawn(server.clone().keep_lease());
        let (for_gets, for_ranges) = (server.clone(), server.clone());
        env.handle(move |LeasedGet(key)| {
            //~ bug
            if for_gets.env.bug("each-get-renews-lease") {
                let server = for_gets.clone();
                for_gets.env.spawn(async move {
                    let _ = server.keys.submit(LeaseCommand::Renew).await;
                });
            }
            future::ready(for_gets.read(|keys| keys.values.get(&key)))
        });
        env.handle(move |LeasedRange(query)| {
            future::ready(for_ranges.read(|keys| keys.range(&query)))
        });
        env.handle(move |put: LeasedPut| server.clone().put(put));
        //~ end
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn RangeClerk> {
        Box::new(LeasedClerk { group: LeaderFinder::new(env, servers) })
    }
}

//~ begin 5D silent "Add your calls, the state machine, and the server with its lease."
/// Leaves time for a slow commit before the lease ends.
const RENEWAL_INTERVAL: Duration = LEASE.checked_div(4).unwrap();
/// Raft does not announce an election, so a server asks for its role at this interval.
const ROLE_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Serialize, Deserialize)]
struct LeasedGet(String);

impl Rpc for LeasedGet {
    const KIND: Kind = Kind::new("Get");
    type Reply = Result<Option<(String, Version)>, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct LeasedRange(RangeQuery);

impl Rpc for LeasedRange {
    const KIND: Kind = Kind::new("Range");
    type Reply = Result<RangeEntries, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
struct LeasedPut {
    key: String,
    value: String,
    version: Version,
}

impl Rpc for LeasedPut {
    const KIND: Kind = Kind::new("Put");
    type Reply = Result<Result<(), PutError>, WrongLeader>;
}

#[derive(Serialize, Deserialize)]
enum LeaseCommand {
    /// Changes nothing. Its commit proves that no later leader had committed an entry before.
    Renew,
    Put(LeasedPut),
}

#[derive(Clone, Default, Debug, Serialize, Deserialize)]
struct SortedKeys {
    values: VersionedMap,
    names: BTreeSet<String>,
}

impl SortedKeys {
    fn range(&self, query: &RangeQuery) -> RangeEntries {
        let start = query.after.as_ref().unwrap_or(&query.prefix).max(&query.prefix);
        let names = self.names.range::<String, _>(start..);
        names
            .take_while(|key| key.starts_with(&query.prefix))
            .filter(|key| Some(*key) != query.after.as_ref())
            .take(query.limit as usize)
            .filter_map(|key| self.values.get(key).map(|(value, at)| (key.clone(), value, at)))
            .collect()
    }
}

impl TypedStateMachine for SortedKeys {
    type Op = LeaseCommand;
    type Output = Result<(), PutError>;
    type Snapshot = SortedKeys;

    fn do_op(&mut self, op: LeaseCommand) -> Result<(), PutError> {
        if let LeaseCommand::Put(put) = op {
            self.values.put(put.key.clone(), put.value, put.version)?;
            self.names.insert(put.key);
        }
        Ok(())
    }

    fn snapshot(&self) -> SortedKeys {
        self.clone()
    }

    fn restore(&mut self, snapshot: SortedKeys) {
        *self = snapshot;
    }

    fn state(&self) -> Option<&dyn std::fmt::Debug> {
        Some(self)
    }
}

/// While the leader of `term` is within these times of its own clock, no other server serves.
#[derive(Clone, Copy)]
struct HeldLease {
    term: Term,
    from: Time,
    until: Time,
}

struct LeaseServer {
    env: Env,
    raft: RaftNode,
    keys: Replicated<SortedKeys>,
    lease: Mutex<Option<HeldLease>>,
}

impl LeaseServer {
    async fn keep_lease(self: Arc<Self>) {
        loop {
            if let (term, true) = self.raft.state() {
                self.renew_during(term).await;
            }
            self.env.sleep(ROLE_POLL_INTERVAL).await;
        }
    }

    /// Returns when this server no longer leads the term.
    async fn renew_during(&self, term: Term) {
        let mut begins = None;
        loop {
            // The lease counts from the request, because the reply can be late by any time.
            let until = self.env.now() + LEASE;
            let renewal = self.keys.submit(LeaseCommand::Renew).await;
            if renewal.is_err() || self.raft.state() != (term, true) {
                return;
            }
            // Each earlier lease was requested before the first commit of this term. Its holder may
            // have the slowest clock, and this server the fastest.
            let wait = LEASE * FASTEST_CLOCK_PERCENT / SLOWEST_CLOCK_PERCENT;
            //~ bug
            let wait = if self.env.bug("lease-ignores-drift") { LEASE } else { wait };
            //~ bug
            let wait = if self.env.bug("old-lease-not-awaited") { Duration::ZERO } else { wait };
            //~ bug
            let until = if self.env.bug("lease-never-expires") { Time::NEVER } else { until };
            //~ bug
            let until = if self.env.bug("lease-counted-from-reply") {
                self.env.now() + LEASE
            } else {
                until
            };
            let from = *begins.get_or_insert(self.env.now() + wait);
            *self.lease.lock().unwrap() = Some(HeldLease { term, from, until });
            self.env.sleep(RENEWAL_INTERVAL).await;
        }
    }

    fn check_lease(&self) -> Result<(), WrongLeader> {
        let HeldLease { term, from, until } = self.lease.lock().unwrap().ok_or(WrongLeader)?;
        let is_held = self.raft.state() == (term, true) && (from..until).contains(&self.env.now());
        //~ bug
        if self.env.bug("lease-outlives-term") && (from..until).contains(&self.env.now()) {
            return Ok(());
        }
        is_held.then_some(()).ok_or(WrongLeader)
    }

    /// The state has each put that a client knows of: the first renewal came after the entries of
    /// earlier terms, and this server applies each later put before it replies.
    fn read<T>(&self, read: impl FnOnce(&SortedKeys) -> T) -> Result<T, WrongLeader> {
        self.check_lease().map(|()| self.keys.read(read))
    }

    /// A put needs the lease too, or the previous holder could serve the value that it replaces.
    async fn put(self: Arc<Self>, put: LeasedPut) -> Result<Result<(), PutError>, WrongLeader> {
        //~ bug
        if self.env.bug("put-needs-no-lease") {
            return self.keys.submit(LeaseCommand::Put(put)).await;
        }
        self.check_lease()?;
        self.keys.submit(LeaseCommand::Put(put)).await
    }
}
//~ end

/// Calls the server of a group that currently serves. The transactions use this type too.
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
    /// attempt may have been executed.
    pub async fn call<T, A: Rpc<Reply = Result<T, WrongLeader>>>(&mut self, args: &A) -> (T, bool) {
        //~ begin 5D "Call with a timeout. Remember the leader, and pause after each round."
        const REPLY_TIMEOUT: Duration = Duration::from_millis(200);
        const ROUND_PAUSE: Duration = Duration::from_millis(80);
        let mut is_retry = false;
        loop {
            for _ in 0..self.servers.len() {
                let server = self.servers[self.leader];
                if let Some(Ok(reply)) = self.env.call(server, args, REPLY_TIMEOUT).await {
                    return (reply, is_retry);
                }
                (self.leader, is_retry) = ((self.leader + 1) % self.servers.len(), true);
            }
            self.env.sleep(ROUND_PAUSE).await;
        }
        //~ end
    }
}

struct LeasedClerk {
    group: LeaderFinder,
}

#[async_methods]
impl KvClerk for LeasedClerk {
    async fn get(&mut self, key: &str) -> Option<(String, Version)> {
        //~ begin 5D "Ask the holder of the lease."
        self.group.call(&LeasedGet(key.into())).await.0
        //~ end
    }

    async fn put(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
        //~ begin 5D "As in part 4B, a refused retry proves nothing."
        let put = LeasedPut { key: key.into(), value: value.into(), version };
        match self.group.call(&put).await {
            (Err(PutError::Version), true) => Err(PutError::Maybe),
            (result, _) => result,
        }
        //~ end
    }
}

#[async_methods]
impl RangeClerk for LeasedClerk {
    async fn range(&mut self, query: &RangeQuery) -> RangeEntries {
        //~ begin 5D "All entries must come from one state."
        //~ bug
        if self.group.env.bug("range-read-key-by-key") {
            let (mut entries, _) = self.group.call(&LeasedRange(query.clone())).await;
            for (key, value, version) in &mut entries {
                (*value, *version) = self.get(key).await.expect("no key is ever deleted");
            }
            return entries;
        }
        //~ bug
        if self.group.env.bug("range-skips-first-key") && query.after.is_none() {
            let query = RangeQuery { after: Some(query.prefix.clone()), ..query.clone() };
            return self.group.call(&LeasedRange(query)).await.0;
        }
        self.group.call(&LeasedRange(query.clone())).await.0
        //~ end
    }
}
