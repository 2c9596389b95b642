//! Decides which write replaces which, with dotted version vector sets (Almeida et al., 2014).
//!
//! Each write gets a unique [`Dot`]. An [`Object`] has the writes that are current, and a version
//! vector of all writes that it has seen. So a write that the vector covers, but that is not
//! current, has been replaced. This file knows nothing about nodes or messages.

use super::bugs::bug;
use super::config::RingConfig;
use bytes::Bytes;
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// The author of dots: one node, for as long as it keeps one key in one boot.
///
/// A vector entry claims that all earlier dots of the actor were seen. After a restart or a
/// handoff, a node no longer knows its dots, so it begins a new epoch. The epoch is random because
/// a disk cannot prove that it is not an old copy.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Actor {
    /// The node that coordinated the writes.
    pub node: NodeId,
    /// Distinguishes the actors of this node.
    pub epoch: u64,
}

/// The identity of a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Dot {
    /// The author.
    pub actor: Actor,
    /// Counts the writes of the actor, from 1.
    pub counter: u64,
}

/// What a reader has seen of a key. A write with this context replaces exactly those writes. The
/// default has seen nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct CausalContext {
    /// The highest counter of each actor. Entries are never pruned: that would turn replaced
    /// writes into siblings (§4.4).
    pub(super) vector: BTreeMap<Actor, u64>,
    /// The highest timestamp, for last-writer-wins.
    pub(super) timestamp: u64,
}

/// About the size of an encoded dot, in bytes.
const DOT_SIZE: usize = 12;

impl CausalContext {
    /// About the size of the encoded context, in bytes.
    pub fn size(&self) -> u64 {
        (DOT_SIZE * self.vector.len()) as u64
    }

    /// The context as text that a client can keep. The text is good only for this key.
    pub fn to_token(&self, key: &[u8]) -> String {
        let mut bytes = labgob::encode(self).expect("a context has a limited size");
        let checksum = xxh3_64_with_seed(&bytes, xxh3_64(key)) as u32;
        bytes.extend(checksum.to_le_bytes());
        bytes.iter().map(|byte| format!("{byte:02x}")).collect()
    }

    /// The inverse of [`CausalContext::to_token`]. `None` if the token is damaged, or belongs to
    /// another key: such a context could replace writes that the client has never seen.
    pub fn from_token(token: &str, key: &[u8]) -> Option<CausalContext> {
        let byte = |at| u8::from_str_radix(token.get(at..at + 2)?, 16).ok();
        let bytes: Vec<u8> = (0..token.len()).step_by(2).map(byte).collect::<Option<_>>()?;
        let context: CausalContext = labgob::decode(bytes.split_last_chunk::<4>()?.0).ok()?;
        (context.to_token(key) == token).then_some(context)
    }

    /// Whether this context has seen all that the other one has.
    pub(super) fn includes(&self, other: &CausalContext) -> bool {
        other.vector.iter().all(|(&actor, &counter)| self.covers(Dot { actor, counter }))
    }

    fn covers(&self, dot: Dot) -> bool {
        self.vector.get(&dot.actor).is_some_and(|counter| *counter >= dot.counter)
    }

    fn add(&mut self, dot: Dot) {
        let counter = self.vector.entry(dot.actor).or_default();
        *counter = dot.counter.max(*counter);
    }

    fn join(&mut self, other: &CausalContext) {
        other.vector.iter().for_each(|(&actor, &counter)| self.add(Dot { actor, counter }));
        self.timestamp = self.timestamp.max(other.timestamp);
    }
}

/// A write that no other write has replaced.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Sibling {
    dot: Dot,
    /// Nanoseconds of a hybrid logical clock. Zero unless the last writer wins.
    timestamp: u64,
    /// `None`: the write is a delete.
    value: Option<Bytes>,
}

/// The state of one key. Merging is commutative, associative and idempotent, so replicas that have
/// seen the same writes are equal.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Object {
    /// Covers all siblings, and all writes that they have replaced.
    pub(super) context: CausalContext,
    /// Ordered by their dots.
    siblings: Vec<Sibling>,
}

