//! A submission in Rust as the code under test of labs 2, 4 and 5.

use crate::common::{PartUnderTest, decode_raft, raft_kinds};
use crate::kvraft::sizes::{self, StoredSizes};
use crate::services::{
    ControllerHandle, KeyClient, KeyStore, LockHandle, ServerRole, ServiceRun, ServiceTests,
    Services,
};
use crate::shard::{CONFIG_STORE, FIRST_GROUP};
use crate::workload::{KvJudge, boot_raft};
use futures::future::BoxFuture;
use labrpc::{Direction, Kind, NodeId};
use shardlab_labs::lock::Lock;
use shardlab_labs::shard::{ConnectGroup, ShardConfig, ShardController};
use shardlab_labs::{Env, Submission};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::Suite;
use sim::system::System;
use sim::system::black_box::{BlackBox, BlackBoxRun, LeaderProbe, Referee};
use sim::system::{BugInfo, MessageClass, MessageSummary, SystemOptions};
use std::sync::Arc;

/// The suite of one part of a lab.
pub(crate) fn suite(
    tests: &'static ServiceTests,
    part: &'static str,
    submission: Submission,
) -> Suite {
    let system = SubmittedLab { tests, under_test: PartUnderTest { part, submission } };
    Suite::of(System::BlackBox(Arc::new(system)), (tests.scenarios)(part).into_iter())
}

struct SubmittedLab {
    tests: &'static ServiceTests,
    under_test: PartUnderTest,
}

impl BlackBox for SubmittedLab {
    fn name(&self) -> &'static str {
        self.under_test.part
    }

    fn options(&self) -> SystemOptions {
        PartUnderTest::options()
    }

    fn wording(&self) -> Option<&dyn sim::system::Wording> {
        Some(&self.under_test)
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        (self.tests.check_plan)(self.name(), plan)
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let under_test = self.under_test;
        let services =
            Arc::new(SubmittedRun { under_test, plan: plan.clone(), referee: referee.clone() });
        (self.tests.begin)(ServiceRun { part: self.name(), plan, referee, services })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        self.tests.checks.into()
    }

    fn kinds(&self, class: MessageClass) -> &'static [Kind] {
        if self.name() < "3" { &[] } else { raft_kinds(class) }
    }

    fn decode(&self, _: Kind, direction: Direction, body: &[u8]) -> Option<MessageSummary> {
        decode_raft(direction, body)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.under_test.bugs()
    }
}

struct SubmittedRun {
    under_test: PartUnderTest,
    plan: Arc<Plan>,
    referee: Arc<dyn Referee>,
}

/// Creates the clerks of groups on the node of a client.
pub(crate) fn connect(submission: &Submission, env: &Env) -> ConnectGroup {
    let env = env.clone();
    let new_clerk = submission.group_clerk;
    Arc::new(move |servers| new_clerk(env.clone(), servers))
}

fn controller(submission: &Submission, env: &Env) -> Box<dyn ShardController> {
    let store = (submission.single_kv_clerk)(env.clone(), CONFIG_STORE);
    (submission.new_controller)(env.clone(), store, connect(submission, env))
}

impl Services for SubmittedRun {
    fn boot(
        self: Arc<Self>,
        node: labrpc::Env,
        role: ServerRole,
    ) -> Result<Option<LeaderProbe>, String> {
        let SubmittedRun { under_test, plan, referee } = &*self;
        let env = under_test.service_env(node.clone(), plan, &**referee);
        let submission = &under_test.submission;
        let group = match role {
            ServerRole::Configurations if env.me() != CONFIG_STORE => return Ok(None),
            ServerRole::SingleKv | ServerRole::Configurations => {
                (submission.serve_single_kv)(env);
                return Ok(None);
            }
            ServerRole::ShardGroup(gid) => plan.group_servers(gid),
            ServerRole::Counter(_) | ServerRole::ReplicatedKv => plan.all_servers(),
        };
        let (link, probe) = boot_raft(under_test, &env, &group, plan)?;
        match role {
            ServerRole::ShardGroup(gid) => {
                (submission.serve_shard_group)(env, link, gid == FIRST_GROUP);
            }
            ServerRole::Counter(counter) => {
                counter.serve_on(submission, &node, &env, link);
                sizes::serve(&node, &env);
            }
            _ => {
                sizes::serve(&node, &env);
                (submission.serve_replicated_kv)(env, link);
            }
        }
        Ok(Some(probe))
    }

    fn client_env(self: Arc<Self>, node: labrpc::Env) -> Env {
        self.under_test.service_env(node, &self.plan, &*self.referee)
    }

    fn key_client(
        self: Arc<Self>,
        env: &Env,
        store: KeyStore,
        (judge, number): (&Arc<KvJudge>, u32),
    ) -> Box<dyn KeyClient> {
        let submission = &self.under_test.submission;
        Box::new(judge.clerk(number, env, |env| match store {
            KeyStore::Single(server) => (submission.single_kv_clerk)(env, server),
            KeyStore::Replicated(servers) => (submission.replicated_kv_clerk)(env, servers),
            KeyStore::Sharded => {
                let controller = controller(submission, &env);
                let connect = connect(submission, &env);
                (submission.sharded_kv_clerk)(env, controller, connect)
            }
        }))
    }

    fn lock(self: Arc<Self>, env: &Env, server: NodeId, name: &str) -> Box<dyn LockHandle> {
        let submission = &self.under_test.submission;
        let clerk = (submission.single_kv_clerk)(env.clone(), server);
        Box::new((submission.new_lock)(env.clone(), clerk, name.into()))
    }

    fn controller(self: Arc<Self>, env: &Env) -> Box<dyn ControllerHandle> {
        Box::new(controller(&self.under_test.submission, env))
    }

    fn stored<'a>(&'a self, env: &'a Env, server: NodeId) -> BoxFuture<'a, Option<StoredSizes>> {
        Box::pin(sizes::ask(env, server))
    }

    fn layers(&self) -> Option<&Submission> {
        Some(&self.under_test.submission)
    }

    fn may_give_up(&self) -> bool {
        false
    }
}

impl LockHandle for Box<dyn Lock> {
    fn acquire(&mut self) -> BoxFuture<'_, ()> {
        Lock::acquire(&mut **self)
    }

    fn release(&mut self) -> BoxFuture<'_, ()> {
        Lock::release(&mut **self)
    }
}

impl ControllerHandle for Box<dyn ShardController> {
    fn init_config(&mut self, first: ShardConfig) -> BoxFuture<'_, ()> {
        ShardController::init_config(&mut **self, first)
    }

    fn init_controller(&mut self) -> BoxFuture<'_, ()> {
        ShardController::init_controller(&mut **self)
    }

    fn change_config_to(&mut self, next: ShardConfig) -> BoxFuture<'_, ()> {
        ShardController::change_config_to(&mut **self, next)
    }

    fn query(&mut self) -> BoxFuture<'_, ShardConfig> {
        ShardController::query(&mut **self)
    }
}
