//! Derives the events of a server from the public state of raft-rs, after each call.

use crate::changes;
use crate::storage::{DiskStorage, last_of, library_entry};
use crate::wire::node;
use bytes::Bytes;
use labrpc::{EntryPayload, Env, Event, Index, Role, Term};
use raft::eraftpb::{ConfState, Entry, EntryType};
use raft::{Raft, StateRole};
use sim_library::{LogId, StoredEntry};
use std::collections::BTreeMap;

/// What the events have said so far.
#[derive(Default)]
pub struct Reported {
    vote: (u64, u64),
    role: (StateRole, u64),
    commit: u64,
    /// The snapshot from the boot or from the leader.
    base: LogId,
    /// The terms of the entries after `base`.
    terms: Vec<u64>,
    /// The configuration at `base`, and after each later change.
    configurations: BTreeMap<u64, ConfState>,
    matched: BTreeMap<u64, u64>,
    transferee: Option<u64>,
}

impl Reported {
    pub fn at_boot(raft: &Raft<DiskStorage>) -> Reported {
        let image = raft.store().log.image();
        let (vote, role) = ((raft.term, raft.vote), (raft.state, raft.term));
        let mut reported = Reported { vote, role, ..Reported::default() };
        reported.reset(image.covered(), raft.prs().conf().to_conf_state());
        image.entries(reported.commit + 1..).for_each(|entry| reported.push(&library_entry(entry)));
        reported
    }

    /// An entry of the reported log, for the checks and the store.
    pub fn entry(&self, entry: &Entry) -> StoredEntry {
        let (payload, extra) = match entry.entry_type {
            EntryType::EntryNormal if entry.data.is_empty() => (EntryPayload::Noop, Bytes::new()),
            EntryType::EntryNormal => (EntryPayload::Command(entry.data.clone()), Bytes::new()),
            _ => {
                let members = changes::members(&self.configurations[&entry.index]);
                (EntryPayload::Membership(members.into()), entry.data.clone())
            }
        };
        StoredEntry { id: (Index(entry.index), Term(entry.term)), payload, extra }
    }

    fn reset(&mut self, base: LogId, members: ConfState) {
        (self.base, self.commit, self.terms) = (base, base.0.0, Vec::new());
        self.configurations = [(base.0.0, members)].into();
    }

    fn push(&mut self, entry: &Entry) {
        self.terms.push(entry.term);
        if let Some(change) = changes::of_entry(entry) {
            let before = self.configurations.values().next_back().cloned().unwrap_or_default();
            self.configurations.insert(entry.index, changes::result(before, &change));
        }
    }

    /// Emits what has changed since the last call.
    #[track_caller]
    pub fn update(&mut self, env: &Env, raft: &Raft<DiskStorage>) {
        let (mut events, term) = (Vec::new(), Term(raft.term));
        if has_changed(&mut self.vote, (raft.term, raft.vote)) {
            events.push(Event::Term { term, vote: (raft.vote != 0).then(|| node(raft.vote)) });
        }
        if has_changed(&mut self.role, (raft.state, raft.term)) {
            let role = match raft.state {
                StateRole::Follower => Role::Follower,
                StateRole::PreCandidate => Role::PreCandidate,
                StateRole::Candidate => Role::Candidate,
                StateRole::Leader => Role::Leader,
            };
            (self.matched, self.transferee) = Default::default();
            events.push(Event::Role { role, term });
        }
        self.update_log(raft, &mut events);
        if raft.state == StateRole::Leader {
            self.update_leader(raft, &mut events);
        }
        if has_changed(&mut self.commit, raft.raft_log.committed) {
            events.push(Event::Committed { index: Index(self.commit) });
        }
        if !events.is_empty() {
            env.emit_all(&events);
        }
    }

    fn update_log(&mut self, raft: &Raft<DiskStorage>, events: &mut Vec<Event>) {
        // After `request_snapshot`, the same snapshot can replace the log a second time.
        let is_emptied = !self.terms.is_empty() && raft.raft_log.last_index() == self.base.0.0;
        if let Some(snapshot) = raft.snap().filter(|it| last_of(it) != self.base || is_emptied) {
            events.extend(self.dropped_suffix(last_of(snapshot)));
            self.reset(last_of(snapshot), snapshot.get_metadata().get_conf_state().clone());
            events.push(Event::Installed {
                index: self.base.0,
                term: self.base.1,
                kept_suffix: false,
            });
        }
        for entry in raft.raft_log.unstable_entries() {
            let slot = entry.index.saturating_sub(self.base.0.0 + 1) as usize;
            match self.terms.get(slot) {
                Some(term) if *term == entry.term => continue,
                Some(_) => {
                    self.terms.truncate(slot);
                    self.configurations.split_off(&entry.index);
                    events.push(Event::Truncated { from: Index(entry.index) });
                }
                None => {}
            }
            self.push(entry);
            events.push(self.entry(entry).appended());
        }
    }

    /// The checks assume that a log keeps the entries after a snapshot that matches it.
    fn dropped_suffix(&self, (index, term): LogId) -> Option<Event> {
        let covered = index.0.checked_sub(self.base.0.0)? as usize;
        let has_suffix =
            covered < self.terms.len() && (covered == 0 || self.terms[covered - 1] == term.0);
        has_suffix.then(|| Event::Truncated { from: index.next() })
    }

    fn update_leader(&mut self, raft: &Raft<DiskStorage>, events: &mut Vec<Event>) {
        for (id, progress) in raft.prs().iter().filter(|(id, _)| **id != raft.id) {
            if has_changed(self.matched.entry(*id).or_default(), progress.matched) {
                let (match_index, next_index) = (Index(progress.matched), Index(progress.next_idx));
                events.push(Event::Progress { peer: node(*id), match_index, next_index });
            }
        }
        match (std::mem::replace(&mut self.transferee, raft.lead_transferee), self.transferee) {
            (before, Some(to)) if before != Some(to) => {
                events.push(Event::Transfer { to: node(to) })
            }
            (Some(to), None) => events.push(Event::TransferFailed { to: node(to) }),
            _ => {}
        }
    }
}

fn has_changed<T: PartialEq + Copy>(known: &mut T, now: T) -> bool {
    std::mem::replace(known, now) != now
}
