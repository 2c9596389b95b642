//! A client of lab 5: executes the operations of a plan, and reports those that never end.

use super::ops::{ControllerJob, ShardOp, key_in};
use super::shuttle::Shuttle;
use super::{FIRST_GROUP, ShardRun};
use crate::services::{KeyClient, KeyStore};
use crate::workload::{KeyOp, parse};
use futures::future::BoxFuture;
use labrpc::lock;
use serde_json::Value;
use shardlab_labs::Env;
use shardlab_labs::shard::{Gid, SHARDS};
use sim::oracle::runner_check;
use sim::system::black_box::BlackBoxClient;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// Generous, because a change on a lossy network has up to 36 steps, and because a submission
/// chooses its own timeouts.
const OPERATION_LIMIT: Duration = Duration::from_secs(60);

pub struct ShardClient {
    run: Arc<ShardRun>,
    env: Env,
    number: u32,
    clerk: Box<dyn KeyClient>,
    shuttle: Option<Shuttle>,
}

impl ShardClient {
    pub fn new(run: Arc<ShardRun>, node: labrpc::Env, number: u32) -> ShardClient {
        let env = run.services.clone().client_env(node);
        let clerk = run.services.clone().key_client(&env, KeyStore::Sharded, (&run.judge, number));
        ShardClient { run, env, number, clerk, shuttle: None }
    }

    /// Completes what the plan has left unfinished, and then examines the whole store.
    pub async fn verify(&mut self) {
        if self.run.plan.groups < FIRST_GROUP {
            return self.perform(&ShardOp::Query).await;
        }
        if lock(&self.run.roster).can_resume() {
            self.perform(&ShardOp::Resume).await;
        }
        if lock(&self.run.roster).lull().is_some_and(|lull| !lull.is_settled) {
            self.perform(&ShardOp::Control { job: ControllerJob::Recover, interrupt: None }).await;
        }
        self.perform(&ShardOp::CheckOwners).await;
        self.clerk.read_keys().await;
    }

    async fn perform(&mut self, op: &ShardOp) {
        let (run, env) = (self.run.clone(), self.env.clone());
        self.watch("`init_config`", run.initialize(&env)).await;
        match op {
            ShardOp::Key(op) => self.clerk.perform(op).await,
            ShardOp::PutAndGet(put) => self.clerk.put_and_get(put).await,
            ShardOp::WriteShards { bytes } => {
                self.on_shards(&[], |key| KeyOp::Fill(key, *bytes)).await
            }
            ShardOp::ReadShards { except } => self.on_shards(except, KeyOp::Get).await,
            ShardOp::Query => {
                self.report("query", async { run.query(&env).await.to_string() }).await;
            }
            ShardOp::CheckOwners => self.report("check the owners", run.check_owners(&env)).await,
            ShardOp::Control { job, interrupt } => {
                let name = match job {
                    ControllerJob::Join(gid) => format!("group {gid} joins"),
                    ControllerJob::Leave(gid) => format!("group {gid} leaves"),
                    ControllerJob::JoinOrLeave(gid) => format!("group {gid} joins or leaves"),
                    ControllerJob::Recover => "a new controller takes over".into(),
                };
                self.report(&name, run.control(&env, *job, *interrupt)).await;
            }
            ShardOp::NextStep => {
                watch(&run, &env, "a step of a move", self.shuttle().advance()).await
            }
            ShardOp::RepeatSteps => {
                watch(&run, &env, "a repeated step", self.shuttle().repeat()).await
            }
            ShardOp::Resume => {
                let resume = async {
                    run.resume_controllers(&env).await;
                    "all have returned".into()
                };
                self.report("interrupted controllers continue", resume).await;
            }
        }
    }

    fn shuttle(&mut self) -> &mut Shuttle {
        self.shuttle.get_or_insert_with(|| Shuttle::new(self.run.clone(), self.env.clone()))
    }

    /// Runs an operation on one key of each shard that must be available.
    async fn on_shards(&mut self, except: &[Gid], op: impl Fn(String) -> KeyOp) {
        let (run, env) = (self.run.clone(), self.env.clone());
        let config = self.watch("`query`", run.query(&env)).await;
        for (shard, owner) in (0..SHARDS).zip(config.owners) {
            if !except.contains(&owner) && !lock(&run.roster).is_stuck(shard) {
                let key = key_in(shard, 'k');
                let what = format!("an operation on `{key}` (shard {shard} of group {owner})");
                watch(&run, &env, &what, self.clerk.perform(&op(key))).await;
            }
        }
    }

    /// Shows an operation that is not part of the key/value history.
    async fn report(&mut self, name: &str, operation: impl Future<Output = String>) {
        self.run.referee.began(self.number, name.into());
        let result = self.watch(&format!("the operation `{name}`"), operation).await;
        self.run.referee.ended(self.number, result);
    }

    async fn watch<T>(&mut self, what: &str, operation: impl Future<Output = T>) -> T {
        watch(&self.run, &self.env, what, operation).await
    }
}

/// Waits for an operation, and reports a violation if it takes too long.
async fn watch<T>(run: &ShardRun, env: &Env, what: &str, operation: impl Future<Output = T>) -> T {
    let mut operation = pin!(operation);
    if let Some(result) = env.timeout(OPERATION_LIMIT, &mut operation).await {
        return result;
    }
    let detail = format!("{what} has not returned within {OPERATION_LIMIT:?}");
    run.referee.violate(runner_check("availability"), detail);
    // The plan may have disabled the check.
    operation.await
}

impl BlackBoxClient for ShardClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move { self.perform(&parse(op)).await })
    }
}
