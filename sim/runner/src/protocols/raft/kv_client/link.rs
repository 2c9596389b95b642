//! A client's connection of Redis or memcached, with the connection code of real nodes.
//!
//! The client and the connection share a node, and the client's clerk is the connection's backend.
//! So whatever the connection asks of the store enters the history like any other operation. Like
//! the lanes of a real node, the backend sends the waiting transactions of a shard as one batch,
//! and serves the shards in any order.

use super::{CallResult, Route, Worker};
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use history::{Call, Reply, keys_of, shard_of_key};
use kvapi::{Txn, TxnReply};
use labrpc::Tuning;
use protocols::memcached::{MemcachedConnection, MemcachedNode, MemcachedOptions};
use protocols::redis::{RedisConnection, RedisNode, RedisOptions};
use protocols::{
    Backend, BackendError, Connection, Endpoint, Flow, Permission, ShardOwner, TxnFuture,
};
use sim_model::plan::ClientProtocol;
use sim_model::system::kv::CallError;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::Poll;

/// A call that a connection has made, and its result.
pub(super) struct BackendCall {
    pub call: Call,
    pub result: Result<Reply, BackendError>,
    /// The number of earlier calls whose result still mattered when the connection made this one.
    pub overtaken: usize,
}

/// What some bytes of a client have caused.
#[derive(Default)]
pub(super) struct Exchange {
    /// In the order in which the connection has made them.
    pub calls: Vec<BackendCall>,
    pub output: Vec<u8>,
    pub is_closed: bool,
}

/// A call without a result.
struct WaitingCall {
    number: usize,
    overtaken: usize,
    call: Call,
    result: oneshot::Sender<Result<Reply, BackendError>>,
}

impl WaitingCall {
    /// False for a read whose result the connection no longer wants, such as a part of an `MGET`
    /// that has failed in another shard. No client can tell when that read happens.
    fn matters(&self) -> bool {
        !(self.call.is_read() && self.result.is_canceled())
    }
}

#[derive(Default)]
struct CallQueue {
    /// All calls without a result, whenever the connection runs.
    waiting: Vec<WaitingCall>,
    made: usize,
}

/// Hands the calls of a connection to the client.
struct ClientBackend {
    shards: u32,
    tuning: Tuning,
    queue: Mutex<CallQueue>,
}

impl ClientBackend {
    fn queue(&self) -> MutexGuard<'_, CallQueue> {
        self.queue.lock().expect("a panic ends the run")
    }

    fn enqueue(&self, call: Call) -> BoxFuture<'static, Result<Reply, BackendError>> {
        let ((result, receiver), mut queue) = (oneshot::channel(), self.queue());
        let number = queue.made;
        let overtaken = queue.waiting.iter().filter(|earlier| earlier.matters()).count();
        queue.made += 1;
        queue.waiting.push(WaitingCall { number, overtaken, call, result });
        Box::pin(receiver.map(|result| result.unwrap_or(Err(BackendError::Unknown))))
    }

    /// Removes the transactions of one shard, or one scan. `choose` picks a number below another.
    fn take_batch(&self, choose: impl FnOnce(u64) -> u64) -> Vec<WaitingCall> {
        let waiting = &mut self.queue().waiting;
        let chosen = match waiting.len() {
            0 => return Vec::new(),
            1 => 0,
            count => choose(count as u64) as usize,
        };
        let shard = |it: &WaitingCall| match &it.call {
            Call::Txn(txn) => keys_of(txn).next().map(|key| shard_of_key(key, self.shards)),
            _ => None,
        };
        match shard(&waiting[chosen]) {
            None => vec![waiting.remove(chosen)],
            wanted => waiting.extract_if(.., |it| shard(it) == wanted).collect(),
        }
    }
}

impl Backend for ClientBackend {
    fn shards(&self) -> u32 {
        self.shards
    }

    fn plants(&self, bug: &str) -> bool {
        self.tuning.plants(bug)
    }

    fn submit(&self, txn: Txn) -> TxnFuture {
        Box::pin(self.enqueue(Call::Txn(txn)).map(|reply| match reply? {
            Reply::Txn(reply) => Ok(reply),
            _ => Err(BackendError::Unknown),
        }))
    }

    fn keys(
        &self,
        prefix: Bytes,
        after: Option<Bytes>,
        limit: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        let limit = limit.try_into().unwrap_or(u32::MAX);
        Box::pin(self.enqueue(Call::Scan { prefix, limit, after }).map(|reply| match reply {
            Ok(Reply::Entries { items, more, .. }) => {
                Ok((items.into_iter().map(|(key, ..)| key).collect(), more))
            }
            _ => Err(not_executed()),
        }))
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        Box::pin(async { Err(BackendError::NotExecuted("plans have no such command".into())) })
    }

    fn unix_millis(&self) -> u64 {
        0
    }

    fn permission(&self, _: Option<&[u8]>) -> Permission {
        Permission::Write
    }

    fn owners(&self) -> Vec<Option<ShardOwner>> {
        vec![None; self.shards as usize]
    }

    fn redirection(&self, _: u32) -> Option<Endpoint> {
        None
    }
}

fn not_executed() -> BackendError {
    BackendError::NotExecuted("the clerk gave up".into())
}

