//! The tasks that poll the shards for all watches of a client.
//!
//! A *follower* asks one shard for its changes, and hands each to the watches whose prefix matches.
//! Usually a shard has one follower. A watch that is behind it gets another one, which ends when it
//! has caught up. This file sends the requests, and [`FollowerTable`] decides the rest.

use super::access::ClusterError;
use super::follower_table::{FollowerId, FollowerTable, PollOutcome};
use super::incarnation::Incarnation;
use super::watch::{FeedError, WatchedCluster};
use crate::rsm::{Failure, RetryPolicy, SharedServers};
use crate::shardkv::Clerk;
use futures::channel::oneshot;
use futures::future::BoxFuture;
use labrpc::{Env, Time, lock};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The followers of a client have at most this many clerks, and so requests in progress. Those that
/// are catching up have as many again, so that they do not delay the others.
pub(super) const LANES: u32 = 64;
/// The pause between two requests to a shard that changes.
const MIN_PAUSE: Duration = Duration::from_millis(10);
/// While a shard does not change, the pause doubles up to this limit.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// After this time without an answer, the next one may come from a successor of the cluster.
const SILENCE: Duration = Duration::from_secs(2);

/// The followers of a client and their watches. Clones share them.
#[derive(Clone, Default)]
pub struct ShardFollowers(Arc<SharedState>);

#[derive(Default)]
struct SharedState {
    table: Mutex<FollowerTable>,
    /// Each lane arrives here when the last follower in its line has used it.
    lanes: Mutex<BTreeMap<LaneName, oneshot::Receiver<Box<Lane>>>>,
}

/// The number of a lane, and whether its followers have caught up.
type LaneName = (u32, bool);

/// A clerk that the followers of some shards use in turn.
struct Lane {
    clerk: Clerk,
    /// When the cluster has last answered, or was last found to have no successor.
    confirmed_at: Time,
}

/// What a follower needs to reach its shard.
#[derive(Clone)]
pub(super) struct ChangeSource {
    pub env: Env,
    pub masters: SharedServers,
    pub retry_policy: RetryPolicy,
    pub cluster: Arc<dyn WatchedCluster>,
    pub incarnation: Incarnation,
}

impl ChangeSource {
    pub(crate) fn table(&self) -> MutexGuard<'_, FollowerTable> {
        lock(&self.cluster.followers().0.table)
    }

    /// Starts the task of a follower that the table has just created.
    pub(crate) fn start(&self, follower: FollowerId) {
        self.env.spawn(self.clone().follow(follower));
    }

    /// Polls a shard until the follower has no watch left.
    async fn follow(self, follower: FollowerId) {
        let mut pause = MIN_PAUSE;
        loop {
            let (mut lane, next_in_line) = self.wait_for_lane(follower).await;
            let outcome = self.poll(follower, &mut lane).await;
            _ = next_in_line.send(lane);
            pause = match outcome {
                PollOutcome::Ended => return,
                PollOutcome::Behind => continue,
                PollOutcome::Changed => MIN_PAUSE,
                PollOutcome::Unchanged => (pause * 2).min(MAX_PAUSE),
            };
            self.env.sleep(pause).await;
        }
    }

    /// Returns the lane of a follower when all followers that have asked earlier have used it, and
    /// the way to pass it on.
    async fn wait_for_lane(&self, id: FollowerId) -> (Box<Lane>, oneshot::Sender<Box<Lane>>) {
        let (sender, receiver) = oneshot::channel();
        let name = (id.shard.0 % LANES, self.table().has_caught_up(id));
        let previous = lock(&self.cluster.followers().0.lanes).insert(name, receiver);
        if let Some(previous) = previous
            && let Ok(lane) = previous.await
        {
            return (lane, sender);
        }
        let clerk = Clerk::new(self.env.clone(), self.masters.clone(), self.retry_policy);
        (Box::new(Lane { clerk, confirmed_at: self.env.now() }), sender)
    }

    /// Boxed, because the future of a request is large, and most followers only wait.
    fn poll<'a>(&'a self, follower: FollowerId, lane: &'a mut Lane) -> BoxFuture<'a, PollOutcome> {
        Box::pin(async move {
            let env = &self.env;
            let Some(poll) = self.table().next_poll(follower, env.now()) else {
                return PollOutcome::Ended;
            };
            let answer = lane.clerk.changes(follower.shard, poll.prefix.clone(), poll.after).await;
            if env.now().since(lane.confirmed_at) > SILENCE {
                if self.cluster.has_successor(self.incarnation).await {
                    return self.table().fail_all(follower, &FeedError::ForeignCursor);
                }
                lane.confirmed_at = env.now();
            } else if answer.is_ok() {
                lane.confirmed_at = env.now();
            }
            match answer {
                Ok((_, page)) => self.table().deliver(&poll, page, env.now(), &env.tuning()),
                Err(failure @ Failure::ShardCountMismatch { .. }) => {
                    self.table().fail_all(follower, &ClusterError::from(failure).into())
                }
                Err(_) => {
                    self.cluster.refresh_controller();
                    PollOutcome::Unchanged
                }
            }
        })
    }
}
