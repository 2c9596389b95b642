//! `RaftLogStorage` on the simulated disk. Its calls are the events of a server.

use crate::events::ServerParts;
use crate::settings::{EAGER_PURGE, SAVE_COMMITTED};
use crate::types::{self, Stored, Types, log_id, position};
use labrpc::{EntryPayload, Event, Index, NodeId, Role, lock};
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{Entry, LogId, LogState, RaftLogReader, Vote};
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
        let ServerParts { env, store, .. } = &*self.0;
        let (term, candidate) = (types::term(vote.leader_id), NodeId(vote.leader_id.node_id));
        if store.image().vote.0 != term {
            env.emit(&Event::Term { term, vote: Some(candidate) });
        }
        let role = match (candidate == env.id(), vote.committed) {
            (true, true) => Role::Leader,
            (true, false) => Role::Candidate,
            (false, _) => Role::Follower,
        };
        self.0.set_role(role, term);
        store.write(vec![LogRecord::Vote(term, Some(candidate), vote.committed.into())]);
        store.sync().await;
        Ok(())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u32>>> {
        let (term, candidate, committed) = self.0.store.image().vote;
        Ok(candidate.map(|_| Vote { leader_id: types::leader(term), committed: committed == 1 }))
    }

    async fn save_committed(&mut self, committed: Option<LogId<u32>>) -> Stored<()> {
        let (id, how) = (position(committed), SAVE_COMMITTED.get(&self.0.env));
        self.0.set_commit(id.0);
        if how > 0 {
            self.0.store.write(vec![LogRecord::Commit(id)]);
        }
        if how > 1 {
            self.0.store.sync().await;
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Stored<Option<LogId<u32>>> {
        Ok(self.0.store.image().commit.map(log_id))
    }

    async fn append<I>(&mut self, entries: I, flushed: LogFlushed<Types>) -> Stored<()>
    where
        I: IntoIterator<Item = Entry<Types>>,
    {
        let (notes, mut records) = (&mut *lock(&self.0.notes), Vec::new());
        for entry in entries.into_iter().map(types::stored_entry) {
            self.0.env.emit(&entry.appended());
            notes.members_are_due |= matches!(entry.payload, EntryPayload::Membership(_));
            if let EntryPayload::Command(command) = &entry.payload
                && let Some(at) = notes.proposals.iter().position(|it| it.0 == command)
            {
                _ = notes.proposals.remove(at).1.send(entry.id);
            }
            records.push(LogRecord::Entry(entry));
        }
        self.0.store.write(records);
        self.0.store.sync_then(|| flushed.log_io_completed(Ok(())));
        Ok(())
    }

    async fn truncate(&mut self, from: LogId<u32>) -> Stored<()> {
        lock(&self.0.notes).members_are_due = true;
        // Before a snapshot, the library may also drop entry 0, which all logs share.
        self.0.env.emit(&Event::Truncated { from: Index(from.index.max(1)) });
        self.0.store.write(vec![LogRecord::Truncate(Index(from.index))]);
        self.0.store.sync().await;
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
