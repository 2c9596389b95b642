//! The configuration of a group's server.

use super::bugs::Bug;
use super::machine::ShardKv;
use super::migration::clocks::ShardClocks;
use super::migration::reconciler::GroupReconciler;
use super::migration::{Migration, Timing};
use super::settings::GroupSettings;
use super::transaction::recovery::Recovery;
use crate::raft::{self, DriverOptions};
use crate::rsm::{self, Kinds, Malformed, Replica, ServerConfig, ServerParts};
use crate::shardmaster::types::GroupId;
use labrpc::{Env, Kind};

/// Message kinds between clients and groups. Groups do not register sessions; the controller does.
pub const KINDS: Kinds = Kinds {
    register: Kind::new("shard session"),
    operate: Kind::new("shard op"),
    query: Kind::new("shard read"),
};

/// Message kinds between groups.
pub const MIGRATION_KINDS: Kinds = Kinds {
    register: Kind::new("shard session"),
    operate: Kind::new("shard delete"),
    query: Kind::new("shard pull"),
};

/// The configuration of one server, for [`super::Server::boot`].
///
/// The server panics at boot if the controller has no servers, if the number of shards is 0, or if
/// the group number is 0.
#[derive(Clone, Debug)]
pub struct GroupConfig {
    pub raft: raft::Config,
    pub options: DriverOptions,
    /// Configuration of the replicated state machine. Its `max_sessions` and `change_log_bytes`
    /// have no effect: [`GroupSettings`] has these limits for each shard.
    pub service: rsm::ServiceConfig,
    pub settings: GroupSettings,
    /// The servers of the shard controller.
    pub masters: rsm::SharedServers,
    pub timing: Timing,
}

impl GroupConfig {
    /// Plants a bug in every layer of the server.
    pub fn plant(&mut self, bug: Option<Bug>) {
        self.raft.bug = bug;
        self.service.bug = bug;
        self.settings.bug = bug;
    }
}

impl ServerConfig for GroupConfig {
    type Machine = ShardKv;

    fn into_parts(self, env: &Env) -> ServerParts<ShardKv> {
        let GroupConfig { raft, options, service, settings, masters, timing } = self;
        assert!(
            !masters.list().is_empty(),
            "a group needs a shard controller with at least one server"
        );
        assert!(settings.shards > 0, "a group needs at least one shard");
        assert!(settings.group != GroupId(0), "0 is not a valid group number; numbers start at 1");
        let recovery = Recovery::new(env.clone(), masters.clone(), timing.retry_policy);
        let migration = Migration::new(env.clone(), settings, timing, masters);
        let clocks = ShardClocks::new(env.clone(), service, raft.noop_on_election);
        let reconciler = GroupReconciler { migration, clocks, recovery };
        ServerParts { raft, options, service, settings, reconciler: Some(Box::new(reconciler)) }
    }
}

/// The digest of the state in a snapshot, as in [`rsm::Observation`].
///
/// # Errors
/// [`Malformed`] if the content is not a snapshot of a group.
pub fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
    Replica::<ShardKv>::digest_of_snapshot(content)
}
