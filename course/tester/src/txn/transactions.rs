//! A run of the store with transactions: records their history, and interrupts their clients.
//!
//! A client repeats an aborted transaction, with new values, until it commits. So a store that
//! aborts too much fails a check for progress.

use super::StoreRequest;
use crate::common::PartUnderTest;
use crate::kvraft::sizes::{self, StoredSizes};
use crate::serializability::{self, ListStep, ListTxn, TxnEnd, list_text, txn_name};
use crate::workload::{boot_raft, parse};
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{self, BoxFuture};
use labrpc::sim::SimDuration;
use labrpc::{NodeId, Time, lock};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::Env;
use shardlab_labs::txn::{TxnAborted, TxnClerk, TxnGroups, TxnResult, TxnStep};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub const SERIALIZABILITY: CheckInfo = CheckInfo::external(
    "serializability",
    "Strict serializability: the committed transactions appear to run one after another, each \
     between its invocation and its return, and an aborted one has no effect",
    "Adya, Weak Consistency (1999); Kingsbury and Alvaro, Elle (VLDB 2020)",
    "Find the named transactions in the trace, and follow each of them through its groups: what did \
     each group prepare, lock and decide? `debug --at` shows the state of a group after an answer.",
);

/// The longest pause after the first abort. It doubles with each abort, up to the second value.
const BACK_OFF_MILLIS: (u64, u64) = (40, 1_280);

/// A transaction in a plan. The client chooses a unique value for each append.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TxnRequest {
    pub steps: Vec<KeyUse>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<ClerkFault>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyUse {
    Read(String),
    Append(String),
}

/// Happens once, when an attempt has made `after_calls` calls and is about to make another.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ClerkFault {
    /// The clerk never sends again. The client gets a new clerk, and omits the transaction.
    Crash { after_calls: u32 },
    /// The calls of the clerk wait for this time.
    Stall { after_calls: u32, span: SimDuration },
}

#[derive(Default)]
struct TxnRecords {
    history: Vec<ListTxn>,
    keys: BTreeSet<String>,
    events: u64,
    values: u64,
}

pub struct TxnRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
    groups: TxnGroups,
    records: Mutex<TxnRecords>,
}

impl TxnRun {
    pub fn new(under_test: PartUnderTest, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> TxnRun {
        let groups = TxnGroups { servers: plan.all_groups() };
        TxnRun { under_test, plan, referee, groups, records: Mutex::default() }
    }

    /// Records an invocation. Returns its position in the history, and its steps.
    fn invoke(&self, client: u32, uses: &[KeyUse]) -> (usize, Vec<TxnStep>) {
        let records = &mut *lock(&self.records);
        let (mut steps, mut recorded) = (Vec::new(), Vec::new());
        for key_use in uses {
            match key_use {
                KeyUse::Read(key) => {
                    steps.push(TxnStep::Read(key.clone()));
                    recorded.push(ListStep::Read(key.clone(), Vec::new()));
                }
                KeyUse::Append(key) => {
                    records.values += 1;
                    steps.push(TxnStep::Append(key.clone(), records.values));
                    recorded.push(ListStep::Append(key.clone(), records.values));
                }
            }
        }
        records.keys.extend(steps.iter().map(|step| step.key().into()));
        records.events += 1;
        let position = records.history.len();
        let txn = ListTxn { began: records.events, steps: recorded, end: TxnEnd::Unknown };
        self.referee.began(client, format!("{}: {}", txn_name(position), txn.steps_text()));
        records.history.push(txn);
        (position, steps)
    }

    fn record_result(&self, client: u32, position: usize, result: TxnResult) {
        let records = &mut *lock(&self.records);
        records.events += 1;
        let (txn, name) = (&mut records.history[position], txn_name(position));
        let Ok(lists) = result else {
            txn.end = TxnEnd::Aborted;
            return self.referee.ended(client, "aborted".into());
        };
        txn.end = TxnEnd::Committed { at: records.events };
        let reads: Vec<_> = (txn.steps.iter_mut())
            .filter_map(|step| match step {
                ListStep::Read(key, list) => Some((key, list)),
                ListStep::Append(..) => None,
            })
            .collect();
        if reads.len() != lists.len() {
            let detail = format!("{name} has {} reads, but {} results", reads.len(), lists.len());
            return self.referee.violate(&SERIALIZABILITY, detail);
        }
        let mut text = String::from("committed");
        for ((key, slot), list) in reads.into_iter().zip(lists) {
            text += &format!(", {key} = {}", list_text(&list));
            *slot = list;
        }
        self.referee.ended(client, text);
    }

    fn new_client(self: Arc<Self>, node: labrpc::Env, number: u32) -> TxnClient {
        let env = self.under_test.service_env(node, &self.plan, &*self.referee);
        let (clerk, gate) = self.new_clerk(&env);
        TxnClient { run: self, env, number, clerk, gate }
    }

    fn new_clerk(&self, env: &Env) -> (Box<dyn TxnClerk>, Arc<Mutex<FaultGate>>) {
        let gate = Arc::new(Mutex::new(FaultGate::default()));
        let (shared, clock) = (gate.clone(), env.clone());
        let gated = env.with_gate(Arc::new(move |_, _| lock(&shared).pass(&clock)));
        ((self.under_test.submission.txn_clerk)(gated, self.groups.clone()), gate)
    }
}

impl BlackBoxRun for TxnRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let group = self.plan.group_of(node.id()).expect("only servers boot") as usize - 1;
        let env = self.under_test.service_env(node.clone(), &self.plan, &*self.referee);
        sizes::serve(&node, &env);
        let (link, probe) =
            boot_raft(&self.under_test, &env, &self.groups.servers[group], &self.plan)?;
        (self.under_test.submission.serve_txn_store)(env, link, self.groups.clone(), group);
        Ok(Some(probe))
    }

    fn client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        _: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        Box::new(self.new_client(node, number))
    }

    /// The last read shows the order of all appends, and needs each abandoned lock to be free.
    fn verify(self: Arc<Self>, node: labrpc::Env, number: u32) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let steps: Vec<_> =
                lock(&self.records).keys.iter().cloned().map(KeyUse::Read).collect();
            let mut client = self.clone().new_client(node, number);
            if !steps.is_empty() {
                client.commit(&TxnRequest { steps, fault: None }).await;
            }
            if let Err(anomaly) = serializability::check(&lock(&self.records).history) {
                return self.referee.violate(&SERIALIZABILITY, anomaly.to_string());
            }
            if let Some(bytes) = self.plan.knobs.snapshot_bytes {
                let limit = StoredSizes { log: 8 * u64::from(bytes), snapshot: u64::MAX };
                let servers = self.plan.all_servers();
                let measure = |server| sizes::ask(&client.env, server);
                sizes::expect_at_most(
                    &client.env,
                    (&*self.referee, measure),
                    &servers,
                    (limit, true),
                )
                .await;
            }
        })
    }
}

