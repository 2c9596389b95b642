//! What a leader knows about one follower.

use super::types::{EntryId, Index, SnapshotMeta};
use labrpc::Time;
use std::collections::VecDeque;
use std::time::Duration;

/// A leader's view of one follower (Figure 2, volatile state on leaders).
#[derive(Clone, Debug)]
pub struct Progress {
    /// `matchIndex`: the index up to which the follower's durable log is known to match. Within a
    /// term, it decreases only if the follower's disk has lost entries.
    pub match_index: Index,
    /// `nextIndex`: the next entry to send. This is only a guess, so it may decrease, but it always
    /// stays above `match_index`.
    pub next_index: Index,
    /// How the leader currently sends entries.
    pub mode: Mode,

    // The remaining fields belong to extensions.
    /// When the follower last replied in this term. Before the first reply, the time at which the
    /// leader began to replicate to the follower.
    pub last_contact: Time,
    /// The latest round of heartbeats that the follower has answered, for reads and leases.
    pub round: u64,
    /// Whether the leader has sent a snapshot, and the follower still lacks entries that the
    /// leader's latest snapshot covers. The leader keeps these entries in its log.
    pub is_trailing: bool,
    /// The catch-up round of a learner; `None` for a voter.
    pub catch_up: Option<CatchUpRound>,
}

/// A learner catches up in rounds. Each round replicates the entries that the log had when the
/// round started. A round that takes less than an election timeout shows that the learner is close
/// enough: as a voter, it would delay the cluster for less than an election timeout (thesis 4.2.1).
///
/// The next round starts at once, even if the log has not grown. So if a learner is silent for a
/// while, its current round becomes slow, and the learner does not count as one that keeps up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CatchUpRound {
    /// The last entry of the round.
    target: Index,
    started: Time,
    /// Whether the previous round was fast enough.
    was_fast: bool,
}

impl CatchUpRound {
    /// The first round. It ends when the learner has the entry at `target`.
    pub fn first(target: Index, started: Time) -> CatchUpRound {
        CatchUpRound { target, started, was_fast: false }
    }
}

/// How a leader sends entries to a follower.
#[derive(Clone, Debug)]
pub enum Mode {
    /// The leader does not know where the logs diverge. It sends one AppendEntries at a time until
    /// the follower accepts one.
    Probe {
        /// Whether one AppendEntries with entries is unanswered.
        is_waiting: bool,
    },
    /// The leader knows where the logs match. It sends entries without waiting for replies.
    Replicate {
        /// The last index of each unacknowledged AppendEntries.
        inflight: VecDeque<Index>,
    },
    /// The follower needs entries that are compacted. The leader sends a snapshot, one chunk at a
    /// time.
    Snapshot {
        /// The snapshot that the leader sends.
        snapshot: SnapshotMeta,
        /// The offset of the unacknowledged chunk, in bytes.
        offset: u64,
        /// The number of heartbeats since the follower last replied to a chunk.
        unanswered: u32,
    },
}

impl Progress {
    /// The initial state: `next_index` is a guess, and `match_index` is 0 because the leader knows
    /// nothing about the follower's log yet.
    pub fn new(next_index: Index, now: Time) -> Progress {
        Progress {
            match_index: Index(0),
            next_index,
            mode: Mode::Probe { is_waiting: false },
            last_contact: now,
            round: 0,
            is_trailing: false,
            catch_up: None,
        }
    }

    /// Updates a learner's catch-up round after a reply. `last` is the last entry of the leader's
    /// log.
    pub fn update_catch_up(&mut self, last: Index, now: Time, timeout: Duration) {
        let Some(round) = &mut self.catch_up else { return };
        if self.match_index >= round.target {
            let was_fast = now < round.started + timeout;
            *round = CatchUpRound { target: last, started: now, was_fast };
        }
    }

    /// Whether a learner is ready to become a voter: it has replied within `timeout`, and either
    /// has the whole log or keeps up in rounds that take less than `timeout`.
    pub fn has_caught_up(&self, last: Index, now: Time, timeout: Duration) -> bool {
        let Some(round) = &self.catch_up else { return false };
        let in_time = now < round.started + timeout;
        let is_alive = now < self.last_contact + timeout;
        is_alive && (self.match_index >= last || (round.was_fast && in_time))
    }

