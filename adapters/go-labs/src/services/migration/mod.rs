//! Lab 5 of 2024 and before: group 1 is a replicated controller, and the other groups move the
//! shards among themselves. In a plan with several groups, group 2 joins before any operation.

mod configs;
mod scenarios;

pub(super) use scenarios::of_part as scenarios;

use super::cluster::GoCluster;
use super::objects::GoObject;
use super::run::GoRun;
use super::unversioned::AppendingClient;
use configs::{
    CONFIG_BALANCE, CONFIG_SEQUENCE, ConfigLedger, Gid, SHARDS, ShardAssignment, names_of,
};
use futures::future::BoxFuture;
use labrpc::{NodeId, lock};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use tester::workload::{KeyOp, ops_of, parse};
use tester::{FIRST_GROUP, KeyClient, KeyStore, ServerRole, Services, StoredSizes};

pub(super) const CHECKS: &[&CheckInfo] = &[CONFIG_SEQUENCE, CONFIG_BALANCE];

/// In part 5A, a plan may name groups up to this one, because they need no servers.
const LAST_GROUP: u32 = 1_000;

/// An operation of a client. A change that the current members do not allow is skipped.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
enum MigrationOp {
    Join(Vec<u32>),
    Leave(Vec<u32>),
    /// A shard and its new group.
    Move(usize, u32),
    /// Query each number, and one that does not exist yet.
    QueryAll,
    /// Read one key of each shard that these groups had a number of configurations ago.
    ReadShardsOf {
        groups: Vec<u32>,
        ago: u64,
    },
    /// Expect that no server of a group with shards stores more.
    ExpectStored(StoredSizes),
    Key(KeyOp),
}

pub(crate) fn shard_of(key: &str) -> usize {
    usize::from(key.bytes().next().unwrap_or(0)) % SHARDS
}

fn key_in(shard: usize) -> String {
    ((shard + 2) % SHARDS).to_string()
}

pub(super) fn check_plan(part: &str, plan: &Plan) -> Result<(), String> {
    let has_shards = part != "5A";
    if has_shards == (plan.groups == 1) {
        return Err(
            "part 5A has only the controller's group, and later parts have more: change `groups`"
                .into(),
        );
    }
    let last = if has_shards { plan.groups } else { LAST_GROUP };
    let check = |groups: &[u32]| {
        let distinct =
            BTreeSet::from_iter(groups.iter().filter(|it| (FIRST_GROUP..=last).contains(it)));
        let fits = !groups.is_empty() && distinct.len() == groups.len();
        fits.then_some(()).ok_or(format!(
            "an operation has the groups {groups:?}: use distinct groups from 2 to {last}"
        ))
    };
    ops_of(plan)?.iter().try_for_each(|op| match op {
        MigrationOp::Join(groups) | MigrationOp::Leave(groups) => check(groups),
        MigrationOp::Move(shard, _) if *shard >= SHARDS => {
            Err(format!("there is no shard {shard}: use 0 to 9"))
        }
        MigrationOp::Move(_, group) => check(&[*group]),
        MigrationOp::QueryAll => Ok(()),
        _ if !has_shards => Err("part 5A has no shards: use the suite `5B`".into()),
        MigrationOp::ReadShardsOf { groups, .. } => check(groups),
        MigrationOp::ExpectStored(_) => Ok(()),
        MigrationOp::Key(op) => op.check(),
    })
}

pub(super) fn begin(cluster: Arc<GoCluster>) -> Arc<dyn BlackBoxRun> {
    let go = cluster.run.clone();
    let ledger = ConfigLedger::of_part(go.part.name).into();
    Arc::new(MigrationRun { cluster, go, ledger, is_initialized: false.into() })
}

struct MigrationRun {
    cluster: Arc<GoCluster>,
    go: Arc<GoRun>,
    ledger: Mutex<ConfigLedger>,
    /// Locked while group 2 joins.
    is_initialized: futures::lock::Mutex<bool>,
}

struct MigrationClient {
    run: Arc<MigrationRun>,
    env: shardlab_labs::Env,
    number: u32,
    controller: GoObject,
    /// `None` in part 5A.
    clerk: Option<AppendingClient>,
}

impl BlackBoxRun for MigrationRun {
    fn boot(self: Arc<Self>, node: labrpc::Env) -> Result<Option<LeaderProbe>, String> {
        let group = self.go.plan.group_of(node.id()).filter(|it| *it >= FIRST_GROUP);
        self.cluster
            .clone()
            .boot(node, group.map_or(ServerRole::Configurations, ServerRole::ShardGroup))
    }

    fn client(
        self: Arc<Self>,
        node: labrpc::Env,
        number: u32,
        _: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        Box::new(MigrationClient::new(self, node, number))
    }

    fn verify(self: Arc<Self>, node: labrpc::Env, number: u32) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut client = MigrationClient::new(self, node, number);
            client.perform(&MigrationOp::QueryAll).await;
            if let Some(clerk) = &mut client.clerk {
                clerk.read_keys().await;
            }
        })
    }
}

impl MigrationClient {
    fn new(run: Arc<MigrationRun>, node: labrpc::Env, number: u32) -> MigrationClient {
        let (go, has_shards) = (&run.go, run.go.plan.groups > 1);
        let env = run.cluster.clone().client_env(node);
        let controller = run.cluster.make(&env, go.of_first_group(&["shardctrler.MakeClerk"]));
        let clerk =
            has_shards.then(|| run.cluster.appending_client(&env, KeyStore::Sharded, number));
        MigrationClient { run, env, number, controller, clerk }
    }

