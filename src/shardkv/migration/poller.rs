//! Polls the shard controller for the next configuration.

use super::Timing;
use crate::rsm::ServiceClerk;
use crate::shardkv::bugs::bug;
use crate::shardkv::settings::GroupSettings;
use crate::shardmaster::{ConfigNum, MasterQuery, ShardConfig, ShardMaster};
use labrpc::{Env, Event};

/// Waits for a configuration from the shard controller.
pub(super) struct ConfigPoller {
    pub(super) env: Env,
    pub(super) config: GroupSettings,
    pub(super) clerk: ServiceClerk<ShardMaster>,
    pub(super) timing: Timing,
}

impl ConfigPoller {
    /// Waits until the configuration exists and the group can adopt it. A configuration that the
    /// group cannot adopt is reported once; the administrator must then correct the settings of the
    /// group.
    pub(super) async fn wait_for(&mut self, num: ConfigNum, shard_count: usize) -> ShardConfig {
        let mut reported = false;
        loop {
            let query = MasterQuery(Some(num));
            bug!(self, SkipConfigs => let query = MasterQuery(None));
            match self.clerk.query(query).await {
                // Before the configuration exists, the controller answers with an earlier one.
                Ok((_, config)) if config.num >= num => {
                    let Some(why) = adoption_error(&config, shard_count) else { return config };
                    if !std::mem::replace(&mut reported, true) {
                        let group = self.config.group.0;
                        let config = config.num.0;
                        self.env.emit(&Event::ShardConfigRefused { group, config, why });
                    }
                }
                Ok(_) => {}
                Err(_) => self.timing.extend_attempts(&mut self.clerk),
            }
            self.env.sleep(self.timing.poll_interval).await;
        }
    }
}

/// Returns the reason why a group with `shard_count` shards cannot adopt a configuration; `None` if
/// it can.
fn adoption_error(config: &ShardConfig, shard_count: usize) -> Option<String> {
    let has = config.shards.len();
    if has != shard_count {
        Some(format!("it has {has} shards, but the group is configured for {shard_count}"))
    } else if !config.is_valid() {
        Some("it assigns shards to an unknown group, or it has a group without servers".into())
    } else {
        None
    }
}
