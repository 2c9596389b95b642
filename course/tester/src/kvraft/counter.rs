//! Part 4A: the tester's own service on the replicated state machine of a submission.
//!
//! The state is a counter. Each operation increments it, and carries a tag that identifies its call
//! of `submit`. So the tester sees which call each replica executes at each position.

use super::ledger::{CounterLedger, CounterReplica, UNTAGGED};
use super::sizes::{self, StoredSizes};
use crate::services::{ServerRole, ServiceRun};
use crate::workload::{ops_of, parse};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::future::{BoxFuture, join_all};
use futures::{FutureExt, StreamExt};
use labrpc::sim::SimDuration;
use labrpc::{Index, Kind, NodeId, Term, lock};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::raft::{Applies, ApplyMsg, RaftNode};
use shardlab_labs::rsm::{RaftLink, StateMachine, WrongLeader};
use shardlab_labs::{Env, Rpc, Submission, encode};
use sim::oracle::{CheckInfo, runner_check};
use sim::oracle::{Symptom, ViolationFacts};
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const SAME_ORDER: CheckInfo = CheckInfo::external(
    "same-order",
    "All replicas execute the same operations in the same order, and each submitted operation at \
     most once",
    "Figure 3, State Machine Safety; the course, part 4A",
    "Follow what this replica was given last, from the leader's log through its own Raft to its \
     state machine. `debug` shows all three as they were when the check failed.",
);

pub const SUBMIT_RESULT: CheckInfo = CheckInfo::external(
    "submit-result",
    "`submit` returns the result of its own operation, or else `WrongLeader`. A leader without \
     faults returns the result",
    "§8; the course, part 4A",
    "Compare the command that this call has put into the log with the one that was executed at its \
     index. A later leader can have put another command there.",
);

pub const SUBMIT_RETURNS: CheckInfo = CheckInfo::external(
    "submit-returns",
    "`submit` returns within two seconds after its server has executed the operation or seen a \
     later term, and within two seconds on a server that does not lead",
    "the course, part 4A",
    "After a leader change, the log may never reach the index that a call is waiting for, so watch \
     the term as well as the applied commands. Watching the role is not enough, since a server can \
     lead again in a later term. If the operation was executed, its result never reached the \
     waiting call.",
);

pub const SNAPSHOT_STATE: CheckInfo = CheckInfo::external(
    "snapshot-state",
    "A snapshot has the state after exactly the entries up to its index",
    "§7; the course, part 4C",
    "Take the snapshot after `do_op`, in the same task, and pass the index of the command that you \
     have just executed. If you count the indexes yourself, set the count when you restore.",
);

pub const SNAPSHOT_DUE: CheckInfo = CheckInfo::external(
    "snapshot-due",
    "A server does not keep taking snapshots while its log is far below `max_log_bytes`",
    "§7; the course, part 4C",
    "Each snapshot writes the whole state. Compare `log_bytes()` with `max_log_bytes` after each \
     command, and check the direction of this comparison.",
);

/// Two seconds, in units of [`CALL_TIMEOUT`]. A pause or a jump of the clock uses up only one.
const RETURN_POLLS: u32 = 4;
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a replica may lag behind the others, in polls.
const CATCH_UP_POLLS: u32 = 60;
/// The course waits this many times as long, if it does not set the timeouts of Raft itself.
const CATCH_UP_ROUNDS: u32 = 8;
const MAX_CALLS_AT_ONCE: u32 = 200;
/// A design may leave a margin, so only a log below this fraction of the limit is too small.
const EARLY_DIVISOR: u64 = 8;
/// A snapshot from the leader can shrink the log just before the service takes its own.
const EARLY_SNAPSHOTS_IN_A_ROW: u32 = 5;

