//! The replicated state: keys, sessions, and a digest of all commands.

use super::wire::{ClerkRequest, ServerAnswer};
use bytes::Bytes;
use history::{Call, Expect, Key, Reply, Value};
use labrpc::Index;
use serde::{Deserialize, Serialize};
use sim_model::system::ServiceSnapshot;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct KvMachine {
    // `snapshot_for_checks` reads the first two fields.
    pub applied: Index,
    pub digest: u64,
    keys: BTreeMap<Key, (Value, u64)>,
    /// The number and the result of the latest write of each clerk.
    sessions: BTreeMap<u64, (u64, ServerAnswer)>,
}

/// The snapshot without its checksum. `None` if a library has mixed up or lost chunks.
fn verified(snapshot: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = snapshot.split_last_chunk()?;
    (xxh3_64(content).to_le_bytes() == *checksum).then_some(content)
}

/// Converts a snapshot to a [`ServiceSnapshot`], or to nothing if it is damaged.
pub(crate) fn snapshot_for_checks(snapshot: Bytes) -> Bytes {
    let head = verified(&snapshot).and_then(|content| labgob::decode_prefix(content).ok());
    head.map_or_else(Bytes::new, |(index, digest)| {
        crate::encode(&ServiceSnapshot { index, digest, ballast: snapshot })
    })
}

impl KvMachine {
    pub fn snapshot(&self, ballast: u32) -> Bytes {
        let mut bytes = Vec::from(crate::encode(self));
        bytes.resize(bytes.len() + ballast as usize, b'.');
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        bytes.into()
    }

    pub fn restore(snapshot: &[u8]) -> Option<KvMachine> {
        labgob::decode_prefix(verified(snapshot)?).ok()
    }

    /// Executes a write unless it is a repetition. `None`: the clerk has moved on.
    pub fn write(&mut self, request: &ClerkRequest) -> Option<ServerAnswer> {
        match self.sessions.get(&request.session) {
            Some((number, answer)) if *number >= request.number => {
                (*number == request.number).then(|| answer.clone())
            }
            _ => {
                let answer = ServerAnswer(self.execute(&request.call));
                self.sessions.insert(request.session, (request.number, answer.clone()));
                Some(answer)
            }
        }
    }

    pub fn execute(&mut self, call: &Call) -> Reply {
        let (value, version) = self.keys.get(call.key()).cloned().unzip();
        let version = version.unwrap_or(0);
        let new = match call {
            Call::Get { .. } => return Reply::Value { value, version },
            Call::Delete { key } => {
                return Reply::Deleted { existed: self.keys.remove(key).is_some() };
            }
            Call::Scan { prefix, limit, after } => {
                let is_asked = |key: &Key| key.starts_with(prefix) && Some(key) > after.as_ref();
                let found = self.keys.iter().filter(|(key, _)| is_asked(key));
                let mut found = found.map(|(key, it)| (key.clone(), it.0.clone(), it.1));
                let items = found.by_ref().take(*limit as usize).collect();
                return Reply::Entries { items, more: found.next().is_some(), index: 0 };
            }
            Call::Put { value, .. } => value.clone(),
            Call::Append { value: end, .. } => {
                [value.unwrap_or_default(), end.clone()].concat().into()
            }
            Call::Cas { expect, value: new, .. } => match expect {
                Expect::Value(expected) if *expected == value => new.clone(),
                Expect::Version(expected) if *expected == version => new.clone(),
                Expect::Present if value.is_some() => new.clone(),
                _ => return Reply::CasFailed { value, version },
            },
            Call::Txn(_) => unreachable!("a clerk sends no transactions"),
        };
        self.keys.insert(call.key().clone(), (new, version + 1));
        Reply::Written { version: version + 1 }
    }
}

#[test]
fn a_snapshot_with_a_hole_in_its_padding_is_refused() {
    let whole = KvMachine { digest: 7, ..KvMachine::default() }.snapshot(100);
    assert_eq!(KvMachine::restore(&whole).map(|machine| machine.digest), Some(7));
    let mut holed = whole.to_vec();
    holed[50] = 0;
    assert!(KvMachine::restore(&holed).is_none() && snapshot_for_checks(holed.into()).is_empty());
}
