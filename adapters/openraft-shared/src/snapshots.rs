//! Stores the snapshots that a server builds or receives, with their events.

use crate::parts::ServerParts;
use labrpc::{Event, lock};
use sim_library::{LogRecord, StoredSnapshot};
use std::sync::Arc;

impl ServerParts {
    pub async fn install(&self, snapshot: StoredSnapshot) {
        let ServerParts { env, store, service, notes, .. } = self;
        let last @ (index, term) = snapshot.last;
        let kept_suffix = store.image().entries(index.0..).next().is_some_and(|it| it.id >= last);
        env.emit(&Event::Installed { index, term, kept_suffix });
        service.restore(index, &snapshot.state);
        let purge = lock(notes).purge.take().map(LogRecord::Purge);
        lock(notes).members_are_due = true;
        store.write([LogRecord::Snapshot(snapshot)].into_iter().chain(purge).collect());
        store.sync().await;
    }
}

/// A state of the service that is not stored yet.
pub struct PendingSnapshot {
    pub parts: Arc<ServerParts>,
    pub snapshot: StoredSnapshot,
    pub built: labrpc::Sleep,
}

impl PendingSnapshot {
    pub async fn store(&mut self) -> &StoredSnapshot {
        (&mut self.built).await;
        let (ServerParts { env, store, .. }, (index, term)) = (&*self.parts, self.snapshot.last);
        // A later snapshot may have arrived from the leader meanwhile.
        if !self.parts.has_snapshot_of(index) {
            env.emit(&Event::Compacted { index, term });
            store.write(vec![LogRecord::Snapshot(self.snapshot.clone())]);
        }
        store.sync().await;
        &self.snapshot
    }
}
