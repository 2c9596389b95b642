//! Parts 4B and 4C: runs the replicated key/value service of a submission.

use super::sizes::{self, StoredSizes};
use crate::common::PartUnderTest;
use crate::workload::{
    ExactPut, JudgedClerk, KeyOp, KvJudge, MaybePolicy, boot_raft, is_fault_free, ops_of, parse,
};
use futures::future::BoxFuture;
use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::Env;
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::sync::Arc;

pub const SPEED: CheckInfo = CheckInfo::external(
    "speed",
    "Without faults, one client completes at least three puts in each heartbeat interval",
    "the course, part 4B",
    "The time is virtual, so only waiting counts. Follow one put through the trace and find the \
     gap: a leader that sends entries only with heartbeats, a loop that polls, or a clerk that \
     sleeps or searches for the leader each time.",
);

const PUTS_PER_HEARTBEAT: u32 = 3;
/// With fewer puts, the search for the leader could dominate the time.
const MIN_TIMED_PUTS: u32 = 20;

/// An operation of a client of the replicated service.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicatedKvOp {
    /// Put this many times in a row, within the limit of [`SPEED`].
    TimedPuts(u32),
    /// Expect that no server stores more.
    ExpectStored(StoredSizes),
    PutAndGet(ExactPut),
    #[serde(untagged)]
    Key(KeyOp),
}

pub fn check_plan(plan: &Plan) -> Result<(), String> {
    ops_of(plan)?.iter().try_for_each(|op| match op {
        ReplicatedKvOp::TimedPuts(puts) if *puts < MIN_TIMED_PUTS || !is_fault_free(plan) => {
            Err(format!("`timed-puts` needs at least {MIN_TIMED_PUTS} puts, and no faults"))
        }
        ReplicatedKvOp::Key(op) => op.check(),
        _ => Ok(()),
    })
}

pub struct ReplicatedKvRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
    judge: Arc<KvJudge>,
}

impl ReplicatedKvRun {
    pub fn new(under_test: PartUnderTest, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Self {
        let policy =
            if is_fault_free(&plan) { MaybePolicy::AfterRedirect } else { MaybePolicy::AfterRetry };
        ReplicatedKvRun { under_test, plan, judge: KvJudge::new(referee.clone(), policy), referee }
    }

    fn new_client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> ReplicatedKvClient {
        let env = self.under_test.env(node, &self.plan.bug);
        let new_clerk = self.under_test.submission.replicated_kv_clerk;
        let clerk = self.judge.clerk(number, &env, |env| new_clerk(env, servers));
        ReplicatedKvClient { run: self, env, clerk }
    }
}

impl BlackBoxRun for ReplicatedKvRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let env = self.under_test.env(node.clone(), &self.plan.bug);
        let (link, probe) =
            boot_raft(&self.under_test, &env, &self.plan.all_servers(), &self.plan)?;
        sizes::serve(&node, &env);
        (self.under_test.submission.serve_replicated_kv)(env, link);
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
        let servers = self.plan.all_servers();
        Box::pin(async move { self.new_client(node, number, servers).clerk.read_all().await })
    }
}

struct ReplicatedKvClient {
    run: Arc<ReplicatedKvRun>,
    env: Env,
    clerk: JudgedClerk,
}

impl ReplicatedKvClient {
    async fn timed_puts(&mut self, puts: u32) {
        // The election does not count.
        self.clerk.run(&KeyOp::Get("k".into())).await;
        let limit = SimDuration(self.run.plan.knobs.heartbeat.0 * puts / PUTS_PER_HEARTBEAT);
        let mut done = 0;
        let all = async {
            while done < puts {
                self.clerk.run(&KeyOp::Put("k".into())).await;
                done += 1;
            }
        };
        if self.env.timeout(limit.0, all).await.is_none() {
            let detail = format!("only {done} of {puts} puts have completed in {limit}");
            self.run.referee.violate(&SPEED, detail);
        }
    }
}

impl BlackBoxClient for ReplicatedKvClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            match parse(op) {
                ReplicatedKvOp::Key(op) => self.clerk.run(&op).await,
                ReplicatedKvOp::PutAndGet(put) => self.clerk.put_and_get(&put).await,
                ReplicatedKvOp::TimedPuts(puts) => self.timed_puts(puts).await,
                ReplicatedKvOp::ExpectStored(limit) => {
                    // A new leader commits the entries of earlier terms only with a new one.
                    self.clerk.run(&KeyOp::Get("k".into())).await;
                    let servers = self.run.plan.all_servers();
                    sizes::expect_at_most(&self.env, &*self.run.referee, &servers, limit).await;
                }
            }
        })
    }
}
