//! The steps of a history. The test starts each election and each snapshot, so no draw matters.

use crate::Words;
use crate::network::{WordDialer, WordLinks};
use crate::store::{WordDisk, WordStore};
use openraft_0_10::async_runtime::WatchReceiver;
use openraft_0_10::{Config, Raft, RaftMetrics, ReadPolicy, ServerState, SnapshotPolicy};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub(crate) async fn pass_millis(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

/// The paused clock advances only when all tasks wait.
async fn settle() {
    pass_millis(1).await;
}

/// Panics if `what` takes more than ten virtual seconds.
pub(crate) async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(10), what).await.expect("the step does not end")
}

pub(crate) struct WordCluster {
    board: Arc<Mutex<WordLinks>>,
    stores: BTreeMap<u64, WordStore>,
    config: Config,
}

impl WordCluster {
    /// Voters 1 to `voters`, led by node 1. Entry 0 is the membership, and entry 1 is blank.
    pub(crate) async fn new(voters: u64) -> WordCluster {
        Self::with_config(voters, Config::default()).await
    }

    pub(crate) async fn with_config(voters: u64, config: Config) -> WordCluster {
        let mut it = WordCluster { board: Arc::default(), stores: BTreeMap::new(), config };
        for id in 1..=voters {
            it.start(id).await;
        }
        it.raft(1).initialize(BTreeSet::from_iter(1..=voters)).await.unwrap();
        settle().await;
        it
    }

    /// Starts a new node or a crashed node.
    pub(crate) async fn start(&mut self, id: u64) {
        let config = Config {
            enable_elect: false,
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: 0,
            enable_leader_restore: Some(false),
            ..self.config.clone()
        };
        let config = Arc::new(config.validate().unwrap());
        let store = self.stores.entry(id).or_insert(WordStore::open(WordDisk::default()));
        let dialer = WordDialer { board: self.board.clone(), from: id };
        let raft = Raft::new(id, config, dialer, store.clone(), store.clone()).await.unwrap();
        self.board.lock().unwrap().running.insert(id, raft);
        settle().await;
    }

    /// Keeps the disk as it is now. The node's tasks end on a copy that no node reads.
    pub(crate) async fn crash(&mut self, id: u64) {
        let raft = self.board.lock().unwrap().running.remove(&id).unwrap();
        let disk = self.store(id).disk().clone();
        self.stores.insert(id, WordStore::open(disk));
        tokio::spawn(async move { raft.shutdown().await });
        settle().await;
    }

    pub(crate) fn raft(&self, id: u64) -> Raft<Words, WordStore> {
        self.board.lock().unwrap().running[&id].clone()
    }

    pub(crate) fn store(&self, id: u64) -> &WordStore {
        &self.stores[&id]
    }

    pub(crate) fn metrics(&self, id: u64) -> RaftMetrics<Words> {
        self.raft(id).metrics().borrow_watched().clone()
    }

    pub(crate) fn text(&self, id: u64) -> String {
        self.store(id).machine().text.clone()
    }

    /// Loses the requests between `side` and the other nodes, and delivers all others.
    pub(crate) fn cut_off(&self, side: &'static [u64]) {
        let mut board = self.board.lock().unwrap();
        (board.cut_off, board.loses_append) = (side, None);
    }

    /// Until the next `cut_off` or `heal`, also loses each append whose receiver meets `rule`.
    pub(crate) fn lose_appends(&self, rule: impl Fn(u64) -> bool + Send + 'static) {
        self.board.lock().unwrap().loses_append = Some(Box::new(rule));
    }

    pub(crate) fn heal(&self) {
        self.cut_off(&[]);
    }

    /// Waits for longer than a lease, and starts an election.
    pub(crate) async fn campaign(&self, id: u64) {
        pass_millis(310).await;
        self.raft(id).trigger().elect(false).await.unwrap();
        settle().await;
    }

    /// A node with an old term needs one campaign to learn the current term.
    pub(crate) async fn elect(&self, id: u64) {
        soon(async {
            while self.metrics(id).state != ServerState::Leader {
                self.campaign(id).await;
            }
        })
        .await;
    }

    /// Submits a write, and does not wait for its result.
    pub(crate) async fn propose(&self, id: u64, text: &str) {
        let (raft, text) = (self.raft(id), text.to_owned());
        tokio::spawn(async move { raft.client_write(text).await });
        settle().await;
    }

    /// Panics unless the node acknowledges the write.
    pub(crate) async fn write(&self, id: u64, text: &str) {
        soon(self.raft(id).client_write(text.to_owned())).await.unwrap();
        settle().await;
    }

    /// Panics unless the library declares the read linearizable.
    pub(crate) async fn read(&self, id: u64) -> String {
        soon(self.raft(id).ensure_linearizable(ReadPolicy::ReadIndex)).await.unwrap();
        self.text(id)
    }

    /// Takes a snapshot. The library then purges the log.
    pub(crate) async fn compact(&self, id: u64) {
        self.raft(id).trigger().snapshot().await.unwrap();
        settle().await;
    }
}
