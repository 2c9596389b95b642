//! Lab 2: a lock whose state is one key of a key/value service.

use shardlab_labs::Env;
use shardlab_labs::futures::future::BoxFuture;
use shardlab_labs::kv::{KvClerk, Version};
use shardlab_labs::lock::Lock;
use std::time::Duration;

/// How long a client waits before it looks at a held lock again.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The value of a lock that no client holds. It is empty, so that a missing key reads as free.
const FREE: &str = "";

/// One client's handle of a lock.
pub struct KvLock {
    env: Env,
    clerk: Box<dyn KvClerk>,
    name: String,
    /// The value of the key while this handle holds the lock.
    id: String,
    /// The version of the key while this handle holds the lock.
    held_version: Version,
}

impl Lock for KvLock {
    fn new(env: Env, clerk: Box<dyn KvClerk>, name: String) -> KvLock {
        KvLock { id: env.random().to_string(), held_version: 0, env, clerk, name }
    }

    fn acquire(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            loop {
                let (holder, version) = self.clerk.get(&self.name).await.unwrap_or_default();
                if holder == self.id {
                    // An earlier put ended with `Maybe`, and had won.
                    self.held_version = version;
                    return;
                }
                if holder != FREE {
                    self.env.sleep(POLL_INTERVAL).await;
                } else if self.clerk.put(&self.name, &self.id, version).await.is_ok() {
                    self.held_version = version + 1;
                    return;
                }
            }
        })
    }

    fn release(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            // Only the holder replaces this version, so even `Maybe` means that the lock is free.
            let _ = self.clerk.put(&self.name, FREE, self.held_version).await;
        })
    }
}