/// An open connection.
pub(super) struct ClientLink {
    connection: Box<dyn Connection>,
    backend: ClientBackend,
    input: BytesMut,
}

/// Feeds the pieces of a request to a connection. Returns whether the connection has ended.
async fn feed(
    (connection, input): (&mut dyn Connection, &mut BytesMut),
    backend: &ClientBackend,
    pieces: &[&[u8]],
    output: &mut Vec<u8>,
) -> bool {
    for piece in pieces {
        input.extend_from_slice(piece);
        loop {
            match connection.serve(backend, input, output).await {
                Flow::Continue => {}
                Flow::NeedInput => break,
                Flow::Close => return true,
            }
        }
    }
    false
}

impl Worker {
    pub(super) fn shards(&self) -> u32 {
        self.shard_of(b"").map_or(1, |_| self.client.shared.plan.knobs.shards)
    }

    pub(super) fn connect(&self, protocol: ClientProtocol) -> ClientLink {
        let connection: Box<dyn Connection> = match protocol {
            ClientProtocol::Redis => {
                let node = RedisNode::new(RedisOptions { redirects: false });
                Box::new(RedisConnection::new(Arc::new(node)))
            }
            ClientProtocol::Memcached => {
                let node = MemcachedNode::new(MemcachedOptions { pid: 1, started_unix_millis: 0 });
                Box::new(MemcachedConnection::new(Arc::new(node)))
            }
        };
        let (shards, tuning) = (self.shards(), self.client.env.tuning());
        let backend = ClientBackend { shards, tuning, queue: Mutex::default() };
        ClientLink { connection, backend, input: BytesMut::new() }
    }

    /// Sends these pieces, and executes each call that the connection makes.
    pub(super) async fn exchange(&mut self, link: &mut ClientLink, pieces: &[&[u8]]) -> Exchange {
        let ClientLink { connection, backend, input } = link;
        let (mut output, mut calls, mut end, mut is_late) = (Vec::new(), Vec::new(), None, false);
        {
            let mut feeding = pin!(feed((&mut **connection, input), backend, pieces, &mut output));
            loop {
                if end.is_none()
                    && let Poll::Ready(is_closed) = futures::poll!(&mut feeding)
                {
                    end = Some(is_closed);
                }
                let batch = backend.take_batch(|count| self.splits.below(count));
                if batch.is_empty() {
                    break;
                }
                // After one timeout, a real lane fails the transactions that have waited as long.
                let results = match is_late {
                    true => vec![Err(not_executed()); batch.len()],
                    false => self.execute_waiting(&batch).await,
                };
                is_late |= results.iter().any(Result::is_err);
                let mut batch = batch.into_iter();
                for (result, waiting) in results.into_iter().zip(&mut batch) {
                    let WaitingCall { number, overtaken, call, result: sender } = waiting;
                    // The connection may have ended.
                    _ = sender.send(result.clone());
                    calls.push((number, BackendCall { call, result, overtaken }));
                }
                backend.queue().waiting.splice(..0, batch);
            }
        }
        calls.sort_by_key(|(number, _)| *number);
        let calls = calls.into_iter().map(|(_, call)| call).collect();
        // A connection that waits although it has all results is as useless as a closed one.
        Exchange { calls, output, is_closed: end.unwrap_or(true) }
    }

    /// Returns the results of the first calls, at least one.
    async fn execute_waiting(&mut self, batch: &[WaitingCall]) -> Vec<Result<Reply, BackendError>> {
        let results = match batch {
            [only] => vec![self.call(only.call.clone(), Route::Leader).await],
            _ => self.call_batch(batch.iter().map(|it| it.call.clone()).collect()).await,
        };
        if !results.iter().all(super::is_known) {
            self.abandon_processes(batch.len());
        }
        results.into_iter().map(to_backend_result).collect()
    }
}

fn to_backend_result(result: CallResult) -> Result<Reply, BackendError> {
    match result {
        Some(Ok(answer)) => Ok(answer.reply),
        Some(Err(CallError::Refused | CallError::Unsupported)) => Err(not_executed()),
        Some(Err(CallError::Unknown)) | None => Err(BackendError::Unknown),
    }
}

impl BackendCall {
    /// The result, if the call is a transaction.
    pub(super) fn txn_result(&self) -> Result<&TxnReply, BackendError> {
        match &self.result {
            Ok(Reply::Txn(reply)) => Ok(reply),
            Ok(_) => Err(BackendError::Unknown),
            Err(error) => Err(error.clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_overtakes_every_earlier_one_except_an_abandoned_read() {
        let read = || Call::Get { key: "k".into() };
        let write = || Call::Delete { key: "k".into() };
        for (earlier, is_awaited, overtaken) in
            [(read(), true, 1), (read(), false, 0), (write(), true, 1), (write(), false, 1)]
        {
            let backend =
                ClientBackend { shards: 1, tuning: Tuning::default(), queue: Mutex::default() };
            let _result = is_awaited.then_some(backend.enqueue(earlier));
            drop(backend.enqueue(read()));
            assert_eq!(backend.queue().waiting[1].overtaken, overtaken);
        }
    }
}
