//! A lane merges the windows of several connections into batches.
//!
//! It has one batch in flight at a time. The windows that arrive meanwhile form the next batch. So
//! batches grow with the load, and a lane needs only one session. Windows have no order among each
//! other, because a connection waits for one window before it submits the next.
//!
//! A lane does not wait long for a locked key. It hands the blocked window back, which is then
//! retried alone. Such a retry takes a turn and a clerk like a write over HTTP, and so needs no
//! further session.

use super::attempt::{self, Attempt, BatchResult};
use super::sharing::{Occurrence, Writers};
use crate::client::Client;
use crate::gateway::Context;
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, Txn, TxnReply};
use shardlab::shardmaster::GroupId;
use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// A lane whose batch has been in flight this long is *stalled*. It then looks for windows that
/// have reached their deadlines, at the same interval.
const STALL_TIME: Duration = Duration::from_millis(100);
/// How many windows of a lane are retried at a time, so that one locked key cannot take all turns.
const MAX_RETRIES: usize = 8;
/// The pause between two retries doubles from the first of these to the second.
const RETRY_PAUSES: [Duration; 2] = [Duration::from_millis(1), Duration::from_millis(128)];
/// No retry begins with less time left. A server may hold a blocked transaction for a while, and a
/// write would have an unknown outcome if the deadline came first.
const RETRY_TIME: Duration = Duration::from_millis(500);

/// Where the keys of a lane's batches are.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reach {
    /// In one group, and the first key of each window in one shard. A group executes a batch up to
    /// the first locked key. So if nothing was executed, the first window is blocked.
    OneShard,
    /// Anywhere in one group. At the first sign of trouble, such a lane hands back all windows that
    /// cannot have had an effect, so that they do not wait for the shards of others.
    OneGroup,
    /// A locked key of any window blocks the whole batch.
    SeveralGroups,
}

/// A window without a result.
struct QueuedWindow {
    txns: Vec<Txn>,
    deadline: Instant,
    reply: oneshot::Sender<(Vec<Txn>, Attempt)>,
}

impl QueuedWindow {
    fn answer(self, attempt: impl FnOnce(&[Txn]) -> Attempt) {
        let attempt = attempt(&self.txns);
        // The connection may have ended.
        _ = self.reply.send((self.txns, attempt));
    }

    fn answer_unsent(self) {
        let reason = "earlier requests took too long; retry later";
        self.answer(|txns| Attempt::not_executed(txns, reason));
    }
}

/// A window of the batch in flight.
struct SentWindow {
    /// The number of its transactions.
    len: usize,
    /// `None` if it has reached its deadline.
    window: Option<QueuedWindow>,
}

/// The end of a lane that connections use.
pub struct Lane {
    pub reach: Reach,
    arrivals: mpsc::UnboundedSender<QueuedWindow>,
    pub(super) writers: Writers,
    /// See [`super::memory::WindowMemory::reserve`].
    pub queued_bytes: AtomicUsize,
    /// One permit for each of [`MAX_RETRIES`].
    retries: Semaphore,
}

impl Lane {
    /// The lane notes in `trouble` when it stalls, or when a group leaves out part of a batch.
    pub(super) fn new(reach: Reach, trouble: Arc<Occurrence>) -> (Lane, LaneBacklog) {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let lane = Lane {
            reach,
            arrivals: sender,
            writers: Writers::default(),
            queued_bytes: AtomicUsize::new(0),
            retries: Semaphore::new(MAX_RETRIES),
        };
        (lane, LaneBacklog { reach, arrivals, waiting: VecDeque::new(), sent: Vec::new(), trouble })
    }

    /// Queues a window that fits into a batch. The future returns the window with the result,
    /// at most [`STALL_TIME`] after the deadline.
    pub fn submit(
        &self,
        txns: Vec<Txn>,
        deadline: Instant,
    ) -> impl Future<Output = (Vec<Txn>, Attempt)> + use<> {
        let (reply, result) = oneshot::channel();
        _ = self.arrivals.send(QueuedWindow { txns, deadline, reply });
        async { result.await.expect("a lane answers each window, and outlives the connections") }
    }

    /// Sends a window without others until it is no longer blocked, or its time is up. `group` is
    /// `None` if it has no single known owner.
    pub async fn send_alone(
        &self,
        Context { client, turns, .. }: &Context,
        window: &[Txn],
        group: Option<GroupId>,
        deadline: Instant,
    ) -> Attempt {
        let [mut pause, longest_pause] = RETRY_PAUSES;
        let last_start = deadline - RETRY_TIME;
        let take_turn = || async { (self.retries.acquire().await, turns.next(group).await) };
        while Instant::now() < last_start
            && let Ok(turn) = timeout_at(last_start, take_turn()).await
        {
            // A clerk that gives up by itself may know that nothing was executed.
            let mut clerk = client.lend_clerk(deadline - Instant::now());
            let sending = attempt::send(client, &mut clerk, window.into());
            let result = timeout_at(deadline + STALL_TIME, sending).await;
            drop((clerk, turn));
            match result {
                Ok(Ok(None)) => sleep(pause).await,
                Ok(Ok(Some(replies))) => {
                    return Attempt::Finished(replies.into_iter().map(Ok).collect());
                }
                Ok(Err(error)) => return Attempt::failed(window, &error),
                Err(_) => return Attempt::unanswered(window),
            }
            pause = longest_pause.min(2 * pause);
        }
        Attempt::Blocked
    }
}

