//! The interfaces that students implement, and all that their code may use.
//!
//! Each lab is a module with a few small traits. A [`Submission`] collects the implementations, and
//! the tester runs it. This crate knows nothing of scenarios and checks, and the same code runs on
//! real sockets and files.
//!
//! | lab | modules |
//! |---|---|
//! | 1 | [`mapreduce`] |
//! | 2 | [`kv`], [`lock`] |
//! | 3 | [`raft`] |
//! | 4 | [`rsm`], [`kv`] |
//! | 5 | [`shard`], [`txn`] |

#![warn(missing_docs)]

mod content;
mod env;
pub mod kv;
pub mod lock;
pub mod mapreduce;
pub mod raft;
pub mod rsm;
pub mod shard;
mod submission;
pub mod txn;

pub use bytes::Bytes;
pub use env::{CallGate, Env, Rpc, RunSettings};
pub use labrpc::{Index, Kind, NodeId, Rng, Term, Time};
pub use submission::{PlantedBug, Submission};

/// Lets you write the methods of a trait as `async fn`.
///
/// A method that waits is declared as returning a [`BoxFuture`](futures::future::BoxFuture), so
/// that the tester can call any implementation through a `dyn` pointer. With this attribute above
/// the `impl` block, you write only the type of the result:
///
/// ```
/// use shardlab_labs::kv::{KvClerk, PutError, Version};
///
/// /// Adds a prefix to each key.
/// struct Prefixed(Box<dyn KvClerk>);
///
/// #[shardlab_labs::async_methods]
/// impl KvClerk for Prefixed {
///     async fn get(&mut self, key: &str) -> Option<(String, Version)> {
///         self.0.get(&format!("app/{key}")).await
///     }
///
///     async fn put(&mut self, key: &str, value: &str, version: Version) -> Result<(), PutError> {
///         self.0.put(&format!("app/{key}"), value, version).await
///     }
/// }
/// ```
///
/// An `impl` block without a trait can always have `async fn`, so the attribute leaves it as it is.
pub use shardlab_macros::async_methods;

/// Channels and combinators. `select!` is missing, because its choice does not come from the seed.
pub mod futures {
    pub use futures::{
        FutureExt, SinkExt, Stream, StreamExt, channel, future, join, lock, select_biased, stream,
    };
}

/// Encodes a value, for example as a command or a snapshot.
///
/// # Panics
/// If the result exceeds the size limit of `labgob`.
pub fn encode<T: serde::Serialize + ?Sized>(value: &T) -> Bytes {
    labgob::encode(value).expect("the value is below the size limit").into()
}

/// Decodes the result of [`encode`].
///
/// # Panics
/// If the bytes are not an encoded `T`.
#[track_caller]
pub fn decode<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> T {
    match labgob::decode(bytes) {
        Ok(value) => value,
        Err(why) => panic!("cannot decode these bytes as `{}`: {why}", std::any::type_name::<T>()),
    }
}

/// Marks code that is not written yet. A run that reaches it ends as *not written yet*.
///
/// `unfinished!("3C", io)` does nothing while an earlier part is tested. Its second argument is an
/// [`Env`] or the [`Io`](raft::Io) of Raft.
#[macro_export]
macro_rules! unfinished {
    ($part:literal) => {
        $crate::not_written($part)
    };
    ($part:literal, $env:expr) => {
        if $env.is_tested($part) {
            $crate::not_written($part)
        }
    };
}

#[doc(hidden)]
#[track_caller]
pub fn not_written(part: &str) -> ! {
    panic!("not written yet: part {part}")
}
