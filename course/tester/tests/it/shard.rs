//! Tests of lab 5 that the planted bugs do not cover: the given configurations, the plans that a
//! part refuses, and controllers that are unlike the reference.

use futures::future::{BoxFuture, join_all};
use serde_json::{Value, json};
use shardlab_labs::kv::{KvClerk, Version};
use shardlab_labs::shard::{
    ConnectGroup, GroupError, SHARDS, ShardConfig, ShardController, key_to_shard,
};
use shardlab_labs::{Env, NodeId, Rng, Submission};
use sim::plan::Plan;
use sim::runner::Record;
use sim::scenario::Suite;
use sim::testing::{execute_plan, passes_for, seeds_or};
use std::collections::BTreeSet;
use tester::workload::client_with;

#[test]
fn a_change_balances_the_shards_and_moves_only_those_of_its_group() {
    let mut rng = Rng::new(1, "changes");
    let mut config = ShardConfig::first(1, vec![NodeId(1)]);
    for _ in 0..1_000 {
        let gid = rng.in_range(1..=24) as u32;
        let joined = config.join(gid, vec![NodeId(gid), NodeId(99)]);
        let Some(next) = joined.or_else(|| config.leave(gid)) else { continue };
        let load = |gid: &u32| next.owners.iter().filter(|owner| *owner == gid).count();
        let loads: BTreeSet<usize> = next.groups.keys().map(load).collect();
        assert!(loads.last().unwrap() - loads.first().unwrap() <= 1, "{next}");
        for (old, new) in config.owners.into_iter().zip(next.owners) {
            assert!(old == new || old == gid || new == gid, "from {config} to {next}");
        }
        assert_eq!(next.num, config.num + 1);
        assert_eq!(next.to_string().parse().as_ref(), Ok(&next));
        config = next;
    }
}

#[test]
fn impossible_changes_and_texts_give_no_configuration() {
    let first = ShardConfig::first(2, vec![NodeId(4)]);
    assert_eq!((first.join(2, Vec::new()), first.leave(2), first.leave(3)), (None, None, None));
    for text in ["", "1 2,2 2=4", "1 2,2,2,2,2,2,2,2,2,2,2,3 2=4", "1 2,2,2,2,2,2,2,2,2,2,2,2 2"] {
        assert!(text.parse::<ShardConfig>().is_err(), "{text}");
    }
}

#[test]
fn similar_keys_reach_all_shards() {
    let shards: BTreeSet<usize> = (0..100).map(|n| key_to_shard(&format!("k{n}"))).collect();
    assert_eq!(shards.len(), SHARDS);
}

fn suite(part: &str, submission: Submission) -> Suite {
    tester::PARTS.iter().find(|known| known.name == part).unwrap().suite(submission)
}

/// A plan with the groups 2 to 4, in which one client has these operations.
fn plan_with(suite: &Suite, ops: &[Value]) -> Plan {
    let mut plan = suite.plan(&suite.scenarios[0], 0, None);
    (plan.groups, plan.clients, plan.script) = (4, vec![client_with(ops)], Vec::new());
    plan.await_clients();
    plan
}

