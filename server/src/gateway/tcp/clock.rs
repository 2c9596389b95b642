//! The time by which a gateway turns absolute expiry times into TTLs.
//!
//! It comes from a majority of the node's group, so a node whose clock is ahead makes no key expire
//! early.

use crate::gateway::Context;
use labrpc::lock;
use shardlab::rsm::wall_clock::{OwnTime, WallTime};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const READ_INTERVAL: Duration = Duration::from_secs(5);
/// After this time, the members may have changed.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

pub(crate) struct GroupClock {
    context: Arc<Context>,
    latest: Mutex<Option<WallTime>>,
}

impl GroupClock {
    pub(crate) fn new(context: Arc<Context>) -> GroupClock {
        GroupClock { context, latest: Mutex::new(None) }
    }

    /// The earliest time that it can be. Until the group has replied, only the own clock is known.
    pub(crate) fn unix_millis(&self) -> u64 {
        let now = OwnTime::now(&self.context.client.env());
        lock(&self.latest).map_or(now.wall, |time| time.at(now).earliest) / 1_000
    }

    /// Reads the clocks of the group from time to time, forever.
    pub(crate) async fn follow(self: Arc<Self>) {
        let Context { client, own, .. } = &*self.context;
        loop {
            let group = client.nodes().into_iter().filter(|node| node.role == own.role);
            let reading = WallTime::of_majority(client.env(), group.map(|node| node.id).collect());
            let Ok(time) = tokio::time::timeout(READ_TIMEOUT, reading).await else { continue };
            *lock(&self.latest) = time;
            tokio::time::sleep(READ_INTERVAL).await;
        }
    }
}
