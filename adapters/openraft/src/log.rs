//! `RaftLogStorage` on the simulated disk. Its calls are the events of a server.

use crate::settings::EAGER_PURGE;
use crate::types::{self, Stored, Types, log_id, position};
use labrpc::{Index, lock};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, LogId, LogState, RaftLogReader, Vote};
use openraft_shared::ServerParts;
use sim_library::LogRecord;
use std::ops::RangeBounds;
use std::sync::Arc;

#[derive(Clone)]
pub struct DiskLog(pub Arc<ServerParts>);

impl RaftLogReader<Types> for DiskLog {
    async fn try_get_log_entries<R: RangeBounds<u64>>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry<Types>>> {
        Ok(self.0.store.image().entries(range).map(types::library_entry).collect())
    }
}

impl RaftLogStorage<Types> for DiskLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Stored<LogState<Types>> {
        let image = self.0.store.image();
        Ok(LogState {
            last_purged_log_id: image.purged.map(log_id),
            last_log_id: image.last().map(log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote<u32>) -> Stored<()> {
        self.0.save_vote(types::term(vote.leader_id), vote.committed).await;
        Ok(())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u32>>> {
        let (term, candidate, committed) = self.0.store.image().vote;
        Ok(candidate.map(|_| Vote { leader_id: types::leader(term), committed: committed == 1 }))
    }

    async fn save_committed(&mut self, committed: Option<LogId<u32>>) -> Stored<()> {
        self.0.save_committed(position(committed)).await;
        Ok(())
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u32>>> {
        Ok(self.0.store.image().commit.map(log_id))
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = Entry<Types>>,
    {
        self.0.append(entries.into_iter().map(types::stored_entry));
        self.0.store.sync_then(|| flushed.log_io_completed(Ok(())));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u32>) -> Stored<()> {
        self.0.truncate(Index(from.index)).await;
        Ok(())
    }

    async fn purge(&mut self, last: LogId<u32>) -> Stored<()> {
        let (ServerParts { env, store, notes, .. }, last) = (&*self.0, position(last));
        // The library purges while the state machine still installs the snapshot. A crash between
        // the two would lose the entries.
        if !self.0.has_snapshot_of(last.0) && EAGER_PURGE.get(env) == 0 {
            lock(notes).purge = Some(last);
        } else {
            store.write(vec![LogRecord::Purge(last)]);
            store.sync().await;
        }
        Ok(())
    }
}