#[test]
fn a_part_refuses_plans_that_it_cannot_judge() {
    let suite = suite("5A", solution::submission());
    let fit = |control| suite.check_fit(&plan_with(&suite, &[json!({ "control": control })]));
    assert_eq!(fit(json!({"job": {"join": 4}})), Ok(()));
    for (control, why) in [
        (json!({"job": {"join": 1}}), "group 1 cannot"),
        (json!({"job": {"leave": 5}}), "group 5 cannot"),
        (json!({"job": "recover"}), "use the suite `5B`"),
        (json!({"job": {"join": 3}, "interrupt": {"crash-at-call": 1}}), "use the suite `5B`"),
        (json!({"job": "retire"}), "cannot run"),
    ] {
        let error = fit(control).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

const CORRECT: u8 = 0;
/// Publishes each configuration, whichever is current.
const LAST_WRITER_WINS: u8 = 1;
/// Returns configurations with a wrong number.
const MISCOUNTS: u8 = 2;

/// Has a key for each number, moves all shards at once, and helps the rival that has won.
struct ParallelController<const FLAW: u8> {
    store: Box<dyn KvClerk>,
    connect: ConnectGroup,
}

impl<const FLAW: u8> ParallelController<FLAW> {
    async fn read(&mut self, key: &str) -> Option<(ShardConfig, Version)> {
        let (text, version) = self.store.get(key).await?;
        Some((text.parse().unwrap(), version))
    }

    async fn write(&mut self, key: &str, config: &ShardConfig, version: Version) {
        let _ = self.store.put(key, &config.to_string(), version).await;
    }
}

/// Returns whether the shard is at its new owner.
async fn move_shard(
    connect: &ConnectGroup,
    shard: usize,
    from: &ShardConfig,
    to: &ShardConfig,
) -> bool {
    let attempt = async || -> Result<(), GroupError> {
        let mut old = connect(from.servers_of(shard));
        let Some(content) = old.freeze_shard(shard, to.num).await? else { return Ok(()) };
        connect(to.servers_of(shard)).install_shard(shard, content, to.num).await?;
        old.delete_shard(shard, to.num).await
    };
    from.owners[shard] == to.owners[shard] || attempt().await.is_ok()
}

impl<const FLAW: u8> ShardController for ParallelController<FLAW> {
    fn new(_: Env, store: Box<dyn KvClerk>, connect: ConnectGroup) -> Self {
        ParallelController { store, connect }
    }

    fn init_config(&mut self, first: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move { self.write("now", &first, 0).await })
    }

    fn init_controller(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let (now, version) = self.read("now").await.unwrap();
            let Some((next, _)) = self.read(&(now.num + 1).to_string()).await else { return };
            let connect = self.connect.clone();
            let move_all = || join_all((0..SHARDS).map(|at| move_shard(&connect, at, &now, &next)));
            while move_all().await.contains(&false) {
                if self.read("now").await.unwrap().1 != version {
                    return;
                }
            }
            self.write("now", &next, version).await;
        })
    }

    fn change_config_to(&mut self, next: ShardConfig) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.write(&next.num.to_string(), &next, 0).await;
            self.init_controller().await;
            if FLAW == LAST_WRITER_WINS {
                let (_, version) = self.read("now").await.unwrap();
                self.write("now", &next, version).await;
            }
        })
    }

    fn query(&mut self) -> BoxFuture<'_, ShardConfig> {
        Box::pin(async move {
            let (config, _) = self.read("now").await.unwrap();
            ShardConfig { num: config.num + u64::from(FLAW == MISCOUNTS), ..config }
        })
    }
}

#[test]
fn a_correct_controller_of_another_design_passes() {
    let submission = solution::submission().with_controller::<ParallelController<CORRECT>>();
    for suite in ["5A", "5B", "5C"].map(|part| suite(part, submission)) {
        for scenario in &suite.scenarios {
            passes_for(&suite, scenario.name, seeds_or(4));
        }
    }
}

fn assert_bad_sequence<const FLAW: u8>(ops: &[Value], why: &str) {
    let suite = suite("5C", solution::submission().with_controller::<ParallelController<FLAW>>());
    let report = execute_plan(&suite.system, &plan_with(&suite, ops), Record::Nothing);
    let violation = report.violation().expect("the run fails");
    assert_eq!(violation.check, "config-sequence");
    assert!(violation.detail.contains(why), "{}", violation.detail);
}

#[test]
fn two_configurations_with_one_number_are_a_violation() {
    let late = json!({"control": {"job": {"join": 3}, "interrupt": {"pause-at-call": 1}}});
    let ops = [late, json!({"control": {"job": {"join": 4}}}), json!("resume")];
    assert_bad_sequence::<LAST_WRITER_WINS>(&ops, "configuration 2 was");
}

#[test]
fn an_invented_configuration_is_a_violation() {
    assert_bad_sequence::<MISCOUNTS>(&[json!("query")], "which no controller was given");
}
