//! How the store executes transactions. [`kvapi::Txn`] specifies them.
//!
//! A transaction is part of one log entry, so no other command can come between its operations.

use super::change_log::KindRef;
use super::limits::check_batch;
use crate::kvraft::machine::Kv;
use crate::rsm::bugs::bug;
use bytes::Bytes;
use kvapi::{
    KeyGuard, KeyInfo, MAX_BATCH_BYTES, MAX_VALUE, OpKind, OpResult, OpStatus, Precondition, Ttl,
    Txn, TxnOp, TxnReply,
};

/// The stores that have the keys of a transaction: one, or the shards of a group.
pub(crate) trait Stores {
    fn store_of(&mut self, key: &[u8]) -> &mut Kv;

    /// Executes [`OpKind::CopyPrevious`]. `None` if the source is absent.
    fn copy(&mut self, from: &Bytes, to: &Bytes) -> Option<()>;

    fn execute_txn(&mut self, txn: &Txn) -> TxnReply {
        if let Some(failed) = txn.guards.iter().find(|it| !self.store_of(&it.key).holds(it)) {
            let store = self.store_of(&failed.key);
            bug!(store, ExecHalfApplied => store.execute_first_op(txn));
            return TxnReply::Aborted;
        }
        // The first operation that depends on no failed requirement.
        let mut resume = 0;
        run_ops(txn, |nth, op| {
            let store = self.store_of(&op.key);
            let mut result = store.examine(op);
            if nth < resume {
                result.status = OpStatus::ConditionFailed;
            } else if op.kind == OpKind::CopyPrevious {
                let copied = txn.ops[..nth].last().and_then(|it| self.copy(&it.key, &op.key));
                result.status = done_if(copied.is_some());
            } else if result.status == OpStatus::Done {
                result.status = store.execute(op, txn);
                if let OpKind::Require { next, .. } = op.kind
                    && result.status != OpStatus::Done
                {
                    resume = (nth + 1).saturating_add(next as usize);
                }
            }
            result
        })
    }
}

impl Stores for Kv {
    fn store_of(&mut self, _: &[u8]) -> &mut Kv {
        self
    }

    fn copy(&mut self, from: &Bytes, to: &Bytes) -> Option<()> {
        self.copy_key(from, to)
    }
}

/// Like [`Stores::execute_txn`], but every operation counts as a read.
pub(crate) fn read_txn<'a>(txn: &Txn, store_of: impl Fn(&[u8]) -> &'a Kv) -> TxnReply {
    if txn.guards.iter().all(|guard| store_of(&guard.key).holds(guard)) {
        run_ops(txn, |_, op| store_of(&op.key).examine(op))
    } else {
        TxnReply::Aborted
    }
}

impl Kv {
    /// Executes transactions in order, until their replies are large enough.
    pub(crate) fn execute_batch(&mut self, batch: &[Txn]) -> Vec<TxnReply> {
        if batch.len() > 1 {
            self.preload(batch.iter().filter_map(|txn| Some(&txn.ops.first()?.key)));
        }
        bug!(in self.tuning, BatchReadsOldState => return self.run_reads_first(batch));
        run_batch(batch, |txn| self.execute_txn(txn))
    }

    /// Like [`Kv::execute_batch`], but every operation counts as a read. Runs no transaction of a
    /// batch that exceeds a limit, because the reply might not fit into a message.
    pub(crate) fn read_batch(&self, batch: &[Txn]) -> Vec<TxnReply> {
        if check_batch(batch).is_err() {
            return Vec::new();
        }
        run_batch(batch, |txn| read_txn(txn, |_| self))
    }

