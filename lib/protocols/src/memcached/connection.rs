//! Executes the commands of one client: submits a window of them, and then replies in order.

use super::VERSION;
use super::command::{FlushCommand, KeyCommand, OtherCommand, Work};
use super::reader::CommandReader;
use super::reply::{ReplyForm, write_line};
use super::stats::MemcachedNode;
use crate::bugs::bug;
use crate::{Backend, BackendError, Connection, Flow, TxnFuture};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use kvapi::{OpKind, OpResult, Ttl, TxnOp, TxnReply};
use std::collections::VecDeque;
use std::sync::Arc;

/// A connection has at most this many transactions in progress.
const WINDOW: usize = 64;
/// The maximum length of the queue. It also holds replies that need no transaction.
const MAX_QUEUE: usize = 4 * WINDOW;
/// A call returns when it has appended this many bytes. The last value can exceed the limit.
const OUTPUT_PER_CALL: usize = 256 << 10;
/// The number of keys that `flush_all` lists and changes at a time.
const FLUSH_PAGE: u64 = 256;

/// The connection of one memcached client.
pub struct MemcachedConnection {
    node: Arc<MemcachedNode>,
    reader: CommandReader,
    /// The commands that have no reply yet, in order.
    queue: VecDeque<QueuedWork>,
    /// True if an error has ended the reply to the current retrieval command before its last key.
    has_retrieval_failed: bool,
}

enum QueuedWork {
    Submitted { result: TxnFuture, key: Bytes, form: ReplyForm, noreply: bool },
    Other(OtherCommand),
}

impl MemcachedConnection {
    pub fn new(node: Arc<MemcachedNode>) -> MemcachedConnection {
        node.count_opened();
        let (reader, queue) = Default::default();
        MemcachedConnection { node, reader, queue, has_retrieval_failed: false }
    }

    /// Fills the empty queue. Returns `NeedInput` if the input has no more complete commands.
    fn submit_window(&mut self, backend: &dyn Backend, input: &mut BytesMut) -> Flow {
        let (now, mut submitted) = (backend.unix_millis(), 0);
        while submitted < WINDOW && self.queue.len() < MAX_QUEUE {
            match self.reader.next(input, now) {
                None => return Flow::NeedInput,
                Some(Work::Key(KeyCommand { op, form, noreply })) => {
                    let key = op.key.clone();
                    let result = backend.submit(op.into());
                    self.queue.push_back(QueuedWork::Submitted { result, key, form, noreply });
                    if bug!(backend, "memcached-replies-reversed") {
                        self.queue.rotate_right(1);
                    }
                    submitted += 1;
                }
                Some(Work::Other(command)) => {
                    // Later commands must not take effect before these.
                    let is_barrier = matches!(
                        command,
                        OtherCommand::Flush(_) | OtherCommand::Stats | OtherCommand::Close(_)
                    );
                    self.queue.push_back(QueuedWork::Other(command));
                    if is_barrier {
                        break;
                    }
                }
            }
        }
        Flow::Continue
    }

    /// Replies to the first command of the queue. Returns a flow if the call of `serve` must end.
    async fn reply(
        &mut self,
        work: QueuedWork,
        backend: &dyn Backend,
        output: &mut Vec<u8>,
    ) -> Option<Flow> {
        match work {
            QueuedWork::Submitted { result, key, form, noreply } => match only(result.await) {
                Ok(result) => {
                    self.node.count_result(form, result.before.is_some());
                    if !noreply && !self.has_retrieval_failed {
                        form.write(&key, &result, output);
                    }
                }
                Err(BackendError::NotExecuted(_)) if self.has_retrieval_failed => {}
                Err(error) => {
                    if matches!(form, ReplyForm::Value { .. }) {
                        self.abandon_retrieval();
                    }
                    return report("", error, noreply, output);
                }
            },
            QueuedWork::Other(OtherCommand::Reply(None)) => {}
            QueuedWork::Other(OtherCommand::Reply(Some(line))) => write_line(line, output),
            QueuedWork::Other(OtherCommand::EndOfValues) => {
                if !std::mem::take(&mut self.has_retrieval_failed) {
                    write_line("END", output);
                }
            }
            QueuedWork::Other(OtherCommand::Flush(flush)) => {
                return self.flush(flush, backend, output).await;
            }
            QueuedWork::Other(OtherCommand::Stats) => {
                let keys = backend.count().await.ok();
                self.node.write_stats(backend.unix_millis(), keys, output);
            }
            QueuedWork::Other(OtherCommand::ResetStats) => {
                self.node.reset_stats();
                write_line("RESET", output);
            }
            QueuedWork::Other(OtherCommand::Version) => {
                write_line(format_args!("VERSION {VERSION}"), output);
            }
            QueuedWork::Other(OtherCommand::RefuseBinary(header)) => header.refuse(output),
            QueuedWork::Other(OtherCommand::Close(line)) => {
                if let Some(line) = line {
                    write_line(line, output);
                }
                return Some(Flow::Close);
            }
        }
        None
    }

