//! The checks of configurations and of the owners of shards. They use only the answers that any
//! client could get.

use super::ops::key_in;
use super::{FIRST_GROUP, ShardRun};
use futures::future::join_all;
use labrpc::lock;
use shardlab_labs::Env;
use shardlab_labs::shard::{ConfigNum, ConnectGroup, Gid, GroupError, SHARDS, ShardConfig};
use sim::oracle::CheckInfo;
use sim::timeline::ANSWERS_A_GET;
use std::collections::BTreeMap;
use std::time::Duration;

pub const CONFIG_SEQUENCE: CheckInfo = CheckInfo::external(
    "config-sequence",
    "Each number stands for one configuration that a controller was given. The current number \
     never decreases. When all controllers have returned, it includes their changes",
    "the course, parts 5A to 5C",
    "The version of a key is all that orders the controllers. Find each put of a configuration in \
     the trace. Ask when the controller read the version for this put, and what it did with the \
     result.",
);

pub const ONE_OWNER: CheckInfo = CheckInfo::external(
    "one-owner",
    "At most one group serves a shard. While no change is under way, the group that the current \
     configuration names serves it",
    "the course, parts 5A to 5C: freeze, install, delete",
    "The tester asks each group through your clerk, so first check that the answers among the key \
     events agree with this message. If they do, follow each freeze, install and delete of the \
     shard, with its number.",
);

/// The pause before a group that has not answered is asked again.
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// A clerk retries after `WrongGroup`, so an owner may refuse its shard for a moment, for example
/// until it has applied its log after a restart.
pub(super) const OWNER_PATIENCE: Duration = Duration::from_secs(3);

/// No plan writes these keys, so the replies are small.
fn probe_key(shard: usize) -> String {
    key_in(shard, 'p')
}

/// The configurations that controllers were given, and those that queries have returned.
#[derive(Default)]
pub struct ConfigLedger {
    proposed: Vec<ShardConfig>,
    seen: BTreeMap<ConfigNum, ShardConfig>,
}

impl ConfigLedger {
    pub fn propose(&mut self, config: &ShardConfig) {
        self.proposed.push(config.clone());
    }

    pub fn latest(&self) -> ConfigNum {
        self.seen.last_key_value().map_or(0, |(num, _)| *num)
    }

    /// Records the result of a query, and returns what is wrong with it. `floor` is the latest
    /// number that was seen before the query began.
    fn observe(&mut self, config: &ShardConfig, floor: ConfigNum) -> Option<String> {
        let num = config.num;
        let known = self.seen.entry(num).or_insert_with(|| config.clone());
        if !self.proposed.contains(config) {
            Some(format!("`query` returns `{config}`, which no controller was given"))
        } else if known != config {
            Some(format!("configuration {num} was `{known}`, and now is `{config}`"))
        } else if num < floor {
            Some(format!("`query` returns configuration {num} after configuration {floor}"))
        } else {
            None
        }
    }
}

impl ShardRun {
    /// Asks a new controller for the current configuration, and checks the answer.
    pub async fn query(&self, env: &Env) -> ShardConfig {
        let floor = lock(&self.configs).latest();
        let config = self.services.clone().controller(env).query().await;
        let mistake = lock(&self.configs).observe(&config, floor);
        if let Some(detail) = mistake {
            self.referee.violate(&CONFIG_SEQUENCE, detail);
        }
        config
    }

    /// Checks the configuration after `change_config_to` has returned for the number `num`. While a
    /// rival has not finished, the change may be incomplete.
    pub async fn check_change(&self, env: &Env, num: ConfigNum) {
        let is_settled = lock(&self.roster).lull().is_some_and(|lull| lull.is_settled);
        let current = self.query(env).await.num;
        if is_settled && current < num {
            let detail = format!(
                "`change_config_to` has returned for configuration {num} and no controller is at \
                 work, but the current configuration is {current}"
            );
            self.referee.violate(&CONFIG_SEQUENCE, detail);
        }
    }

    /// Checks who serves each shard, and returns a summary. The answers of the groups come at
    /// different times, so they prove something only if no controller has run meanwhile.
    pub async fn check_owners(&self, env: &Env) -> String {
        let before = lock(&self.roster).lull();
        let config = self.query(env).await;
        let Some(connect) = self.connect(env) else { return "not checked".into() };
        let gids = FIRST_GROUP..=self.plan.groups;
        let owners = before.is_some_and(|it| it.is_settled).then_some(config.owners);
        let probes = gids.map(|gid| self.shards_served_by(env, &connect, gid, owners));
        let served = join_all(probes).await;
        let after = lock(&self.roster).lull();
        let Some(lull) = before.filter(|_| before == after) else {
            self.referee.unreached("the owners are not checked: a controller is running".into());
            return "not checked".into();
        };
        for (shard, owner) in config.owners.into_iter().enumerate() {
            let serving = (FIRST_GROUP..).zip(&served).filter(|(_, shards)| shards[shard]);
            let expected = format!("configuration {} gives it to group {owner}", config.num);
            let serving = Vec::from_iter(serving.map(|(gid, _)| gid));
            let mut detail = match serving[..] {
                [one, other, ..] => format!("groups {one} and {other} both serve shard {shard}"),
                [] if lull.is_settled => format!("no group serves shard {shard}, but {expected}"),
                [gid] if lull.is_settled && gid != owner => {
                    format!("group {gid} serves shard {shard}, but {expected}")
                }
                _ => continue,
            };
            for gid in serving {
                detail += &format!("\n  group {gid}{ANSWERS_A_GET}{:?}", probe_key(shard));
            }
            self.referee.violate(&ONE_OWNER, detail);
        }
        match lull.is_settled {
            true => format!("as in configuration {}", config.num),
            false => "at most one for each shard".into(),
        }
    }

    /// For each shard, whether a group answers a get. `owners` are those that must, if any must.
    async fn shards_served_by(
        &self,
        env: &Env,
        connect: &ConnectGroup,
        gid: Gid,
        owners: Option<[Gid; SHARDS]>,
    ) -> [bool; SHARDS] {
        let mut clerk = connect(self.plan.group_servers(gid));
        let mut served = [false; SHARDS];
        let mut patience = OWNER_PATIENCE;
        for (shard, is_served) in served.iter_mut().enumerate() {
            let key = probe_key(shard);
            *is_served = loop {
                match clerk.get(&key).await {
                    Err(GroupError::Unknown) => env.sleep(PROBE_PAUSE).await,
                    Err(_) if owners.is_some_and(|it| it[shard] == gid) && !patience.is_zero() => {
                        patience = patience.saturating_sub(PROBE_PAUSE);
                        env.sleep(PROBE_PAUSE).await;
                    }
                    answer => break answer.is_ok(),
                }
            };
        }
        served
    }
}