    /// Loads the rows of these keys into the processor's cache.
    pub(crate) fn preload<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) {
        self.map.preload(keys, |it| it.value());
    }

    pub(crate) fn holds(&self, guard: &KeyGuard) -> bool {
        self.slot(&guard.key).map_or(0, |slot| slot.revision) == guard.revision
    }

    /// Reads the key of an operation and tests its condition.
    fn examine(&self, op: &TxnOp) -> OpResult {
        let slot = self.slot(&op.key);
        let slot = slot.as_deref();
        let holds = match op.condition {
            Precondition::Always => true,
            Precondition::Absent => slot.is_none(),
            Precondition::Present => slot.is_some(),
            Precondition::Version(version) => slot.map_or(0, |slot| slot.version) == version,
            Precondition::ValueRevision(revision) => {
                slot.is_some_and(|slot| slot.value_revision == revision)
            }
        };
        OpResult {
            status: done_if(holds),
            before: slot.map(|slot| KeyInfo {
                len: slot.value().len() as u64,
                flags: slot.flags,
                version: slot.version,
                revision: slot.revision,
                value_revision: slot.value_revision,
                ttl_millis: slot.deadline.map(|deadline| self.remaining_millis(deadline)),
            }),
            value: slot.filter(|_| op.returns_value).map(|slot| slot.value().to_vec().into()),
        }
    }

    /// Executes an operation whose condition holds.
    pub(crate) fn execute(&mut self, op: &TxnOp, txn: &Txn) -> OpStatus {
        let key = &op.key;
        match op.kind {
            OpKind::Read => {}
            OpKind::Delete
            | OpKind::Set { ttl: Ttl::Millis(0), .. }
            | OpKind::Touch(Ttl::Millis(0)) => _ = self.remove(key, KindRef::Delete),
            OpKind::Set { ref value, flags, ttl } => _ = self.set(key, value, flags, ttl),
            OpKind::Append(ref more) | OpKind::Prepend(ref more)
                if self.size_after_adding(key, more) > MAX_VALUE =>
            {
                return OpStatus::ValueTooLarge;
            }
            OpKind::Append(ref more) => _ = self.append(key, more),
            OpKind::Prepend(ref more) => self.prepend(key, more),
            OpKind::Touch(ttl) => self.touch(key, ttl),
            OpKind::Incr(by) => {
                let add = |number: i64| number.checked_add(by).map(i128::from);
                return self.count(key, parse_signed, add);
            }
            OpKind::IncrUnsigned(by) => {
                return self.count(key, parse_unsigned, |n| Some(n.wrapping_add(by).into()));
            }
            OpKind::DecrUnsigned(by) => {
                return self.count(key, parse_unsigned, |n| Some(n.saturating_sub(by).into()));
            }
            OpKind::Require { ref test, .. } => return done_if(self.meets(key, test)),
            OpKind::SetRange { offset, ref bytes } => return self.set_range(key, offset, bytes),
            OpKind::AddDecimal(ref amount) => return self.add_decimal(key, amount),
            OpKind::Clear { listed, .. } if txn.as_clear().is_some() => self.clear(listed),
            // A copy needs the store of its source.
            OpKind::Clear { .. } | OpKind::CopyPrevious => return OpStatus::ConditionFailed,
        }
        OpStatus::Done
    }

    /// Replaces a counter with the result of `step`, which returns `None` for an overflow.
    fn count<N>(
        &mut self,
        key: &Bytes,
        parse: fn(&str) -> Option<N>,
        step: impl FnOnce(N) -> Option<i128>,
    ) -> OpStatus {
        let slot = self.slot(key);
        let (value, flags) = slot.as_ref().map_or((&b"0"[..], 0), |it| (it.value(), it.flags));
        let Some(number) = str::from_utf8(value).ok().and_then(parse) else {
            return OpStatus::NotANumber;
        };
        let Some(number) = step(number) else { return OpStatus::Overflow };
        self.set(key, &number.to_string().into(), flags, Ttl::Keep);
        OpStatus::Counted(number)
    }
}

/// Runs transactions until their replies contain [`MAX_BATCH_BYTES`] of values. A reply must fit
/// into one message, and the session keeps a copy.
pub(crate) fn run_batch(batch: &[Txn], mut run: impl FnMut(&Txn) -> TxnReply) -> Vec<TxnReply> {
    let mut replies = Vec::with_capacity(batch.len());
    let mut size = 0;
    for txn in batch {
        if size >= MAX_BATCH_BYTES {
            break;
        }
        let reply = run(txn);
        if let TxnReply::Committed(results) = &reply {
            size += results.iter().map(value_size).sum::<usize>();
        }
        replies.push(reply);
    }
    replies
}

/// Runs the operations of a transaction, except those whose values no longer fit into the reply.
fn run_ops(txn: &Txn, mut run: impl FnMut(usize, &TxnOp) -> OpResult) -> TxnReply {
    let mut size = 0;
    let results = txn.ops.iter().enumerate().map(|(nth, op)| {
        if op.returns_value && size >= MAX_BATCH_BYTES {
            let read = run(nth, &TxnOp::new(op.key.clone(), OpKind::Read));
            // A key that does not exist adds no value to the reply.
            if read.before.is_some() {
                return OpResult { status: OpStatus::ReplyTooLarge, ..read };
            }
        }
        let result = run(nth, op);
        size += value_size(&result);
        result
    });
    TxnReply::Committed(results.collect())
}

/// Applies the limit of one reply to the results of reads that several stores have answered.
/// Returns the size of the remaining values.
pub(crate) fn limit_reply(results: &mut [OpResult]) -> usize {
    let mut size = 0;
    for result in results {
        if size >= MAX_BATCH_BYTES && result.value.take().is_some() {
            result.status = OpStatus::ReplyTooLarge;
        }
        size += value_size(result);
    }
    size
}

fn done_if(holds: bool) -> OpStatus {
    if holds { OpStatus::Done } else { OpStatus::ConditionFailed }
}

fn value_size(result: &OpResult) -> usize {
    result.value.as_ref().map_or(0, Bytes::len)
}

fn parse_signed(text: &str) -> Option<i64> {
    text.parse().ok().filter(|number: &i64| number.to_string() == text)
}

fn parse_unsigned(text: &str) -> Option<u64> {
    text.trim_ascii().parse().ok()
}
