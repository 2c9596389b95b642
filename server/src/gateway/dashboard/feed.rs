//! The stream of overviews, as server-sent events. One task collects for all viewers of this node,
//! and only while there are viewers.
//!
//! Each viewer gets the latest overview when its connection is ready for more. So a slow viewer
//! skips overviews, and takes the same memory as a fast one.

use super::collector::Collector;
use crate::gateway::Context;
use axum::body::{Body, Bytes};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use futures::future::{Either, select};
use futures::stream;
use serde::Serialize;
use std::convert::Infallible;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

/// Time between two overviews.
const INTERVAL: Duration = Duration::from_secs(1);

/// The latest overview, and the task that replaces it.
#[derive(Debug)]
pub(super) struct Feed {
    /// An encoded event. All viewers share its bytes.
    latest: watch::Sender<Bytes>,
    is_collecting: AtomicBool,
    /// Its sender is dropped when the node stops.
    stopping: watch::Receiver<()>,
}

#[derive(Serialize)]
struct Event<'a, T> {
    /// The name of the node that has collected the overview.
    from: &'a str,
    #[serde(flatten)]
    overview: &'a T,
}

impl Feed {
    pub fn new(stopping: watch::Receiver<()>) -> Feed {
        Feed { latest: watch::Sender::default(), is_collecting: AtomicBool::new(false), stopping }
    }

    /// Returns a response that ends only when the viewer disconnects or the node stops.
    pub fn subscribe(self: &Arc<Feed>, context: &Arc<Context>) -> Response {
        let viewer = (self.latest.subscribe(), self.stopping.clone());
        if !self.is_collecting.swap(true, Ordering::SeqCst) {
            tokio::spawn(self.clone().collect(Arc::downgrade(context)));
        }
        let events = stream::unfold(viewer, |(mut latest, mut stopping)| async move {
            match select(pin!(latest.changed()), pin!(stopping.changed())).await {
                Either::Left((changed, _)) => changed.ok()?,
                Either::Right(_) => return None,
            }
            let event = latest.borrow_and_update().clone();
            Some((Ok::<Bytes, Infallible>(event), (latest, stopping)))
        });
        let headers =
            [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
        (headers, Body::from_stream(events)).into_response()
    }

    /// Collects overviews until there are no viewers, or the gateway has ended.
    async fn collect(self: Arc<Feed>, context: Weak<Context>) {
        let mut collector = Collector::default();
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let Some(context) = context.upgrade() else { return };
            let overview = collector.collect(&context.client).await;
            self.latest.send_replace(encode(&context.own.name, &collector.to_json(&overview)));
            if self.latest.receiver_count() == 0 {
                self.is_collecting.store(false, Ordering::SeqCst);
                // A viewer that subscribed before the last line has not started another task.
                if self.latest.receiver_count() == 0
                    || self.is_collecting.swap(true, Ordering::SeqCst)
                {
                    return;
                }
            }
        }
    }
}

/// Encodes an event. JSON contains no line breaks, which would end the event.
fn encode(from: &str, overview: &impl Serialize) -> Bytes {
    let json = serde_json::to_string(&Event { from, overview }).expect("an overview is valid JSON");
    format!("data: {json}\n\n").into()
}
