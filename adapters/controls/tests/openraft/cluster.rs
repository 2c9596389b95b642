//! The steps of a history. The test starts each election and each snapshot, so no draw matters.
//!
//! Timeouts are the library's defaults: 50 ms for an append, 200 ms for a chunk, a lease of 300 ms.

use crate::Texts;
use crate::network::{Carried, Dialer, Switchboard, Treatment};
use crate::store::{DurableParts, TextStore};
use openraft::error::Fatal;
use openraft::{Config, EmptyNode, Raft, RaftMetrics, ServerState, SnapshotPolicy};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub async fn pass_millis(millis: u64) {
    tokio::time::sleep(Duration::from_millis(millis)).await;
}

/// The paused clock advances only when all tasks wait.
async fn settle() {
    pass_millis(1).await;
}

/// Panics if `what` takes more than ten virtual seconds.
pub async fn soon<T>(what: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(10), what).await.expect("the step does not end")
}

pub struct TextCluster {
    board: Arc<Mutex<Switchboard>>,
    stores: BTreeMap<u64, TextStore>,
}

impl TextCluster {
    /// Voters 1 to `voters`, led by node 1. Entry 0 is the membership, and entry 1 is blank.
    pub async fn new(voters: u64) -> TextCluster {
        let rule = Box::new(|_, _, _| Treatment::Deliver);
        let board = Switchboard { rule, running: BTreeMap::new(), held: VecDeque::new() };
        let mut it = TextCluster { board: Arc::new(Mutex::new(board)), stores: BTreeMap::new() };
        for id in 1..=voters {
            it.start(id).await.unwrap();
        }
        it.raft(1).initialize(BTreeSet::from_iter(1..=voters)).await.unwrap();
        settle().await;
        it
    }

    /// Starts a new node or a crashed node. The error is that of `Raft::new`.
    pub async fn start(&mut self, id: u64) -> Result<(), Fatal<u64>> {
        let config = Config {
            enable_elect: false,
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: 0,
            snapshot_max_chunk_size: 4,
            ..Config::default()
        };
        let config = Arc::new(config.validate().unwrap());
        let store = self.stores.entry(id).or_insert(TextStore::open(DurableParts::default()));
        let dialer = Dialer { board: self.board.clone(), from: id };
        let raft = Raft::new(id, config, dialer, store.clone(), store.clone()).await?;
        self.board.lock().unwrap().running.insert(id, raft);
        settle().await;
        Ok(())
    }

    /// Keeps the disk as it is now. The node's tasks end on a copy that no node reads.
    pub async fn crash(&mut self, id: u64) {
        let raft = self.board.lock().unwrap().running.remove(&id).unwrap();
        let disk = self.store(id).disk().clone();
        self.stores.insert(id, TextStore::open(disk)).unwrap().stall(&[]);
        soon(raft.shutdown()).await.unwrap();
        settle().await;
    }

    pub fn raft(&self, id: u64) -> Raft<Texts> {
        self.board.lock().unwrap().running[&id].clone()
    }

    pub fn store(&self, id: u64) -> &TextStore {
        &self.stores[&id]
    }

    pub fn metrics(&self, id: u64) -> RaftMetrics<u64, EmptyNode> {
        self.raft(id).metrics().borrow().clone()
    }

    pub fn text(&self, id: u64) -> String {
        self.store(id).machine().text.clone()
    }

    /// Replaces the rule, which gets the sender, the receiver and the request.
    pub fn route(&self, rule: impl FnMut(u64, u64, Carried) -> Treatment + Send + 'static) {
        self.board.lock().unwrap().rule = Box::new(rule);
    }

    /// Loses the requests between `side` and the other nodes, and delivers all others.
    pub fn cut_off(&self, side: &'static [u64]) {
        self.route(|from, to, _| match side.contains(&from) == side.contains(&to) {
            true => Treatment::Deliver,
            false => Treatment::Lose,
        });
    }

    pub fn heal(&self) {
        self.cut_off(&[]);
    }

    /// Waits until the network holds `count` requests.
    pub async fn until_held(&self, count: usize) {
        soon(async {
            while self.board.lock().unwrap().held.len() < count {
                settle().await;
            }
        })
        .await;
    }

    pub async fn release_oldest(&self) {
        self.board.lock().unwrap().held.pop_front().unwrap().send(()).unwrap();
        settle().await;
    }

    /// Waits for longer than a lease, and starts an election.
    pub async fn campaign(&self, id: u64) {
        pass_millis(310).await;
        self.raft(id).trigger().elect().await.unwrap();
        settle().await;
    }

    /// A node with an old term needs one campaign to learn the current term.
    pub async fn elect(&self, id: u64) {
        soon(async {
            while self.metrics(id).state != ServerState::Leader {
                self.campaign(id).await;
            }
        })
        .await;
    }

    /// Submits a write, and does not wait for its result.
    pub async fn propose(&self, id: u64, text: &str) {
        let (raft, text) = (self.raft(id), text.to_owned());
        tokio::spawn(async move { raft.client_write(text).await });
        settle().await;
    }

    /// Panics unless the node acknowledges the write.
    pub async fn write(&self, id: u64, text: &str) {
        soon(self.raft(id).client_write(text.to_owned())).await.unwrap();
        settle().await;
    }

    /// Panics unless the library declares the read linearizable.
    pub async fn read(&self, id: u64) -> String {
        soon(self.raft(id).ensure_linearizable()).await.unwrap();
        self.text(id)
    }

    /// Takes a snapshot. The library then purges the log.
    pub async fn compact(&self, id: u64) {
        self.raft(id).trigger().snapshot().await.unwrap();
        settle().await;
    }
}
