//! `RaftStateMachine` for a service in memory, with durable snapshots.

use crate::types::{self, Stored, Types, position};
use labrpc::Rng;
use openraft::storage::RaftStateMachine;
use openraft::{
    EmptyNode, Entry, EntryPayload, LogId, RaftSnapshotBuilder, Snapshot, SnapshotMeta,
    StoredMembership,
};
use openraft_shared::settings::{APPLY_DELAY, BUILD_DELAY};
use openraft_shared::{PendingSnapshot, ServerParts};
use sim::system::OwnSetting;
use sim_library::{StoredSnapshot, encode};
use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;

pub struct ServiceMachine {
    parts: Arc<ServerParts>,
    rng: Rng,
    /// The last applied entry and membership.
    meta: SnapshotMeta<u32, EmptyNode>,
}

fn library_snapshot(stored: &StoredSnapshot) -> Snapshot<Types> {
    let meta = labgob::decode(&stored.meta).expect("this file wrote the bytes");
    Snapshot { meta, snapshot: Box::new(Cursor::new(stored.state.to_vec())) }
}

impl ServiceMachine {
    /// Continues from the stored snapshot.
    pub fn new(parts: Arc<ServerParts>) -> ServiceMachine {
        let mut meta = SnapshotMeta::default();
        if let Some(stored) = &parts.store.image().snapshot {
            parts.service.restore(stored.last.0, &stored.state);
            meta = library_snapshot(stored).meta;
        }
        ServiceMachine { rng: parts.env.rng("machine"), parts, meta }
    }

    fn delay(&mut self, longest: OwnSetting) -> labrpc::Sleep {
        let longest = Duration::from_millis(longest.get(&self.parts.env));
        self.parts.env.sleep(self.rng.duration_between(Duration::ZERO, longest))
    }
}

impl RaftStateMachine<Types> for ServiceMachine {
    type SnapshotBuilder = PendingSnapshot;

    async fn applied_state(
        &mut self,
    ) -> Stored<(Option<LogId<u32>>, StoredMembership<u32, EmptyNode>)> {
        Ok((self.meta.last_log_id, self.meta.last_membership.clone()))
    }

    async fn apply<I: IntoIterator<Item = Entry<Types>>>(&mut self, entries: I) -> Stored<Vec<()>> {
        self.delay(APPLY_DELAY).await;
        let apply = |entry: Entry<Types>| {
            self.meta.last_log_id = Some(entry.log_id);
            if let EntryPayload::Membership(it) = &entry.payload {
                self.meta.last_membership = StoredMembership::new(Some(entry.log_id), it.clone());
            }
            let entry = types::stored_entry(entry);
            self.parts.service.apply(entry.id, &entry.payload);
        };
        Ok(entries.into_iter().map(apply).collect())
    }

    async fn get_snapshot_builder(&mut self) -> PendingSnapshot {
        let ServerParts { env, service, .. } = &*self.parts;
        self.meta.snapshot_id = format!("{}-{}-{}", env.id(), env.boot().0, env.next_id_in_boot());
        let (last, meta) = (position(self.meta.last_log_id), encode(&self.meta));
        let snapshot = StoredSnapshot { last, meta, state: service.snapshot() };
        PendingSnapshot { parts: self.parts.clone(), snapshot, built: self.delay(BUILD_DELAY) }
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Ok(Box::default())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<u32, EmptyNode>,
        data: Box<Cursor<Vec<u8>>>,
    ) -> Stored<()> {
        self.delay(APPLY_DELAY).await;
        self.meta = meta.clone();
        let (last, state) = (position(meta.last_log_id), data.into_inner().into());
        self.parts.install(StoredSnapshot { last, meta: encode(meta), state }).await;
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<Types>>> {
        Ok(self.parts.store.image().snapshot.as_ref().map(library_snapshot))
    }
}

impl RaftSnapshotBuilder<Types> for PendingSnapshot {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<Types>> {
        Ok(library_snapshot(self.store().await))
    }
}
