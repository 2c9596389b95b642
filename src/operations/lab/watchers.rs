//! The watchers of a simulated gateway.

use super::access::LabCluster;
use crate::operations::access::ClusterProcedures;
use crate::operations::cursor::WatchCursor;
use crate::operations::followers::ShardFollowers;
use crate::operations::incarnation::Incarnation;
use crate::operations::watch::{FeedError, FeedItem, WatchPace, WatchedCluster};
use futures::FutureExt;
use futures::future::{BoxFuture, Either, join_all, select};
use kvapi::ChangeKind;
use labrpc::Time;
use sim_model::{ClusterStep, WATCH_BOUND, WATCH_PROGRESS, WatcherStep};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

const PACE: WatchPace = WatchPace { progress: WATCH_PROGRESS, silence: Duration::from_secs(3) };
/// The time for a client to fail over.
const RECONNECT_PAUSE: Duration = Duration::from_millis(200);
/// How long a slow client stops reading its stream, or stays away after it has lost it.
const LAG: Duration = Duration::from_secs(3);

/// The clerks of a run know all servers of the controller, and no cluster follows.
#[derive(Default)]
struct OnlyCluster(ShardFollowers);

impl WatchedCluster for OnlyCluster {
    fn refresh_controller(&self) {}

    fn followers(&self) -> &ShardFollowers {
        &self.0
    }

    fn has_successor(&self, _: Incarnation) -> BoxFuture<'_, bool> {
        async { false }.boxed()
    }
}

impl LabCluster {
    pub(super) async fn watch(&self, prefix: &str, watchers: u32, lasting: Duration) {
        let cluster = Arc::new(OnlyCluster::default());
        let end = self.0.env.now() + lasting;
        join_all((1..=watchers).map(|nth| self.follow(&cluster, prefix, nth, end))).await;
    }

    /// Every second watcher loses its connections. From the third on, they also fall far behind.
    async fn follow(&self, cluster: &Arc<OnlyCluster>, prefix: &str, nth: u32, end: Time) {
        let report = |step| (self.0.report)(ClusterStep::Watcher(nth, step));
        let is_slow = nth >= 3;
        let mut cursor: Option<WatchCursor> = None;
        while self.0.env.now() < end {
            let procedures = ClusterProcedures(self);
            let opened =
                procedures.watch(cluster.clone(), prefix.to_string().into(), cursor.clone());
            match opened.await {
                Ok(mut feed) => {
                    report(WatcherStep::Opened);
                    // A client that loses its connection continues after its last event.
                    let mut events = 0;
                    let mut last_event = None;
                    while last_event.is_none() {
                        let timer = pin!(self.0.env.sleep_until(end));
                        let Either::Left((item, _)) =
                            select(pin!(feed.next_item(PACE)), timer).await
                        else {
                            return report(WatcherStep::Closed);
                        };
                        let has_failed = item.is_err();
                        if let Ok(FeedItem::Change(event)) = &item {
                            events += 1;
                            // Only a stream that lasts long shows that a change is missing.
                            let is_early = self.0.env.now() + WATCH_BOUND + WATCH_PROGRESS < end;
                            let is_lost = nth.is_multiple_of(2) && events == 3 * nth && is_early;
                            last_event = is_lost.then(|| event.cursor.clone());
                        }
                        let stalls = matches!(item, Ok(FeedItem::Change(_))) && events == nth;
                        report(step_of(item));
                        if has_failed {
                            break;
                        }
                        if stalls && is_slow && !nth.is_multiple_of(2) {
                            self.0.env.sleep(LAG).await;
                            report(WatcherStep::Resumed);
                        }
                    }
                    if last_event.is_some() {
                        report(WatcherStep::Failed("the connection is lost".into()));
                        self.0.env.sleep(if is_slow { LAG } else { Duration::ZERO }).await;
                    }
                    cursor = last_event.or(Some(feed.cursor()));
                }
                Err(FeedError::Compacted { .. }) => return,
                Err(_) => {}
            }
            self.0.env.sleep(RECONNECT_PAUSE).await;
        }
    }
}

fn step_of(item: Result<FeedItem, FeedError>) -> WatcherStep {
    match item {
        Ok(FeedItem::Change(event)) => match event.change.kind {
            ChangeKind::Put(value) => WatcherStep::Changed(event.change.key, Some(value)),
            _ => WatcherStep::Changed(event.change.key, None),
        },
        Ok(FeedItem::Progress) => WatcherStep::Progress,
        Err(error) => WatcherStep::Failed(error.to_string()),
    }
}
