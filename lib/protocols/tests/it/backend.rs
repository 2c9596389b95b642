//! A backend in memory over the real state machine, and the loop that drives a connection.

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::executor::block_on;
use futures::future::{BoxFuture, ready};
use kvapi::{ClockTick, Txn, shard_of_slot, slot_of};
use labrpc::Index;
use protocols::{
    Backend, BackendError, Connection, Endpoint, Flow, Permission, ShardOwner, TxnFuture,
};
use shardlab::kvraft::{Kv, KvCommand, KvReply};
use shardlab::rsm::StateMachine;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard};
use std::time::{SystemTime, UNIX_EPOCH};
pub use testkit::tool::has_tool;

/// Executes each transaction when it is submitted. Keys expire only in [`MemoryBackend::advance`].
pub struct MemoryBackend {
    state: Mutex<MemoryShards>,
    /// The passwords for reading and for writing.
    passwords: Option<(&'static str, &'static str)>,
    owners: Vec<Option<ShardOwner>>,
}

struct MemoryShards {
    stores: Vec<Kv>,
    /// `None`: the real wall clock.
    unix_millis: Option<u64>,
    failures: VecDeque<BackendError>,
    submitted: Vec<Txn>,
}

impl MemoryBackend {
    pub fn new(shards: usize) -> MemoryBackend {
        let state = MemoryShards {
            stores: vec![Kv::default(); shards],
            unix_millis: None,
            failures: VecDeque::new(),
            submitted: Vec::new(),
        };
        MemoryBackend { state: Mutex::new(state), passwords: None, owners: vec![None; shards] }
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

    /// Lets time pass in the stores, and on the wall clock if it is stopped.
    pub fn advance(&self, millis: u64) {
        let mut state = self.state();
        state.unix_millis = state.unix_millis.map(|now| now + millis);
        for store in &mut state.stores {
            // The first tick gives each new time to live its deadline.
            for micros in [1, millis * 1_000] {
                let from = store.clock();
                store.apply(Index(1), &KvCommand::Tick(ClockTick { from, to: from + micros }));
            }
        }
    }

    /// The next request fails and has no effect. Several failures apply to consecutive requests.
    pub fn fail_next(&self, error: BackendError) {
        self.state().failures.push_back(error);
    }

    /// The transactions since the last call, including the failed ones.
    pub fn submitted(&self) -> Vec<Txn> {
        std::mem::take(&mut self.state().submitted)
    }

    fn state(&self) -> MutexGuard<'_, MemoryShards> {
        self.state.lock().unwrap()
    }

    fn request<T: Send + 'static>(
        &self,
        execute: impl FnOnce(&mut [Kv]) -> T,
    ) -> BoxFuture<'static, Result<T, BackendError>> {
        let mut state = self.state();
        ready(state.failures.pop_front().map_or_else(|| Ok(execute(&mut state.stores)), Err))
            .boxed()
    }
}

impl Backend for MemoryBackend {
    fn shards(&self) -> u32 {
        self.state().stores.len() as u32
    }

    /// Panics if a protocol submits a transaction that the contract forbids, or that is too large.
    fn submit(&self, txn: Txn) -> TxnFuture {
        let shard_of = |key: &Bytes| shard_of_slot(slot_of(key), self.shards());
        let shard = shard_of(txn.keys().next().expect("a transaction has a key"));
        assert!(txn.keys().all(|key| shard_of(key) == shard), "keys of several shards: {txn:?}");
        self.state().submitted.push(txn.clone());
        let command = KvCommand::Batch(vec![txn]);
        command.admit().expect("a transaction is within the limits");
        self.request(|stores| match stores[shard as usize].apply(Index(1), &command) {
            KvReply::Batch(mut replies) => replies.remove(0),
            other => panic!("not the reply to a batch: {other:?}"),
        })
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        self.request(|stores| {
            let all = stores.iter().flat_map(Kv::iter).map(|(key, ..)| key);
            let wanted = |key: &Bytes| key.starts_with(&prefix) && Some(key) > after.as_ref();
            let mut keys: Vec<Bytes> = all.filter(wanted).collect();
            keys.sort();
            let has_more = keys.len() as u64 > limit;
            keys.truncate(limit as usize);
            (keys, has_more)
        })
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        self.request(|stores| stores.iter().map(|store| store.len() as u64).sum())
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
