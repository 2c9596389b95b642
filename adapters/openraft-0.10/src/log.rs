//! `RaftLogStorage` on the simulated disk. Its calls are the events of a server.

use crate::types::{self, TenTypes, log_id, position};
use labrpc::Index;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::type_config::alias::{EntryOf, LogIdOf, VoteOf};
use openraft::{LogIdOptionExt, LogState, RaftLogReader, Vote};
use openraft_shared::ServerParts;
use sim_library::LogRecord;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct StoreLog(pub(crate) Arc<ServerParts>);

impl RaftLogReader<TenTypes> for StoreLog {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<EntryOf<TenTypes>>> {
        Ok(self.0.store.image().entries(range).map(types::library_entry).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<TenTypes>>> {
        let (term, candidate, committed) = self.0.store.image().vote;
        Ok(candidate.map(|_| Vote { leader_id: types::leader(term), committed: committed == 1 }))
    }
}

impl RaftLogStorage<TenTypes> for StoreLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TenTypes>> {
        let image = self.0.store.image();
        Ok(LogState {
            last_purged_log_id: image.purged.map(log_id),
            last_log_id: image.last().map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<TenTypes>) -> io::Result<()> {
        self.0.save_vote(types::term(vote.leader_id), vote.committed).await;
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogIdOf<TenTypes>>) -> io::Result<()> {
        self.0.save_committed(position(committed)).await;
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogIdOf<TenTypes>>> {
        Ok(self.0.store.image().commit.map(log_id))
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<TenTypes>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<TenTypes>>,
    {
        self.0.append(entries.into_iter().map(types::stored_entry));
        self.0.store.sync_then(|| flushed.io_completed(Ok(())));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<TenTypes>>) -> io::Result<()> {
        self.0.truncate(Index(last.next_index())).await;
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<TenTypes>) -> io::Result<()> {
        self.0.store.write(vec![LogRecord::Purge(position(last))]);
        self.0.store.sync().await;
        Ok(())
    }
}
