//! What the parts of a server share, and the events that no call of the storage shows.
//!
//! The metrics of openraft skip states, and can be ahead of its storage or behind it. So they count
//! only while they name the stored vote and the last stored entry.

use crate::types::{self, position};
use bytes::Bytes;
use futures::channel::oneshot;
use labrpc::{Env, Event, Index, NodeId, Role, Term, lock};
use openraft::{EmptyNode, RaftMetrics, ServerState};
use sim::prelude::PeerSetup;
use sim_library::{KvService, LogId, LogStore};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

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

impl ServerParts {
    /// Whether the stored snapshot covers an entry, which may be entry 0.
    pub fn has_snapshot_of(&self, index: Index) -> bool {
        self.store.image().snapshot.as_ref().is_some_and(|snapshot| snapshot.last.0 >= index)
    }

    #[track_caller]
    pub fn set_role(&self, role: Role, term: Term) {
        let notes = &mut *lock(&self.notes);
        if notes.role.replace((role, term)) != Some((role, term)) {
            notes.matched.clear();
            self.env.emit(&Event::Role { role, term });
        }
    }

    #[track_caller]
    pub fn set_commit(&self, index: Index) {
        lock(&self.notes).commit = index;
        self.env.emit(&Event::Committed { index });
    }

    /// Reports the role, the members and the match indexes. `last` is from the same metrics.
    pub fn report(&self, metrics: &RaftMetrics<u32, EmptyNode>, last: Option<LogId>) {
        if let Err(error) = &metrics.running_state {
            panic!("openraft has stopped: {error}");
        }
        let (image, term) = (self.store.image(), types::term(metrics.vote.leader_id));
        let is_stored = (image.vote.0, image.vote.2) == (term, metrics.vote.committed.into());
        if !is_stored || image.last() != last || image.purged > Some(image.covered()) {
            return;
        }
        if metrics.state == ServerState::Learner {
            self.set_role(Role::Follower, term);
        }
        let notes = &mut *lock(&self.notes);
        if std::mem::take(&mut notes.members_are_due) {
            self.setup
                .observer
                .uses_members(types::members(metrics.membership_config.membership()));
        }
        for (id, matched) in metrics.replication.iter().flatten().filter(|it| *it.0 != metrics.id) {
            let (peer, (match_index, _)) = (NodeId(*id), position(*matched));
            if notes.matched.insert(*id, match_index) != Some(match_index) {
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
