//! A backend in memory over the real state machine, and the loop that drives a connection.

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::{BoxFuture, ready};
use kvapi::{ClockTick, OpKind, Txn, TxnOp, TxnReply};
use labrpc::Index;
use protocols::{
    Backend, BackendError, BatchFuture, BatchOutcome, Connection, Endpoint, Flow, Permission,
    ShardOwner, TxnResult,
};
use shardlab::kvraft::{Kv, KvCommand, KvReply};
use shardlab::rsm::StateMachine;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};
pub use testkit::tool::has_tool;

/// Executes each batch when it is submitted, with the keys of all shards in one store. Keys expire
/// only in [`MemoryBackend::advance`].
pub struct MemoryBackend {
    state: Mutex<MemoryState>,
    /// The passwords for reading and for writing.
    passwords: Option<(&'static str, &'static str)>,
    /// One for each shard.
    owners: Vec<Option<ShardOwner>>,
    /// A batch ends after this many transactions.
    longest_prefix: usize,
}

struct MemoryState {
    store: Kv,
    /// `None`: the real wall clock.
    unix_millis: Option<u64>,
    /// For the next requests; `None` for one that succeeds.
    failures: VecDeque<Option<BackendError>>,
    submitted: Vec<Txn>,
    batches: Vec<usize>,
}

impl MemoryBackend {
    pub fn new(shards: usize) -> MemoryBackend {
        let state = MemoryState {
            store: Kv::default(),
            unix_millis: None,
            failures: VecDeque::new(),
            submitted: Vec::new(),
            batches: Vec::new(),
        };
        MemoryBackend {
            state: Mutex::new(state),
            passwords: None,
            owners: vec![None; shards],
            longest_prefix: usize::MAX,
        }
    }

    /// Stops the wall clock at this time.
    pub fn at(self, unix_millis: u64) -> MemoryBackend {
        self.state().unix_millis = Some(unix_millis);
        self
    }

    pub fn with_passwords(self, read: &'static str, write: &'static str) -> MemoryBackend {
        MemoryBackend { passwords: Some((read, write)), ..self }
    }

    pub fn with_owners(self, owners: Vec<Option<ShardOwner>>) -> MemoryBackend {
        MemoryBackend { owners, ..self }
    }

    /// Executes at most this many transactions of each batch.
    pub fn with_prefixes_of(self, longest_prefix: usize) -> MemoryBackend {
        MemoryBackend { longest_prefix, ..self }
    }

    /// Lets time pass in the store, and on the wall clock if it is stopped.
    pub fn advance(&self, millis: u64) {
        let mut state = self.state();
        state.unix_millis = state.unix_millis.map(|now| now + millis);
        // The first tick gives each new time to live its deadline.
        for micros in [1, millis * 1_000] {
            let from = state.store.clock();
            state.store.apply(Index(1), &KvCommand::Tick(ClockTick { from, to: from + micros }));
        }
    }

    /// The next request fails and has no effect. Several failures apply to consecutive requests.
    pub fn fail_next(&self, error: BackendError) {
        self.state().failures.push_back(Some(error));
    }

    /// The next request succeeds, even if a failure is added after this call.
    pub fn pass_next(&self) {
        self.state().failures.push_back(None);
    }

    /// The number of transactions in each batch since the last call.
    pub fn batches(&self) -> Vec<usize> {
        std::mem::take(&mut self.state().batches)
    }

    /// The transactions since the last call, including the failed ones.
    pub fn submitted(&self) -> Vec<Txn> {
        std::mem::take(&mut self.state().submitted)
    }

    fn state(&self) -> MutexGuard<'_, MemoryState> {
        self.state.lock().unwrap()
    }

    fn request<T>(&self, execute: impl FnOnce(&mut Kv) -> T) -> Result<T, BackendError> {
        let mut state = self.state();
        state.failures.pop_front().flatten().map_or_else(|| Ok(execute(&mut state.store)), Err)
    }

    pub fn transact(&self, txn: &Txn) -> TxnResult {
        assert!(txn.op_count() > 0, "a transaction has a key");
        self.state().submitted.push(txn.clone());
        self.request(|store| {
            let Some(clear) = txn.as_clear() else { return apply(store, txn.clone()) };
            // The store itself would clear the other shards too.
            let keys = store.iter().map(|(key, ..)| key).filter(|key| clear.covers(key));
            let ops = keys.map(|key| TxnOp::new(key, OpKind::Delete)).collect();
            apply(store, Txn { guards: Vec::new(), ops });
            apply(store, TxnOp::new(txn.ops[0].key.clone(), OpKind::Read).into())
        })
    }
}

fn apply(store: &mut Kv, txn: Txn) -> TxnReply {
    match store.apply(Index(1), &KvCommand::Batch(vec![txn])) {
        KvReply::Batch(mut replies) => replies.remove(0),
        other => panic!("not the reply to a batch: {other:?}"),
    }
}

impl Backend for MemoryBackend {
    fn shards(&self) -> u32 {
        self.owners.len() as u32
    }

    /// Panics if a protocol submits a batch that the contract forbids.
    fn execute(&self, batch: Vec<Txn>) -> BatchFuture<'_> {
        KvCommand::Batch(batch.clone()).admit().expect("a batch is within the limits");
        self.state().batches.push(batch.len());
        let results = batch.iter().take(self.longest_prefix).map(|txn| self.transact(txn));
        let results = results.collect();
        ready(BatchOutcome::new(batch, results)).boxed()
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        let page = self.request(|store| {
            let all = store.iter().map(|(key, ..)| key);
            let wanted = |key: &Bytes| key.starts_with(&prefix) && Some(key) > after.as_ref();
            let mut keys: Vec<Bytes> = all.filter(wanted).collect();
            keys.sort();
            let has_more = keys.len() as u64 > limit;
            keys.truncate(limit as usize);
            (keys, has_more)
        });
        ready(page).boxed()
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        ready(self.request(|store| store.len() as u64)).boxed()
    }

    fn unix_millis(&self) -> u64 {
        let real = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
        self.state().unix_millis.unwrap_or_else(real)
    }

    fn permission(&self, password: Option<&[u8]>) -> Permission {
        match self.passwords {
            None => Permission::Write,
            Some((_, write)) if password == Some(write.as_bytes()) => Permission::Write,
            Some((read, _)) if password == Some(read.as_bytes()) => Permission::Read,
            Some(_) => Permission::Nothing,
        }
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        self.owners.clone()
    }

    fn redirection(&self, shard: u32) -> Option<Endpoint> {
        let nodes = &self.owners[shard as usize].as_ref()?.nodes;
        nodes.iter().all(|node| !node.is_own).then(|| nodes[0].clone())
    }
}

/// Passes the pieces to a connection as a node would. Returns all output, and the last [`Flow`].
pub fn converse<'a>(
    connection: &mut dyn Connection,
    backend: &dyn Backend,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> (Vec<u8>, Flow) {
    let (mut input, mut output) = (BytesMut::new(), Vec::new());
    for piece in pieces {
        input.extend_from_slice(piece);
        loop {
            match block_on(connection.serve(backend, &mut input, &mut output)) {
                Flow::Continue => {}
                Flow::NeedInput => break,
                Flow::Close => return (output, Flow::Close),
            }
        }
    }
    (output, Flow::NeedInput)
}
