//! Saves the keys of a cluster in which a group or the controller has lost its majority for good.
//!
//! A survivor may lack acknowledged entries: writes, but also sessions, configurations, and shards
//! that other groups have already deleted. If it led its group again, it would issue their numbers
//! a second time, and old members that return could form a second majority. So a recovery changes
//! nothing. It writes a backup, and the cluster continues as a new one, with another id and
//! incarnation.

use super::access::{ADMIN_TIMEOUT, ClusterError, ClusterProcedures};
use super::backup::{BackupSink, SaveError, SavedKey, ShardCollector};
use super::holdings::Holdings;
use super::node::{LogPage, query_server};
use super::role::NodeRole;
use super::status::{GroupView, ServerReport};
use crate::bugs::bug;
use crate::engine::{Engine, Label, MemoryEngine};
use crate::kvraft::{Kv, KvAnswer, KvQuery};
use crate::raft::{Entry, EntryId, Payload};
use crate::rsm::download::Download;
use crate::rsm::{Replica, Request, StateMachine, UnknownOperation};
use crate::shardkv::machine::ShardKvMachine;
use crate::shardkv::{self, GroupAnswer, GroupQuery, ShardKv};
use crate::shardmaster::{GroupId, ShardConfig, ShardId};
use bytes::Bytes;
use futures::future::join_all;
use kvapi::{ChangePage, TxnOp, TxnReply};
use labrpc::{Index, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// The time for a server to say that it runs.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of keys that go to the backup at once.
const BATCH_KEYS: usize = 1 << 10;

/// What a recovery has saved.
pub struct RecoveryReport {
    pub shards: u32,
    pub lost: Vec<LostMajority>,
    /// The shards that come from a survivor or from an old copy. They may lack writes.
    pub doubtful: BTreeSet<ShardId>,
    /// The shards of which no reachable server has a copy.
    pub missing: BTreeSet<ShardId>,
}

/// A group or the controller without a majority.
pub struct LostMajority {
    pub role: NodeRole,
    /// How many servers reply, as text that follows the role.
    outage: String,
    /// Whether any shard is missing after the working groups have delivered theirs.
    is_needed: bool,
    /// The server of a group with the most up-to-date log, its name, and its last entry.
    pub survivor: Option<(NodeId, String, Index)>,
}

impl fmt::Display for LostMajority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.role, self.outage)?;
        match (&self.survivor, self.role) {
            (_, NodeRole::Controller) => f.write_str("; it has no keys, so none are lost with it"),
            _ if !self.is_needed => f.write_str("; the other groups have all shards"),
            (None, _) => f.write_str("; no survivor sends its log"),
            (Some((_, name, last)), _) => write!(
                f,
                "; its most up-to-date survivor is {name}, and writes after its entry {} are lost",
                last.0
            ),
        }
    }
}

