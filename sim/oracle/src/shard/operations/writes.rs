//! What the clients have written, as they saw it. It judges only keys that get nothing but puts and
//! deletes.

use bytes::Bytes;
use history::{Call, ClearedStore, cleared_store, escaped};
use labrpc::Time;
use std::collections::{BTreeMap, BTreeSet};

/// A put, or without a value a delete.
pub(super) struct ClientWrite {
    pub value: Option<Bytes>,
    pub invoked: Time,
    /// [`Time::NEVER`] without an acknowledgement.
    pub acked: Time,
}

#[derive(Default)]
pub(super) struct ClientWrites {
    by_key: BTreeMap<Bytes, Vec<ClientWrite>>,
    /// The keys of other kinds of writes.
    unjudged: BTreeSet<Bytes>,
    /// The shards that a client has cleared.
    cleared: Vec<ClearedStore>,
    /// The write that each process waits for.
    open: BTreeMap<u32, (Bytes, usize)>,
}

impl ClientWrites {
    pub(super) fn invoked(&mut self, now: Time, process: u32, call: &Call) {
        self.open.remove(&process);
        let (key, value) = match call {
            Call::Put { key, value } => (key, Some(value.clone())),
            Call::Delete { key } => (key, None),
            Call::Get { .. } | Call::Scan { .. } => return,
            Call::Append { key, .. } | Call::Cas { key, .. } => {
                return self.unjudged.extend([key.clone()]);
            }
            Call::Txn(txn) => {
                self.cleared.extend(cleared_store(txn));
                return self.unjudged.extend(txn.ops.iter().map(|op| op.key.clone()));
            }
        };
        let writes = self.by_key.entry(key.clone()).or_default();
        self.open.insert(process, (key.clone(), writes.len()));
        writes.push(ClientWrite { value, invoked: now, acked: Time::NEVER });
    }

    pub(super) fn acknowledged(&mut self, now: Time, process: u32) {
        if let Some((key, nth)) = self.open.remove(&process) {
            self.by_key.entry(key).or_default()[nth].acked = now;
        }
    }

    pub(super) fn of(&self, key: &Bytes) -> Option<&[ClientWrite]> {
        let is_cleared = self.cleared.iter().any(|shard| shard.contains(key));
        let is_judged = !is_cleared && !self.unjudged.contains(key);
        self.by_key.get(key).filter(|_| is_judged).map(Vec::as_slice)
    }

    pub(super) fn with_prefix<'a>(
        &'a self,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a Bytes, &'a [ClientWrite])> {
        let keys = self.by_key.keys().filter(|key| key.starts_with(prefix.as_bytes()));
        keys.filter_map(|key| Some((key, self.of(key)?)))
    }
}

/// Whether a read that began at this time may find this value.
pub(super) fn may_find(writes: &[ClientWrite], began: Time, found: Option<&Bytes>) -> bool {
    let is_replaced =
        |acked: Time| writes.iter().any(|later| acked < later.invoked && later.acked < began);
    let is_unwritten = found.is_none() && writes.iter().all(|write| write.acked >= began);
    is_unwritten || writes.iter().any(|it| it.value.as_ref() == found && !is_replaced(it.acked))
}

pub(super) fn quoted(bytes: &[u8]) -> String {
    format!("`{}`", escaped(&bytes[..bytes.len().min(40)]))
}
