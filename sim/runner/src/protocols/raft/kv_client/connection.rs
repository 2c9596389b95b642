//! Sends a transaction as a command of Redis or memcached, through the connection code of real
//! nodes.
//!
//! The client and the connection share a node, and the client's clerk is the connection's backend.
//! So the transaction that the connection submits enters the history like any other operation.

use super::{CallResult, Route, Worker, commands, is_known};
use crate::reports::ClientReport;
use bytes::{Bytes, BytesMut};
use futures::channel::{mpsc, oneshot};
use futures::future::{BoxFuture, Either, select};
use futures::{FutureExt, StreamExt};
use history::{Call, Reply, quoted, txn_text};
use kvapi::{OpResult, Txn, TxnReply};
use protocols::memcached::{MemcachedConnection, MemcachedNode, MemcachedOptions};
use protocols::redis::{RedisConnection, RedisNode, RedisOptions};
use protocols::{
    Backend, BackendError, Connection, Endpoint, Flow, Permission, ShardOwner, TxnFuture,
};
use sim_model::plan::ClientProtocol;
use sim_model::system::kv::{CallError, ClerkReply};
use std::pin::pin;
use std::sync::Arc;

/// A transaction from a connection, and the channel for its result.
type SubmittedTxn = (Txn, oneshot::Sender<Result<TxnReply, BackendError>>);

/// The output that the results of a transaction require.
type ExpectedOutput<'a> = &'a (dyn Fn(&[OpResult]) -> Vec<u8> + Sync);

/// Hands the transactions of a connection to the client.
struct ClientBackend {
    shards: u32,
    submissions: mpsc::UnboundedSender<SubmittedTxn>,
}

fn not_supported<T: Send + 'static>() -> BoxFuture<'static, Result<T, BackendError>> {
    Box::pin(async { Err(BackendError::NotExecuted("plans have no such command".into())) })
}

impl Backend for ClientBackend {
    fn shards(&self) -> u32 {
        self.shards
    }

    fn check_extended_ops(&self) -> Result<(), String> {
        Ok(())
    }

    fn submit(&self, txn: Txn) -> TxnFuture {
        let (sender, result) = oneshot::channel();
        self.submissions
            .unbounded_send((txn, sender))
            .expect("the client waits for the connection");
        Box::pin(result.map(|result| result.unwrap_or(Err(BackendError::Unknown))))
    }

    fn keys(
        &self,
        _: Bytes,
        _: Option<Bytes>,
        _: u64,
    ) -> BoxFuture<'_, Result<(Vec<Bytes>, bool), BackendError>> {
        not_supported()
    }

    fn count(&self) -> BoxFuture<'_, Result<u64, BackendError>> {
        not_supported()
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

fn connect(protocol: ClientProtocol) -> Box<dyn Connection> {
    match protocol {
        ClientProtocol::Redis => {
            let node = RedisNode::new(RedisOptions { redirects: false });
            Box::new(RedisConnection::new(Arc::new(node)))
        }
        ClientProtocol::Memcached => {
            let node = MemcachedNode::new(MemcachedOptions { pid: 1, started_unix_millis: 0 });
            Box::new(MemcachedConnection::new(Arc::new(node)))
        }
    }
}

/// Feeds the pieces of a request to a new connection. Returns its output, and whether it has ended.
async fn converse(
    protocol: ClientProtocol,
    backend: ClientBackend,
    pieces: [&[u8]; 3],
) -> (Vec<u8>, bool) {
    let (mut connection, mut input, mut output) = (connect(protocol), BytesMut::new(), Vec::new());
    for piece in pieces {
        input.extend_from_slice(piece);
        loop {
            match connection.serve(&backend, &mut input, &mut output).await {
                Flow::Continue => {}
                Flow::NeedInput => break,
                Flow::Close => return (output, true),
            }
        }
    }
    (output, false)
}

impl Worker {
    /// Sends a transaction through a protocol, or directly if the protocol cannot express it.
    /// Returns whether the outcome is known.
    pub(super) async fn call_via(&mut self, protocol: ClientProtocol, txn: Txn) -> bool {
        let Some(request) = commands::request(protocol, &txn) else {
            return is_known(&self.call(Call::Txn(txn), Route::Leader).await);
        };
        let expected = |results: &[OpResult]| commands::reply(protocol, &txn, results);
        self.converse(protocol, request, &txn, &expected).await
    }

    pub(super) fn shards(&self) -> u32 {
        self.shard_of(b"").map_or(1, |_| self.client.shared.plan.knobs.shards)
    }

