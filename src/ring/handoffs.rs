//! Finds the objects that a node has to hand off, and keeps a bounded window of them in memory.
//!
//! The cells tell which objects these are: the hints, and the *copies* for the homes that a move
//! adds. A search passes over the circle, and continues whenever the window has room.

use super::bugs::bug;
use super::core::RingNode;
use super::membership::Homes;
use bytes::Bytes;
use labrpc::settings;
use labrpc::{NodeId, Tuning};
use std::collections::BTreeMap;

/// The memory of the window, and about that of an entry besides its key, in bytes.
const WINDOW_BYTES: usize = 1 << 20;
const ENTRY_OVERHEAD: usize = 160;
/// After this many searches, one includes the objects with a dead home again: some are new.
const THOROUGH_EVERY: u32 = 240;

pub(super) struct HandoffWindow {
    /// The homes that must still confirm an object of this node.
    pub waiting: BTreeMap<Bytes, Vec<NodeId>>,
    /// About the bytes that handoff has sent in this round.
    pub sent: u64,
    /// The objects that all their homes have confirmed since the window was filled.
    confirmed: usize,
    bytes: usize,
    limit: usize,
    search: Option<HandoffSearch>,
    searches: u32,
    /// Whether a further search is needed for hints, and for copies.
    lacks_hints: bool,
    lacks_copies: bool,
    /// The members that seemed dead when the last search began.
    dead: Option<Vec<NodeId>>,
}

#[derive(Clone, Copy)]
struct HandoffSearch {
    next: u64,
    finds_copies: bool,
    /// An earlier search has brought the objects with a dead home to their other homes.
    skips_dead: bool,
}

impl HandoffWindow {
    pub fn new(tuning: &Tuning) -> HandoffWindow {
        let limit = settings::RING_HANDOFF_BYTES.limit(tuning, WINDOW_BYTES);
        let (waiting, sent, confirmed, bytes, search, dead) = Default::default();
        HandoffWindow {
            waiting,
            sent,
            confirmed,
            bytes,
            limit,
            search,
            searches: 0,
            lacks_hints: true,
            lacks_copies: true,
            dead,
        }
    }

    fn has_all(&self) -> bool {
        self.search.is_none() && !self.lacks_hints && !self.lacks_copies
    }

    /// Returns whether further objects can follow now, without waiting for the next round.
    pub fn count_confirmation(&mut self) -> bool {
        self.confirmed += 1;
        self.search.is_some() && self.confirmed >= self.waiting.len()
    }

    pub fn is_full(&self) -> bool {
        self.bytes >= self.limit
    }

    fn insert(&mut self, key: &Bytes, homes: &[NodeId]) {
        if self.waiting.insert(key.clone(), homes.into()).is_none() {
            self.bytes += key.len() + ENTRY_OVERHEAD;
        }
    }

    /// A hint is new, or has changed.
    pub fn add_hint(&mut self, key: &Bytes, homes: &[NodeId]) {
        if self.is_full() && !self.waiting.contains_key(key) {
            self.lacks_hints = true;
        } else {
            self.insert(key, homes);
        }
    }

    pub fn remove(&mut self, key: &Bytes) {
        if self.waiting.remove(key).is_some() {
            self.bytes -= key.len() + ENTRY_OVERHEAD;
        }
    }

    fn postpone(&mut self, is_copy: bool) {
        self.lacks_copies |= is_copy;
        self.lacks_hints |= !is_copy;
    }
}

/// The nodes to which `me` must send an object. Later writes reach added homes through their
/// quorums, so one search for copies is enough.
fn receivers(homes: &Homes, me: NodeId, finds_copies: bool) -> Vec<NodeId> {
    if homes.contains(me) {
        homes.added().filter(|node| finds_copies && *node != me).collect()
    } else {
        homes.all().into()
    }
}

