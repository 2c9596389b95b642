//! Turns the transactions of a plan into those that a client sends.

use super::bytes;
use bytes::Bytes;
use kvapi::{KeyGuard, KeyInfo, OpKind, Precondition, Ttl, Txn, TxnOp, TxnReply};
use sim_model::plan::{PlannedCondition, PlannedOp, PlannedTtl, PlannedTxn, Verb};
use std::collections::BTreeMap;

/// The keys as the transactions of one client last saw them. An unknown key counts as absent.
///
/// A result describes the key *before* its operation. So a guard can hold only if the client has
/// read the key after its own last write.
#[derive(Default)]
pub(super) struct SeenKeys(BTreeMap<Bytes, (Option<KeyInfo>, Bytes)>);

impl SeenKeys {
    pub fn resolve(&self, planned: &PlannedTxn) -> Txn {
        let guard = |key: &String| {
            let key = bytes(key);
            KeyGuard { revision: self.seen(&key, |info| info.revision), key }
        };
        let ops = planned.ops.iter().map(|op| self.resolve_op(op)).collect();
        Txn { guards: planned.guards.iter().map(guard).collect(), ops }
    }

    pub fn resolve_op(&self, PlannedOp { key, verb, condition, get }: &PlannedOp) -> TxnOp {
        let key = bytes(key);
        let condition = match condition {
            None => Precondition::Always,
            Some(PlannedCondition::Absent) => Precondition::Absent,
            Some(PlannedCondition::Present) => Precondition::Present,
            Some(PlannedCondition::SameVersion) => {
                Precondition::Version(self.seen(&key, |info| info.version))
            }
            Some(PlannedCondition::SameValue) => {
                Precondition::ValueRevision(self.seen(&key, |info| info.value_revision))
            }
        };
        TxnOp { key, condition, kind: kind(verb), returns_value: *get }
    }

    fn seen(&self, key: &Bytes, number: fn(KeyInfo) -> u64) -> u64 {
        self.0.get(key).and_then(|(info, _)| *info).map_or(0, number)
    }

    /// The value that a transaction last read or tried to set; empty if there is none.
    #[cfg(feature = "protocols")]
    pub fn value(&self, key: &Bytes) -> Bytes {
        self.0.get(key).map(|(_, value)| value.clone()).unwrap_or_default()
    }

    pub fn update(&mut self, txn: &Txn, reply: &TxnReply) {
        if let TxnReply::Committed(results) = reply {
            for (op, result) in txn.ops.iter().zip(results) {
                let (info, last) = self.0.entry(op.key.clone()).or_default();
                *info = result.before;
                if let (OpKind::Set { value, .. }, _) | (_, Some(value)) = (&op.kind, &result.value)
                {
                    *last = value.clone();
                }
            }
        }
    }
}

fn kind(verb: &Verb) -> OpKind {
    let ttl = |planned: &PlannedTtl| match planned {
        PlannedTtl::Never => Ttl::Never,
        PlannedTtl::AsBefore => Ttl::Keep,
        PlannedTtl::After(span) => Ttl::Millis(span.0.as_millis() as u64),
    };
    match verb {
        Verb::Read => OpKind::Read,
        Verb::Set { value, flags, expire } => {
            OpKind::Set { value: bytes(value), flags: *flags, ttl: ttl(expire) }
        }
        Verb::Append(value) => OpKind::Append(bytes(value)),
        Verb::Prepend(value) => OpKind::Prepend(bytes(value)),
        Verb::Delete => OpKind::Delete,
        Verb::Touch(expire) => OpKind::Touch(ttl(expire)),
        Verb::Incr(by) => OpKind::Incr(*by),
        Verb::IncrUnsigned(by) => OpKind::IncrUnsigned(*by),
        Verb::DecrUnsigned(by) => OpKind::DecrUnsigned(*by),
    }
}
