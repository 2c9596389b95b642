//! Part 4A: the tester's own service on the replicated state machine of a submission.
//!
//! The state is a counter. Each operation increments it, and carries a tag that identifies its call
//! of `submit`. So the tester sees which call each replica executes at each position.

use super::sizes::{self, StoredSizes};
use crate::common::PartUnderTest;
use crate::workload::{boot_raft, is_fault_free, ops_of, parse};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use labrpc::{Kind, NodeId, Term, lock};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::raft::RaftNode;
use shardlab_labs::rsm::{Rsm, StateMachine};
use shardlab_labs::{Env, Rpc, encode};
use sim::oracle::{CheckInfo, runner_check};
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const SAME_ORDER: CheckInfo = CheckInfo::external(
    "same-order",
    "All replicas execute the same operations in the same order, and each submitted operation at \
     most once",
    "Figure 3, State Machine Safety; the course, part 4A",
    "Only the order of the log may decide what a replica executes. Execute each command that Raft \
     delivers, and nothing else. A snapshot must contain exactly the commands up to its index.",
);

pub const SUBMIT_RESULT: CheckInfo = CheckInfo::external(
    "submit-result",
    "`submit` returns the result of its own operation, or else `WrongLeader`. A leader without \
     faults returns the result",
    "§8; the course, part 4A",
    "The index from `start` is no promise: a later leader can put another command there. Give each \
     call an id that is unique across servers and restarts, and compare it.",
);

pub const SUBMIT_RETURNS: CheckInfo = CheckInfo::external(
    "submit-returns",
    "`submit` returns within two seconds after its server has seen a later term",
    "the course, part 4A",
    "After a change of leader, the log may never grow to the index for which a call waits. Watch \
     the term as well as the applied commands.",
);

const RETURN_LIMIT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a replica may lag behind the others, in polls.
const CATCH_UP_POLLS: u32 = 60;
const MAX_CALLS_AT_ONCE: u32 = 200;
/// The tag of operations that are equal to each other.
const UNTAGGED: u64 = 0;

/// An operation of a client of the counter.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CounterOp {
    /// Increment this many times at once. Each increment tries the servers until one succeeds.
    Increment(u32),
    /// Submit this many increments at each server, without retries, and do not wait for them.
    Offer(u32),
    /// From now on, this client's operations have equal bytes.
    OmitTags,
    /// Expect that this many replicas soon have executed all that any replica has.
    ExpectReplicas(u32),
    /// Expect that no server stores more.
    ExpectStored(StoredSizes),
}

pub fn check_plan(plan: &Plan) -> Result<(), String> {
    ops_of(plan)?.into_iter().try_for_each(|op| match op {
        CounterOp::Increment(calls) | CounterOp::Offer(calls) if calls > MAX_CALLS_AT_ONCE => {
            Err(format!("an operation has {calls} calls: use at most {MAX_CALLS_AT_ONCE}"))
        }
        CounterOp::ExpectReplicas(count) if count > plan.servers => {
            Err(format!("the plan expects {count} replicas, but has {} servers", plan.servers))
        }
        _ => Ok(()),
    })
}

/// Makes a server call `submit`. The reply says whether the call succeeded.
#[derive(Serialize, Deserialize)]
struct SubmitIncrement {
    is_tagged: bool,
}

impl Rpc for SubmitIncrement {
    const KIND: Kind = Kind::new("Submit");
    type Reply = bool;
}

/// What the replicas have done so far.
#[derive(Default)]
struct CounterLedger {
    /// The tag of the operation at each position.
    order: Vec<u64>,
    /// By tag: how many calls have no position yet.
    unexecuted: BTreeMap<u64, u32>,
    /// The positions whose results `submit` has returned.
    returned: BTreeSet<usize>,
    /// The counter of each replica.
    counts: BTreeMap<NodeId, usize>,
    calls: u64,
}