impl RingNode {
    /// Fills the window.
    pub(super) fn find_handoffs(&mut self) {
        self.handoffs.confirmed = 0;
        if self.handoffs.has_all() {
            return;
        }
        self.evict_handoffs_to_the_dead();
        let dead = Vec::from_iter(self.view.members().filter(|node| self.is_dead(*node)));
        let window = &mut self.handoffs;
        let me = self.config.me;
        let search = window.search.take().unwrap_or_else(|| {
            window.searches = (window.searches + 1) % THOROUGH_EVERY;
            let skips_dead =
                window.dead.replace(dead.clone()).as_ref() == Some(&dead) && window.searches > 0;
            window.lacks_hints = false;
            let finds_copies = std::mem::take(&mut window.lacks_copies);
            HandoffSearch { next: 0, finds_copies, skips_dead }
        });
        let rest = (search.next, u64::MAX);
        let mut previous = None;
        for cell in self.store.cells.overlapping(rest) {
            let homes = receivers(&cell.homes, me, search.finds_copies);
            if search.skips_dead && homes.iter().any(|home| dead.contains(home)) {
                window.postpone(cell.homes.contains(me));
            } else if !homes.is_empty() {
                for (next, key, _) in self.store.summaries(cell, rest) {
                    // Keys with one position enter together, or the search could not pass them.
                    if previous.replace(next) != Some(next) && window.is_full() {
                        if !bug!(in self.tuning, HandoffEndsWithWindow) {
                            window.search = Some(HandoffSearch { next, ..search });
                        }
                        return;
                    } else if !window.waiting.contains_key(&key) {
                        window.insert(&key, &homes);
                    }
                }
            }
        }
    }

    /// Objects that wait only for dead homes must not keep the others out of the window.
    fn evict_handoffs_to_the_dead(&mut self) {
        let is_stuck =
            |homes: &[NodeId]| !homes.is_empty() && homes.iter().all(|home| self.is_dead(*home));
        let stuck = self.handoffs.waiting.iter().filter(|(_, homes)| is_stuck(homes));
        for key in Vec::from_iter(stuck.map(|(key, _)| key.clone())) {
            self.handoffs.remove(&key);
            self.handoffs.postpone(self.view.homes(&key).contains(self.config.me));
        }
    }

    /// Nor must hints for full homes, because only the objects behind them can free up space.
    pub(super) fn on_handoff_refused(&mut self, key: &Bytes) {
        let blocks_search =
            self.handoffs.search.is_some() && self.handoffs.waiting.contains_key(key);
        if blocks_search && !self.view.homes(key).contains(self.config.me) {
            self.handoffs.remove(key);
            self.handoffs.postpone(false);
        }
    }

    /// Whether this node has done its part of the current move: see `hints`.
    pub(super) fn is_drained(&self) -> bool {
        let window = &self.handoffs;
        let is_removal = self.view.active_mover().is_some_and(|it| self.view.is_removed(it));
        if is_removal || bug!(in self.tuning, MoveWaitsForHints) {
            return window.has_all() && window.waiting.is_empty();
        }
        let is_copy = |key: &Bytes| self.view.homes(key).contains(self.config.me);
        !window.lacks_copies
            && !window.search.is_some_and(|search| search.finds_copies)
            && !window.waiting.keys().any(is_copy)
    }

    /// The keys that this node still has to hand off: about that many, if the window lacks some.
    pub(super) fn handoff_count(&self) -> u64 {
        let window = &self.handoffs;
        let in_window = self.handoffs.waiting.len() as u64;
        if window.has_all() {
            return in_window;
        }
        let copies_from = window.search.filter(|it| it.finds_copies).map(|search| search.next);
        let cells = self.store.cells.iter().filter(|cell| {
            let is_ahead = window.lacks_copies || copies_from.is_some_and(|it| it <= cell.last);
            !receivers(&cell.homes, self.config.me, is_ahead).is_empty()
        });
        in_window.max(cells.map(|cell| cell.digest.keys).sum())
    }
}
