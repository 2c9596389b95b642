//! What the parts of a server share, and the events that no call of the storage shows.
//!
//! The metrics of openraft skip states, and can be ahead of its storage or behind it. So they count
//! only while they name the stored vote and the last stored entry.

use bytes::Bytes;
use futures::channel::oneshot;
use labrpc::{Env, Event, Index, Members, NodeId, Role, Term, lock};
use sim::prelude::PeerSetup;
use sim_library::{KvService, LogId, LogStore};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The last two digits of a reported term are the id of its candidate.
pub const IDS: u64 = 100;

pub struct ServerParts {
    pub env: Env,
    pub setup: PeerSetup,
    pub store: LogStore,
    pub service: Arc<KvService>,
    pub notes: Mutex<ServerNotes>,
}

#[derive(Default)]
pub struct ServerNotes {
    pub role: Option<(Role, Term)>,
    pub commit: Index,
    /// The log has changed in a way that can change the membership.
    pub members_are_due: bool,
    matched: BTreeMap<u32, Index>,
    /// Commands whose proposers wait for their place in the log.
    pub proposals: Vec<(Bytes, oneshot::Sender<LogId>)>,
    /// Requests of other servers that the library has not answered.
    pub open_requests: usize,
    /// A purge that waits for its snapshot.
    pub purge: Option<LogId>,
}

/// What the metrics of the library say at one moment.
pub struct ShownState {
    /// The term, and whether it has a leader.
    pub vote: (Term, bool),
    pub last: Option<LogId>,
    pub is_learner: bool,
    pub members: Members,
    /// Only a leader has match indexes.
    pub matched: Vec<(NodeId, Index)>,
}

impl ServerParts {
    /// Reads the disk.
    ///
    /// # Errors
    /// Why the server must not start.
    pub async fn open(env: Env, setup: PeerSetup) -> Result<Arc<ServerParts>, String> {
        if u64::from(env.id().0) >= IDS {
            return Err(format!("the adapter supports only servers with ids below {IDS}"));
        }
        let (store, service) = (LogStore::open(&env).await?, KvService::new(&env, &setup));
        Ok(Arc::new(ServerParts { env, setup, store, service, notes: Default::default() }))
    }

    /// The term, and whether this server leads it.
    pub fn state(&self) -> (Term, bool) {
        let role = lock(&self.notes).role;
        role.map(|(role, term)| (term, role == Role::Leader)).unwrap_or_default()
    }

    /// Whether the stored snapshot covers an entry, which may be entry 0.
    pub fn has_snapshot_of(&self, index: Index) -> bool {
        self.store.image().snapshot.as_ref().is_some_and(|snapshot| snapshot.last.0 >= index)
    }

    #[track_caller]
    pub fn set_role(&self, role: Role, term: Term) {
        let notes = &mut *lock(&self.notes);
        if notes.role.replace((role, term)) != Some((role, term)) {
            notes.matched.clear();
            // Abandoned proposals may never reach the log, and must not block later ones.
            notes.proposals.retain(|(_, sender)| !sender.is_canceled());
            self.env.emit(&Event::Role { role, term });
        }
    }

    #[track_caller]
    pub fn set_commit(&self, index: Index) {
        lock(&self.notes).commit = index;
        self.env.emit(&Event::Committed { index });
    }

    /// Reports the role, the members and the match indexes.
    pub fn report(&self, shown: ShownState) {
        let (image, (term, has_leader)) = (self.store.image(), shown.vote);
        let is_stored = (image.vote.0, image.vote.2) == (term, has_leader.into());
        if !is_stored || image.last() != shown.last || image.purged > Some(image.covered()) {
            return;
        }
        if shown.is_learner {
            self.set_role(Role::Follower, term);
        }
        let notes = &mut *lock(&self.notes);
        if std::mem::take(&mut notes.members_are_due) {
            self.setup.observer.uses_members(shown.members);
        }
        for (peer, match_index) in shown.matched.into_iter().filter(|it| it.0 != self.env.id()) {
            if notes.matched.insert(peer.0, match_index) != Some(match_index) {
                // The library does not show its next index.
                self.env.emit(&Event::Progress {
                    peer,
                    match_index,
                    next_index: match_index.next(),
                });
            }
        }
    }
}
