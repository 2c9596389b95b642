//! Handles each frame while the guest writes it, so that events keep the order of the library.

use crate::frames::{self, *};
use crate::state::{GoServer, GoServerNotes};
use bytes::Bytes;
use labrpc::{EntryPayload, Event, Index, NodeId, Role, Term, lock};
use sim_library::{LogId, LogRecord, StoredEntry};
use std::sync::Arc;

/// By `RaftState`.
const ROLES: [Role; 3] = [Role::Follower, Role::Candidate, Role::Leader];

impl GoServer {
    pub fn receive(self: &Arc<Self>, message: Bytes) {
        let (frame, notes) = (frames::decode(&message), &mut *lock(&self.notes));
        match (frame.kind, &frame.numbers[..]) {
            (ANSWER, &[id, success]) => notes.finish(id, (success == 1).then(LogId::default)),
            (REQUEST, _) => self.env.spawn(self.clone().call(message, frame.numbers)),
            (REPLY, [id, reply @ ..]) => {
                if let Some(request) = notes.requests.remove(id).filter(|_| !reply.is_empty()) {
                    self.env.reply(&request, message);
                }
            }
            (VOTE, &[term, vote_term, candidate, ends_vote]) => {
                notes.batch.push(self.write_vote([term, vote_term, candidate, ends_vote]));
            }
            (ENTRY, _) => self.append(notes, frames::entry(&message, &frame)),
            (SNAPSHOT, _) => notes.batch.extend(self.write_snapshot(&message, &frame)),
            (DELETE, &[first, last, 1]) => {
                notes.batch.push(self.truncate(Index(first), Index(last)))
            }
            // The library never asks for the term of a deleted entry.
            (DELETE, &[_, last, 0]) => notes.batch.push(LogRecord::Purge((Index(last), Term(0)))),
            (SYNC, &[id]) => self.sync(id, std::mem::take(&mut notes.batch)),
            (ROLE, &[role, term]) => self.set_role(notes, ROLES[role as usize], Term(term)),
            (COMMIT, &[index]) => {
                // A snapshot does not raise the library's commit index.
                if Index(index) >= self.store.image().covered().0 {
                    self.env.emit(&Event::Committed { index: Index(index) });
                }
            }
            (MATCH, pairs) => self.set_matches(notes, pairs.as_chunks().0),
            (MEMBERS, &[voters, learners]) => {
                self.setup.observer.uses_members(frames::members(voters, learners));
            }
            (TRANSFER, &[to, begins]) => self.set_transfer(notes, NodeId(to as u32), begins == 1),
            (APPLY, _) => self.apply(notes, &frames::entry(&message, &frame)),
            (SAVE, &[id]) => self.input.send_frame(ANSWER, &[id], &self.service.snapshot()),
            // The repetition of a snapshot leaves the state as it is.
            (RESTORE, &[index]) if Index(index) == self.service.applied() => {}
            (RESTORE, &[index]) => self.service.restore(Index(index), &frame.data),
            _ => unreachable!("the guest sends no {frame:?}"),
        }
    }

    fn set_role(&self, notes: &mut GoServerNotes, role: Role, term: Term) {
        if notes.role.replace((role, term)) != Some((role, term)) {
            notes.matched.clear();
            self.env.emit(&Event::Role { role, term });
        }
    }

    fn set_transfer(&self, notes: &GoServerNotes, to: NodeId, begins: bool) {
        if let Some((Role::Leader, _)) = notes.role {
            let event = if begins { Event::Transfer { to } } else { Event::TransferFailed { to } };
            self.env.emit(&event);
        }
    }

    fn set_matches(&self, notes: &mut GoServerNotes, pairs: &[[u64; 2]]) {
        for (peer, index) in pairs.iter().map(|[id, index]| (NodeId(*id as u32), Index(*index))) {
            if peer != self.env.id() && notes.matched.insert(peer, index) != Some(index) {
                // The guest does not report the next index.
                let (match_index, next_index) = (index, index.next());
                self.env.emit(&Event::Progress { peer, match_index, next_index });
            }
        }
    }

    fn apply(&self, notes: &mut GoServerNotes, entry: &StoredEntry) {
        // The library skips its own no-ops. Any other gap violates `apply-order`.
        let image = self.store.image();
        let skipped = image.entries(self.service.applied().0 + 1..entry.id.0.0);
        for entry in skipped.filter(|it| it.payload == EntryPayload::Noop).chain([entry]) {
            self.service.apply(entry.id, &entry.payload);
        }
        notes.applied_term = entry.id.1;
        if self.service.is_snapshot_due() {
            self.input.send_frame(SAVE, &[], &[]);
        }
    }
}
