//! Gives one guest its store, its service and its timers, and turns its reports into events.

use crate::frames::*;
use crate::wire;
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use labrpc::{EntryPayload, Event, Role, lock};
use sim::prelude::{Env, Index, PeerSetup, Term};
use sim_library::{KvService, LogId, LogRecord, LogStore, StoredSnapshot};
use sim_wasm::{GuestFrame, GuestInput};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// By `StateType`.
const ROLES: [Role; 4] = [Role::Follower, Role::Candidate, Role::Leader, Role::PreCandidate];

pub(crate) struct RawNodeHost {
    pub(crate) env: Env,
    pub(crate) setup: PeerSetup,
    pub(crate) store: LogStore,
    pub(crate) service: Arc<KvService>,
    pub(crate) input: GuestInput,
    pub(crate) notes: Mutex<RawNodeNotes>,
}

#[derive(Default)]
pub(crate) struct RawNodeNotes {
    /// The term, and whether the server leads.
    pub(crate) state: (Term, bool),
    /// The records of the guest's current write.
    pub(crate) batch: Vec<LogRecord>,
    /// The calls that the guest has not answered.
    pub(crate) calls: BTreeMap<u64, oneshot::Sender<Vec<u64>>>,
}

impl RawNodeHost {
    /// Sends the content of the store to the guest.
    pub(crate) fn load(&self) {
        let (image, input) = (self.store.image(), &self.input);
        if let Some(StoredSnapshot { last: (index, term), meta, state }) = &image.snapshot {
            self.service.restore(*index, state);
            let numbers = [index.0, term.0, meta.len() as u64];
            input.send_frame(SNAPSHOT, &numbers, &[&meta[..], state].concat());
        }
        for entry in image.entries(image.covered().0.0 + 1..) {
            let id = [entry.id.0.0, entry.id.1.0];
            match (&entry.payload, GuestFrame::decode(entry.extra.clone())) {
                (EntryPayload::Command(command), _) => input.send_frame(ENTRY, &id, command),
                (_, Some(change)) => input.send_frame(ENTRY, &change.numbers, &change.data),
                (_, None) => input.send_frame(ENTRY, &id, &[]),
            }
        }
        let ((term, vote, _), commit) = (image.vote, image.commit.unwrap_or_default());
        let (vote, commit) = (vote.map_or(0, |it| it.0.into()), commit.max(image.covered()));
        input.send_frame(HARD_STATE, &[term.0, vote, commit.0.0, commit.1.0], &[]);
    }

    /// Handles a frame while the guest writes it, so that events keep the order of the library.
    pub(crate) fn receive(&self, message: Bytes) {
        let GuestFrame { kind, numbers, data } =
            GuestFrame::decode(message.clone()).expect("the guest writes whole frames");
        let notes = &mut *lock(&self.notes);
        match (kind, &numbers[..]) {
            (ANSWER, [id, result @ ..]) => {
                _ = notes.calls.remove(id).map(|caller| caller.send(result.into()));
            }
            (MESSAGE, _) => wire::send(&self.env, &numbers, message),
            (ENTRY, &[index, ..]) => {
                if !matches!(notes.batch.last(), Some(LogRecord::Entry(_))) {
                    notes.batch.push(LogRecord::Truncate(Index(index)));
                }
                notes.batch.push(LogRecord::Entry(entry(message, &numbers, data)));
            }
            (SNAPSHOT, &[index, term, length]) => {
                let (last, mut state) = ((Index(index), Term(term)), data);
                let meta = state.split_to(length as usize);
                notes.batch.push(LogRecord::Snapshot(StoredSnapshot { last, meta, state }));
                notes.batch.extend([LogRecord::Truncate(last.0.next()), LogRecord::Purge(last)]);
            }
            (HARD_STATE, &[term, vote, commit, commit_term]) => {
                let vote = (vote != 0).then(|| node(vote));
                if self.store.image().vote != (Term(term), vote, 0) {
                    notes.batch.push(LogRecord::Vote(Term(term), vote, 0));
                }
                notes.batch.push(LogRecord::Commit((Index(commit), Term(commit_term))));
            }
            (COMPACT, &[id, index, term, purged, purged_term]) => {
                let purged = (Index(purged), Term(purged_term));
                let state = self.compact((Index(index), Term(term)), purged, data);
                self.input.send_frame(ANSWER, &[id], &state);
            }
            (WRITE, []) => self.store.write(std::mem::take(&mut notes.batch)),
            (SYNC, &[id]) => self.store.sync_then(self.answer(id)),
            (SLEEP, &[id, 0]) => self.answer(id)(),
            (SLEEP, &[id, nanos]) => {
                let answer = self.answer(id);
                self.env.spawn(self.env.sleep(Duration::from_nanos(nanos)).map(|()| answer()));
            }
            (APPLY, _) => {
                let entry = entry(message, &numbers, data);
                self.service.apply(entry.id, &entry.payload);
                if self.service.is_snapshot_due() {
                    self.input.send_frame(COMPACT, &[], &[]);
                }
            }
            (RESTORE, &[index]) => self.service.restore(Index(index), &data),
            (MEMBERS, &[voters, outgoing, learners]) => {
                self.setup.observer.uses_members(members([voters, outgoing, learners]));
            }
            (ROLE, &[role, term]) => {
                let (role, term) = (ROLES[role as usize], Term(term));
                notes.state = (term, role == Role::Leader);
                self.env.emit(&Event::Role { role, term });
            }
            (APPENDED, _) => self.env.emit(&entry(message, &numbers, data).appended()),
            _ => self.env.emit(&event(kind, &numbers)),
        }
    }

    fn answer(&self, id: u64) -> impl FnOnce() + Send + 'static {
        let input = self.input.clone();
        move || input.send_frame(ANSWER, &[id], &[])
    }

    /// Stores a snapshot of the service, and returns its state.
    fn compact(&self, last @ (index, term): LogId, purged: LogId, meta: Bytes) -> Bytes {
        let state = self.service.snapshot();
        let snapshot = StoredSnapshot { last, meta, state: state.clone() };
        self.env.emit(&Event::Compacted { index, term });
        self.store.write(vec![LogRecord::Snapshot(snapshot), LogRecord::Purge(purged)]);
        self.store.sync_then(|| {});
        state
    }
}

fn event(kind: u8, numbers: &[u64]) -> Event {
    match (kind, numbers) {
        (TERM, &[term, vote]) => {
            Event::Term { term: Term(term), vote: (vote != 0).then(|| node(vote)) }
        }
        (TRUNCATED, &[from]) => Event::Truncated { from: Index(from) },
        (INSTALLED, &[index, term]) => {
            Event::Installed { index: Index(index), term: Term(term), kept_suffix: false }
        }
        (COMMITTED, &[index]) => Event::Committed { index: Index(index) },
        (PROGRESS, &[peer, last, next]) => {
            Event::Progress { peer: node(peer), match_index: Index(last), next_index: Index(next) }
        }
        (TRANSFER, &[to, 1]) => Event::Transfer { to: node(to) },
        (TRANSFER, &[to, 0]) => Event::TransferFailed { to: node(to) },
        (IGNORED, &[from, term]) => Event::Ignored { from: node(from), term: Term(term) },
        _ => unreachable!("the guest sends no frame {kind} with {numbers:?}"),
    }
}
