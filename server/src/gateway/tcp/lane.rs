//! A lane executes the transactions of one shard, from all connections of a node.
//!
//! It has one batch in flight at a time. The transactions that arrive meanwhile form the next
//! batch, which costs one request and one log entry. So batches grow with the load, transactions
//! keep their order, and a node needs only one session in each shard.
//!
//! The clerk repeats a batch under the same serial number. If the clerk gives up, the transactions
//! fail: the lane never sends them again. Clients get their errors earlier: see [`REPLY_TIMEOUT`].

use super::observer::RequestObserver;
use crate::client::disks::explain_refusal;
use crate::client::{Client, ClientError};
use futures::FutureExt;
use kvapi::{MAX_BATCH_BYTES, MAX_BATCH_OPS, Txn, TxnReply};
use protocols::{BackendError, TxnFuture};
use std::collections::VecDeque;
use std::ops::Range;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::timeout;

/// Every transaction has a result after this time. redis-py sends a command again if it has no
/// reply after 5 s, and the command would then be executed twice.
pub const REPLY_TIMEOUT: Duration = Duration::from_secs(4);
/// How often a lane with a slow batch looks for transactions that have reached the timeout.
const TIMEOUT_INTERVAL: Duration = Duration::from_millis(250);
/// The most memory for the transactions in all lanes of a node, in bytes.
const MAX_QUEUED_IN_NODE: usize = 256 << 20;
/// Less than that, so that an unavailable shard leaves room for the others.
const MAX_QUEUED_IN_LANE: usize = MAX_QUEUED_IN_NODE / 2;
/// The approximate memory of a queued operation besides its key and value, in bytes.
const OP_OVERHEAD: usize = 384;
/// The most memory for the values in results that their connections have not taken yet, in bytes.
const MAX_UNREAD: usize = 256 << 20;
/// A result with fewer bytes of values does not count: a connection holds only 64 results.
const SMALL_RESULT: usize = 4 << 10;

type TxnResult = Result<TxnReply, BackendError>;

/// The memory that all lanes of a node share.
pub struct LaneMemory {
    /// The bytes of all queued transactions.
    queued: AtomicUsize,
    /// One permit for each byte of [`MAX_UNREAD`].
    unread: Arc<Semaphore>,
}

impl Default for LaneMemory {
    fn default() -> LaneMemory {
        LaneMemory { queued: AtomicUsize::new(0), unread: Arc::new(Semaphore::new(MAX_UNREAD)) }
    }
}

impl LaneMemory {
    /// Counts the values of a result until the permit is dropped. If there is no room, replaces the
    /// result with an error.
    fn hold(&self, txn: &Txn, result: TxnResult) -> (TxnResult, Option<OwnedSemaphorePermit>) {
        let Ok(TxnReply::Committed(results)) = &result else { return (result, None) };
        let bytes: usize = results.iter().flat_map(|it| &it.value).map(|value| value.len()).sum();
        if bytes < SMALL_RESULT {
            return (result, None);
        }
        let reason = "this node holds too many replies that clients have not read; retry later";
        match self.unread.clone().try_acquire_many_owned(bytes as u32) {
            Ok(permit) => (result, Some(permit)),
            Err(_) if txn.is_read_only() => (Err(BackendError::NotExecuted(reason.into())), None),
            Err(_) => (Err(BackendError::Unknown), None),
        }
    }
}

/// What the metrics need to know about a transaction.
pub struct Submission {
    pub txn: Txn,
    pub interface: &'static str,
    pub command: &'static str,
    pub since: Instant,
}

struct QueuedTxn {
    submission: Submission,
    /// `None` if the transaction has timed out in the batch that is still in flight.
    reply: Option<oneshot::Sender<(TxnResult, Option<OwnedSemaphorePermit>)>>,
}

/// Counts the memory of queued transactions.
struct QueuedBytes {
    in_lane: AtomicUsize,
    in_node: Arc<LaneMemory>,
}

impl QueuedBytes {
    fn of(txn: &Txn) -> usize {
        txn.content_bytes() + txn.op_count() * OP_OVERHEAD
    }

    /// Counts these bytes and returns true, unless they exceed a limit.
    fn reserve(&self, bytes: usize) -> bool {
        let in_lane = self.in_lane.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let in_node = self.in_node.queued.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let fits = in_lane <= MAX_QUEUED_IN_LANE && in_node <= MAX_QUEUED_IN_NODE;
        if !fits {
            self.release(bytes);
        }
        fits
    }

