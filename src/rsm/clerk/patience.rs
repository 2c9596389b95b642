//! How long a clerk bears with a server that claims to lead, but does not serve it.
//!
//! A *slow* leader gets more time. If its disk needs longer for a sync than a clerk waits for a
//! reply, no attempt would ever succeed. The clerk can tell such a leader from a dead one, because
//! the other servers keep naming it. It doubles its wait each time. Meanwhile it keeps asking them
//! who leads, and repeats the request at the usual pace, because lost replies look like slow ones.
//!
//! A leader that is *silent* or stays *busy* is passed over. It may be cut off from the majority,
//! which has elected another. The servers on its side still name it, and so may a removed server.
//! So the clerk ignores these hints for one round of attempts.
//!
//! Both can take longer than one request, so the clerk remembers them between requests.

use crate::bugs::bug;
use labrpc::{NodeId, Time, Tuning};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often the wait for a slow leader doubles.
const MAX_DOUBLINGS: u32 = 6;

/// After a server has been busy for this long, a clerk asks the others who leads.
const BUSY_PATIENCE: Duration = Duration::from_millis(500);

#[derive(Default)]
pub(super) struct LeaderPatience {
    /// The servers that did not answer in time, and that no server has named since.
    timed_out: BTreeSet<NodeId>,
    /// A server that did not answer in time, although it was still named as the leader.
    slow_leader: Option<NodeId>,
    /// How often in a row that has happened.
    misses: u32,
    /// The presumed leader, if it is busy, and since when.
    busy: Option<(NodeId, Time)>,
    /// The servers that no hint leads to, each with the number of attempts for which that holds.
    passed_over: BTreeMap<NodeId, usize>,
}

impl LeaderPatience {
    /// How long to wait for this server, if it is a slow leader. One miss proves nothing, because
    /// the others also name a dead leader until their election timeout.
    ///
    /// Half of the time that is `left` stays for other servers, since only a minority may name it.
    pub(super) fn time_for(
        &self,
        server: NodeId,
        usual: Duration,
        left: Duration,
    ) -> Option<Duration> {
        let is_slow = self.slow_leader == Some(server) && self.misses > 1;
        let doubled = || usual.saturating_mul(1 << (self.misses - 1).min(MAX_DOUBLINGS));
        is_slow.then(|| doubled().min(left / 2).max(usual))
    }

    pub(super) fn note_attempt(&mut self, server: NodeId) {
        self.busy.take_if(|(busy, _)| *busy != server);
        self.passed_over.retain(|passed_over, attempts| {
            *attempts = attempts.saturating_sub(1);
            *attempts > 0 && *passed_over != server
        });
    }

    pub(super) fn note_timeout(&mut self, server: NodeId) {
        self.timed_out.insert(server);
    }

    /// A server has given a final response, perhaps within the usual time.
    pub(super) fn note_response(&mut self, is_timely: bool) {
        self.busy = None;
        if is_timely {
            *self = LeaderPatience::default();
        }
    }

    /// A server has named a leader. Returns it, unless the clerk passes it over.
    #[allow(unused_variables, reason = "only a planted bug uses `tuning`")]
    pub(super) fn weigh_hint(&mut self, leader: Option<NodeId>, tuning: &Tuning) -> Option<NodeId> {
        let was_late = leader.is_some_and(|it| self.timed_out.remove(&it));
        if was_late && !bug!(in tuning, ClerkNeverWaitsLonger) {
            let earlier = if self.slow_leader == leader { self.misses } else { 0 };
            self.misses = earlier.saturating_add(1);
            self.slow_leader = leader;
        }
        leader.filter(|it| !self.passed_over.contains_key(it))
    }

    /// A server was busy in an attempt that began at `began`. Returns whether to ask it again.
    pub(super) fn stays_with_busy(&mut self, server: NodeId, began: Time, now: Time) -> bool {
        let (_, since) = *self.busy.get_or_insert((server, began));
        now.since(since) < BUSY_PATIENCE
    }

    pub(super) fn pass_over(&mut self, server: NodeId, attempts: usize) {
        self.busy = None;
        self.passed_over.insert(server, attempts);
    }
}
