//! Serves one client: executes a [`Window`] of its commands, and then replies in order.

use super::VERSION;
use super::command::{KeyCommand, OtherCommand, Work};
use super::reader::CommandReader;
use super::reply::{ReplyForm, write_line};
use super::stats::MemcachedNode;
use crate::bugs::bug;
use crate::flush::clears;
use crate::window::{IDLE_COMMANDS, Incomplete, WINDOW_OPS, Window, execute_series};
use crate::{Backend, BackendError, Connection, Flow, TxnResult};
use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use kvapi::{MAX_BATCH_OPS, OpResult, Txn, TxnOp, TxnReply};
use std::collections::VecDeque;
use std::iter;
use std::sync::Arc;

/// The maximum length of the queue. It also holds replies that need no transaction.
const MAX_QUEUE: usize = 2 * WINDOW_OPS;
/// A call returns when it has appended this many bytes. The last value can exceed the limit.
const OUTPUT_PER_CALL: usize = 256 << 10;

/// The connection of one memcached client.
pub struct MemcachedConnection {
    node: Arc<MemcachedNode>,
    reader: CommandReader,
    window: Window,
    /// The commands that have no reply yet, in order.
    queue: VecDeque<QueuedWork>,
    /// True if an error has ended the reply to the current retrieval command before its last key.
    has_retrieval_failed: bool,
}

enum QueuedWork {
    /// The next transaction of the window.
    Submitted {
        key: Bytes,
        form: ReplyForm,
        noreply: bool,
    },
    /// The next transaction of the window has these operations, and is its last. One `Submitted`
    /// follows for each of them.
    Joined(Vec<TxnOp>),
    Other(OtherCommand),
}

impl MemcachedConnection {
    pub fn new(node: Arc<MemcachedNode>) -> MemcachedConnection {
        node.count_opened();
        MemcachedConnection {
            node,
            reader: CommandReader::default(),
            window: Window::default(),
            queue: VecDeque::new(),
            has_retrieval_failed: false,
        }
    }

    /// Fills the empty queue. Returns `NeedInput` if the input has no more complete commands.
    fn fill_window(&mut self, backend: &dyn Backend, input: &mut BytesMut) -> Flow {
        let now = backend.unix_millis();
        while !self.window.is_full() && self.queue.len() < MAX_QUEUE {
            match self.reader.next(input, now) {
                None => return Flow::NeedInput,
                Some(Work::Key(KeyCommand { op, form, noreply })) => {
                    if let Some(second) = self.reader.next_key() {
                        self.join_keys([op, second.op], form);
                        break;
                    }
                    // Only a value is returned with its key.
                    let key = if op.returns_value { op.key.clone() } else { Bytes::new() };
                    self.window.push(op.into());
                    self.queue.push_back(QueuedWork::Submitted { key, form, noreply });
                    if bug!(backend, "memcached-replies-reversed") {
                        self.queue.rotate_right(1);
                    }
                }
                Some(Work::Other(command)) => {
                    // Later commands must not take effect before these.
                    let is_barrier = matches!(
                        command,
                        OtherCommand::Flush { .. } | OtherCommand::Stats | OtherCommand::Close(_)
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

    /// Adds the keys of a retrieval command as one transaction, so that they are read at one
    /// instant. If their values do not fit into one reply, the rest is read afterwards. So no other
    /// command may follow in this window.
    fn join_keys(&mut self, first: [TxnOp; 2], form: ReplyForm) {
        let others = iter::from_fn(|| self.reader.next_key()).map(|command| command.op);
        let ops = Vec::from_iter(first.into_iter().chain(others).take(MAX_BATCH_OPS));
        self.queue.push_back(QueuedWork::Joined(ops.clone()));
        let submitted =
            |op: &TxnOp| QueuedWork::Submitted { key: op.key.clone(), form, noreply: false };
        self.queue.extend(ops.iter().map(submitted));
        if ops.len() < MAX_BATCH_OPS {
            self.end_retrieval();
        }
        self.window.push(Txn { guards: Vec::new(), ops });
    }

    fn end_retrieval(&mut self) {
        self.reader.skip_keys();
        self.queue.push_back(QueuedWork::Other(OtherCommand::EndOfValues));
    }

    /// Replies to the first command of the queue. Returns a flow if the call of `serve` must end.
    async fn reply(
        &mut self,
        work: QueuedWork,
        backend: &dyn Backend,
        output: &mut Vec<u8>,
    ) -> Option<Flow> {
        match work {
            QueuedWork::Submitted { key, form, noreply } => match only(self.window.take_result()) {
                Ok(result) => {
                    self.node.count_result(form, result.before.is_some());
                    if !noreply && !self.has_retrieval_failed {
                        form.write(&key, &result, output);
                    }
                }
                Err(error) if self.has_retrieval_failed && error != BackendError::Unknown => {}
                Err(error) => {
                    if matches!(form, ReplyForm::Value { .. }) {
                        self.abandon_retrieval();
                    }
                    return report("", error, noreply, output);
                }
            },
            QueuedWork::Joined(ops) => self.window.separate(ops),
            QueuedWork::Other(OtherCommand::Reply(None)) => {}
            QueuedWork::Other(OtherCommand::Reply(Some(line))) => write_line(line, output),
            QueuedWork::Other(OtherCommand::EndOfValues) => {
                if !std::mem::take(&mut self.has_retrieval_failed) {
                    write_line("END", output);
                }
            }
            QueuedWork::Other(OtherCommand::Flush { noreply }) => {
                return Box::pin(self.flush(noreply, backend, output)).await;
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
            self.end_retrieval();
        }
    }

    /// Executes `flush_all`. Returns a flow if the connection must end.
    async fn flush(
        &mut self,
        noreply: bool,
        backend: &dyn Backend,
        output: &mut Vec<u8>,
    ) -> Option<Flow> {
        match execute_series(backend, clears(backend.shards(), |_| true)).await {
            Ok(_) => {
                self.node.count_flush();
                if !noreply {
                    write_line("OK", output);
                }
                None
            }
            Err(Incomplete { done: 0, error }) => report("", error, noreply, output),
            Err(Incomplete { error, .. }) => {
                report("flush_all is incomplete: ", error, noreply, output)
            }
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

/// The result of a transaction with one operation and no guard.
fn only(result: Option<TxnResult>) -> Result<OpResult, BackendError> {
    match result.expect("`serve` stops at a transaction without a result")? {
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
                self.fill_window(backend, input)
            } else {
                Flow::Continue
            };
            self.window.execute(backend).await;
            while output.len() < limit {
                let work = match self.queue.front() {
                    Some(QueuedWork::Submitted { .. } | QueuedWork::Joined(_))
                        if !self.window.has_result() =>
                    {
                        break;
                    }
                    _ => self.queue.pop_front(),
                };
                let Some(work) = work else {
                    self.queue.shrink_to(IDLE_COMMANDS);
                    return flow;
                };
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
