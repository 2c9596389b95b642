//! The clerks, locks and controllers of 2025 and later, as the course's tests use them.

use super::clerks::ClerkProcess;
use super::objects::GoObject;
use super::run::GoRun;
use futures::future::BoxFuture;
use labrpc::{NodeId, lock};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::json;
use shardlab_labs::Env;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::shard::{SHARDS, ShardConfig};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tester::{ControllerHandle, LockHandle};

impl GoObject {
    async fn refuse_error<R>(&self, method: &str, error: &str) -> R {
        self.refuse(&format!("returns the error {error:?} from `{method}`, and does not try again"))
            .await
    }
}

impl KvClerk for GoObject {
    fn get<'a>(&'a mut self, key: &'a str) -> BoxFuture<'a, Option<(String, Version)>> {
        Box::pin(async move {
            let (value, version, error): (_, _, String) = self.call("Get", json!([key])).await;
            match &*error {
                "OK" => Some((value, version)),
                "ErrNoKey" => None,
                _ => self.refuse_error("Get", &error).await,
            }
        })
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> BoxFuture<'a, Result<(), PutError>> {
        Box::pin(async move {
            let [error]: [String; 1] = self.call("Put", json!([key, value, version])).await;
            match &*error {
                "OK" => Ok(()),
                "ErrNoKey" => Err(PutError::NoKey),
                "ErrVersion" => Err(PutError::Version),
                "ErrMaybe" => Err(PutError::Maybe),
                _ => self.refuse_error("Put", &error).await,
            }
        })
    }
}

impl LockHandle for GoObject {
    fn acquire(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.perform("Acquire", json!([])))
    }

    fn release(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(self.perform("Release", json!([])))
    }
}

/// The controllers that outlive one job.
#[derive(Default)]
pub(super) struct Controllers {
    /// The one that has stored the first configuration.
    first: Option<GoObject>,
    /// Each client has one for its queries.
    readers: BTreeMap<NodeId, GoObject>,
}

/// Uses controllers as the course does. In part 5A, one controller makes all changes. Later, each
/// new one begins with `InitController`.
pub(super) struct GoController {
    pub(super) run: Arc<GoRun>,
    pub(super) clerks: Arc<ClerkProcess>,
    pub(super) shared: Arc<Mutex<Controllers>>,
    pub(super) env: Env,
}

/// `shardcfg.ShardConfig`. Its gids are one less than the numbers of the groups.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct GoConfig {
    num: u64,
    shards: [u32; SHARDS],
    groups: Option<BTreeMap<u32, Vec<String>>>,
}

/// The skeleton with leases also returns a version.
#[derive(Deserialize)]
struct QueryResults(GoConfig, #[serde(default)] IgnoredAny);

impl GoController {
    fn make(&self) -> GoObject {
        self.clerks.make(&self.env, &self.run.of_first_group(&["shardctrler.MakeShardCtrler"]))
    }

    async fn successor(&self) -> GoObject {
        let controller = self.make();
        controller.perform("InitController", json!([])).await;
        controller
    }

    fn name_of(&self, server: NodeId) -> String {
        let size = self.run.plan.servers;
        format!("server-{}-{}", (server.0 - 1) / size, (server.0 - 1) % size)
    }

    fn in_go(&self, config: &ShardConfig) -> GoConfig {
        let names = |servers: &[NodeId]| servers.iter().map(|it| self.name_of(*it)).collect();
        let groups = config.groups.iter().map(|(group, servers)| (group - 1, names(servers)));
        GoConfig {
            num: config.num,
            shards: config.owners.map(|it| it - 1),
            groups: Some(groups.collect()),
        }
    }

    /// A name that no server has becomes node 0.
    fn in_rust(&self, config: GoConfig) -> ShardConfig {
        // A configuration may name one group more than the plan has.
        let all = (1..=self.run.plan.server_count() + self.run.plan.servers).map(NodeId);
        let node = |name: &String| all.clone().find(|it| self.name_of(*it) == *name);
        let nodes =
            |names: Vec<String>| names.iter().map(|it| node(it).unwrap_or(NodeId(0))).collect();
        let groups = config.groups.into_iter().flatten();
        let groups = groups.map(|(gid, names)| (gid.saturating_add(1), nodes(names))).collect();
        ShardConfig {
            num: config.num,
            owners: config.shards.map(|it| it.saturating_add(1)),
            groups,
        }
    }
}

impl ControllerHandle for GoController {
    fn init_config(&mut self, first: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let controller = self.make();
            lock(&self.shared).first = Some(controller.clone());
            controller.perform("InitConfig", json!([self.in_go(&first)])).await;
        })
    }

    fn init_controller(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move { _ = self.successor().await })
    }

    fn change_config_to(&mut self, next: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let first = lock(&self.shared).first.clone();
            let controller = match first.filter(|_| self.run.part.name == "5A") {
                Some(first) => first,
                None => self.successor().await,
            };
            // The course queries after `InitController`, which may complete the change of a rival.
            if self.run.part.name == "5C" && self.query().await.num >= next.num {
                let text = format!(
                    "configuration {} exists by now, so no `ChangeConfigTo` follows",
                    next.num
                );
                return self.run.referee.note(Some(self.env.me()), &text);
            }
            let controller = self.clerks.assign(controller, &self.env);
            controller.perform("ChangeConfigTo", json!([self.in_go(&next)])).await;
        })
    }

    fn query(&mut self) -> BoxFuture<'_, ShardConfig> {
        Box::pin(async move {
            let reader = (lock(&self.shared).readers.entry(self.env.me()))
                .or_insert_with(|| self.make())
                .clone();
            let QueryResults(config, IgnoredAny) = reader.call("Query", json!([])).await;
            self.in_rust(config)
        })
    }
}