/// An operation of a client of the counter.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CounterOp {
    /// Increment this many times at once. Each increment tries the servers until one succeeds.
    Increment(u32),
    /// Submit this many increments at each server, without retries, and do not wait for them.
    Offer(u32),
    /// Like `Offer`, but only the servers that believe that they lead call `submit`.
    OfferToLeaders(u32),
    /// From now on, this client's operations have equal bytes.
    OmitTags,
    /// Expect that this many replicas soon have executed all that any replica has.
    ExpectReplicas(u32),
    /// Expect that no server stores more.
    ExpectStored(StoredSizes),
    /// Expect that the leaders have not given up on all of their calls.
    ExpectWaiting,
    /// Expect that all calls return within this time.
    ExpectReturns(SimDuration),
    /// Tell the Raft of each server to stop.
    Kill,
}

pub fn check_plan(plan: &Plan) -> Result<(), String> {
    ops_of(plan)?.into_iter().try_for_each(|op| match op {
        CounterOp::Increment(calls)
        | CounterOp::Offer(calls)
        | CounterOp::OfferToLeaders(calls)
            if calls > MAX_CALLS_AT_ONCE =>
        {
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
    is_for_leaders: bool,
}

impl Rpc for SubmitIncrement {
    const KIND: Kind = Kind::new("Submit");
    type Reply = bool;
}

/// One run of the counter.
pub struct CounterRun {
    common: ServiceRun,
    ledger: Mutex<CounterLedger>,
    is_verifying: AtomicBool,
}

/// Calls `submit`. An operation is an encoded `u64`, its tag. A result is the position of an
/// operation as a `usize`, with its tag.
type Submit = dyn Fn(Bytes) -> BoxFuture<'static, Result<Bytes, WrongLeader>> + Send + Sync;

impl CounterRun {
    pub(crate) fn new(common: ServiceRun) -> CounterRun {
        let ledger = CounterLedger::new(common.services.layers().is_some());
        CounterRun { common, ledger: ledger.into(), is_verifying: false.into() }
    }

    /// Starts the counter on the Raft and the replicated state machine of a submission.
    pub(crate) fn serve_on(
        self: Arc<Self>,
        submission: &Submission,
        node: &labrpc::Env,
        env: &Env,
        mut link: RaftLink,
    ) {
        link.applies = self.clone().watch_applies(env, link.applies);
        let run = self.clone();
        let raft = link.raft.clone();
        let early = Mutex::default();
        let audit = SnapshotAudit { run, node: node.clone(), raft: raft.clone(), early };
        let machine = self.clone().audited_machine(env.me(), Some(audit.into()));
        let rsm = (submission.new_rsm)(env.clone(), link, machine);
        let submit = move |op| {
            let rsm = rsm.clone();
            async move { rsm.submit(op).await }.boxed()
        };
        let server = self.server(env, Box::new(move || raft.state()), Box::new(submit));
        env.handle(move |args: SubmitIncrement| server.clone().submit(args));
    }

    /// The state of a server that boots. Its snapshot is an encoded `usize`.
    pub fn machine(self: Arc<Self>, server: NodeId) -> Box<dyn StateMachine> {
        self.audited_machine(server, None)
    }

    fn audited_machine(
        self: Arc<Self>,
        server: NodeId,
        audit: Option<Arc<SnapshotAudit>>,
    ) -> Box<dyn StateMachine> {
        *lock(&self.ledger).replica(server) = CounterReplica::default();
        Box::new(CounterMachine { run: self, server, count: 0, audit })
    }

    /// What answers the tester's clients on a server.
    pub fn server(
        self: Arc<Self>,
        env: &Env,
        state: LeaderProbe,
        submit: Box<Submit>,
    ) -> Arc<CounterServer> {
        Arc::new(CounterServer { run: self, env: env.clone(), state, submit })
    }

    /// Passes on what Raft delivers, and records its index.
    fn watch_applies(self: Arc<Self>, env: &Env, mut applies: Applies) -> Applies {
        let server = env.me();
        let (service, watched) = mpsc::unbounded();
        env.spawn(async move {
            while let Some(message) = applies.next().await {
                let index = match &message {
                    ApplyMsg::Command { index, .. } => *index,
                    ApplyMsg::Snapshot(snapshot) => snapshot.index,
                };
                lock(&self.ledger).deliver(server, index);
                _ = service.unbounded_send(message);
            }
        });
        watched
    }

    fn new_client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> CounterClient {
        let env = self.common.services.clone().client_env(node);
        CounterClient { run: self, env, number, servers, is_tagged: true }
    }
}

impl BlackBoxRun for CounterRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        self.common.services.clone().boot(node, ServerRole::Counter(self))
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
        self.is_verifying.store(true, Ordering::Relaxed);
        let servers = self.common.plan.all_servers();
        let all = self.common.plan.servers;
        let client = self.new_client(node, number, servers);
        Box::pin(async move {
            // A returning server can depose the leader before the followers learn of a commit. The
            // next leader then needs a new command (§5.4.2).
            for _ in 0..3 {
                client.increment().await;
                if client.await_replicas(all).await.is_ok() {
                    return client.await_open_calls().await;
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
    audit: Option<Arc<SnapshotAudit>>,
}

impl StateMachine for CounterMachine {
    fn do_op(&mut self, op: &[u8]) -> Bytes {
        self.count += 1;
        let executed = lock(&self.run.ledger).execute(self.server, self.count, op);
        let tag = executed.unwrap_or_else(|detail| {
            self.run.common.referee.violate(&SAME_ORDER, detail);
            UNTAGGED
        });
        let note = format!("executes call {tag} as operation {}", self.count);
        self.run.common.referee.note(Some(self.server), &note);
        encode(&(self.count, tag))
    }

    fn snapshot(&self) -> Bytes {
        self.audit.clone().into_iter().for_each(|audit| audit.begin(self.count));
        encode(&self.count)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let server = self.server;
        let known = lock(&self.run.ledger).executed();
        let Some(count) = labgob::decode(snapshot).ok().filter(|count| *count <= known) else {
            let detail = format!("{server} restores bytes that are no snapshot of a replica");
            return self.run.common.referee.violate(&SAME_ORDER, detail);
        };
        self.count = count;
        lock(&self.run.ledger).replica(server).count = count;
        self.run
            .common
            .referee
            .note(Some(server), &format!("restores the state after operation {count}"));
    }
}

/// Reads from the disk what a server has made of a snapshot of its counter.
struct SnapshotAudit {
    run: Arc<CounterRun>,
    node: labrpc::Env,
    raft: RaftNode,
    /// The index of the latest snapshot, and how many in a row have replaced a small log.
    early: Mutex<(Index, u32)>,
}

impl SnapshotAudit {
    /// The check runs when the task that takes the snapshot has handed it to Raft, and waits.
    fn begin(self: Arc<Self>, count: usize) {
        let node = self.node.clone();
        let log_bytes = self.raft.log_bytes();
        node.spawn(async move { self.check(count, log_bytes) });
    }

    fn check(&self, count: usize, log_bytes: u64) {
        let Some(log) = sizes::stored_log(&self.node) else { return };
        let index = log.snapshot().index;
        let server = self.node.id();
        let referee = &self.run.common.referee;
        let (latest, in_a_row) = &mut *lock(&self.early);
        // A submission may wrap the state. Then only a restore shows a mistake, as `same-order`.
        if log.snapshot().data != encode(&count) || index <= *latest {
            return;
        }
        if let Err(why) = lock(&self.run.ledger).check_snapshot(index, count) {
            let detail = format!("the snapshot of {server} has index {}, but {why}", index.0);
            referee.violate(&SNAPSHOT_STATE, detail);
        }
        let limit = self.run.common.plan.knobs.snapshot_bytes.map_or(0, u64::from);
        *latest = index;
        *in_a_row = if log_bytes < limit / EARLY_DIVISOR { *in_a_row + 1 } else { 0 };
        if *in_a_row == EARLY_SNAPSHOTS_IN_A_ROW {
            let detail = format!(
                "{server} takes one snapshot after another, although its log has only \
                 {log_bytes} of {limit} bytes"
            );
            referee.violate(&SNAPSHOT_DUE, detail);
        }
    }
}

/// One boot of a server, as the tester's clients see it.
pub struct CounterServer {
    run: Arc<CounterRun>,
    env: Env,
    state: LeaderProbe,
    submit: Box<Submit>,
}

impl CounterServer {
    /// The reply to a request, if that is one of the tester's clients.
    pub fn answer(self: Arc<Self>, kind: Kind, body: &[u8]) -> Option<BoxFuture<'static, Bytes>> {
        let args = (kind == SubmitIncrement::KIND).then(|| labgob::decode(body).ok())??;
        Some(self.submit(args).map(|reply| encode(&reply)).boxed())
    }

    async fn submit(self: Arc<Self>, args: SubmitIncrement) -> bool {
        let server = self.env.me();
        let referee = &self.run.common.referee;
        let before = (self.state)();
        let (_, was_leader) = before;
        if args.is_for_leaders && !was_leader {
            return false;
        }
        let tag = lock(&self.run.ledger).begin_call(server, args.is_tagged);
        let earlier = lock(&self.run.ledger).executed();
        let outcome = futures::select_biased! {
            result = (self.submit)(encode(&tag)).fuse() => Ok(result),
            why = self.overdue(tag, before).fuse() => Err(why),
        };
        lock(&self.run.ledger).replica(server).open_calls -= 1;
        let result = match outcome {
            Ok(result) => result,
            Err((why, facts)) => {
                let detail = format!("call {tag} still waits at {server} {why}");
                referee.violate_with(&SUBMIT_RETURNS, detail, facts);
                return false;
            }
        };
        lock(&self.run.ledger).has_given_up |= was_leader && result.is_err();
        let verdict = match &result {
            Ok(result) => lock(&self.run.ledger).check_result(tag, earlier, result),
            Err(_) if self.run.common.services.may_give_up() => Ok(()),
            Err(_) if was_leader && (self.state)() == before && self.run.common.is_fault_free() => {
                Err("`WrongLeader`, although the server leads".into())
            }
            Err(_) => Ok(()),
        };
        if let Err(what) = verdict {
            referee.violate(&SUBMIT_RESULT, format!("call {tag} at {server} returns {what}"));
        }
        result.is_ok()
    }

    /// Completes when a call that began in this state of Raft should have returned, and says why.
    async fn overdue(
        &self,
        tag: u64,
        (term, was_leader): (Term, bool),
    ) -> (String, ViolationFacts) {
        let mut facts = ViolationFacts::default();
        let mut last_position = None;
        let why = loop {
            self.env.sleep(CALL_TIMEOUT).await;
            if !was_leader {
                break "although this server did not lead".into();
            } else if (self.state)().0 != term && self.knows_outcome(&mut last_position) {
                break format!("after {term} has ended");
            } else if lock(&self.run.ledger).has_executed(self.env.me(), tag) {
                facts.symptom = Some(Symptom::MissedResult);
                break "after this server has executed it".into();
            }
        };
        // A delay at a lock may hold up each thread that could notice.
        while self.run.common.referee.delays_threads()
            && !self.run.is_verifying.load(Ordering::Relaxed)
        {
            self.env.sleep(POLL_INTERVAL).await;
        }
        for _ in 0..RETURN_POLLS {
            self.env.sleep(CALL_TIMEOUT).await;
        }
        (why, facts)
    }

    /// Whether a call whose term has ended must notice that. The Go labs let it wait until its
    /// server has passed its place in the log, which is at most `last_position`.
    fn knows_outcome(&self, last_position: &mut Option<u64>) -> bool {
        let ledger = &mut *lock(&self.run.ledger);
        let last_position = *last_position.get_or_insert(ledger.calls);
        !self.run.common.services.may_give_up()
            || ledger.replica(self.env.me()).count as u64 >= last_position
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
        let args = SubmitIncrement { is_tagged: self.is_tagged, is_for_leaders: false };
        loop {
            for server in &self.servers {
                if self.env.call(*server, &args, CALL_TIMEOUT).await == Some(true) {
                    return;
                }
            }
            self.env.sleep(2 * POLL_INTERVAL).await;
        }
    }

    async fn offer(&self, calls: u32, is_for_leaders: bool) {
        let args = SubmitIncrement { is_tagged: self.is_tagged, is_for_leaders };
        let targets = (0..calls).flat_map(|_| &self.servers);
        join_all(targets.map(|server| self.env.call(*server, &args, Duration::from_millis(1))))
            .await;
    }

    /// Clients retry, so they hide a call that hangs. This leaves [`SUBMIT_RETURNS`] its time.
    async fn await_open_calls(&self) {
        for _ in 0..CATCH_UP_POLLS {
            if lock(&self.run.ledger).has_open_calls() {
                self.env.sleep(POLL_INTERVAL).await;
            }
        }
    }

    async fn await_replicas(&self, wanted: u32) -> Result<(), String> {
        let target = lock(&self.run.ledger).executed();
        let count_of = |server| lock(&self.run.ledger).replica(server).count;
        let servers = self.run.common.plan.all_servers();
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
        let rounds = if self.run.common.services.may_give_up() { CATCH_UP_ROUNDS } else { 1 };
        for round in 1..=rounds {
            let Err(detail) = self.await_replicas(wanted).await else { return };
            if round == rounds {
                self.run.common.referee.violate(runner_check("agreement"), detail);
            }
        }
    }

    fn expect_waiting(&self) {
        let ledger = lock(&self.run.ledger);
        if ledger.has_given_up && !ledger.has_open_calls() {
            let detail = "all calls at a leader that is cut off have returned `WrongLeader`; they \
                          must wait for at least a second after the others have elected a leader";
            self.run.common.referee.violate(&SUBMIT_RESULT, detail.into());
        }
    }

    async fn expect_returns(&self, within: SimDuration) {
        let deadline = self.env.now() + within.0;
        let waits = |server: &&NodeId| lock(&self.run.ledger).replica(**server).open_calls > 0;
        while let Some(server) = self.servers.iter().find(waits) {
            if self.env.now() >= deadline {
                let detail = format!(
                    "a call of `submit` still waits at {server}, {within} after that server could \
                     tell that the call cannot succeed"
                );
                return self.run.common.referee.violate(runner_check("availability"), detail);
            }
            self.env.sleep(POLL_INTERVAL).await;
        }
    }
}

impl BlackBoxClient for CounterClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let referee = self.run.common.referee.clone();
            referee.began(self.number, op.to_string());
            match parse(op) {
                CounterOp::Increment(calls) => {
                    _ = join_all((0..calls).map(|_| self.increment())).await
                }
                CounterOp::Offer(calls) => self.offer(calls, false).await,
                CounterOp::OfferToLeaders(calls) => self.offer(calls, true).await,
                CounterOp::OmitTags => self.is_tagged = false,
                CounterOp::ExpectReplicas(count) => self.expect_replicas(count).await,
                CounterOp::ExpectStored(limit) => {
                    self.run.common.expect_stored(&self.env, &self.servers, limit).await;
                }
                CounterOp::ExpectWaiting => self.expect_waiting(),
                CounterOp::ExpectReturns(within) => self.expect_returns(within).await,
                CounterOp::Kill => {
                    join_all(self.servers.iter().map(|it| self.run.common.services.kill(*it)))
                        .await;
                }
            }
            referee.ended(self.number, "done".into());
        })
    }
}