    /// Figure 2, leaders, third rule: update `matchIndex` and `nextIndex` when the follower
    /// confirms that its log matches up to `index`.
    pub fn acknowledge(&mut self, index: Index) {
        let confirms_next = index.next() >= self.next_index;
        self.match_index = self.match_index.max(index);
        self.next_index = self.next_index.max(self.match_index.next());
        match &mut self.mode {
            Mode::Probe { .. } if confirms_next => {
                self.mode = Mode::Replicate { inflight: VecDeque::new() };
            }
            Mode::Replicate { inflight } => {
                while inflight.front().is_some_and(|&sent| sent <= index) {
                    inflight.pop_front();
                }
            }
            Mode::Probe { .. } | Mode::Snapshot { .. } => {}
        }
    }

    /// Figure 2, leaders, third rule: decrement `nextIndex` when the follower lacks the entry at
    /// `prev`. `conflict` is the first index at which the logs may differ. If the rejection is
    /// outdated, this changes nothing and returns false.
    pub fn reject(&mut self, prev: Index, conflict: Index) -> bool {
        let is_current = match self.mode {
            Mode::Probe { .. } => prev.next() == self.next_index,
            Mode::Replicate { .. } => prev < self.next_index,
            Mode::Snapshot { .. } => false,
        };
        if prev <= self.match_index || !is_current {
            return false;
        }
        self.next_index = conflict.min(prev).max(self.match_index.next());
        self.mode = Mode::Probe { is_waiting: false };
        true
    }

    /// The follower has lost entries that it acknowledged. Its log matches up to `last` at most.
    /// Returns false if the leader does not count on any lost entry.
    pub fn forget_lost_entries(&mut self, last: Index) -> bool {
        if last >= self.match_index {
            return false;
        }
        // If a lost entry had replaced an older one, the older one is back. So the leader no longer
        // knows anything about this log, as at the start of its term.
        self.match_index = Index(0);
        self.next_index = last.next();
        self.mode = Mode::Probe { is_waiting: false };
        true
    }

    /// Whether the leader may send another AppendEntries with entries now.
    pub fn can_send(&self, max_inflight: usize) -> bool {
        match &self.mode {
            Mode::Probe { is_waiting } => !is_waiting,
            Mode::Replicate { inflight } => inflight.len() < max_inflight,
            Mode::Snapshot { .. } => false,
        }
    }

    /// The leader has sent entries up to `last`.
    pub fn record_sent(&mut self, last: Index) {
        match &mut self.mode {
            Mode::Probe { is_waiting } => *is_waiting = true,
            Mode::Replicate { inflight } => {
                inflight.push_back(last);
                self.next_index = last.next();
            }
            Mode::Snapshot { .. } => {}
        }
    }

    /// The leader must keep the entries after this index for the follower; `None` if it need not
    /// keep any.
    pub fn keeps_after(&self) -> Option<Index> {
        match &self.mode {
            Mode::Snapshot { snapshot, .. } => Some(snapshot.last.index),
            _ => self.is_trailing.then_some(self.match_index),
        }
    }

