//! Connects the shard controller to the simulator.

use super::bugs::Bug;
use super::clerk::MasterClerk;
use super::operation::{MasterCommand, MasterReply};
use super::server_config::{KINDS, MasterConfig, digest_of_snapshot};
use super::settings::MasterSettings;
use super::types::{ConfigNum, GroupId, ShardConfig, ShardId};
use crate::raft::{BootError, Node};
use crate::rsm::lab::{self as adapter, LabService};
use crate::rsm::{Failure, Malformed, Observer, RetryPolicy};
use futures::future::BoxFuture;
use labrpc::{Env, Kind, NodeId, Time};
use sim_model::plan::Knobs;
use sim_model::system::PeerSetup;
use sim_model::system::controller::{
    Controller, ControllerReply, ControllerRequest, ControllerSystem,
};
use sim_model::system::kv::{CallError, ClerkSetup};

/// This repository's shard controller, for [`adapter::SimAdapter`].
pub struct ShardlabMaster;

pub(crate) fn config(env: &Env, setup: &PeerSetup) -> MasterConfig {
    let (raft, options, service) = adapter::config(env, setup);
    let settings = MasterSettings { shards: setup.knobs.shards, ..MasterSettings::default() };
    let mut config = MasterConfig { raft, options, service, settings };
    config.plant(setup.bug.as_deref().and_then(Bug::named));
    config
}

impl LabService for ShardlabMaster {
    const NAME: &'static str = "shardmaster";
    const CLIENT_KINDS: &'static [Kind] = &adapter::kinds(KINDS);

    fn boot(
        env: Env,
        setup: PeerSetup,
        observer: Observer,
    ) -> BoxFuture<'static, Result<Node, BootError>> {
        let config = config(&env, &setup);
        Box::pin(adapter::boot(env, config, observer))
    }

    fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
        digest_of_snapshot(content)
    }

    fn as_controller(&self) -> Option<&dyn ControllerSystem> {
        Some(self)
    }
}

impl ControllerSystem for ShardlabMaster {
    fn controller(&self, env: Env, setup: ClerkSetup) -> Box<dyn Controller> {
        Box::new(ControllerClerk::new(env, setup.servers, &setup.knobs, None))
    }
}

/// A client of the shard controller in the laboratory.
pub(crate) struct ControllerClerk {
    clerk: MasterClerk,
    env: Env,
    retry_policy: RetryPolicy,
    /// The servers of each group in the plan; `None` if the plan has no groups.
    groups: Option<Vec<Vec<NodeId>>>,
}

impl ControllerClerk {
    pub fn new(
        env: Env,
        servers: Vec<NodeId>,
        knobs: &Knobs,
        groups: Option<Vec<Vec<NodeId>>>,
    ) -> ControllerClerk {
        let retry_policy = adapter::retry_policy(knobs);
        ControllerClerk {
            clerk: MasterClerk::new(env.clone(), servers, retry_policy),
            env,
            retry_policy,
            groups,
        }
    }

    /// The servers of a group. A group that is not in the plan gets the ids of nodes that do not
    /// exist.
    fn servers_of(&self, group: u32) -> Vec<NodeId> {
        let planned =
            self.groups.as_ref().and_then(|groups| groups.get(group.checked_sub(1)? as usize));
        planned
            .cloned()
            .unwrap_or_else(|| (0..3).map(|nth| NodeId(1_000 + group * 3 + nth)).collect())
    }

    async fn execute(&mut self, ask: &ControllerRequest) -> Result<ControllerReply, Failure> {
        let group = |number: &u32| GroupId(u64::from(*number));
        let command = match ask {
            ControllerRequest::Join(groups) => MasterCommand::Join {
                groups: groups
                    .iter()
                    .map(|number| (group(number), self.servers_of(*number)))
                    .collect(),
            },
            ControllerRequest::Leave(groups) => {
                MasterCommand::Leave { groups: groups.iter().map(group).collect() }
            }
            ControllerRequest::Move(shard, to) => {
                MasterCommand::Move { shard: ShardId(*shard), to: group(to) }
            }
            ControllerRequest::SetServers(number, servers) => {
                MasterCommand::SetServers { group: group(number), servers: servers.clone() }
            }
            ControllerRequest::Query(num) => {
                return Ok(ControllerReply::Config(to_sim_config(
                    self.clerk.query(num.map(ConfigNum)).await?,
                )));
            }
        };
        Ok(match self.clerk.command(command).await?.1 {
            MasterReply::Configured(num) => ControllerReply::Created(num.0),
            MasterReply::Refused(_) => ControllerReply::Invalid,
        })
    }
}

impl Controller for ControllerClerk {
    fn request<'a>(
        &'a mut self,
        request: &'a ControllerRequest,
        deadline: Time,
    ) -> BoxFuture<'a, Result<ControllerReply, CallError>> {
        Box::pin(async move {
            self.clerk.set_retry_policy(adapter::retry_policy_until(
                deadline,
                &self.env,
                self.retry_policy,
            ));
            self.execute(request).await.map_err(adapter::to_call_error)
        })
    }
}

fn to_sim_config(config: ShardConfig) -> sim_model::system::controller::ObservedConfig {
    let number = |group: GroupId| u32::try_from(group.0).unwrap_or(u32::MAX);
    sim_model::system::controller::ObservedConfig {
        num: config.num.0,
        shards: config.shards.iter().map(|owner| owner.map(number)).collect(),
        groups: config.groups.keys().copied().map(number).collect(),
    }
}
