//! The store of the cluster, as the protocols see it from this node.

use super::attempt::describe;
use super::clock::GroupClock;
use super::lanes::Lanes;
use super::topology::Topology;
use crate::client::ClientError;
use crate::gateway::Context;
use crate::gateway::http::{Access, ClientLimits};
use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::Txn;
use protocols::{
    Backend, BackendError, BatchFuture, ClusterHealth, Endpoint, Permission, ShardOwner,
};
use std::sync::Arc;
use std::time::{Instant, SystemTime};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// What the backends of all protocols share.
pub struct NodeStore {
    context: Arc<Context>,
    lanes: Lanes,
    pub topology: Arc<Topology>,
    clock: Arc<GroupClock>,
}

impl NodeStore {
    /// Starts the lanes, and the updates of the topology and the clock in `tasks`.
    pub fn start(
        context: Arc<Context>,
        shards: u32,
        limits: ClientLimits,
        tasks: &mut JoinSet<()>,
    ) -> NodeStore {
        let lanes = Lanes::start(context.clone(), shards, limits.lane_sessions());
        let topology = Arc::new(Topology::new(context.own.clone(), shards));
        tasks.spawn(topology.clone().update_on_demand(context.clone()));
        let clock = Arc::new(GroupClock::new(context.clone()));
        tasks.spawn(clock.clone().follow());
        NodeStore { context, lanes, topology, clock }
    }
}

/// The backend of one protocol.
pub struct NodeBackend {
    store: Arc<NodeStore>,
    /// The name of the protocol in the metrics.
    interface: &'static str,
    /// `None` if the protocol has no passwords.
    access: Option<Access>,
}

impl NodeBackend {
    pub fn new(store: Arc<NodeStore>, interface: &'static str, access: Option<Access>) -> Self {
        NodeBackend { store, interface, access }
    }

    pub fn topology(&self) -> &Topology {
        &self.store.topology
    }

    /// Runs a read of all shards, and counts it in the metrics.
    async fn read_all<T>(
        &self,
        command: &'static str,
        read: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, BackendError> {
        let (context, start) = (&self.store.context, Instant::now());
        let (outcome, result) =
            match timeout(context.client.timeout(), context.scans.acquire()).await {
                Ok(_permit) => match read.await {
                    Ok(found) => ("ok", Ok(found)),
                    Err(error) => ("unavailable", Err(describe(&error))),
                },
                Err(_) => ("refused", Err("this node has too many listings in progress".into())),
            };
        context.metrics.record_request(self.interface, command, outcome, start.elapsed());
        result.map_err(BackendError::NotExecuted)
    }
}

impl Backend for NodeBackend {
    fn shards(&self) -> u32 {
        self.store.lanes.shards()
    }

    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_> {
        Box::pin(self.store.lanes.execute(batch, self.interface))
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        Box::pin(self.read_all("scan", async move {
            self.store.context.client.incarnation().await?;
            self.store.context.client.scan_keys(prefix, after, limit).await
        }))
    }

    fn incarnation(&self) -> u64 {
        self.store.context.client.known_incarnation().unwrap_or_default().0
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        Box::pin(self.read_all("count", self.store.context.client.count()))
    }

    fn unix_millis(&self) -> u64 {
        self.store.clock.unix_millis()
    }

    fn permission(&self, password: Option<&[u8]>) -> Permission {
        match self.access.as_ref().is_none_or(|access| access.admits(password)) {
            true => Permission::Write,
            false => Permission::Nothing,
        }
    }

    fn has_password(&self) -> bool {
        self.access.as_ref().is_some_and(Access::has_token)
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        self.topology().owners()
    }

    fn health(&self) -> ClusterHealth {
        self.topology().health()
    }

    fn is_down(&self, shard: u32) -> bool {
        self.topology().is_down(shard)
    }

    fn is_moving(&self, shard: u32) -> bool {
        self.topology().is_moving(shard)
    }

    fn redirection(&self, shard: u32) -> Option<Endpoint> {
        self.topology().redirection(shard)
    }
}

pub fn unix_millis() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |elapsed| elapsed.as_millis() as u64)
}
