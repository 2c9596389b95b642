//! Properties of the codec for the messages of Raft, of replicated services and of both stores.
//!
//! * An encoded message decodes to the same value, and is an error without its last byte.
//! * If arbitrary bytes decode to a value, the value encodes to at most as many bytes, which decode
//!   to the same value.
//! * The number of bytes limits the memory use of decoding, even if decoding fails: see [`bound`].

use super::draw::draw;
use super::gauge::peak_memory_of;
use super::tape::Tape;
use serde::Serialize;
use serde::de::DeserializeOwned;
use shardlab::raft::message::Message;
use shardlab::raft::storage::Record;
use shardlab::rsm::{LogCommand, Request, Response};
use shardlab::{kvraft, shardkv, shardmaster};
use std::fmt::Debug;

type Case = (&'static str, fn(&mut Tape<'_>));

/// The messages of Raft and of the services, the commands in their logs, and the records of Raft.
const CASES: [Case; 11] = [
    ("a message of Raft", check::<Message>),
    ("a record of Raft", check::<Record>),
    ("a request to kvraft", check::<Request<kvraft::KvCommand, kvraft::KvQuery>>),
    ("a response of kvraft", check::<Response<kvraft::KvReply, kvraft::KvAnswer>>),
    ("a command of kvraft", check::<LogCommand<kvraft::KvCommand>>),
    (
        "a request to shardmaster",
        check::<Request<shardmaster::MasterCommand, shardmaster::MasterQuery>>,
    ),
    (
        "a response of shardmaster",
        check::<Response<shardmaster::MasterReply, shardmaster::ShardConfig>>,
    ),
    ("a command of shardmaster", check::<LogCommand<shardmaster::MasterCommand>>),
    ("a request to shardkv", check::<Request<shardkv::GroupCommand, shardkv::GroupQuery>>),
    ("a response of shardkv", check::<Response<shardkv::GroupReply, shardkv::GroupAnswer>>),
    ("a command of shardkv", check::<LogCommand<shardkv::GroupCommand>>),
];

/// Checks the properties for one input.
pub fn holds(data: &[u8]) {
    let mut tape = Tape::new(data);
    let (_, case) = CASES[tape.below(CASES.len())];
    case(&mut tape);
}

/// The memory limit for decoding this number of bytes. A pair of empty strings takes two bytes and
/// becomes 64, in a vector that grows by doubling and exists twice while it is moved. In addition,
/// serde reserves up to a megabyte for a claimed length, once for each level of nested
/// collections.
pub fn bound(bytes: usize) -> usize {
    128 * bytes + (3 << 20)
}

fn check<T: DeserializeOwned + Serialize + PartialEq + Debug>(tape: &mut Tape<'_>) {
    if tape.below(4) == 0 {
        return settles::<T>(&tape.all());
    }
    let Some(value) = draw::<T>(tape) else { return };
    let mut bytes = labgob::encode(&value).expect("generated values are small");
    assert_eq!(labgob::decode::<T>(&bytes).expect("the value was just encoded"), value);
    let cut = labgob::decode::<T>(&bytes[..bytes.len() - 1]);
    assert!(cut.is_err(), "{value:?} decodes to {cut:?} without its last byte");
    let Some(other) = draw::<T>(tape) else { return };
    let other = labgob::encode(&other).expect("generated values are small");
    tape.damage(&mut bytes, &other);
    settles::<T>(&bytes);
}

/// Checks the properties of arbitrary bytes.
fn settles<T: DeserializeOwned + Serialize + PartialEq + Debug>(bytes: &[u8]) {
    let (decoded, cost) = peak_memory_of(|| labgob::decode::<T>(bytes));
    assert!(cost <= bound(bytes.len()), "{} bytes used {cost} bytes of memory", bytes.len());
    let Ok(value) = decoded else { return };
    let again = labgob::encode(&value).expect("a decoded value is within the limit");
    assert!(
        again.len() <= bytes.len(),
        "{value:?} grew from {} to {} bytes",
        bytes.len(),
        again.len()
    );
    assert_eq!(labgob::decode::<T>(&again).expect("the value was just encoded"), value);
}
