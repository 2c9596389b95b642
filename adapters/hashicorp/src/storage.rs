//! Turns the guest's writes into records and events, and gives it the records back at a boot.

use crate::frames::{self, ANSWER, ENTRY, SNAPSHOT, VOTE};
use crate::state::{GoServer, GoServerNotes};
use bytes::Bytes;
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Term};
use sim::timeline::SimulatorNote;
use sim_library::{LogRecord, StoredEntry, StoredSnapshot};
use sim_wasm::GuestFrame;

/// The number in a [`LogRecord::Vote`] is `LastVoteTerm * IDS + LastVoteCand`.
pub const IDS: u64 = 64;

impl GoServer {
    pub fn load(&self) {
        let image = self.store.image();
        let (Term(term), vote, last_vote) = image.vote;
        if let (None, true, candidate @ 1..) = (vote, last_vote / IDS == term, last_vote % IDS) {
            let text = format!(
                "the disk has half a vote: its term T{term}, but the candidate S{candidate} of \
                 an earlier vote. The checks count that as a vote for nobody"
            );
            labrpc::sim::print(format_args!("{}\n", SimulatorNote::Tester(&text)));
        }
        self.input.send_frame(VOTE, &[term, last_vote / IDS, last_vote % IDS], &[]);
        let send = |kind, head: &Bytes, rest: &[u8]| {
            let GuestFrame { numbers, data, .. } = frames::decode(head);
            self.input.send_frame(kind, &numbers, &[&data, rest].concat());
        };
        image.snapshot.iter().for_each(|it| send(SNAPSHOT, &it.meta, &it.state));
        for entry in image.entries(..) {
            match &entry.payload {
                EntryPayload::Command(command) => send(ENTRY, &entry.extra, command),
                _ => send(ENTRY, &entry.extra, &[]),
            }
        }
    }

    /// The library stores a vote in two writes. The checks see the vote with the second. So they
    /// also object if a crash loses only a second write that repeats the previous candidate.
    pub fn write_vote(&self, [term, vote_term, candidate, ends_vote]: [u64; 4]) -> LogRecord {
        let (old_term, old_vote, _) = self.store.image().vote;
        let term = Term(term);
        let vote = match ends_vote == 1 && Term(vote_term) == term {
            true => Some(NodeId(candidate as u32)),
            false => old_vote.filter(|_| old_term == term),
        };
        if (term, vote) != (old_term, old_vote) {
            self.env.emit(&Event::Term { term, vote });
        }
        LogRecord::Vote(term, vote, vote_term * IDS + candidate)
    }

    pub fn append(&self, notes: &mut GoServerNotes, entry: StoredEntry) {
        // The checks know a log only after its snapshot.
        if entry.id.0 > self.store.image().covered().0 {
            self.env.emit(&entry.appended());
        }
        if let EntryPayload::Command(command) = &entry.payload
            && let Some((&id, _)) = notes.calls.iter().find(|(_, call)| call.0 == command)
        {
            notes.finish(id, Some(entry.id));
        }
        notes.batch.push(LogRecord::Entry(entry));
    }

    pub fn truncate(&self, first: Index, last: Index) -> LogRecord {
        let from = first.max(self.store.image().covered().0.next());
        if from <= last {
            self.env.emit(&Event::Truncated { from });
        }
        LogRecord::Truncate(first)
    }

    /// `None`: the disk keeps its snapshot, which is at least as recent.
    pub fn write_snapshot(&self, message: &Bytes, frame: &GuestFrame) -> Option<LogRecord> {
        let GuestFrame { numbers, data, .. } = frame;
        let image = self.store.image();
        let last @ (index, term) = (Index(numbers[0]), Term(numbers[1]));
        let kept_suffix = image.entries(index.0..).next().is_some();
        self.env.emit(&match numbers[6] {
            1 => Event::Compacted { index, term },
            _ => Event::Installed { index, term, kept_suffix },
        });
        let state = data.slice(numbers[3] as usize + 8..);
        let meta = message.slice(..message.len() - state.len());
        let snapshot = StoredSnapshot { last, meta, state };
        (index > image.covered().0).then_some(LogRecord::Snapshot(snapshot))
    }

    pub fn sync(&self, id: u64, batch: Vec<LogRecord>) {
        let input = self.input.clone();
        self.store.write(batch);
        self.store.sync_then(move || input.send_frame(ANSWER, &[id], &[]));
    }

    /// The latest configuration, with its index.
    pub fn stored_members(&self) -> Option<(Index, Members)> {
        let image = self.store.image();
        let changes = image.entries(image.covered().0.0 + 1..).filter_map(|it| match &it.payload {
            EntryPayload::Membership(members) => Some((it.id.0, (**members).clone())),
            _ => None,
        });
        changes.last().or_else(|| {
            let numbers = frames::decode(&image.snapshot.as_ref()?.meta).numbers;
            Some((Index(numbers[2]), frames::members(numbers[4], numbers[5])))
        })
    }
}