/// The end of a lane that sends the batches.
pub struct LaneBacklog {
    reach: Reach,
    arrivals: mpsc::UnboundedReceiver<QueuedWindow>,
    /// The windows for the next batches, oldest first.
    waiting: VecDeque<QueuedWindow>,
    sent: Vec<SentWindow>,
    trouble: Arc<Occurrence>,
}

impl LaneBacklog {
    /// Sends batches as long as the [`Lane`] exists.
    pub async fn run(mut self, client: &Client) {
        let mut clerk = client.create_clerk();
        loop {
            if self.waiting.is_empty() {
                // A burst must not leave a large queue in every lane.
                self.waiting.shrink_to(256);
                self.sent.shrink_to(256);
                let Some(first) = self.arrivals.recv().await else { return };
                self.waiting.push_back(first);
            }
            // The connections that have input by now add their windows to this batch.
            tokio::task::yield_now().await;
            let batch = self.next_batch(Instant::now());
            if !batch.is_empty() {
                let result = self.supervise(pin!(attempt::send(client, &mut clerk, batch))).await;
                self.finish_batch(result);
            }
        }
    }

    /// Waits for the batch, and meanwhile answers the windows that reach their deadlines.
    async fn supervise<T>(&mut self, mut batch: Pin<&mut impl Future<Output = T>>) -> T {
        loop {
            match timeout(STALL_TIME, &mut batch).await {
                Ok(result) => return result,
                Err(_) => self.on_trouble(Instant::now()),
            }
        }
    }

    /// The lane is stalled, or the group has left out part of a batch.
    fn on_trouble(&mut self, now: Instant) {
        self.time_out(now);
        if self.reach != Reach::SeveralGroups {
            self.trouble.note(now);
        }
        if self.reach == Reach::OneGroup {
            let only_reads = |it: &mut QueuedWindow| it.txns.iter().all(Txn::is_read_only);
            let reads = self.sent.iter_mut().filter_map(|sent| sent.window.take_if(only_reads));
            reads.chain(self.waiting.drain(..)).for_each(|it| it.answer(|_| Attempt::Blocked));
        }
    }

    /// Answers the windows that have reached their deadlines.
    fn time_out(&mut self, now: Instant) {
        while let Ok(arrived) = self.arrivals.try_recv() {
            self.waiting.push_back(arrived);
        }
        let is_late = |window: &QueuedWindow| window.deadline <= now;
        for sent in &mut self.sent {
            if let Some(late) = sent.window.take_if(|window| is_late(window)) {
                late.answer(Attempt::unanswered);
            }
        }
        if self.waiting.iter().any(is_late) {
            let (late, others): (VecDeque<_>, _) = self.waiting.drain(..).partition(is_late);
            self.waiting = others;
            late.into_iter().for_each(QueuedWindow::answer_unsent);
        }
    }

    /// Copies as many windows as fit into a batch, because the cluster may execute only a prefix.
    fn next_batch(&mut self, now: Instant) -> Vec<Txn> {
        self.time_out(now);
        let mut batch = Vec::with_capacity(self.waiting.len());
        let mut ops = 0;
        let mut bytes = 0;
        while let Some(window) = self.waiting.pop_front_if(|window| {
            ops += window.txns.iter().map(Txn::op_count).sum::<usize>();
            bytes += window.txns.iter().map(Txn::size).sum::<usize>();
            batch.is_empty() || (ops <= MAX_BATCH_OPS && bytes <= MAX_BATCH_BYTES)
        }) {
            batch.extend_from_slice(&window.txns);
            self.sent.push(SentWindow { len: window.txns.len(), window: Some(window) });
        }
        batch
    }

    /// Answers the windows of the batch in flight.
    fn finish_batch(&mut self, result: BatchResult) {
        let is_shared = self.sent.len() > 1;
        let error = match result {
            Ok(Some(replies)) => return self.distribute(replies),
            Ok(None) if self.reach != Reach::SeveralGroups => {
                if let Some(first) = self.sent[0].window.take() {
                    first.answer(|_| Attempt::Blocked);
                }
                return self.distribute(Vec::new());
            }
            Ok(None) => None,
            // A window must not get the refusal that another one has caused.
            Err(error) if is_shared && error.refuses_first_transaction() => None,
            Err(error) => Some(error),
        };
        for window in self.sent.drain(..).filter_map(|sent| sent.window) {
            window.answer(|txns| match &error {
                Some(error) => Attempt::failed(txns, error),
                None => Attempt::Blocked,
            });
        }
    }

    /// Gives each window its replies. Those that the cluster has left out begin the next batch.
    fn distribute(&mut self, replies: Vec<TxnReply>) {
        let is_partial = replies.len() < self.sent.iter().map(|sent| sent.len).sum();
        let mut replies = replies.into_iter();
        let mut left_out = Vec::new();
        for SentWindow { len, window } in self.sent.drain(..) {
            let own = Vec::from_iter(replies.by_ref().take(len).map(Ok));
            let Some(window) = window else { continue };
            if own.is_empty() {
                left_out.push(window);
            } else {
                window.answer(|_| Attempt::Finished(own));
            }
        }
        left_out.into_iter().rev().for_each(|window| self.waiting.push_front(window));
        if is_partial {
            self.on_trouble(Instant::now());
        }
    }
}

#[cfg(test)]
#[path = "lane_tests.rs"]
mod tests;
