//! The writes of `RaftLogStorage`, with their events.

use crate::parts::{IDS, ServerParts};
use crate::settings::SAVE_COMMITTED;
use labrpc::{EntryPayload, Event, Index, NodeId, Role, Term, lock};
use sim_library::{LogId, LogRecord, StoredEntry};

impl ServerParts {
    pub async fn save_vote(&self, term: Term, has_leader: bool) {
        let ServerParts { env, store, .. } = self;
        let candidate = NodeId((term.0 % IDS) as u32);
        if store.image().vote.0 != term {
            env.emit(&Event::Term { term, vote: Some(candidate) });
        }
        let role = match (candidate == env.id(), has_leader) {
            (true, true) => Role::Leader,
            (true, false) => Role::Candidate,
            (false, _) => Role::Follower,
        };
        self.set_role(role, term);
        store.write(vec![LogRecord::Vote(term, Some(candidate), has_leader.into())]);
        store.sync().await;
    }

    pub async fn save_committed(&self, id: LogId) {
        let how = SAVE_COMMITTED.get(&self.env);
        self.set_commit(id.0);
        if how > 0 {
            self.store.write(vec![LogRecord::Commit(id)]);
        }
        if how > 1 {
            self.store.sync().await;
        }
    }

    /// The caller syncs.
    pub fn append(&self, entries: impl Iterator<Item = StoredEntry>) {
        let (notes, mut records) = (&mut *lock(&self.notes), Vec::new());
        let mut last = self.store.image().last().max(notes.purge).map(|id| id.0);
        for entry in entries {
            self.env.emit(&entry.appended());
            // The checks ignore the entries that a snapshot covers, but the library may send them.
            if let Some(last) = last.replace(entry.id.0)
                && entry.id.0 > last.next()
                && self.has_snapshot_of(last.next())
            {
                panic!(
                    "the library appends {} after the stale {last}, and leaves a hole",
                    entry.id.0
                );
            }
            notes.members_are_due |= matches!(entry.payload, EntryPayload::Membership(_));
            if let EntryPayload::Command(command) = &entry.payload
                && let Some(at) = notes.proposals.iter().position(|it| it.0 == command)
            {
                _ = notes.proposals.remove(at).1.send(entry.id);
            }
            records.push(LogRecord::Entry(entry));
        }
        self.store.write(records);
    }

    pub async fn truncate(&self, from: Index) {
        lock(&self.notes).members_are_due = true;
        // Before a snapshot, the library may also drop entry 0, which all logs share.
        self.env.emit(&Event::Truncated { from: from.max(Index(1)) });
        self.store.write(vec![LogRecord::Truncate(from)]);
        self.store.sync().await;
    }
}
