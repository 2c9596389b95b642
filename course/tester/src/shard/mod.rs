//! Parts 5A to 5C: runs the sharded store of a submission, and judges it from outside.
//!
//! The first server of group 1 is the key/value server that stores the configurations; the other
//! servers of this group do nothing. The groups from 2 on serve shards, and group 2 begins with all
//! of them. Controllers and clerks run on the nodes of clients.

mod checks;
mod client;
mod controllers;
mod ops;
mod scenarios;
mod shuttle;
mod steps;

use crate::common::{PartUnderTest, decode_raft, raft_kinds};
use crate::workload::{ERROR_JUSTIFIED, KvJudge, MaybePolicy, boot_raft};
use checks::{CONFIG_SEQUENCE, ConfigLedger, ONE_OWNER};
use client::ShardClient;
use controllers::ControllerRoster;
use futures::future::BoxFuture;
use labrpc::{Direction, Kind, NodeId, lock};
use shardlab_labs::shard::{ConnectGroup, Gid, ShardConfig, ShardController};
use shardlab_labs::{Env, Submission};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::Suite;
use sim::system::black_box::{
    BlackBox, BlackBoxClient, BlackBoxRun, BlackBoxUnderTest, LeaderProbe, Referee,
};
use sim::system::{BugInfo, MessageClass, MessageSummary};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use steps::{INTENT_STORED, MOVE_ORDER, ONE_WINNER, StepLedger};

/// The server that stores the configurations.
const CONFIG_STORE: NodeId = NodeId(1);
/// The group of configuration 1.
const FIRST_GROUP: Gid = 2;

/// The suite of one of the parts 5A to 5C.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    let system = BlackBoxUnderTest(SubmittedShards(PartUnderTest { part, submission }));
    Suite::of(Arc::new(system), scenarios::of_part(part).iter())
}

struct SubmittedShards(PartUnderTest);

impl BlackBox for SubmittedShards {
    fn name(&self) -> &'static str {
        self.0.part
    }

    fn survives_fork(&self) -> bool {
        true
    }

    fn has_short_steps(&self) -> bool {
        true
    }

    fn wording(&self) -> Option<&dyn sim::system::Wording> {
        Some(&self.0)
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        ops::check_plan(plan, self.0.part)
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        Arc::new(ShardRun {
            under_test: self.0,
            plan,
            judge: KvJudge::new(referee.clone(), MaybePolicy::AfterRetry),
            referee,
            has_store_booted: AtomicBool::new(false),
            is_initialized: futures::lock::Mutex::new(false),
            configs: Mutex::default(),
            steps: Mutex::default(),
            roster: Mutex::default(),
        })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        let of_steps = [&shuttle::STEP_EFFECT, &MOVE_ORDER, &INTENT_STORED, &ONE_WINNER];
        [&CONFIG_SEQUENCE, &ONE_OWNER, &ERROR_JUSTIFIED].into_iter().chain(of_steps).collect()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        raft_kinds(class)
    }

    fn decode(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        decode_raft(direction, body)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.0.bugs()
    }
}

/// The state of one run.
struct ShardRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
    judge: Arc<KvJudge>,
    has_store_booted: AtomicBool,
    /// Locked while a client stores the first configuration.
    is_initialized: futures::lock::Mutex<bool>,
    configs: Mutex<ConfigLedger>,
    steps: Mutex<StepLedger>,
    roster: Mutex<ControllerRoster>,
}

impl ShardRun {
    fn connect(&self, env: &Env) -> ConnectGroup {
        let (env, new_clerk) = (env.clone(), self.under_test.submission.group_clerk);
        Arc::new(move |servers| new_clerk(env.clone(), servers))
    }

    fn controller(&self, env: &Env, connect: ConnectGroup) -> Box<dyn ShardController> {
        let submission = &self.under_test.submission;
        let store = (submission.single_kv_clerk)(env.clone(), CONFIG_STORE);
        (submission.new_controller)(env.clone(), store, connect)
    }

    /// Stores the first configuration, unless another client has. This is no operation of the
    /// plan, because no plan makes sense without it.
    async fn initialize(&self, env: &Env) {
        let mut is_initialized = self.is_initialized.lock().await;
        if !*is_initialized {
            let first = ShardConfig::first(FIRST_GROUP, self.plan.group_servers(FIRST_GROUP));
            lock(&self.configs).propose(&first);
            self.referee.note(Some(env.me()), &format!("init_config({first})"));
            self.controller(env, self.connect(env)).init_config(first).await;
            *is_initialized = true;
        }
    }
}

impl BlackBoxRun for ShardRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let env = self.under_test.env(node, &self.plan.bug);
        let submission = &self.under_test.submission;
        if env.me() == CONFIG_STORE {
            if self.has_store_booted.swap(true, Ordering::Relaxed) {
                return Err("S1 has the configurations only in memory: do not crash it".into());
            }
            (submission.serve_single_kv)(env);
            return Ok(None);
        }
        let Some(gid) = self.plan.group_of(env.me()).filter(|gid| *gid >= FIRST_GROUP) else {
            return Ok(None);
        };
        let (link, probe) =
            boot_raft(&self.under_test, &env, &self.plan.group_servers(gid), &self.plan)?;
        (submission.serve_shard_group)(env, link, gid == FIRST_GROUP);
        Ok(Some(probe))
    }

    fn client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        _: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        Box::new(ShardClient::new(self, node, number))
    }

    fn verify(self: Arc<Self>, node: labrpc::Env, number: u32) -> BoxFuture<'static, ()> {
        Box::pin(async move { ShardClient::new(self, node, number).verify().await })
    }
}