impl CounterLedger {
    fn execute(&mut self, server: NodeId, position: usize, op: &[u8]) -> Result<u64, String> {
        let tag: u64 = labgob::decode(op)
            .map_err(|_| format!("{server} executes bytes that no call submitted"))?;
        self.counts.insert(server, position);
        match (self.order.get(position - 1), self.unexecuted.get_mut(&tag)) {
            (Some(known), _) if *known == tag => {}
            (Some(known), _) => {
                return Err(format!(
                    "{server} executes call {tag} as operation {position}, which was call {known}"
                ));
            }
            (None, Some(left @ 1..)) => {
                *left -= 1;
                self.order.push(tag);
            }
            (None, _) => {
                return Err(format!(
                    "{server} executes call {tag} more often than it was submitted"
                ));
            }
        }
        Ok(tag)
    }

    /// `earlier` operations were executed before the call began.
    fn check_result(&mut self, tag: u64, earlier: usize, result: &[u8]) -> Result<(), String> {
        let known = labgob::decode::<(usize, u64)>(result).ok().filter(|(position, owner)| {
            position.checked_sub(1).and_then(|at| self.order.get(at)) == Some(owner)
        });
        match known {
            None => Err("bytes that the state machine has not returned".into()),
            Some((_, owner)) if owner != tag => Err(format!("the result of call {owner}")),
            Some((position, _)) if position <= earlier || !self.returned.insert(position) => {
                Err(format!("the result of operation {position}, which belongs to another call"))
            }
            Some(_) => Ok(()),
        }
    }
}

pub struct CounterRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
    ledger: Mutex<CounterLedger>,
}

impl CounterRun {
    pub fn new(
        under_test: PartUnderTest,
        plan: Arc<Plan>,
        referee: Arc<dyn Referee>,
    ) -> CounterRun {
        CounterRun { under_test, plan, referee, ledger: Mutex::default() }
    }

    fn new_client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> CounterClient {
        let env = self.under_test.env(node, &self.plan.bug);
        CounterClient { run: self, env, number, servers, is_tagged: true }
    }
}

impl BlackBoxRun for CounterRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let env = self.under_test.env(node.clone(), &self.plan.bug);
        let (link, probe) =
            boot_raft(&self.under_test, &env, &self.plan.all_servers(), &self.plan)?;
        lock(&self.ledger).counts.remove(&env.me());
        let raft = link.raft.clone();
        let machine = Box::new(CounterMachine { run: self.clone(), server: env.me(), count: 0 });
        let rsm = (self.under_test.submission.new_rsm)(env.clone(), link, machine);
        let server = CounterServer { run: self, env: env.clone(), raft, rsm };
        env.handle(move |SubmitIncrement { is_tagged }| server.clone().submit(is_tagged));
        sizes::serve(&node, &env);
        Ok(Some(probe))
    }

    fn client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        Box::new(self.new_client(node, number, servers))
    }

    fn verify(self: Arc<Self>, node: labrpc::Env, number: u32) -> BoxFuture<'static, ()> {
        let (servers, all) = (self.plan.all_servers(), self.plan.servers);
        let client = self.new_client(node, number, servers);
        Box::pin(async move {
            // A returning server can depose the leader before the followers learn of a commit. The
            // next leader then needs a new command (§5.4.2).
            for _ in 0..3 {
                client.increment().await;
                if client.await_replicas(all).await.is_ok() {
                    return;
                }
            }
            client.expect_replicas(all).await;
        })
    }
}

struct CounterMachine {
    run: Arc<CounterRun>,
    server: NodeId,
    count: usize,
}

impl StateMachine for CounterMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        self.count += 1;
        let executed = lock(&self.run.ledger).execute(self.server, self.count, op);
        let tag = executed.unwrap_or_else(|detail| {
            self.run.referee.violate(&SAME_ORDER, detail);
            UNTAGGED
        });
        let note = format!("executes call {tag} as operation {}", self.count);
        self.run.referee.note(Some(self.server), &note);
        encode(&(self.count, tag))
    }

    fn snapshot(&self) -> Bytes {
        encode(&self.count)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (server, known) = (self.server, lock(&self.run.ledger).order.len());
        let Some(count) = labgob::decode(snapshot).ok().filter(|count| *count <= known) else {
            let detail = format!("{server} restores bytes that are no snapshot of a replica");
            return self.run.referee.violate(&SAME_ORDER, detail);
        };
        self.count = count;
        lock(&self.run.ledger).counts.insert(server, count);
        self.run.referee.note(Some(server), &format!("restores the state after operation {count}"));
    }
}