impl Object {
    /// The current values. There are several after concurrent writes, and none after a delete.
    pub fn values(&self) -> Vec<Bytes> {
        self.siblings.iter().filter_map(|sibling| sibling.value.clone()).collect()
    }

    /// Whether the object only remembers that its key was deleted.
    pub fn is_tombstone(&self) -> bool {
        self.siblings.iter().all(|sibling| sibling.value.is_none())
    }

    /// About the size of the encoded object, in bytes.
    pub fn size(&self) -> u64 {
        let values = self.siblings.iter().flat_map(|sibling| &sibling.value).map(Bytes::len);
        (values.sum::<usize>() + DOT_SIZE * self.siblings.len()) as u64 + self.context.size()
    }

    /// The size of the values that stay as siblings of a write with this context, in bytes.
    pub(super) fn bytes_unseen_by(&self, context: &CausalContext) -> u64 {
        let unseen = self.siblings.iter().filter(|sibling| !context.covers(sibling.dot));
        unseen.flat_map(|sibling| &sibling.value).map(|value| value.len() as u64).sum()
    }

    /// A hash of the object and its key. It need not read the values, because dots identify them.
    pub fn digest(&self, key: &[u8]) -> u64 {
        let dots: Vec<Dot> = self.siblings.iter().map(|sibling| sibling.dot).collect();
        xxh3_64(&labgob::encode(&(key, &self.context, dots)).expect("an object has a limited size"))
    }

    /// Only a planted bug calls this function.
    pub(super) fn without_history(mut self) -> Object {
        self.context.vector.clear();
        self.siblings.iter().for_each(|sibling| self.context.add(sibling.dot));
        self
    }
}

/// The rules by which the writes of one key replace each other.
pub(super) struct Versioning<'a> {
    pub config: &'a RingConfig,
    pub key: &'a [u8],
}

impl Versioning<'_> {
    /// Adds a write to an object, and returns its dot. The write replaces what its client has seen.
    /// `object` must have seen all earlier dots of `actor`.
    pub fn update(
        &self,
        object: &mut Object,
        seen: &CausalContext,
        (actor, timestamp): (Actor, u64),
        value: Option<Bytes>,
    ) -> Dot {
        object.context.join(seen);
        let last = object.context.vector.get(&actor).copied().unwrap_or(0);
        let dot = Dot { actor, counter: last.saturating_add(1) };
        if !self.config.is_lww(self.key) {
            object.siblings.retain(|old| {
                !(seen.covers(old.dot) || (bug!(self, VectorWithoutDots) && old.dot.actor == actor))
            });
        }
        object.context.add(dot);
        object.context.timestamp = object.context.timestamp.max(timestamp);
        object.siblings.push(Sibling { dot, timestamp, value });
        self.normalize(object);
        dot
    }

    /// Adds what `other` has seen to `object`.
    pub fn merge(&self, object: &mut Object, other: &Object) {
        let mut new = other.siblings.clone();
        // A sibling stays unless one side has seen it and no longer has it.
        if !self.config.is_lww(self.key) {
            let is_current = |dot| other.siblings.iter().any(|sibling| sibling.dot == dot);
            object.siblings.retain(|own| is_current(own.dot) || !other.context.covers(own.dot));
            new.retain(|sibling| !object.context.covers(sibling.dot));
        }
        object.siblings.reserve_exact(new.len());
        object.siblings.extend(new);
        object.context.join(&other.context);
        self.normalize(object);
    }

    fn normalize(&self, object: &mut Object) {
        if self.config.is_lww(self.key) {
            let last = object.siblings.drain(..).max_by_key(|write| (write.timestamp, write.dot));
            object.siblings.extend(last);
        } else if !bug!(self, SiblingsUnordered) {
            object.siblings.sort_by_key(|sibling| sibling.dot);
        }
    }
}
