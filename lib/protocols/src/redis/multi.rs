//! `MULTI`, `EXEC` and `WATCH`. The queued commands become one transaction of the store, and the
//! watched keys become its guards.

use super::reply::ErrorLine;
use super::request::RequestWords;
use super::session::LocalCall;
use super::strings::{ReplyForm, Translation};
use super::table::LocalHandler;
use bytes::Bytes;
use kvapi::{KeyGuard, MAX_BATCH_BYTES, MAX_BATCH_OPS, OpResult, Txn, TxnOp};
use std::collections::BTreeMap;

/// The store limits the values in the reply to `EXEC`. This limits the replies of other commands.
const MAX_EXEC_REPLY: usize = 2 * MAX_BATCH_BYTES;

/// The keys that a connection watches.
#[derive(Default)]
pub struct WatchedKeys {
    revisions: BTreeMap<Bytes, u64>,
    /// A `WATCH` has failed. `EXEC` must not run without the missing guards.
    pub is_incomplete: bool,
}

impl WatchedKeys {
    pub fn check_room(&self, keys: usize) -> Result<(), ErrorLine> {
        if self.revisions.len() + keys > MAX_BATCH_OPS {
            return Err(ErrorLine::too_large("set of watched keys", MAX_BATCH_OPS, "keys"));
        }
        Ok(())
    }

    /// Records what a read of the keys has returned. The first `WATCH` of a key counts.
    pub fn add(&mut self, keys: Vec<Bytes>, results: &[OpResult]) {
        for (key, result) in keys.into_iter().zip(results) {
            self.revisions.entry(key).or_insert(result.before.map_or(0, |key| key.revision));
        }
    }
}

/// A command between `MULTI` and `EXEC`.
pub enum QueuedCommand {
    /// The next `ops` operations of the transaction belong to this command.
    Store {
        ops: usize,
        form: ReplyForm,
    },
    Local(LocalHandler, RequestWords),
    /// Redis checks the arguments during `EXEC`, and executes the other commands anyway.
    Invalid(ErrorLine),
}

/// The commands since `MULTI`.
#[derive(Default)]
pub struct MultiQueue {
    commands: Vec<QueuedCommand>,
    ops: Vec<TxnOp>,
    /// The total size of the requests, in bytes.
    size: usize,
    /// A command was refused, so `EXEC` executes nothing.
    pub is_refused: bool,
}

impl MultiQueue {
    /// Counts a request against the limits of the queue.
    pub fn reserve(&mut self, request: &RequestWords, keys: usize) -> Result<(), ErrorLine> {
        self.size = self.size.saturating_add(request.size());
        check_limits(self.commands.len().max(self.ops.len()) + keys.max(1), self.size)
    }

    pub fn push_store(&mut self, translation: Result<Translation, ErrorLine>) {
        self.commands.push(match translation {
            Ok(Translation { ops, form }) => {
                let command = QueuedCommand::Store { ops: ops.len(), form };
                self.ops.extend(ops);
                command
            }
            Err(error) => QueuedCommand::Invalid(error),
        });
    }

    pub fn push_local(&mut self, handler: LocalHandler, request: &RequestWords) {
        self.commands.push(QueuedCommand::Local(handler, request.clone()));
    }

    /// The transaction, which may have no keys, and the commands that need its results.
    pub fn into_txn(self, watched: WatchedKeys) -> Result<(Txn, Vec<QueuedCommand>), ErrorLine> {
        let guards =
            watched.revisions.into_iter().map(|(key, revision)| KeyGuard { key, revision });
        let txn = Txn { guards: guards.collect(), ops: self.ops };
        check_limits(txn.op_count(), txn.size())?;
        Ok((txn, self.commands))
    }
}

pub fn check_limits(count: usize, size: usize) -> Result<(), ErrorLine> {
    if count > MAX_BATCH_OPS {
        Err(ErrorLine::too_large("transaction", MAX_BATCH_OPS, "keys or commands"))
    } else if size > MAX_BATCH_BYTES {
        Err(ErrorLine::too_large("transaction", MAX_BATCH_BYTES, "bytes"))
    } else {
        Ok(())
    }
}

/// Writes the reply to `EXEC` after the commit, and executes the commands that need no store.
pub fn complete(
    commands: &[QueuedCommand],
    mut results: &[OpResult],
    call: &mut LocalCall<'_, '_>,
) {
    let limit = call.out.output.len() + MAX_EXEC_REPLY;
    call.out.array(commands.len());
    for command in commands {
        match command {
            QueuedCommand::Store { ops, form } => {
                let (own, later) = results.split_at_checked(*ops).unwrap_or_default();
                form.write(own, call.out);
                results = later;
            }
            QueuedCommand::Local(..) if call.out.output.len() > limit => {
                call.out.error(&ErrorLine::too_large("reply", MAX_EXEC_REPLY, "bytes"));
            }
            QueuedCommand::Local(handler, request) => {
                if let Err(error) = request.with(|words| handler(words, call)) {
                    call.out.error(&error);
                }
            }
            QueuedCommand::Invalid(error) => call.out.error(error),
        }
    }
}
