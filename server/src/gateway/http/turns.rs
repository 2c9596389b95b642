//! Limits the number of writes in progress. Each write needs a session, and a shard has a limited
//! number of sessions.
//!
//! A node has a fixed number of *turns*, like the permits of a semaphore. Each write in progress
//! holds one turn. If the group of a write has no majority, the write holds its turn until it times
//! out. A group gets another turn only while it holds fewer turns than are free. So no group can
//! take all turns.

use super::limits::ClientLimits;
use super::problem::Problem;
use axum::http::StatusCode;
use shardlab::shardmaster::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;
use tokio::time::timeout;

/// The turns for the writes of a node.
pub struct WriteTurns {
    limits: ClientLimits,
    groups: Mutex<BTreeMap<Option<GroupId>, GroupTurns>>,
    /// Tells the waiting writes that a turn has ended.
    ended: Notify,
}

#[derive(Default)]
struct GroupTurns {
    taken: usize,
    /// The first write in this queue waits for a free turn, and the others wait for the first.
    queue: Arc<tokio::sync::Mutex<()>>,
}

impl WriteTurns {
    pub fn new(limits: ClientLimits) -> WriteTurns {
        WriteTurns { limits, groups: Mutex::default(), ended: Notify::new() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Option<GroupId>, GroupTurns>> {
        self.groups.lock().expect("no thread panics while it holds the lock")
    }

    /// Waits for the turn of a write to this group. `None` stands for all keys whose group is
    /// unknown.
    ///
    /// # Errors
    /// [`Problem`] if the write would have to wait longer than [`ClientLimits::turn`].
    pub(super) async fn wait(&self, group: Option<GroupId>) -> Result<Turn<'_>, Problem> {
        timeout(self.limits.turn, self.next(group)).await.map_err(|_| {
            let detail = "not executed: this node has too many writes in progress; retry later";
            Problem::refused(StatusCode::TOO_MANY_REQUESTS, detail)
        })
    }

    /// Like [`WriteTurns::wait`], but without a time limit.
    pub(crate) async fn next(&self, group: Option<GroupId>) -> Turn<'_> {
        let queue = self.lock().entry(group).or_default().queue.clone();
        let _first = queue.lock().await;
        loop {
            // Before the attempt, so that no turn ends unnoticed in between.
            let ended = self.ended.notified();
            if self.take(group) {
                return Turn { turns: self, group };
            }
            ended.await;
        }
    }

    /// Takes a turn, if the group may have another one.
    fn take(&self, group: Option<GroupId>) -> bool {
        let mut groups = self.lock();
        let free = self.limits.writes - groups.values().map(|group| group.taken).sum::<usize>();
        let group = groups.entry(group).or_default();
        let is_permitted = group.taken < free;
        group.taken += usize::from(is_permitted);
        is_permitted
    }
}

/// The turn of a write, which ends when this value is dropped.
pub(crate) struct Turn<'a> {
    turns: &'a WriteTurns,
    group: Option<GroupId>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if let Some(group) = self.turns.lock().get_mut(&self.group) {
            group.taken -= 1;
        }
        self.turns.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::iter::from_fn;
    use std::pin::pin;

    fn with_total(writes: usize) -> WriteTurns {
        WriteTurns::new(ClientLimits { writes, ..ClientLimits::default() })
    }

    #[test]
    fn groups_that_do_not_answer_leave_turns_for_other_groups() {
        let turns = with_total(96);
        let next = |group| turns.next(Some(GroupId(group))).now_or_never();
        let stuck = [1, 2, 3].map(|group| from_fn(|| next(group)).collect::<Vec<_>>());
        assert_eq!(stuck.each_ref().map(Vec::len), [48, 24, 12]);
        assert!(next(4).is_some());
    }

    #[test]
    fn a_waiting_write_gets_the_turn_of_one_that_ends() {
        let turns = with_total(1);
        let first = turns.next(None).now_or_never().unwrap();
        let mut second = pin!(turns.next(None));
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
