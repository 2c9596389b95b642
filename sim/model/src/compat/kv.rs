//! The module `sim::kv`: the traits that a key/value service of release 220e376 implements.

pub use super::items::kv::*;

use crate::plan::Knobs;
use futures::future::BoxFuture;
use history::{Call, Reply};
use labrpc::{Env, Time};

#[deprecated(note = "implement `sim::system::kv::KvSystem`")]
pub trait KvSystem: Send + Sync {
    fn clerk(&self, env: Env, setup: ClerkSetup) -> Box<dyn KvClerk>;

    fn explains(&self) -> bool {
        false
    }

    fn explain(&self, _group: u32, _command: &[u8]) -> Option<Entry> {
        None
    }

    fn explain_read(&self, _group: u32, _query: &[u8]) -> Option<Call> {
        None
    }

    fn shard_of(&self, _knobs: &Knobs, _key: &[u8]) -> Option<u32> {
        None
    }
}

#[deprecated(note = "implement `sim::system::kv::KvClerk`")]
pub trait KvClerk: Send {
    fn call<'a>(&'a mut self, call: &'a Call, deadline: Time) -> BoxFuture<'a, Result<Told, Lost>>;
}

#[deprecated(note = "use `sim::system::kv::LoggedOperation`")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    pub by: [u64; 2],
    pub call: Call,
}

#[deprecated(note = "use `sim::system::kv::ClerkReply`")]
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub struct Told {
    pub reply: Reply,
    pub places: Vec<Place>,
}
