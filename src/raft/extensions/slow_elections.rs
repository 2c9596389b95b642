//! Elections that take longer than the election timeout, because syncs or messages are slow.
//!
//! §5.6 requires a timeout well above the time of a round of votes. A fixed one fails on a slower
//! system: candidates give up before their votes arrive, or keep splitting them. So a candidate
//! measures how long the replies take, and lengthens its timeout until there is a leader again.
//!
//! A follower always uses the configured timeout, so it notices a dead leader as soon as ever. It
//! can do so because slowness delays all heartbeats alike, and does not widen the gaps between
//! them.

use crate::raft::bugs::bug;
use crate::raft::core::Raft;
use crate::raft::types::Role;
use labrpc::NodeId;
use std::time::Duration;

/// One election can lengthen the timeout by this factor, so that a single stall costs little.
const MAX_GROWTH: u32 = 4;
/// The longest timeout, as a multiple of the configured one.
const MAX_FACTOR: u32 = 16;

impl Raft {
    /// The range from which the next election timeout is drawn.
    pub(crate) fn election_timeouts(&self) -> (Duration, Duration) {
        let (min, max) = self.config.election_timeout;
        let factor = self.candidate.timeout_factor;
        (min * factor, max * factor)
    }

    /// The time to allow for something that has just taken `measured`.
    pub(crate) fn allowance_for(&self, measured: Duration) -> Duration {
        let min = self.config.election_timeout.0;
        (2 * measured).clamp(min, MAX_FACTOR * min)
    }

    /// Measures a reply to this server's latest campaign, even if it comes too late to count. A
    /// server that is not needed for a majority may be as slow as it likes.
    pub(crate) fn time_vote_reply(&mut self, from: NodeId) {
        bug!(in self.tuning, ElectionTimeoutFixed => return);
        let has_campaigned = self.persistent.hard_state.vote == Some(self.config.me)
            && matches!(self.volatile.role, Role::Candidate | Role::PreCandidate);
        let Some((began, factor_then)) = self.candidate.campaign.filter(|_| has_campaigned) else {
            return;
        };
        let replied = &mut self.candidate.replied;
        if !replied.insert(from) || replied.len() > self.quorum().majority() {
            return;
        }
        let needed = self.allowance_for(self.now.since(began)).as_nanos();
        let factor = needed.div_ceil(self.config.election_timeout.0.as_nanos().max(1)) as u32;
        let factor = factor.min(MAX_GROWTH * factor_then);
        if factor > self.candidate.timeout_factor {
            self.candidate.timeout_factor = factor;
            self.reset_election_timer();
        }
    }

    /// Whether this server's term or vote is not durable yet. A new election would then only
    /// discard the messages that wait for the disk.
    pub(crate) fn waits_for_own_disk(&self) -> bool {
        bug!(in self.tuning, ElectionTimeoutFixed => return false);
        !self.outbox.is_durable(self.persistent.hard_state)
    }

    /// Returns to the configured timeout, because there is a leader. Also returns how long this
    /// server's campaign has taken.
    pub(crate) fn end_slow_election(&mut self) -> Duration {
        self.candidate.timeout_factor = 1;
        self.candidate.campaign.take().map_or(Duration::ZERO, |(began, _)| self.now.since(began))
    }
}
