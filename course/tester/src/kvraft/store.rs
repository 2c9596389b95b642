//! Parts 4B and 4C: runs the replicated key/value service of a submission.

use super::sizes::StoredSizes;
use crate::exact_put::ExactPut;
use crate::services::{KeyClient, KeyStore, ServerRole, ServiceRun};
use crate::workload::{KeyOp, KvJudge, MaybePolicy, is_fault_free, ops_of, parse};
use futures::future::BoxFuture;
use labrpc::NodeId;
use labrpc::sim::SimDuration;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use shardlab_labs::Env;
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe};
use std::sync::Arc;

pub const SPEED: CheckInfo = CheckInfo::external(
    "speed",
    "Without faults, one client completes at least three puts in each heartbeat interval",
    "the course, part 4B",
    "Time is simulated, so only waiting counts. Follow one put through the trace, and find the \
     gap. Does its entry leave the leader at once, and does the answer follow its commit at once?",
);

const PUTS_PER_HEARTBEAT: u32 = 3;
/// With fewer puts, the search for the leader could dominate the time.
const MIN_TIMED_PUTS: u32 = 20;

/// An operation of a client of the replicated service.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicatedKvOp {
    /// Put this many times in a row, within the limit of the check `speed`.
    TimedPuts(u32),
    /// Expect that no server stores more.
    ExpectStored(StoredSizes),
    /// Put, and read the key.
    PutAndGet(ExactPut),
    /// An operation on one key.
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
    common: ServiceRun,
    judge: Arc<KvJudge>,
}

impl ReplicatedKvRun {
    pub fn new(common: ServiceRun) -> Self {
        let policy = if common.is_fault_free() {
            MaybePolicy::AfterRedirect
        } else {
            MaybePolicy::AfterRetry
        };
        ReplicatedKvRun { judge: common.judge(policy), common }
    }

    fn new_client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> ReplicatedKvClient {
        let services = self.common.services.clone();
        let env = services.clone().client_env(node);
        let clerk = services.key_client(&env, KeyStore::Replicated(servers), (&self.judge, number));
        ReplicatedKvClient { run: self.common.clone(), env, clerk }
    }
}

impl BlackBoxRun for ReplicatedKvRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        self.common.services.clone().boot(node, ServerRole::ReplicatedKv)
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
        let servers = self.common.plan.all_servers();
        Box::pin(async move { self.new_client(node, number, servers).clerk.read_keys().await })
    }
}

struct ReplicatedKvClient {
    run: ServiceRun,
    env: Env,
    clerk: Box<dyn KeyClient>,
}

impl ReplicatedKvClient {
    async fn timed_puts(&mut self, puts: u32) {
        // The election does not count.
        self.clerk.perform(&KeyOp::Get("k".into())).await;
        let limit = SimDuration(self.run.plan.knobs.heartbeat.0 * puts / PUTS_PER_HEARTBEAT);
        let mut done = 0;
        let all = async {
            while done < puts {
                self.clerk.perform(&KeyOp::Put("k".into())).await;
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
                ReplicatedKvOp::Key(op) => self.clerk.perform(&op).await,
                ReplicatedKvOp::PutAndGet(put) => self.clerk.put_and_get(&put).await,
                ReplicatedKvOp::TimedPuts(puts) => self.timed_puts(puts).await,
                ReplicatedKvOp::ExpectStored(limit) => {
                    // A new leader commits the entries of earlier terms only with a new one.
                    self.clerk.perform(&KeyOp::Get("k".into())).await;
                    let servers = self.run.plan.all_servers();
                    self.run.expect_stored(&self.env, &servers, limit).await;
                }
            }
        })
    }
}