impl ClusterProcedures<'_> {
    /// `cluster recover`. Returns `None` and saves nothing if no majority is lost.
    pub async fn recover<S: BackupSink>(
        self,
        sink: &mut S,
    ) -> Result<Option<RecoveryReport>, SaveError<S::Error>> {
        let patience = self.retry_policy().deadline;
        let all = self.statuses(SURVEY_TIMEOUT.min(patience)).await;
        let roles = BTreeSet::from_iter(all.iter().map(|server| server.role));
        let views = Vec::from_iter(roles.into_iter().map(|role| GroupView::among(&all, role)));
        let lost =
            BTreeSet::from_iter(views.iter().filter(|it| it.lacks_majority()).map(|it| it.role));
        if lost.is_empty() {
            return Ok(None);
        }
        let config = match lost.contains(&NodeRole::Controller) {
            true => {
                ShardConfig::first(self.shard_count(&all).await.ok_or(ClusterError::ReadTimeout)?)
            }
            false => self.configuration().await?,
        };
        let shards = config.shards.len() as u32;
        let collector = ShardCollector { client: self, patience, may_be_partial: true };
        let (mut missing, _) = collector.save_shards(sink, config, &lost).await?;
        let mut copies = BTreeMap::<ShardId, Kv>::new();
        let mut majorities = Vec::new();
        for view in views {
            let is_lost = lost.contains(&view.role);
            let mut survivor = None;
            // A working group may keep the only copy of a shard for one that is lost.
            if let Some(group) = view.role.group().filter(|_| !missing.is_empty())
                && (is_lost || self.may_have_copies(group, &missing).await)
                && let Some((server, page)) = self.most_up_to_date(&view, group).await?
            {
                survivor = Some((server.id, server.name.clone(), page.last.index));
                let state = self.state_at_end_of_log((group, shards), server.id, page).await;
                let state = state.ok_or(SaveError::Unavailable(group))?;
                let replica = state.map_err(|_| SaveError::Unreadable(group))?;
                keep_newest(&mut copies, replica.machine(), &missing);
            }
            let outage = view.outage().filter(|_| is_lost);
            majorities.extend(outage.map(|outage| LostMajority {
                role: view.role,
                outage,
                is_needed: !missing.is_empty(),
                survivor,
            }));
        }
        for kv in copies.values() {
            let mut keys = kv.iter().filter_map(|(key, ..)| saved_key(kv, key)).peekable();
            while keys.peek().is_some() {
                sink.append(keys.by_ref().take(BATCH_KEYS).collect()).map_err(SaveError::Sink)?;
            }
        }
        missing.retain(|shard| !copies.contains_key(shard));
        let doubtful = copies.into_keys().collect();
        Ok(Some(RecoveryReport { shards, lost: majorities, doubtful, missing }))
    }

    /// Any server of a group tells the number of shards when it refuses one.
    async fn shard_count(self, all: &[ServerReport]) -> Option<u32> {
        for server in all.iter().filter(|it| it.role != NodeRole::Controller && it.state.is_some())
        {
            let query =
                GroupQuery::Scan { shard: ShardId(u32::MAX), prefix: Bytes::new(), limit: 0 };
            let env = self.env();
            let request = Request::LocalRead(query);
            let answer = query_server::<ShardKvMachine>(
                &env,
                server.id,
                shardkv::KINDS.query,
                request,
                ADMIN_TIMEOUT,
            );
            if let Some(GroupAnswer::WrongGroup { shards, .. }) = answer.await {
                return Some(shards);
            }
        }
        None
    }

    async fn may_have_copies(self, group: GroupId, shards: &BTreeSet<ShardId>) -> bool {
        let view = self.view(NodeRole::Group(group)).await;
        Holdings::of(&view.servers).may_keep(group, shards)
    }

    /// The server that would win an election (§5.4.1).
    ///
    /// A server that runs may have the newest data, so its silence is an error.
    async fn most_up_to_date<E>(
        self,
        view: &GroupView,
        group: GroupId,
    ) -> Result<Option<(&ServerReport, LogPage)>, SaveError<E>> {
        let running = view.servers.iter().filter(|server| server.state.is_some());
        let pages = running.map(|it| async move { Some((it, self.read_log(it.id, None).await?)) });
        let pages: Option<Vec<_>> = join_all(pages).await.into_iter().collect();
        let pages = pages.ok_or(SaveError::Unavailable(group))?.into_iter();
        Ok(pages.max_by_key(|(_, page)| (page.last.term, page.last.index)))
    }

    async fn read_log(self, server: NodeId, prev: Option<EntryId>) -> Option<LogPage> {
        const ATTEMPTS: u32 = 4;
        let timeout = (self.retry_policy().deadline / ATTEMPTS).max(ADMIN_TIMEOUT);
        for _ in 0..ATTEMPTS {
            if let Some(page) = self.0.request_log(server, prev, timeout).await {
                return Some(page);
            }
        }
        None
    }

    /// Applies the whole log of a server to a copy of its snapshot, in memory. The server cannot do
    /// that itself: without a leader, it does not learn which entries are committed.
    /// Returns `None` if the server does not send its data.
    async fn state_at_end_of_log(
        self,
        (group, shards): (GroupId, u32),
        server: NodeId,
        ends: LogPage,
    ) -> Option<Result<Replica<ShardKvMachine>, UnknownOperation>> {
        let settings = self.0.group_settings(group, shards);
        let (mut replica, mut prev) = if ends.snapshot == EntryId::ZERO {
            (Replica::new(Default::default(), settings), EntryId::ZERO)
        } else {
            let (last, stream) = self.download(server, ends.snapshot.index).await?;
            let label = Label { index: last.index, term: last.term, received: None };
            let checkpoint = MemoryEngine::load(label, &stream).ok()?.checkpoint().ok()?;
            (Replica::open(Default::default(), settings, &checkpoint).ok()?, last)
        };
        while prev.index < ends.last.index
            && !bug!(self.env().tuning(), procedures::RECOVERY_IGNORES_LOG)
        {
            let entries = self.read_log(server, Some(prev)).await?.entries;
            prev = entries.last()?.id;
            for Entry { id, payload } in entries {
                if let Payload::Command(command) = payload {
                    if let Err(unknown) = replica.try_apply(id.index, &command) {
                        return Some(Err(unknown));
                    }
                    replica.take_events();
                }
            }
        }
        Some(Ok(replica))
    }

    async fn download(self, server: NodeId, covers: Index) -> Option<(EntryId, Vec<u8>)> {
        let mut download =
            Download::new(self.env(), vec![server], covers, self.retry_policy().deadline);
        let mut stream = Vec::new();
        loop {
            let chunk = download.next_chunk().await.ok()?;
            stream.truncate(chunk.offset as usize);
            stream.extend_from_slice(&chunk.data);
            if chunk.done {
                return Some((chunk.snapshot.last, stream));
            }
        }
    }
}

/// The revision of a shard moves with it, and so orders its copies.
fn keep_newest(copies: &mut BTreeMap<ShardId, Kv>, group: &ShardKv, wanted: &BTreeSet<ShardId>) {
    let revision =
        |kv: &Kv| match kv.query(&KvQuery::Changes { prefix: Bytes::new(), after: u64::MAX }) {
            KvAnswer::Changes(ChangePage::Changes { latest, .. }) => latest,
            _ => 0,
        };
    for (shard, copy) in group.copies().filter(|(shard, _)| wanted.contains(shard)) {
        if copies.get(&shard).is_none_or(|known| revision(known) < revision(&copy.kv)) {
            copies.insert(shard, copy.kv.clone());
        }
    }
}

/// `None` if the key has expired.
fn saved_key(kv: &Kv, key: Bytes) -> Option<SavedKey> {
    let answer = kv.query(&KvQuery::Batch(vec![TxnOp::get(key.clone()).into()]));
    let KvAnswer::Batch(mut replies) = answer else { return None };
    let TxnReply::Committed(mut results) = replies.pop()? else { return None };
    let (value, info) = results.pop().and_then(|result| result.value.zip(result.before))?;
    Some(SavedKey { key, value, flags: info.flags, ttl_millis: info.ttl_millis })
}
