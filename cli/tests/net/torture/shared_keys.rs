//! The keys that clients of all interfaces share, and the operations on them.
//!
//! Each shard has four such keys with the same hash tag: two counters, which transactions increment
//! together, a text, and a lease, which is never deleted and always has the same time to live.

use super::extended;
use super::plan::SHARDS;
use bytes::Bytes;
use kvapi::{OpKind, Precondition, Ttl, Txn, TxnOp};
use labrpc::Rng;
use shardlab::shardmaster::shard_of;
use sim::history::{Call, Expect};
use std::time::Duration;

/// The time to live of a lease: longer than a tick, so that a lease survives the first tick.
pub const LEASE_TTL: Duration = Duration::from_millis(400);

/// How a client reaches the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ClientInterface {
    Native,
    Http,
    Grpc,
    Redis,
    Memcached,
}

impl ClientInterface {
    /// Whether the interface has only operations on one key, which cannot compare values.
    pub fn is_like_http(self) -> bool {
        matches!(self, ClientInterface::Http | ClientInterface::Grpc)
    }
}

pub fn is_lease(key: &Bytes) -> bool {
    key.starts_with(b"lease")
}

const KINDS: [&str; 4] = ["count", "twin", "text", "lease"];

fn keys_of_shard(kinds: [&str; 4], round: u32, shard: u32) -> [Bytes; 4] {
    let mut tags = (0..).map(|nth| format!("{{{round}-{nth}}}"));
    let tag = tags.find(|tag| shard_of(tag.as_bytes(), SHARDS).0 == shard);
    let tag = tag.expect("the hash reaches every shard");
    kinds.map(|kind| format!("{kind}{tag}").into())
}

/// The keys of a round.
pub fn keys(round: u32) -> impl Iterator<Item = Bytes> {
    let of_kinds = move |kinds| (0..SHARDS).flat_map(move |it| keys_of_shard(kinds, round, it));
    [KINDS, extended::KINDS].into_iter().flat_map(of_kinds)
}

/// Draws an operation that the interface supports. `word` is a unique value.
pub fn draw(rng: &mut Rng, interface: ClientInterface, round: u32, word: Bytes) -> Call {
    let shard = rng.below(SHARDS.into()) as u32;
    if interface == ClientInterface::Redis && rng.chance(300_000) {
        let ops = extended::draw(rng, keys_of_shard(extended::KINDS, round, shard), word);
        return Call::Txn(Txn { guards: Vec::new(), ops });
    }
    let keys = keys_of_shard(KINDS, round, shard);
    let (any, chance) = (rng.pick(&keys).clone(), rng.below(100));
    let [count, twin, text, lease] = keys;
    let set = |flags, ttl| OpKind::Set { value: word.clone(), flags, ttl };
    let if_absent = |key, kind| TxnOp::new(key, kind).only_if(Precondition::Absent);
    let if_present = |key, kind| TxnOp::new(key, kind).only_if(Precondition::Present);
    let incr = |key| TxnOp::new(key, OpKind::Incr(1));
    let with_ttl = set(0, Ttl::Millis(LEASE_TTL.as_millis() as u64));
    let ops = match (interface, chance) {
        _ if interface.is_like_http() => {
            return match chance {
                0..50 => Call::Get { key: any },
                50..65 => Call::Put { key: text, value: word },
                65..75 => Call::Cas { key: text, expect: Expect::Value(None), value: word },
                _ => Call::Append { key: text, value: word },
            };
        }
        (_, 0..30) => vec![TxnOp::get(any)],
        (_, 30..35) => vec![TxnOp::new(text, OpKind::Delete)],
        (ClientInterface::Memcached, _) => vec![match chance {
            0..45 => TxnOp::new(text, set(chance as u32, Ttl::Never)),
            45..55 => if_absent(text, set(chance as u32, Ttl::Never)),
            55..65 => if_present(text, OpKind::Append(word)),
            _ => if_present(count, OpKind::IncrUnsigned(1)),
        }],
        (_, 35..40) => vec![TxnOp::new(text, OpKind::set(word))],
        (_, 40..45) => vec![if_absent(text, OpKind::set(word))],
        (_, 45..55) => vec![TxnOp::new(text, OpKind::Append(word))],
        (_, 55..67) => vec![incr(count)],
        (_, 67..79) => vec![incr(count), incr(twin)],
        (_, 79..85) => vec![TxnOp::get(count), TxnOp::get(twin)],
        // Rare, because a lease that is renewed all the time never expires.
        (_, 85) => vec![TxnOp::new(lease, with_ttl)],
        _ => vec![if_absent(lease, with_ttl)],
    };
    Call::Txn(Txn { guards: Vec::new(), ops })
}