    /// Submits no further keys of the current retrieval command, and ignores their results.
    fn abandon_retrieval(&mut self) {
        self.has_retrieval_failed = true;
        let is_end = |work: &_| matches!(work, QueuedWork::Other(OtherCommand::EndOfValues));
        // Otherwise the reader is already at a later command.
        if !self.queue.iter().any(is_end) {
            self.reader.skip_keys();
            self.queue.push_back(QueuedWork::Other(OtherCommand::EndOfValues));
        }
    }

    /// Executes one page of a `flush_all`, so that the caller can stop between pages.
    async fn flush(
        &mut self,
        flush: FlushCommand,
        backend: &dyn Backend,
        output: &mut Vec<u8>,
    ) -> Option<Flow> {
        match flush_page(&flush, backend).await {
            Ok(None) => {
                self.node.count_flush();
                if !flush.noreply {
                    write_line("OK", output);
                }
                None
            }
            Ok(after) => {
                let rest = OtherCommand::Flush(FlushCommand { after, ..flush });
                self.queue.push_front(QueuedWork::Other(rest));
                Some(Flow::Continue)
            }
            Err(error) => report("flush_all is incomplete: ", error, flush.noreply, output),
        }
    }
}

/// Writes an error of the store. Returns a flow if the connection must end.
fn report(context: &str, error: BackendError, noreply: bool, output: &mut Vec<u8>) -> Option<Flow> {
    // A client must learn that its write is lost, even with `noreply`. But it takes the line for
    // the reply to a later command, which may have been executed. So it must not retry.
    let error = if noreply { BackendError::Unknown } else { error };
    // Clients recognize the words of memcached itself.
    let is_full = error.is_out_of_space();
    let context = if is_full { "out of memory storing object: " } else { context };
    write_line(format_args!("SERVER_ERROR {context}{error}"), output);
    (error == BackendError::Unknown).then_some(Flow::Close)
}

/// Returns the last key of the page if more keys follow.
async fn flush_page(
    flush: &FlushCommand,
    backend: &dyn Backend,
) -> Result<Option<Bytes>, BackendError> {
    let (keys, has_more) = backend.keys(Bytes::new(), flush.after.clone(), FLUSH_PAGE).await?;
    for window in keys.chunks(WINDOW) {
        let touch = |key: &Bytes| {
            backend.submit(TxnOp::new(key.clone(), OpKind::Touch(Ttl::Millis(0))).into())
        };
        let results: Vec<_> = window.iter().map(touch).collect();
        let mut outcome = Ok(());
        for result in results {
            match result.await {
                Ok(_) => {}
                Err(BackendError::Unknown) => return Err(BackendError::Unknown),
                // A later transaction of the window can still have an unknown outcome.
                Err(error) => outcome = Err(error),
            }
        }
        outcome?;
    }
    Ok(keys.last().filter(|_| has_more).cloned())
}

/// The result of a transaction with one operation and no guard.
fn only(reply: Result<TxnReply, BackendError>) -> Result<OpResult, BackendError> {
    match reply? {
        TxnReply::Committed(mut results) => results.pop().ok_or(BackendError::Unknown),
        TxnReply::Aborted => Err(BackendError::Unknown),
    }
}

impl Connection for MemcachedConnection {
    fn serve<'a>(
        &'a mut self,
        backend: &'a dyn Backend,
        input: &'a mut BytesMut,
        output: &'a mut Vec<u8>,
    ) -> BoxFuture<'a, Flow> {
        Box::pin(async move {
            let limit = output.len() + OUTPUT_PER_CALL;
            let flow = if self.queue.is_empty() {
                self.submit_window(backend, input)
            } else {
                Flow::Continue
            };
            while output.len() < limit {
                let Some(work) = self.queue.pop_front() else { return flow };
                if let Some(flow) = self.reply(work, backend, output).await {
                    return flow;
                }
            }
            Flow::Continue
        })
    }
}

impl Drop for MemcachedConnection {
    fn drop(&mut self) {
        self.node.count_closed();
    }
}
