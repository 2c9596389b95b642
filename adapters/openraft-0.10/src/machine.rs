//! `RaftStateMachine` for a service in memory, with durable snapshots.

use crate::types::{self, TenTypes, position};
use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use labrpc::Rng;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, RaftSnapshotBuilder, Snapshot, SnapshotMeta, StoredMembership};
use openraft_shared::settings::{APPLY_DELAY, BUILD_DELAY};
use openraft_shared::{PendingSnapshot, ServerParts};
use sim::system::OwnSetting;
use sim_library::{StoredSnapshot, encode};
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct StreamedMachine {
    parts: Arc<ServerParts>,
    rng: Rng,
    /// The last applied entry and membership.
    meta: SnapshotMetaOf<TenTypes>,
}

fn library_snapshot(stored: &StoredSnapshot) -> SnapshotOf<TenTypes, Bytes> {
    let meta = labgob::decode(&stored.meta).expect("this file wrote the bytes");
    Snapshot { meta, snapshot: stored.state.clone() }
}

impl StreamedMachine {
    /// Continues from the stored snapshot.
    pub(crate) fn new(parts: Arc<ServerParts>) -> StreamedMachine {
        let mut meta = SnapshotMeta::default();
        if let Some(stored) = &parts.store.image().snapshot {
            parts.service.restore(stored.last.0, &stored.state);
            meta = library_snapshot(stored).meta;
        }
        StreamedMachine { rng: parts.env.rng("machine"), parts, meta }
    }

    fn delay(&mut self, longest: OwnSetting) -> labrpc::Sleep {
        let longest = Duration::from_millis(longest.get(&self.parts.env));
        self.parts.env.sleep(self.rng.duration_between(Duration::ZERO, longest))
    }
}

impl RaftStateMachine<TenTypes> for StreamedMachine {
    type SnapshotData = Bytes;
    type SnapshotBuilder = PendingSnapshot;

    async fn applied_state(
        &mut self,
    ) -> io::Result<(Option<LogIdOf<TenTypes>>, StoredMembershipOf<TenTypes>)> {
        Ok((self.meta.last_log_id, self.meta.last_membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TenTypes>>> + Unpin + Send,
    {
        self.delay(APPLY_DELAY).await;
        while let Some((entry, responder)) = entries.try_next().await? {
            self.meta.last_log_id = Some(entry.log_id);
            if let EntryPayload::Membership(it) = &entry.payload {
                self.meta.last_membership = StoredMembership::new(Some(entry.log_id), it.clone());
            }
            let entry = types::stored_entry(entry);
            self.parts.service.apply(entry.id, &entry.payload);
            if let Some(responder) = responder {
                responder.send(match entry.payload {
                    labrpc::EntryPayload::Command(command) => Some(command),
                    _ => None,
                });
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> PendingSnapshot {
        let (last, meta) = (position(self.meta.last_log_id), encode(&self.meta));
        let snapshot = StoredSnapshot { last, meta, state: self.parts.service.snapshot() };
        PendingSnapshot { parts: self.parts.clone(), snapshot, built: self.delay(BUILD_DELAY) }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TenTypes>,
        state: Bytes,
    ) -> io::Result<()> {
        self.delay(APPLY_DELAY).await;
        self.meta = meta.clone();
        let last = position(meta.last_log_id);
        self.parts.install(StoredSnapshot { last, meta: encode(meta), state }).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<TenTypes, Bytes>>> {
        Ok(self.parts.store.image().snapshot.as_ref().map(library_snapshot))
    }
}

impl RaftSnapshotBuilder<TenTypes> for PendingSnapshot {
    type SnapshotData = Bytes;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TenTypes, Bytes>> {
        Ok(library_snapshot(self.store().await))
    }
}