    /// The snapshot that the leader is sending, if any.
    pub fn pending_snapshot(&self) -> Option<EntryId> {
        match &self.mode {
            Mode::Snapshot { snapshot, .. } => Some(snapshot.last),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn replicating(match_index: u64, next_index: u64) -> Progress {
        let mut progress = Progress::new(Index(match_index + 1), Time::ZERO);
        progress.acknowledge(Index(match_index));
        progress.next_index = Index(next_index);
        progress
    }

    #[test]
    fn match_index_never_decreases_and_next_index_stays_above_it() {
        let mut progress = replicating(5, 9);
        progress.acknowledge(Index(3));
        assert_eq!(progress.match_index, Index(5), "a late acknowledgement changes nothing");
        assert!(progress.reject(Index(8), Index(2)));
        assert_eq!(progress.next_index, Index(6), "matching entries are not sent again");
        assert!(
            !progress.reject(Index(5), Index(1)),
            "a rejection of a matching entry is outdated"
        );
    }

    #[test]
    fn a_late_acknowledgement_does_not_end_a_probe() {
        let mut progress = Progress::new(Index(10), Time::ZERO);
        progress.acknowledge(Index(8));
        assert!(matches!(progress.mode, Mode::Probe { .. }));
        progress.acknowledge(Index(9));
        assert!(matches!(progress.mode, Mode::Replicate { .. }));
    }

    #[test]
    fn a_learner_keeps_up_only_if_its_round_is_shorter_than_the_timeout() {
        let timeout = Duration::from_millis(300);
        for (took, keeps_up) in [(timeout / 2, true), (timeout, false)] {
            let round = CatchUpRound { target: Index(5), started: Time::ZERO, was_fast: false };
            let now = Time::ZERO + took;
            let mut learner =
                Progress { catch_up: Some(round), last_contact: now, ..replicating(5, 6) };
            learner.update_catch_up(Index(9), now, timeout);
            assert_eq!(learner.has_caught_up(Index(9), now, timeout), keeps_up);
        }
    }

    #[test]
    fn a_fast_round_counts_only_until_the_next_round_has_taken_the_timeout() {
        let timeout = Duration::from_millis(300);
        let round = CatchUpRound { target: Index(9), started: Time::ZERO, was_fast: true };
        for (took, keeps_up) in [(timeout - Duration::from_nanos(1), true), (timeout, false)] {
            let now = Time::ZERO + took;
            let learner =
                Progress { catch_up: Some(round), last_contact: now, ..replicating(5, 6) };
            assert_eq!(learner.has_caught_up(Index(9), now, timeout), keeps_up);
        }
    }

    #[test]
    fn a_rejection_interrupts_replication_only_if_it_concerns_an_entry_in_flight() {
        let interrupts = |prev| replicating(5, 9).reject(Index(prev), Index(1));
        assert_eq!([5, 6, 8, 9].map(interrupts), [false, true, true, false]);
    }

    #[test]
    fn a_probe_ignores_rejections_of_other_requests() {
        let mut progress = Progress::new(Index(10), Time::ZERO);
        assert!(!progress.reject(Index(6), Index(3)));
        assert!(progress.reject(Index(9), Index(4)));
        assert_eq!(progress.next_index, Index(4));
    }

    #[test]
    fn a_rejection_decrements_next_index_whatever_its_hint() {
        let mut progress = Progress::new(Index(10), Time::ZERO);
        assert!(progress.reject(Index(9), Index(40)), "the rejected index limits a wrong hint");
        assert_eq!(progress.next_index, Index(9));
    }

    #[test]
    fn a_learner_has_caught_up_after_a_fast_round_while_it_replies() {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let timeout = Duration::from_millis(300);
        let mut learner = Progress::new(Index(101), Time::ZERO);
        learner.catch_up = Some(CatchUpRound::first(Index(100), Time::ZERO));
        let mut reply = |match_index, last, now| {
            learner.last_contact = at(now);
            learner.acknowledge(Index(match_index));
            learner.update_catch_up(Index(last), at(now), timeout);
            learner.has_caught_up(Index(last), at(now), timeout)
        };
        assert!(!reply(50, 150, 200), "the first round is not done");
        assert!(!reply(120, 180, 400), "the first round took 400 ms");
        assert!(!reply(150, 190, 500), "the second round ends at entry 180");
        assert!(reply(185, 200, 600), "the second round took 200 ms");
        assert!(!reply(190, 300, 950), "the third round already takes too long");
        assert!(reply(300, 300, 2_000), "the learner has the whole log");
        assert!(reply(400, 410, 2_100), "the learner keeps up");
        assert!(!reply(410, 900, 9_000), "the log has grown while the learner was silent");
        assert!(!learner.has_caught_up(Index(410), at(9_300), timeout), "the learner is silent");
        learner.catch_up = None;
        assert!(!learner.has_caught_up(Index(0), at(0), timeout), "a voter is not a learner");
    }

    #[test]
    fn lost_entries_no_longer_count_and_are_sent_again() {
        let mut progress = replicating(9, 12);
        assert!(progress.forget_lost_entries(Index(4)));
        assert_eq!((progress.match_index, progress.next_index), (Index(0), Index(5)));
        assert!(progress.reject(Index(4), Index(2)), "older entries may have returned");
        progress.acknowledge(Index(9));
        assert_eq!(progress.match_index, Index(9));
        assert!(!progress.forget_lost_entries(Index(9)), "nothing is missing");
    }

    #[test]
    fn acknowledgements_reopen_a_full_window() {
        let mut progress = replicating(5, 6);
        progress.record_sent(Index(7));
        progress.record_sent(Index(9));
        assert!(!progress.can_send(2) && progress.can_send(3));
        progress.acknowledge(Index(8));
        assert!(progress.can_send(2), "the entries up to 7 have arrived");
        assert_eq!((progress.match_index, progress.next_index), (Index(8), Index(10)));
        progress.acknowledge(Index(9));
        assert!(progress.can_send(1), "all entries have arrived");
    }
}