/// Decides what becomes of the calls of one clerk.
#[derive(Default)]
struct FaultGate {
    fault: Option<ClerkFault>,
    calls: u32,
    /// On the client's clock. After a crash, it is [`Time::NEVER`].
    closed_until: Time,
    on_crash: Option<oneshot::Sender<()>>,
}

impl FaultGate {
    fn pass(&mut self, env: &Env) -> BoxFuture<'static, bool> {
        let is_due = |fault: &mut ClerkFault| {
            let (ClerkFault::Crash { after_calls } | ClerkFault::Stall { after_calls, .. }) = fault;
            *after_calls == self.calls
        };
        match self.fault.take_if(is_due) {
            Some(ClerkFault::Crash { .. }) => {
                self.closed_until = Time::NEVER;
                self.on_crash.take().map(|client| client.send(()));
            }
            Some(ClerkFault::Stall { span, .. }) => self.closed_until = env.now() + span.0,
            None => {}
        }
        self.calls += 1;
        let (env, wait) = (env.clone(), self.closed_until.since(env.now()));
        match self.closed_until {
            Time::NEVER => future::pending().boxed(),
            _ if wait.is_zero() => future::ready(true).boxed(),
            _ => async move { env.sleep(wait).map(|()| true).await }.boxed(),
        }
    }
}

struct TxnClient {
    run: Arc<TxnRun>,
    env: Env,
    number: u32,
    clerk: Box<dyn TxnClerk>,
    gate: Arc<Mutex<FaultGate>>,
}

impl TxnClient {
    /// Repeats a transaction until it commits or the clerk crashes.
    async fn commit(&mut self, request: &TxnRequest) {
        let (mut fault, mut longest_pause) = (request.fault, BACK_OFF_MILLIS.0);
        loop {
            let (position, steps) = self.run.invoke(self.number, &request.steps);
            let (on_crash, mut crash) = oneshot::channel();
            {
                let mut gate = lock(&self.gate);
                (gate.fault, gate.calls, gate.on_crash) = (fault, 0, Some(on_crash));
            }
            let result = futures::select_biased! {
                _ = crash => None,
                result = self.clerk.transact(&steps).fuse() => Some(result),
            };
            fault = lock(&self.gate).fault.take();
            if lock(&self.gate).closed_until == Time::NEVER {
                (self.clerk, self.gate) = self.run.new_clerk(&self.env);
            }
            let Some(result) = result else {
                return self.run.referee.ended(self.number, "unknown: the clerk crashed".into());
            };
            let is_aborted = result == Err(TxnAborted);
            self.run.record_result(self.number, position, result);
            if !is_aborted {
                return;
            }
            self.env.sleep(Duration::from_millis(1 + self.env.random() % longest_pause)).await;
            longest_pause = BACK_OFF_MILLIS.1.min(longest_pause * 2);
        }
    }
}

impl BlackBoxClient for TxnClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        let StoreRequest::Txn(request) = parse(op) else {
            unreachable!("the plan has only transactions")
        };
        Box::pin(async move { self.commit(&request).await })
    }
}
