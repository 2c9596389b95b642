//! Parts 5A to 5C: runs the sharded store of a submission, and judges it from outside.
//!
//! The first server of group 1 is the key/value server that stores the configurations; the other
//! servers of this group do nothing. The groups from 2 on serve shards, and group 2 begins with all
//! of them. Controllers and clerks run on the nodes of clients.

mod checks;
mod client;
mod controllers;
pub mod ops;
mod scenarios;
mod shuttle;
mod steps;

use crate::key_group::KeyGroup;
use crate::services::{ServerRole, ServiceRun, ServiceTests, Services};
use crate::workload::{ERROR_JUSTIFIED, KvJudge, MaybePolicy, custom};
use checks::{CONFIG_SEQUENCE, ConfigLedger, ONE_OWNER};
use client::ShardClient;
use controllers::ControllerRoster;
use futures::future::BoxFuture;
use labrpc::{NodeId, lock};
use shardlab_labs::shard::{ConnectGroup, Gid, ShardConfig};
use shardlab_labs::{Env, Submission};
use shuttle::STEP_EFFECT;
use sim::plan::Plan;
use sim::scenario::Suite;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use steps::{INTENT_STORED, MOVE_ORDER, ONE_WINNER, StepLedger};

/// The server that stores the configurations.
pub const CONFIG_STORE: NodeId = NodeId(1);
/// The group of configuration 1.
pub const FIRST_GROUP: Gid = 2;
/// That group, for the tests of lab 4.
pub const KEY_GROUP: KeyGroup =
    KeyGroup { group: Some(FIRST_GROUP), encode: |op| custom(&ops::ShardOp::Key(op)) };

/// The tests of parts 5A to 5C.
pub const TESTS: &ServiceTests = &ServiceTests {
    scenarios: |part| scenarios::of_part(part).iter().collect(),
    check_plan: |part, plan| ops::check_plan(plan, part),
    begin,
    checks: &[
        &CONFIG_SEQUENCE,
        &ONE_OWNER,
        &ERROR_JUSTIFIED,
        &STEP_EFFECT,
        &MOVE_ORDER,
        &INTENT_STORED,
        &ONE_WINNER,
    ],
};

/// The suite of one of the parts 5A to 5C.
pub fn suite(part: &'static str, submission: Submission) -> Suite {
    crate::submitted::suite(TESTS, part, submission)
}

fn begin(run: ServiceRun) -> Arc<dyn BlackBoxRun> {
    Arc::new(ShardRun {
        judge: run.judge(MaybePolicy::AfterRetry),
        services: run.services,
        plan: run.plan,
        referee: run.referee,
        has_store_booted: AtomicBool::new(false),
        is_initialized: futures::lock::Mutex::new(false),
        configs: Mutex::default(),
        steps: Mutex::default(),
        roster: Mutex::default(),
    })
}

/// The state of one run.
struct ShardRun {
    services: Arc<dyn Services>,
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
    /// `None` if the tester has no clerks of single groups.
    fn connect(&self, env: &Env) -> Option<ConnectGroup> {
        Some(crate::submitted::connect(self.services.layers()?, env))
    }

    /// Stores the first configuration, unless another client has. This is no operation of the
    /// plan, because no plan makes sense without it.
    async fn initialize(&self, env: &Env) {
        let mut is_initialized = self.is_initialized.lock().await;
        if !*is_initialized {
            let first = ShardConfig::first(FIRST_GROUP, self.plan.group_servers(FIRST_GROUP));
            lock(&self.configs).propose(&first);
            self.referee.note(Some(env.me()), &format!("init_config({first})"));
            self.services.clone().controller(env).init_config(first).await;
            *is_initialized = true;
        }
    }
}

impl BlackBoxRun for ShardRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        if node.id() == CONFIG_STORE && self.has_store_booted.swap(true, Ordering::Relaxed) {
            return Err("S1 has the configurations only in memory: do not crash it".into());
        }
        let gid = self.plan.group_of(node.id()).filter(|gid| *gid >= FIRST_GROUP);
        let role = gid.map_or(ServerRole::Configurations, ServerRole::ShardGroup);
        self.services.clone().boot(node, role)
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
