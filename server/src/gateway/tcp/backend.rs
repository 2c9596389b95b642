//! The store of the cluster, as the protocols see it from this node.

use super::clock::GroupClock;
use super::lane::{Lane, REPLY_TIMEOUT, describe};
use super::observer::RequestObserver;
use super::topology::Topology;
use crate::client::ClientError;
use crate::gateway::Context;
use crate::gateway::http::Access;
use bytes::Bytes;
use futures::future::BoxFuture;
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, MAX_KEY, MAX_VALUE, Txn, shard_of_slot, slot_of};
use protocols::{
    Backend, BackendError, ClusterHealth, Endpoint, Permission, ShardOwner, TxnFuture,
};
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// What the backends of all protocols share.
pub struct NodeStore {
    context: Arc<Context>,
    /// One for each shard.
    lanes: Vec<Lane>,
    pub topology: Arc<Topology>,
    clock: Arc<GroupClock>,
}

impl NodeStore {
    /// Starts the lanes and the updates of the topology and the clock in `tasks`.
    pub fn start(context: Arc<Context>, shards: u32, tasks: &mut JoinSet<()>) -> NodeStore {
        let memory = Arc::default();
        let start_lane = |shard| {
            let (lane, backlog) = Lane::new(&memory, REPLY_TIMEOUT);
            let (metrics, load) = (context.metrics.clone(), context.load.clone());
            let (observer, context) = (RequestObserver::new(metrics, load, shard), context.clone());
            tasks.spawn(async move { backlog.run(&context.client, observer).await });
            lane
        };
        let lanes = (0..shards).map(start_lane).collect();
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
        self.store.lanes.len() as u32
    }

    fn submit(&self, txn: Txn) -> TxnFuture {
        let lane = checked_shard(&txn, self.shards()).map(|shard| &self.store.lanes[shard]);
        let command = super::observer::command_name(&txn);
        lane.and_then(|lane| lane.submit(txn, self.interface, command)).unwrap_or_else(|reason| {
            let metrics = &self.store.context.metrics;
            metrics.record_request(self.interface, command, "refused", Duration::ZERO);
            Box::pin(ready(Err(BackendError::NotExecuted(reason))))
        })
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

/// Returns the shard of a transaction, or why a group would refuse the transaction. The group would
/// refuse its whole batch, with the transactions of other clients.
fn checked_shard(txn: &Txn, shards: u32) -> Result<usize, String> {
    let longest_value = txn.ops.iter().filter_map(|op| op.kind.value()).map(Bytes::len).max();
    let limits = [
        ("a key", txn.keys().map(Bytes::len).max().unwrap_or(0), MAX_KEY, "bytes"),
        ("a value", longest_value.unwrap_or(0), MAX_VALUE, "bytes"),
        ("the transaction", txn.size(), MAX_BATCH_BYTES, "bytes"),
        ("the transaction", txn.op_count(), MAX_BATCH_OPS, "operations"),
    ];
    if let Some((what, size, limit, unit)) = limits.iter().find(|(_, size, max, _)| size > max) {
        return Err(format!("{what} has {size} {unit}, and the limit is {limit}"));
    }
    let mut of_keys = txn.keys().map(|key| shard_of_slot(slot_of(key), shards));
    let shard = of_keys.next().filter(|first| of_keys.all(|other| other == *first));
    shard.map(|shard| shard as usize).ok_or_else(|| "the keys are not in one shard".into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::{OpKind, TxnOp};

    #[test]
    fn a_transaction_that_would_fail_its_batch_is_refused_alone() {
        let check = |ops| checked_shard(&Txn { guards: Vec::new(), ops }, 16);
        let set = |bytes| TxnOp::new("a", OpKind::set(vec![0; bytes]));
        assert_eq!(check(vec![set(MAX_VALUE), TxnOp::get("{a}b")]), Ok(15));
        assert_eq!(check(vec![TxnOp::get("a"); MAX_BATCH_OPS]), Ok(15));
        for (ops, expected) in [
            (vec![TxnOp::get(vec![0; MAX_KEY + 1])], "a key has 1025 bytes"),
            (vec![set(MAX_VALUE + 1)], "a value has 1048577 bytes"),
            (vec![set(MAX_VALUE); 4], "the transaction has 4194308 bytes"),
            (vec![TxnOp::get("a"); MAX_BATCH_OPS + 1], "the transaction has 4097 operations"),
            (vec![TxnOp::get("a"), TxnOp::get("b")], "the keys are not in one shard"),
            (Vec::new(), "the keys are not in one shard"),
        ] {
            let error = check(ops).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
