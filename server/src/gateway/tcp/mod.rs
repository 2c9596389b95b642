//! The ports for the clients of Redis and memcached. The package `protocols` understands the bytes;
//! this module gives it sockets and a store.
//!
//! * `listener`: accepts connections; `conversation`: moves the bytes of one connection;
//! * `services`: what each port does with these bytes;
//! * `backend`: the store, as the protocols see it;
//! * `lanes`: chooses a lane for each window of commands; `lane`: merges windows into batches;
//! * `sharing`: when the shards of a group share a lane;
//! * `attempt`: sends a batch; `memory`: bounds the windows and their results;
//! * `observer`: counts transactions in the metrics and in the load;
//! * `topology`: the owners of the shards, and the live nodes.

mod attempt;
mod backend;
mod clock;
mod conversation;
mod lane;
mod lanes;
mod listener;
mod memory;
mod observer;
mod services;
mod sharing;
mod topology;

use super::Context;
use super::http::{Access, ClientLimits};
use crate::node::exposure::PortCredential;
use backend::{NodeBackend, NodeStore};
pub(crate) use listener::Port;
use listener::PortBudget;
use protocols::memcached::{Discovery, MemcachedNode, MemcachedOptions};
use protocols::redis::{RedisNode, RedisOptions};
use services::{DiscoveryService, MemcachedService, RedisService};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The bound ports of a node, and their settings.
pub(crate) struct Ports {
    pub redis: Option<(Port, Access)>,
    pub memcached: Option<(Port, PortCredential)>,
    pub discovery: Option<(Port, PortCredential)>,
    pub redirects: bool,
    pub shards: u32,
    /// The three ports share one limit of connections.
    pub limits: ClientLimits,
}

impl Ports {
    /// Serves until the sender of `stopping` is dropped. Then waits for commands in progress.
    pub async fn serve(self, context: Arc<Context>, stopping: watch::Receiver<()>) {
        let Ports { redis, memcached, discovery, redirects, shards, limits } = self;
        // These tasks outlive the connections, which may wait for them.
        let mut background = JoinSet::new();
        let store = Arc::new(NodeStore::start(context.clone(), shards, limits, &mut background));
        let budget = Arc::new(PortBudget::new(context, limits));
        let mut listeners = JoinSet::new();
        if let Some((port, access)) = redis {
            let node = Arc::new(RedisNode::new(RedisOptions { redirects }));
            let service = |access| {
                let backend = NodeBackend::new(store.clone(), "redis", Some(access));
                RedisService { backend, node: node.clone(), redirects }
            };
            let services = (service(access.clone()), access.for_other_users().map(service));
            listeners.spawn(port.serve(services, budget.clone(), stopping.clone()));
        }
        if let Some((port, demands)) = memcached {
            let (pid, started_unix_millis) = (std::process::id(), backend::unix_millis());
            let node = Arc::new(MemcachedNode::new(MemcachedOptions { pid, started_unix_millis }));
            let service = || {
                let backend = NodeBackend::new(store.clone(), "memcached", None);
                MemcachedService { backend, node: node.clone() }
            };
            let services = (service(), (demands != PortCredential::Owner).then(service));
            listeners.spawn(port.serve(services, budget.clone(), stopping.clone()));
        }
        if let Some((port, demands)) = discovery {
            let service =
                || DiscoveryService { store: store.clone(), discovery: Discovery::default() };
            let services = (service(), (demands != PortCredential::Owner).then(service));
            listeners.spawn(port.serve(services, budget, stopping));
        }
        while listeners.join_next().await.is_some() {}
    }
}
