//! The idle clerks of a client. Each clerk executes its operations sequentially.
//!
//! A clerk opens a session before its first write, and uses it for all its writes. A shard that has
//! too many sessions evicts some, even if their clerks still write. Therefore reads have
//! separate clerks. These open a session only to lock keys of several groups that keep changing.

use shardlab::rsm::RetryPolicy;
use shardlab::shardkv::Clerk;
use shardlab::shardmaster::{GroupId, ShardConfig, ShardId, shard_of};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex, MutexGuard};

/// Default number of idle clerks to keep for writes. Each has a session in every shard that it has
/// written to.
const DEFAULT_MAX_IDLE_WRITERS: usize = 16;
/// Number of idle clerks to keep for reads. Most cost only memory.
const MAX_IDLE_READERS: usize = 1_024;

/// The kind of operation that a clerk is for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Read,
    Write,
}

/// The clerks without an operation.
pub(super) struct Clerks {
    idle: Mutex<Idle>,
    /// The number of idle clerks to keep for writes.
    pub max_idle_writers: usize,
}

#[derive(Default)]
#[expect(clippy::vec_box, reason = "each operation would move a large clerk several times")]
struct Idle {
    readers: Vec<Box<Clerk>>,
    writers: Vec<Box<Clerk>>,
    /// The latest configuration that any of the clerks knew when it became idle.
    config: Option<Arc<ShardConfig>>,
}

impl Idle {
    fn learn_from(&mut self, clerk: &Clerk) {
        let known = self.config.as_ref().map(|config| config.num);
        if let Some(config) = clerk.config().filter(|config| Some(config.num) > known) {
            self.config = Some(Arc::new(config.clone()));
        }
    }
}

impl Default for Clerks {
    fn default() -> Clerks {
        Clerks { idle: Mutex::default(), max_idle_writers: DEFAULT_MAX_IDLE_WRITERS }
    }
}

impl Clerks {
    fn lock(&self) -> MutexGuard<'_, Idle> {
        self.idle.lock().expect("no thread panics while it holds the lock")
    }

    /// Takes an idle clerk or creates one.
    pub fn take(&self, purpose: Purpose, create: impl FnOnce() -> Clerk) -> BusyClerk<'_> {
        let idle = match purpose {
            Purpose::Read => self.lock().readers.pop(),
            Purpose::Write => self.lock().writers.pop(),
        };
        BusyClerk {
            clerk: Some(idle.unwrap_or_else(|| Box::new(create()))),
            purpose,
            clerks: self,
            usual_policy: None,
        }
    }

    /// Notes the configuration of a clerk that never becomes idle.
    pub fn learn_from(&self, clerk: &Clerk) {
        self.lock().learn_from(clerk);
    }

    /// The latest configuration that any clerk has seen.
    pub fn config(&self) -> Option<Arc<ShardConfig>> {
        self.lock().config.clone()
    }

    /// The shard of a key and its owner in the latest known configuration.
    pub fn locate(&self, key: &[u8]) -> Option<(ShardId, GroupId)> {
        let idle = self.lock();
        let config = idle.config.as_ref()?;
        let shard = shard_of(key, config.shards.len() as u32);
        Some((shard, config.owner(shard)?))
    }
}

/// A clerk for one operation.
///
/// The clerk becomes idle again even if the caller cancels the operation. Otherwise each cancelled
/// write would cost a session. The next command has a higher serial number, so a shard does not
/// confuse it with the cancelled one.
pub(super) struct BusyClerk<'a> {
    /// `None` only after the operation.
    clerk: Option<Box<Clerk>>,
    purpose: Purpose,
    clerks: &'a Clerks,
    /// The policy to restore, if the operation has its own.
    pub usual_policy: Option<RetryPolicy>,
}

impl Deref for BusyClerk<'_> {
    type Target = Clerk;

    fn deref(&self) -> &Clerk {
        self.clerk.as_ref().expect("only `drop` removes the clerk")
    }
}

impl DerefMut for BusyClerk<'_> {
    fn deref_mut(&mut self) -> &mut Clerk {
        self.clerk.as_mut().expect("only `drop` removes the clerk")
    }
}

impl Drop for BusyClerk<'_> {
    fn drop(&mut self) {
        let Some(mut clerk) = self.clerk.take() else { return };
        if let Some(policy) = self.usual_policy {
            clerk.set_retry_policy(policy);
        }
        let mut idle = self.clerks.lock();
        idle.learn_from(&clerk);
        let (idle, max) = match self.purpose {
            Purpose::Read => (&mut idle.readers, MAX_IDLE_READERS),
            Purpose::Write => (&mut idle.writers, self.clerks.max_idle_writers),
        };
        if idle.len() < max {
            idle.push(clerk);
        }
    }
}

#[cfg(test)]
#[path = "clerks_tests.rs"]
mod tests;
