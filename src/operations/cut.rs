//! Saves the shards of several groups as they were at one instant.
//!
//! Each group gets a *fence*, which holds back its writes. Once all fences are set, no key changes,
//! so any checkpoints that begin now show the same instant. A checkpoint keeps its state while
//! later entries are applied. So the fences are lifted at once, and writes continue during the
//! download. A checkpoint that has begun too late lacks the fence, and the backup tries again.

use super::access::ClusterProcedures;
use super::backup::{BackupSink, SaveError, SavedKey};
use super::inventory::{CopyVersion, SavedCopy};
use crate::bugs::bug;
use crate::engine::stream::{Decoder, Item};
use crate::engine::{Checkpoint, Malformed, TableId};
use crate::rsm::download::Download;
use crate::rsm::message::ExportedChunk;
use crate::rsm::{Replica, RetryPolicy, ServiceClerk, SessionId};
use crate::shardkv::transaction::in_doubt::committed_among;
use crate::shardkv::{
    self, GroupAnswer, GroupCommand, GroupQuery, GroupReply, LogPosition, PartReply, Shard,
    ShardKv, TxnCommand, TxnId, TxnStep, Verdict,
};
use crate::shardmaster::{GroupId, ShardId, shard_of};
use bytes::Bytes;
use futures::future::{Either, join_all, select};
use futures::stream::{FuturesUnordered, StreamExt};
use labrpc::{Index, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;

/// A leader lifts the fence of a backup that has disappeared this long after it was due to end.
const FENCE_GRACE: Duration = Duration::from_secs(1);
/// The number of keys that go to the backup at once.
const BATCH_KEYS: usize = 1 << 10;

/// A group whose shards are saved.
pub(super) struct SourceGroup {
    pub group: GroupId,
    servers: Vec<NodeId>,
    clerk: ServiceClerk<ShardKv>,
    /// The shards that it served when it was last asked.
    pub shards: Vec<ShardId>,
    /// Covers every write that was acknowledged before that.
    index: Index,
    pub is_upgraded: bool,
    /// The entry that has set the fence of each shard.
    fences: BTreeMap<ShardId, LogPosition>,
}

impl SourceGroup {
    /// `None` if the group does not answer.
    pub(crate) async fn ask(
        client: ClusterProcedures<'_>,
        group: GroupId,
        servers: Vec<NodeId>,
    ) -> Option<SourceGroup> {
        let policy = client.retry_policy();
        let mut clerk = ServiceClerk::new(client.env(), servers.clone(), shardkv::KINDS, policy);
        let is_upgraded =
            clerk.query(GroupQuery::IS_UPGRADED).await.ok()?.1 == GroupAnswer::Upgraded;
        let (index, GroupAnswer::Status(status)) = clerk.query(GroupQuery::Status).await.ok()?
        else {
            return None;
        };
        let shards = status.owned;
        let fences = BTreeMap::new();
        Some(SourceGroup { group, servers, clerk, shards, index, is_upgraded, fences })
    }

    async fn send(&mut self, id: TxnId, step: TxnStep) -> Vec<(ShardId, PartReply)> {
        let command = TxnCommand { id, shards: self.shards.clone(), step, stamp: None };
        match self.clerk.apply_idempotent(GroupCommand::Txn(command)).await {
            Ok((_, GroupReply::Parts(replies))) => replies,
            _ => Vec::new(),
        }
    }

    /// Returns whether all shards have a fence.
    async fn set_fence(&mut self, id: TxnId, patience: Duration) -> bool {
        for (shard, reply) in self.send(id, TxnStep::Fence { patience }).await {
            if let PartReply::Fenced(position) = reply {
                self.fences.insert(shard, position);
            }
        }
        self.fences.len() == self.shards.len()
    }

    /// Learns an index that the group has reached after all fences were set.
    async fn renew_index(&mut self) -> bool {
        self.clerk.query(GroupQuery::Status).await.map(|(index, _)| self.index = index).is_ok()
    }

    fn download(&self, client: ClusterProcedures<'_>, patience: Duration) -> Download {
        let tuning = client.env().tuning();
        let index = if bug!(in tuning, BackupFromAnyCheckpoint) { Index(0) } else { self.index };
        let download = Download::new(client.env(), self.servers.clone(), index, patience);
        download.preferring(self.clerk.presumed_leader())
    }
}

/// The saved shards. The keys of open transactions are not in the backup yet.
#[derive(Default)]
pub(super) struct Cut {
    pub copies: BTreeMap<ShardId, SavedCopy>,
    groups: Vec<GroupState>,
}

impl Cut {
    /// Finishes the open transactions, and saves their keys. `others` are copies of further shards,
    /// of which it saves all keys.
    pub(crate) fn finish<S: BackupSink>(
        self,
        sink: &mut S,
        others: Vec<Shard>,
    ) -> Result<(), S::Error> {
        let saved = self.groups.iter().flat_map(|group| group.saved());
        let committed = committed_among(&Vec::from_iter(saved.map(|(_, it)| it).chain(&others)));
        let in_doubt = self
            .groups
            .into_iter()
            .flat_map(|group| group.in_doubt.into_values().map(move |shard| (shard, group.now)));
        for (mut shard, now) in in_doubt.chain(others.into_iter().map(|shard| (shard, None))) {
            if !bug!(in shard.receipts.tuning, BackupDropsPrepared) {
                shard.finish_open(&committed);
            }
            let saved = |key: Bytes| {
                shard.kv.stored_key(&key).map(|it| SavedKey::new(key, it, &shard, now))
            };
            let mut keys = shard.kv.iter().filter_map(|(key, ..)| saved(key)).peekable();
            while keys.peek().is_some() {
                sink.append(keys.by_ref().take(BATCH_KEYS).collect())?;
            }
        }
        Ok(())
    }
}

/// One try to save some groups.
pub(super) struct CutAttempt<'a> {
    pub client: ClusterProcedures<'a>,
    pub shard_count: u32,
    /// Limits each wait for a group.
    pub patience: Duration,
    /// How long the fences wait for the checkpoints to begin.
    pub hold: Duration,
}