    fn gids(&self, groups: &[u32]) -> Vec<Gid> {
        let first = self.run.go.part.checkout.design.first_gid();
        groups.iter().map(|it| first + it - FIRST_GROUP).collect()
    }

    async fn perform(&mut self, op: &MigrationOp) {
        let run = self.run.clone();
        let mut is_initialized = run.is_initialized.lock().await;
        if !std::mem::replace(&mut *is_initialized, true) && self.clerk.is_some() {
            self.join_or_leave(&[FIRST_GROUP], true).await;
        }
        drop(is_initialized);
        match op {
            MigrationOp::Join(groups) => self.join_or_leave(groups, true).await,
            MigrationOp::Leave(groups) => self.join_or_leave(groups, false).await,
            MigrationOp::Move(shard, group) => {
                self.move_shard(*shard, self.gids(&[*group])[0]).await
            }
            MigrationOp::QueryAll => {
                for num in 0..=self.query(None).await.num.saturating_add(1) {
                    self.query(Some(num)).await;
                }
            }
            MigrationOp::ReadShardsOf { groups, ago } => {
                let (gids, latest) = (self.gids(groups), self.query(None).await.num);
                let owners = self.query(Some(latest.saturating_sub(*ago))).await.shards;
                for shard in (0..SHARDS).filter(|it| gids.contains(&owners[*it])) {
                    self.use_key(&KeyOp::Get(key_in(shard))).await;
                }
            }
            MigrationOp::ExpectStored(limit) => {
                let plan = &run.go.plan;
                let servers = Vec::from_iter(
                    (FIRST_GROUP..=plan.groups).flat_map(|it| plan.group_servers(it)),
                );
                run.cluster.clone().for_tests().expect_stored(&self.env, &servers, *limit).await;
            }
            MigrationOp::Key(op) => self.use_key(op).await,
        }
    }

    async fn use_key(&mut self, op: &KeyOp) {
        self.clerk.as_mut().expect("the plan has shards").perform(op).await;
    }

    async fn join_or_leave(&self, groups: &[u32], joins: bool) {
        let (gids, servers) = (self.gids(groups), self.run.go.plan.servers);
        {
            let ledger = &mut *lock(&self.run.ledger);
            // The course never lets the last group of a store leave.
            let is_last = !joins && self.clerk.is_some() && ledger.members() <= gids.len();
            if is_last || gids.iter().any(|gid| ledger.is_member(*gid) != Some(!joins)) {
                return self
                    .run
                    .go
                    .referee
                    .unreached(format!("a change of the gids {gids:?} is skipped"));
            }
            ledger.begin_change(&gids, None);
        }
        let names = BTreeMap::from_iter(gids.iter().map(|gid| (*gid, names_of(*gid, servers))));
        let (method, argument) =
            if joins { ("Join", json!(names)) } else { ("Leave", json!(gids)) };
        self.change(format!("{method}({gids:?})"), method, json!([argument])).await;
        lock(&self.run.ledger).step(&gids);
        self.query(None).await;
    }

    async fn move_shard(&self, shard: usize, gid: Gid) {
        {
            let ledger = &mut *lock(&self.run.ledger);
            // The change of another client could undo the move.
            if ledger.is_member(gid) != Some(true) || self.run.go.plan.clients.len() > 1 {
                return self
                    .run
                    .go
                    .referee
                    .unreached(format!("the move of shard {shard} is skipped"));
            }
            ledger.begin_change(&[], Some((shard, gid)));
        }
        self.change(format!("Move({shard}, {gid})"), "Move", json!([shard, gid])).await;
        let latest = self.query(None).await;
        if latest.shards[shard] != gid {
            let detail = format!(
                "shard {shard} was moved to gid {gid}, but the latest configuration has {latest}"
            );
            self.run.go.referee.violate(CONFIG_SEQUENCE, detail);
        }
    }

    async fn change(&self, name: String, method: &str, arguments: Value) {
        self.run.go.referee.began(self.number, name);
        self.controller.perform(method, arguments).await;
        self.run.go.referee.ended(self.number, "done".into());
    }

    /// `None` asks for the latest configuration.
    async fn query(&self, num: Option<u64>) -> ShardAssignment {
        let (referee, argument) = (&self.run.go.referee, num.map_or(json!(-1), Value::from));
        let start = lock(&self.run.ledger).begin_query();
        referee.began(self.number, format!("Query({argument})"));
        let (config,): (ShardAssignment,) = self.controller.call("Query", json!([argument])).await;
        referee.ended(self.number, format!("configuration {} with {config}", config.num));
        let mistake = lock(&self.run.ledger).observe(config.clone(), num, &start);
        let mistake = mistake.or_else(|| config.wrong_servers(self.run.go.plan.servers));
        mistake.into_iter().for_each(|(check, detail)| referee.violate(check, detail));
        config
    }
}

impl BlackBoxClient for MigrationClient {
    fn execute<'a>(&'a mut self, op: &'a Value) -> BoxFuture<'a, ()> {
        Box::pin(async move { self.perform(&parse(op)).await })
    }
}
