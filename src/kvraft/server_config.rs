//! The configuration of a key/value server.

use super::machine::Kv;
use super::store::ticker::Ticker;
use crate::raft::{self, DriverOptions};
use crate::rsm::{self, Bug, Kinds, Malformed, Replica, ServerConfig, ServerParts};
use labrpc::{Env, Kind};

/// The message kinds of this service.
pub const KINDS: Kinds = Kinds {
    register: Kind::new("kv session"),
    operate: Kind::new("kv op"),
    query: Kind::new("kv read"),
};

/// The configuration of one server, for [`super::Server::boot`].
#[derive(Clone, Debug)]
pub struct KvConfig {
    pub raft: raft::Config,
    pub options: DriverOptions,
    pub service: rsm::ServiceConfig,
}

impl KvConfig {
    /// Plants a bug in every layer of the server.
    pub fn plant(&mut self, bug: Option<Bug>) {
        self.raft.bug = bug;
        self.service.bug = bug;
    }
}

impl ServerConfig for KvConfig {
    type Machine = Kv;

    fn into_parts(self, env: &Env) -> ServerParts<Kv> {
        let KvConfig { raft, options, service } = self;
        let ticker = Box::new(Ticker::new(env.clone(), service));
        ServerParts { raft, options, service, settings: service, reconciler: Some(ticker) }
    }
}

/// The digest of the state in a snapshot, as in [`rsm::Observation`].
///
/// # Errors
/// [`Malformed`] if the content is not a snapshot of a key/value server.
pub fn digest_of_snapshot(content: &[u8]) -> Result<u64, Malformed> {
    Replica::<Kv>::digest_of_snapshot(content)
}