impl CutAttempt<'_> {
    /// `None` if the groups were not caught at one instant. The sink may then have some keys.
    pub(crate) async fn save<S: BackupSink>(
        &self,
        sink: &mut S,
        mut sources: Vec<SourceGroup>,
    ) -> Result<Option<Cut>, SaveError<S::Error>> {
        let Some(first_chunks) = self.begin(&mut sources).await else { return Ok(None) };
        let mut readers = Vec::new();
        let mut arrivals = FuturesUnordered::new();
        let next = async |nth: usize, mut download: Download, chunk: Option<_>| match chunk {
            Some(first) => (nth, first, download),
            None => (nth, download.next_chunk().await.ok(), download),
        };
        for (nth, (source, (download, chunk))) in sources.into_iter().zip(first_chunks).enumerate()
        {
            chunk.as_ref().ok_or(SaveError::Unavailable(source.group))?;
            let now = self.client.wall_time(source.servers.clone()).await.map(|time| time.latest);
            readers.push(GroupReader { source, now, decoder: Decoder::default(), state: None });
            arrivals.push(next(nth, download, Some(chunk)));
        }
        let mut cut = Cut::default();
        let mut started = BTreeSet::new();
        while let Some((nth, chunk, download)) = arrivals.next().await {
            let reader = &mut readers[nth];
            let group = reader.source.group;
            let chunk = chunk.ok_or(SaveError::Unavailable(group))?;
            // A download that starts again has another checkpoint.
            if chunk.offset == 0 && !started.insert(nth) {
                return Ok(None);
            }
            let keys = reader.read(self, &chunk).map_err(|_| SaveError::Unreadable(group))?;
            if reader.state.as_ref().is_some_and(|state| !state.is_complete) {
                return Ok(None);
            }
            sink.append(keys).map_err(SaveError::Sink)?;
            if !chunk.done {
                arrivals.push(next(nth, download, None));
            } else if let Some(state) = reader.state.take() {
                let version = |shard| Some(CopyVersion::of(shard, chunk.snapshot.last));
                let copy = |(id, shard)| (id, SavedCopy { version: version(shard), doubt: None });
                cut.copies.extend(state.saved().map(copy));
                cut.groups.push(state);
            }
        }
        Ok(Some(cut))
    }

    /// Lets all groups begin a checkpoint behind their fences, and gets the first chunk of each.
    async fn begin(
        &self,
        sources: &mut [SourceGroup],
    ) -> Option<Vec<(Download, Option<ExportedChunk>)>> {
        let env = self.client.env();
        // No session has the id 0, so a fence needs no controller.
        let id = TxnId { session: SessionId(0), seq: self.client.0.random() };
        let needs_fences = sources.len() > 1 && !bug!(in env.tuning(), BackupWithoutFence);
        let is_fenced = |source: &&mut SourceGroup| needs_fences && source.is_upgraded;
        let lease = self.hold + FENCE_GRACE;
        for source in &mut *sources {
            source
                .clerk
                .set_retry_policy(RetryPolicy { deadline: lease, ..self.client.retry_policy() });
        }
        let fencing = sources.iter_mut().filter(is_fenced).map(|it| it.set_fence(id, lease));
        let mut is_set = !join_all(fencing).await.contains(&false);
        if is_set {
            let renewing = sources.iter_mut().filter(is_fenced).map(SourceGroup::renew_index);
            is_set = !join_all(renewing).await.contains(&false);
        }
        let downloads = sources.iter().filter(|_| is_set).map(|source| {
            let mut download = source.download(self.client, self.patience);
            async move {
                let chunk = download.next_chunk().await.ok();
                (download, chunk)
            }
        });
        let mut first_chunks = pin!(join_all(Vec::from_iter(downloads)));
        let early = match select(&mut first_chunks, pin!(env.sleep(self.hold))).await {
            Either::Left((chunks, _)) => Some(chunks),
            Either::Right(_) => None,
        };
        let lift = TxnStep::Finish(Verdict::Abort);
        let lifting =
            join_all(sources.iter_mut().filter(is_fenced).map(|it| it.send(id, lift.clone())));
        let waiting = async { if let Some(chunks) = early { chunks } else { first_chunks.await } };
        let (chunks, _) = futures::join!(waiting, lifting);
        is_set.then_some(chunks)
    }
}