    fn release(&self, bytes: usize) {
        self.in_lane.fetch_sub(bytes, Ordering::Relaxed);
        self.in_node.queued.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// The end of a lane that connections use.
pub struct Lane {
    arrivals: mpsc::UnboundedSender<QueuedTxn>,
    bytes: Arc<QueuedBytes>,
}

impl Lane {
    /// A transaction waits at most `timeout` for its result.
    pub fn new(memory: &Arc<LaneMemory>, timeout: Duration) -> (Lane, LaneBacklog) {
        let (sender, arrivals) = mpsc::unbounded_channel();
        let in_node = memory.clone();
        let bytes = Arc::new(QueuedBytes { in_lane: AtomicUsize::new(0), in_node });
        let lane = Lane { arrivals: sender, bytes: bytes.clone() };
        (
            lane,
            LaneBacklog {
                arrivals,
                waiting: VecDeque::new(),
                next_batch_len: usize::MAX,
                out_of_space: BackendError::no_room(),
                bytes,
                timeout,
            },
        )
    }

    /// Queues a transaction that fits into a batch. The transaction is executed even if the caller
    /// drops the future. Fails with the reason if the lane is full.
    pub fn submit(
        &self,
        txn: Txn,
        interface: &'static str,
        command: &'static str,
    ) -> Result<TxnFuture, String> {
        if !self.bytes.reserve(QueuedBytes::of(&txn)) {
            return Err("this node has too many requests in progress; retry later".into());
        }
        let (is_read_only, (reply, result)) = (txn.is_read_only(), oneshot::channel());
        let submission = Submission { txn, interface, command, since: Instant::now() };
        let stopped = || String::from("the node is stopping");
        self.arrivals.send(QueuedTxn { submission, reply: Some(reply) }).map_err(|_| stopped())?;
        Ok(Box::pin(result.map(move |result| match result {
            Ok((result, _permit)) => result,
            Err(_) if is_read_only => Err(BackendError::NotExecuted(stopped())),
            Err(_) => Err(BackendError::Unknown),
        })))
    }
}

/// The end of a lane that executes the transactions.
pub struct LaneBacklog {
    arrivals: mpsc::UnboundedReceiver<QueuedTxn>,
    /// The transactions without a result, oldest first. The batch in flight is at the front.
    waiting: VecDeque<QueuedTxn>,
    /// The most transactions in the next batch.
    next_batch_len: usize,
    /// The error for the latest refusal for lack of disk space.
    out_of_space: BackendError,
    bytes: Arc<QueuedBytes>,
    timeout: Duration,
}

impl LaneBacklog {
    /// Executes batches as long as the [`Lane`] exists.
    pub async fn run(mut self, client: &Client, mut observer: RequestObserver) {
        let mut clerk = client.create_clerk();
        loop {
            if self.waiting.is_empty() {
                // A burst must not leave a large queue in every lane.
                self.waiting.shrink_to(256);
                let Some(first) = self.arrivals.recv().await else { return };
                self.waiting.push_back(first);
            }
            // The connections that have input by now add their transactions to this batch.
            tokio::task::yield_now().await;
            let mut batch = self.next_batch(Instant::now(), &observer);
            if batch.is_empty() {
                continue;
            }
            let sent = batch.len();
            let executing = async {
                // The clients of memcached keep the revisions of values, also through a restore.
                let incarnation = client.incarnation().await?;
                batch.iter_mut().for_each(|txn| incarnation.resolve_uniques(txn));
                let (group, mut replies) = client.transact_with(&mut clerk, batch).await?;
                replies.iter_mut().for_each(|reply| incarnation.issue_uniques(reply));
                Ok((group, replies))
            };
            let result = self.supervise(pin!(executing), sent, &observer).await;
            observer.group = result.as_ref().map(|(group, _)| *group).ok().or(observer.group);
            let result = result.map(|(_, replies)| replies);
            if matches!(&result, Err(ClientError::TooLarge(it)) if it.is_lack_of_room()) {
                let op = self.waiting.iter().find_map(|queued| queued.submission.txn.ops.first());
                let key = op.map(|op| op.key.clone()).unwrap_or_default();
                self.out_of_space = BackendError::NotExecuted(explain_refusal(client, &key).await);
            }
            self.finish_batch(sent, result, &observer);
        }
    }

    /// Waits for a batch of `sent` transactions, and meanwhile answers those that time out.
    async fn supervise<T>(
        &mut self,
        mut batch: Pin<&mut impl Future<Output = T>>,
        sent: usize,
        observer: &RequestObserver,
    ) -> T {
        loop {
            match timeout(TIMEOUT_INTERVAL, &mut batch).await {
                Ok(result) => return result,
                Err(_) => self.time_out(sent, Instant::now(), observer),
            }
        }
    }

    /// Answers the transactions that have waited too long. The first `sent` ones stay in the queue
    /// until their batch ends.
    fn time_out(&mut self, sent: usize, now: Instant, observer: &RequestObserver) {
        while let Ok(arrived) = self.arrivals.try_recv() {
            self.waiting.push_back(arrived);
        }
        let timeout = self.timeout;
        let is_late = |queued: &QueuedTxn| now - queued.submission.since > timeout;
        for queued in self.waiting.iter_mut().take(sent).filter(|it| is_late(it)) {
            let Some(reply) = queued.reply.take() else { continue };
            let result = Err(match queued.submission.txn.is_read_only() {
                true => BackendError::NotExecuted(describe(&ClientError::ReadTimeout)),
                false => BackendError::Unknown,
            });
            observer.record_outcome(&queued.submission, &result, now);
            _ = reply.send((result, None));
        }
        let late = self.waiting.iter().skip(sent).take_while(|it| is_late(it)).count();
        let reason = "earlier requests for the shard took too long; retry later";
        self.answer(sent..sent + late, observer, |_| Err(BackendError::NotExecuted(reason.into())));
    }

    /// Fails the transactions that have waited too long. Then returns copies of as many
    /// transactions as fit into a batch: the group may execute only some of them.
    fn next_batch(&mut self, now: Instant, observer: &RequestObserver) -> Vec<Txn> {
        self.time_out(0, now, observer);
        let (mut ops, mut bytes) = (0, 0);
        let all = self.waiting.iter().map(|queued| &queued.submission.txn);
        let fitting = all.clone().take_while(|txn| {
            (ops, bytes) = (ops + txn.op_count(), bytes + txn.size());
            ops <= MAX_BATCH_OPS && bytes <= MAX_BATCH_BYTES
        });
        let most = std::mem::replace(&mut self.next_batch_len, usize::MAX);
        all.take(fitting.count().min(most)).cloned().collect()
    }

    /// Answers the `sent` transactions of a batch. Those that the group has left out stay queued.
    fn finish_batch(
        &mut self,
        sent: usize,
        result: Result<Vec<TxnReply>, ClientError>,
        observer: &RequestObserver,
    ) {
        match result {
            Ok(replies) => {
                let (executed, mut replies) = (replies.len().min(sent), replies.into_iter());
                self.answer(0..executed, observer, |_| replies.next().ok_or(BackendError::Unknown));
            }
            Err(ClientError::TooLarge(it)) if it.is_lack_of_room() => {
                self.refuse_data(sent, observer)
            }
            Err(error) => self.answer(0..sent, observer, |txn| {
                Err(match (error.may_have_executed(), txn.is_read_only()) {
                    (true, false) => BackendError::Unknown,
                    (true, true) => BackendError::NotExecuted(describe(&ClientError::ReadTimeout)),
                    (false, _) => BackendError::NotExecuted(describe(&error)),
                })
            }),
        }
    }

    /// Refuses those of the `sent` transactions that add data. The others become the next batch,
    /// without newer ones, which could get it refused again.
    fn refuse_data(&mut self, sent: usize, observer: &RequestObserver) {
        let adds = |queued: &QueuedTxn| shardlab::adds_data(&queued.submission.txn);
        let batch = &mut self.waiting.make_contiguous()[..sent];
        batch.sort_by_key(|queued| !adds(queued));
        let refused = batch.partition_point(adds);
        self.next_batch_len = if refused < sent { sent - refused } else { usize::MAX };
        let error = self.out_of_space.clone();
        self.answer(0..refused, observer, |_| Err(error.clone()));
    }

    /// Removes the transactions at these positions, and gives each one its result.
    fn answer(
        &mut self,
        positions: Range<usize>,
        observer: &RequestObserver,
        mut result_of: impl FnMut(&Txn) -> TxnResult,
    ) {
        if positions.is_empty() {
            return;
        }
        let now = Instant::now();
        let answered = self.waiting.range(positions.clone()).map(|queued| &queued.submission);
        // Before the replies, after which clients send their next requests.
        self.bytes.release(answered.clone().map(|it| QueuedBytes::of(&it.txn)).sum());
        observer.record_load(answered, now);
        for QueuedTxn { submission, reply } in self.waiting.drain(positions) {
            let result = result_of(&submission.txn);
            let Some(reply) = reply else { continue };
            let result = self.bytes.in_node.hold(&submission.txn, result);
            observer.record_outcome(&submission, &result.0, now);
            // The connection may have ended.
            let _ = reply.send(result);
        }
    }
}

/// The reason for a [`BackendError::NotExecuted`], whose text adds the first words.
pub fn describe(error: &ClientError) -> String {
    let text = error.to_string();
    text.trim_start_matches("not executed: ").trim_start_matches("outcome unknown: ").into()
}

#[cfg(test)]
#[path = "lane_tests.rs"]
mod tests;
