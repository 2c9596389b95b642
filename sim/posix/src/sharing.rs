//! Several processes on one disk.
//!
//! A descriptor refers to its file by name, so each process tells the others which names it has
//! changed. If a file is removed while it is open, each process continues with its own copy.

use crate::errors::CallResult;
use crate::files::GuestFiles;
use bytes::Bytes;
use labrpc::sim::paths::is_directory;
use labrpc::{Env, NodeId, lock};
use std::sync::{Arc, Mutex, Weak};

type UnseenChanges = Mutex<Vec<NameChange>>;

/// Connects the processes of nodes that use one disk. A clone refers to the same processes.
///
/// Writes to that disk must have no latency, because a name could change while one is in flight.
/// Instead, a process waits as long as a sync would take before it opens or changes a file.
#[derive(Clone, Default)]
pub struct DiskSharing(Arc<Mutex<Vec<Weak<UnseenChanges>>>>);

#[derive(Clone)]
pub enum NameChange {
    Renamed { from: String, to: String },
    Removed { name: String, content: Bytes },
}

/// One of these processes.
pub struct DiskSharer {
    env: Env,
    all: DiskSharing,
    unseen: Arc<UnseenChanges>,
}

impl DiskSharing {
    pub fn join(&self, env: &Env) -> DiskSharer {
        let unseen = Arc::default();
        lock(&self.0).push(Arc::downgrade(&unseen));
        DiskSharer { env: env.clone(), all: self.clone(), unseen }
    }
}

impl DiskSharer {
    pub fn node(&self) -> NodeId {
        self.env.id()
    }
}

impl GuestFiles {
    /// Lets the other processes act before the next operation.
    pub async fn await_turn(&mut self) -> CallResult {
        if let Some(env) = self.sharer.as_ref().map(|it| it.env.clone()) {
            env.run_blocking(|| ()).await;
        }
        self.follow_others()
    }

    /// Updates the descriptors whose files another process has renamed or removed.
    pub fn follow_others(&mut self) -> CallResult {
        let Some(sharer) = &self.sharer else { return Ok(()) };
        let unseen = std::mem::take(&mut *lock(&sharer.unseen));
        for change in unseen {
            match change {
                NameChange::Renamed { from, to } => self.redirect_descriptors(&from, &to),
                NameChange::Removed { name, content } if self.is_open(&name) => {
                    let copy = self.create_orphan(&content)?;
                    self.redirect_descriptors(&name, &copy);
                }
                NameChange::Removed { .. } => {}
            }
        }
        Ok(())
    }

    /// What the others must learn if this file is removed or replaced.
    pub fn removal(&self, name: &str) -> Option<NameChange> {
        self.sharer.as_ref().filter(|_| !is_directory(name))?;
        let file = self.instant.open(name).ok()?;
        let mut content = vec![0; file.size().ok()? as usize];
        file.read_cached(0, &mut content).ok()?;
        Some(NameChange::Removed { name: name.into(), content: content.into() })
    }

    pub fn tell_others(&self, change: Option<NameChange>) {
        let Some((sharer, change)) = self.sharer.as_ref().zip(change) else { return };
        let all = lock(&sharer.all.0);
        let running = all.iter().filter_map(Weak::upgrade);
        for other in running.filter(|it| !Arc::ptr_eq(it, &sharer.unseen)) {
            lock(&other).push(change.clone());
        }
    }
}