/// Decodes the checkpoint of one group.
struct GroupReader {
    source: SourceGroup,
    now: Option<u64>,
    decoder: Decoder,
    /// `None` until the head is complete.
    state: Option<GroupState>,
}

impl GroupReader {
    fn read(
        &mut self,
        cut: &CutAttempt<'_>,
        chunk: &ExportedChunk,
    ) -> Result<Vec<SavedKey>, Malformed> {
        let mut keys = Vec::new();
        self.decoder.push(&chunk.data, |item| {
            match item {
                Item::Head(head) => {
                    self.state = Some(GroupState::new(cut, &self.source, head, self.now)?)
                }
                Item::Row(table, key, row) => {
                    keys.extend(self.state.as_mut().ok_or(Malformed)?.decode(table, key, row)?);
                }
            }
            Ok(())
        })?;
        if chunk.done {
            self.decoder.check_end()?;
        }
        Ok(keys)
    }
}

/// The head of a group's checkpoint. It tells which tables belong to which shards.
struct GroupState {
    replica: Replica<ShardKv>,
    /// The shards that are saved, in order.
    shards: Vec<ShardId>,
    /// Whether the group still serves them all, behind the fences that were set.
    is_complete: bool,
    /// The shards with open transactions. Each has only the keys that these may change.
    in_doubt: BTreeMap<ShardId, Shard>,
    /// The latest time that it can have been, for a TTL without a stamp.
    now: Option<u64>,
}

impl GroupState {
    fn new(
        cut: &CutAttempt<'_>,
        source: &SourceGroup,
        head: &[u8],
        now: Option<u64>,
    ) -> Result<GroupState, Malformed> {
        let settings = cut.client.0.group_settings(source.group, cut.shard_count);
        let checkpoint = Checkpoint { head: Bytes::copy_from_slice(head), ..Checkpoint::default() };
        let replica = Replica::<ShardKv>::open(Default::default(), settings, &checkpoint)?;
        let replica = replica.tuned(&cut.client.env().tuning());
        let is_intact = |id: &ShardId| {
            let is_fenced =
                |it: &Shard| source.fences.get(id).is_none_or(|at| it.is_fenced_since(*at));
            replica.machine().shard(*id).is_some_and(is_fenced)
        };
        let is_complete = source.shards.iter().all(is_intact);
        let shards = source.shards.clone();
        let mut state = GroupState { replica, shards, is_complete, in_doubt: BTreeMap::new(), now };
        let open = state.saved().filter(|(_, shard)| shard.has_open_transactions());
        state.in_doubt = open.map(|(id, shard)| (id, shard.clone())).collect();
        state.in_doubt.values_mut().for_each(|shard| shard.kv.forget_rows());
        Ok(state)
    }

    fn saved(&self) -> impl Iterator<Item = (ShardId, &Shard)> {
        self.replica.machine().owned().filter(|(id, _)| self.shards.binary_search(id).is_ok())
    }

    /// `None` for a key in doubt, and for a row that is no key of a saved shard: it belongs to an
    /// index, for example, or to a copy that is moving.
    fn decode(
        &mut self,
        table: TableId,
        key: &[u8],
        row: &[u8],
    ) -> Result<Option<SavedKey>, Malformed> {
        let group = self.replica.machine();
        let id = shard_of(key, group.current().shards.len() as u32);
        let Some(shard) = group.shard(id).filter(|_| self.shards.binary_search(&id).is_ok()) else {
            return Ok(None);
        };
        let Some(stored) = shard.kv.decode_row(table, row)? else { return Ok(None) };
        if let Some(in_doubt) = self.in_doubt.get_mut(&id).filter(|it| it.is_in_doubt(key)) {
            return in_doubt.kv.insert_row(key, row).map(|()| None);
        }
        Ok(Some(SavedKey::new(Bytes::copy_from_slice(key), stored, shard, self.now)))
    }
}
