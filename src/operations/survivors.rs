//! Reads the state of a group from one of its servers, without the help of a leader.

use super::access::{ADMIN_TIMEOUT, ClusterProcedures};
use super::backup::SaveError;
use super::node::LogPage;
use super::status::{GroupView, ServerReport};
use crate::bugs::bug;
use crate::engine::{Engine, Label, MemoryEngine};
use crate::raft::{Entry, EntryId, Payload};
use crate::rsm::download::Download;
use crate::rsm::{Replica, UnknownOperation};
use crate::shardkv::machine::ShardKv;
use crate::shardmaster::GroupId;
use futures::future::join_all;
use labrpc::{Index, NodeId};

/// What is left of a group on one server.
pub struct Survivor {
    pub name: String,
    /// The last entry that the state includes. It may not be committed.
    pub last: EntryId,
    pub state: Replica<ShardKv>,
}

impl ClusterProcedures<'_> {
    /// The state of the group's most up-to-date running server; `None` if none is running.
    pub(super) async fn read_survivor<E>(
        self,
        view: &GroupView,
        (group, shards): (GroupId, u32),
    ) -> Result<Option<Survivor>, SaveError<E>> {
        let Some((server, page)) = self.most_up_to_date(view, group).await? else {
            return Ok(None);
        };
        let state = self.state_at_end_of_log((group, shards), server.id, page).await;
        let state = state.ok_or(SaveError::Unavailable(group))?;
        let (last, state) = state.map_err(|_| SaveError::Unreadable(group))?;
        Ok(Some(Survivor { name: server.name.clone(), last, state }))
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
        let pages = pages.ok_or(SaveError::Unavailable(group))?;
        bug!(in self.env().tuning(), AnySurvivorRecovered => return Ok(pages.into_iter().next()));
        Ok(pages.into_iter().max_by_key(|(_, page)| (page.last.term, page.last.index)))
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
    ) -> Option<Result<(EntryId, Replica<ShardKv>), UnknownOperation>> {
        let settings = self.0.group_settings(group, shards);
        let (mut replica, mut prev) = if ends.snapshot == EntryId::ZERO {
            (Replica::new(Default::default(), settings), EntryId::ZERO)
        } else {
            let (last, stream) = self.download(server, ends.snapshot.index).await?;
            let label = Label { index: last.index, term: last.term, received: None };
            let checkpoint = MemoryEngine::load(label, &stream).ok()?.checkpoint().ok()?;
            (Replica::open(Default::default(), settings, &checkpoint).ok()?, last)
        };
        while prev.index < ends.last.index && !bug!(in self.env().tuning(), RecoveryIgnoresLog) {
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
        Some(Ok((prev, replica)))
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
