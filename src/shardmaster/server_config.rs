//! The configuration of a shard controller's server.

use super::bugs::Bug;
use super::machine::ShardMaster;
use super::settings::MasterSettings;
use crate::raft::{self, DriverOptions};
use crate::rsm::{self, Kinds, Malformed, Replica, ServerConfig, ServerParts};
use labrpc::{Env, Kind};

/// The message kinds of this service.
pub const KINDS: Kinds = Kinds {
    register: Kind::new("master session"),
    operate: Kind::new("master op"),
    query: Kind::new("master read"),
};

/// The configuration of one server, for [`super::Server::boot`].
#[derive(Clone, Debug)]
pub struct MasterConfig {
    pub raft: raft::Config,
    pub options: DriverOptions,
    pub service: rsm::ServiceConfig,
    /// [`MasterSettings::shards`] must be in its range, or the server panics at boot.
    pub settings: MasterSettings,
}

impl MasterConfig {
    /// Plants a bug in every layer of the server.
    pub fn plant(&mut self, bug: Option<Bug>) {
        self.raft.bug = bug;
        self.service.bug = bug;
        self.settings.bug = bug;
    }
}

impl ServerConfig for MasterConfig {
    type Machine = ShardMaster;

    fn into_parts(self, _: &Env) -> ServerParts<ShardMaster> {
        let MasterConfig { raft, options, service, settings } = self;
        ServerParts { raft, options, service, settings, reconciler: None }
    }
}

/// The digest of the state in a snapshot, as in [`rsm::Observation`].
///
/// # Errors
/// [`Malformed`] if the content is not a snapshot of a shard controller.
pub fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
    Replica::<ShardMaster>::digest_of_snapshot(content)
}