#[derive(Clone)]
struct CounterServer {
    run: Arc<CounterRun>,
    env: Env,
    raft: RaftNode,
    rsm: Arc<dyn Rsm>,
}

impl CounterServer {
    async fn submit(self, is_tagged: bool) -> bool {
        let (tag, earlier) = {
            let mut ledger = lock(&self.run.ledger);
            ledger.calls += 1;
            let tag = if is_tagged { ledger.calls } else { UNTAGGED };
            *ledger.unexecuted.entry(tag).or_default() += 1;
            (tag, ledger.order.len())
        };
        let (server, referee, before) = (self.env.me(), &self.run.referee, self.raft.state());
        let (term, was_leader) = before;
        let result = futures::select_biased! {
            result = self.rsm.submit(encode(&tag)).fuse() => result,
            () = self.overdue(term).fuse() => {
                let detail = format!("call {tag} still waits at {server} after {term} has ended");
                referee.violate(&SUBMIT_RETURNS, detail);
                return false;
            }
        };
        let verdict = match &result {
            Ok(result) => lock(&self.run.ledger).check_result(tag, earlier, result),
            Err(_)
                if was_leader && self.raft.state() == before && is_fault_free(&self.run.plan) =>
            {
                Err("`WrongLeader`, although the server leads".into())
            }
            Err(_) => Ok(()),
        };
        if let Err(what) = verdict {
            referee.violate(&SUBMIT_RESULT, format!("call {tag} at {server} returns {what}"));
        }
        result.is_ok()
    }

    /// Completes when a call that began in `term` should have returned.
    async fn overdue(&self, term: Term) {
        while self.raft.state().0 == term {
            self.env.sleep(CALL_TIMEOUT).await;
        }
        self.env.sleep(RETURN_LIMIT).await;
    }
}

struct CounterClient {
    run: Arc<CounterRun>,
    env: Env,
    number: u32,
    servers: Vec<NodeId>,
    is_tagged: bool,
}

impl CounterClient {
    async fn increment(&self) {
        let args = SubmitIncrement { is_tagged: self.is_tagged };
        loop {
            for server in &self.servers {
                if self.env.call(*server, &args, CALL_TIMEOUT).await == Some(true) {
                    return;
                }
            }
            self.env.sleep(2 * POLL_INTERVAL).await;
        }
    }

    async fn offer(&self, calls: u32) {
        let args = SubmitIncrement { is_tagged: self.is_tagged };
        let targets = (0..calls).flat_map(|_| &self.servers);
        join_all(targets.map(|server| self.env.call(*server, &args, Duration::from_millis(1))))
            .await;
    }

    async fn await_replicas(&self, wanted: u32) -> Result<(), String> {
        let target = lock(&self.run.ledger).order.len();
        let count_of = |server| lock(&self.run.ledger).counts.get(&server).copied().unwrap_or(0);
        let servers = self.run.plan.all_servers();
        let behind = || servers.iter().copied().filter(|server| count_of(*server) < target);
        for _ in 0..CATCH_UP_POLLS {
            if servers.len() - behind().count() >= wanted as usize {
                return Ok(());
            }
            self.env.sleep(POLL_INTERVAL).await;
        }
        behind().next().map_or(Ok(()), |server| {
            Err(format!("{server} has executed only {} of {target} operations", count_of(server)))
        })
    }

    async fn expect_replicas(&self, wanted: u32) {
        if let Err(detail) = self.await_replicas(wanted).await {
            self.run.referee.violate(runner_check("agreement"), detail);
        }
    }
}

impl BlackBoxClient for CounterClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let referee = self.run.referee.clone();
            referee.began(self.number, op.to_string());
            match parse(op) {
                CounterOp::Increment(calls) => {
                    _ = join_all((0..calls).map(|_| self.increment())).await
                }
                CounterOp::Offer(calls) => self.offer(calls).await,
                CounterOp::OmitTags => self.is_tagged = false,
                CounterOp::ExpectReplicas(count) => self.expect_replicas(count).await,
                CounterOp::ExpectStored(limit) => {
                    sizes::expect_at_most(&self.env, &*referee, &self.servers, limit).await;
                }
            }
            referee.ended(self.number, "done".into());
        })
    }
}