    /// Sends a request that stands for `txn`. Returns whether the outcome is known.
    pub(super) async fn converse(
        &mut self,
        protocol: ClientProtocol,
        request: Vec<u8>,
        txn: &Txn,
        expected: ExpectedOutput<'_>,
    ) -> bool {
        let (start, last) = request.split_at(self.splits.below(request.len() as u64) as usize);
        let (first, second) = start.split_at(self.splits.in_range(0..=start.len() as u64) as usize);
        let (submissions, mut submitted) = mpsc::unbounded();
        let backend = ClientBackend { shards: self.shards(), submissions };
        let mut conversation = pin!(converse(protocol, backend, [first, second, last]));
        let mut calls = Vec::new();
        let (output, is_closed) = loop {
            match select(&mut conversation, submitted.next()).await {
                Either::Left((end, _)) => break end,
                Either::Right((submission, _)) => {
                    let (txn, sender) = submission.expect("the conversation owns the backend");
                    let result = self.call(Call::Txn(txn.clone()), Route::Leader).await;
                    // A connection that does not wait for the result sends a wrong reply.
                    _ = sender.send(to_backend_result(&result));
                    calls.push((txn, result));
                }
            }
        };
        let flaw = find_flaw(protocol, (txn, expected), &calls, (&output, is_closed));
        let (client, request, output) = (self.client.number, request.clone().into(), output.into());
        self.client.lab.report(&ClientReport::Conversed { client, request, output, flaw });
        calls.iter().all(|(_, result)| is_known(result))
    }
}

fn to_backend_result(result: &CallResult) -> Result<TxnReply, BackendError> {
    match result {
        Some(Ok(ClerkReply { reply: Reply::Txn(reply), .. })) => Ok(reply.clone()),
        Some(Err(CallError::Refused | CallError::Unsupported)) => {
            Err(BackendError::NotExecuted("the clerk gave up".into()))
        }
        _ => Err(BackendError::Unknown),
    }
}

/// Says what is wrong with the `calls` and the output that a request for `txn` has caused.
fn find_flaw(
    protocol: ClientProtocol,
    (txn, expected): (&Txn, ExpectedOutput<'_>),
    calls: &[(Txn, CallResult)],
    (output, is_closed): (&[u8], bool),
) -> Option<String> {
    let result = match calls {
        [(submitted, result)] if submitted == txn => to_backend_result(result),
        _ => {
            let texts: Vec<String> = calls.iter().map(|(txn, _)| txn_text(txn)).collect();
            return Some(format!("the connection submits [{}]", texts.join("], [")));
        }
    };
    match result {
        Ok(TxnReply::Committed(results)) => {
            let expected = expected(&results);
            (output != expected || is_closed)
                .then(|| format!("an open connection must reply {}", quoted(&expected)))
        }
        // Without guards, this violates the checks of replies.
        Ok(TxnReply::Aborted) => None,
        Err(error) if !commands::ends_with_error(protocol, output) => {
            Some(format!("the transaction has failed: {error}"))
        }
        Err(BackendError::Unknown) if !is_closed => {
            Some("the connection stays open after an unknown outcome".into())
        }
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::{OpKind, OpStatus, TxnOp};

    /// Judges a request to add 2 to a counter. The connection submits an increment for each element
    /// of `submitted`.
    fn is_flawed(submitted: &[i64], result: &CallResult, output: &str, is_closed: bool) -> bool {
        let incr = |by| Txn::from(TxnOp::new("n", OpKind::Incr(by)));
        let calls: Vec<_> = submitted.iter().map(|by| (incr(*by), result.clone())).collect();
        let (protocol, txn) = (ClientProtocol::Redis, incr(2));
        let expected = |results: &[OpResult]| commands::reply(protocol, &txn, results);
        find_flaw(protocol, (&txn, &expected), &calls, (output.as_bytes(), is_closed)).is_some()
    }

    #[test]
    fn a_command_is_submitted_once_and_its_reply_states_the_result() {
        let result = OpResult { status: OpStatus::Counted(7), before: None, value: None };
        let reply = Reply::Txn(TxnReply::Committed(vec![result]));
        let counted = Some(Ok(ClerkReply { reply, positions: Vec::new() }));
        assert!(!is_flawed(&[2], &counted, ":7\r\n", false));
        assert!(is_flawed(&[2], &counted, ":5\r\n", false));
        for wrong in [&[][..], &[1], &[2, 2]] {
            assert!(is_flawed(wrong, &counted, ":7\r\n", false), "{wrong:?}");
        }
    }

    #[test]
    fn an_unknown_outcome_is_an_error_that_ends_the_connection() {
        let unknown = Some(Err(CallError::Unknown));
        assert!(!is_flawed(&[2], &unknown, "-ERR unknown\r\n", true));
        assert!(is_flawed(&[2], &unknown, "-ERR unknown\r\n", false));
        assert!(is_flawed(&[2], &unknown, ":7\r\n", true));
    }
}
