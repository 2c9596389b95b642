//! A node's disk: a thread that owns the directory and executes requests sequentially.
//!
//! File operations block, and the contract promises an order, so the disk has its own thread. This
//! also provides group commit: consecutive syncs of the same file run as one, and all callers get
//! the result.

use super::disk_directory::Directory;
use super::histogram::Histogram;
use super::latest_boots::LatestBoots;
use super::pending_calls::PendingCalls;
use crate::disk_op::{DiskError, DiskOp};
use crate::locks::lock;
use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;
use tokio::sync::oneshot;

/// Returns the result. A request takes effect even if its caller has stopped waiting.
type ReplySender<T> = oneshot::Sender<Result<T, DiskError>>;

enum DiskRequest {
    Execute(DiskOp<'static>, ReplySender<()>),
    /// Executes the operations in sequence and stops at the first failure.
    ExecuteAll(Vec<DiskOp<'static>>, ReplySender<()>),
    Read(String, ReplySender<Vec<u8>>),
    Len(String, ReplySender<u64>),
    List(ReplySender<Vec<String>>),
    Lock(ReplySender<()>),
    SavePeers(LatestBoots, ReplySender<()>),
    ForbidRestart(ReplySender<()>),
}

/// Counters of a disk.
#[derive(Default)]
pub(crate) struct Counts {
    pub writes: AtomicU64,
    pub bytes: AtomicU64,
    pub syncs: AtomicU64,
    pub dir_syncs: AtomicU64,
    pub reads: AtomicU64,
    pub others: AtomicU64,
    pub log_writes: Histogram,
    pub log_syncs: Histogram,
    pub snapshot_syncs: Histogram,
    pub pending: PendingCalls,
    /// The durations of the latest syncs of the log, the oldest first.
    pub latest_syncs: Mutex<[Duration; 4]>,
}

/// Whether the persister appends records to this file. The draft of a new log has another ending.
pub(super) fn is_log(file: &str) -> bool {
    file.starts_with("log-") && !file.ends_with(".tmp")
}

impl Counts {
    /// Counts a write that took this long.
    pub fn record_write(&self, file: &str, size: usize, elapsed: Duration) {
        self.writes.fetch_add(1, Ordering::Relaxed);
        self.bytes.fetch_add(size as u64, Ordering::Relaxed);
        if is_log(file) {
            self.log_writes.record(elapsed);
        }
    }

    /// Counts a sync of a file that took this long.
    pub fn record_sync(&self, file: &str, elapsed: Duration) {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        if is_log(file) {
            self.log_syncs.record(elapsed);
            let mut latest = lock(&self.latest_syncs);
            *latest = [latest[1], latest[2], latest[3], elapsed];
        } else if file.starts_with("snap-") || file.starts_with("state") {
            self.snapshot_syncs.record(elapsed);
        }
    }
}

/// A handle to the disk thread.
pub(crate) struct DiskThread {
    /// `None` if there is no directory, or if the boot is over.
    requests: Mutex<Option<mpsc::Sender<DiskRequest>>>,
    /// The directory; `None` if the node has none.
    pub path: Option<PathBuf>,
    is_over: Arc<AtomicBool>,
    /// Closed when the thread has ended and released the directory.
    ended: tokio::sync::Mutex<Option<oneshot::Receiver<()>>>,
    pub counts: Arc<Counts>,
    pub preallocates_log: Arc<AtomicBool>,
}

impl DiskThread {
    /// The disk of a node that was started without a directory.
    pub fn none() -> DiskThread {
        DiskThread {
            requests: Mutex::new(None),
            path: None,
            is_over: Arc::default(),
            ended: tokio::sync::Mutex::new(None),
            counts: Arc::default(),
            preallocates_log: Arc::default(),
        }
    }

    /// Starts the thread that owns the directory.
    pub fn start(mut directory: Directory, name: String) -> io::Result<DiskThread> {
        let (requests, incoming) = mpsc::channel();
        let (end, ended) = oneshot::channel::<()>();
        let (is_over, counts) = (Arc::<AtomicBool>::default(), directory.counts.clone());
        let (over, path) = (is_over.clone(), Some(directory.path.clone()));
        let preallocates_log = directory.preallocates_log.clone();
        std::thread::Builder::new().name(name).spawn(move || {
            serve(&incoming, &mut directory, &over);
            drop(directory);
            drop(end);
        })?;
        let ended = tokio::sync::Mutex::new(Some(ended));
        Ok(DiskThread {
            requests: Mutex::new(Some(requests)),
            path,
            is_over,
            ended,
            counts,
            preallocates_log,
        })
    }

    /// Discards all requests that have not started.
    pub fn close(&self) {
        self.is_over.store(true, Ordering::Release);
        lock(&self.requests).take();
    }

    /// Waits until the thread has released the directory.
    pub async fn wait_until_released(&self) {
        if let Some(ended) = self.ended.lock().await.take() {
            // The thread never sends a value; it drops its end.
            let _ = ended.await;
        }
    }

    pub async fn execute(&self, op: DiskOp<'static>) -> Result<(), DiskError> {
        self.request(|reply| DiskRequest::Execute(op, reply)).await
    }

    pub async fn execute_all(&self, ops: Vec<DiskOp<'static>>) -> Result<(), DiskError> {
        self.request(|reply| DiskRequest::ExecuteAll(ops, reply)).await
    }

    pub async fn read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        self.request(|reply| DiskRequest::Read(file.into(), reply)).await
    }

    pub async fn len(&self, file: &str) -> Result<u64, DiskError> {
        self.request(|reply| DiskRequest::Len(file.into(), reply)).await
    }

    pub async fn list(&self) -> Result<Vec<String>, DiskError> {
        self.request(DiskRequest::List).await
    }

    pub async fn lock(&self) -> Result<(), DiskError> {
        self.request(DiskRequest::Lock).await
    }

    /// Makes the latest known boots of the peers durable. A node without a directory keeps them
    /// only in memory.
    pub async fn save_peers(&self, peers: &LatestBoots) -> Result<(), DiskError> {
        if self.path.is_none() {
            return Ok(());
        }
        self.request(|reply| DiskRequest::SavePeers(peers.clone(), reply)).await
    }

    /// Prevents all later starts from this directory.
    pub async fn forbid_restart(&self) {
        if self.path.is_some() {
            // `Directory` logs a failure, and the node stops in any case.
            let _ = self.request(DiskRequest::ForbidRestart).await;
        }
    }

    async fn request<T>(
        &self,
        request: impl FnOnce(ReplySender<T>) -> DiskRequest,
    ) -> Result<T, DiskError> {
        let (reply, received) = oneshot::channel();
        if self.path.is_none() {
            return Err(DiskError::NoDirectory);
        }
        if let Some(requests) = &*lock(&self.requests) {
            // If the thread has ended, the request is dropped, and the reply channel with it.
            let _ = requests.send(request(reply));
        }
        match received.await {
            Ok(outcome) if !self.is_over.load(Ordering::Acquire) => outcome,
            // The boot is over, so its operations never return.
            _ => std::future::pending().await,
        }
    }
}

fn serve(incoming: &mpsc::Receiver<DiskRequest>, directory: &mut Directory, is_over: &AtomicBool) {
    // The request that `take_same_syncs` took from the channel but did not merge.
    let mut next = None;
    while let Some(request) = next.take().or_else(|| incoming.recv().ok()) {
        if is_over.load(Ordering::Acquire) {
            return;
        }
        match request {
            DiskRequest::Execute(op, reply) => {
                let mut replies = VecDeque::from([reply]);
                if let DiskOp::Sync { file } = &op {
                    next = take_same_syncs(incoming, file, &mut replies);
                }
                let outcome = directory.execute(op);
                // Ignore callers that have stopped waiting.
                replies.into_iter().for_each(|reply| drop(reply.send(outcome.clone())));
            }
            DiskRequest::ExecuteAll(ops, reply) => {
                let outcome = ops.into_iter().try_for_each(|op| directory.execute(op));
                drop(reply.send(outcome));
            }
            DiskRequest::Read(file, reply) => drop(reply.send(directory.read(&file))),
            DiskRequest::Len(file, reply) => drop(reply.send(directory.len(&file))),
            DiskRequest::List(reply) => drop(reply.send(directory.list())),
            DiskRequest::Lock(reply) => drop(reply.send(directory.lock())),
            DiskRequest::SavePeers(peers, reply) => drop(reply.send(directory.save_peers(&peers))),
            DiskRequest::ForbidRestart(reply) => {
                directory.forbid_restart();
                drop(reply.send(Ok(())));
            }
        }
    }
}

/// Collects the syncs of the same file that directly follow in the queue. Returns the first other
/// request.
fn take_same_syncs(
    incoming: &mpsc::Receiver<DiskRequest>,
    wanted: &str,
    replies: &mut VecDeque<ReplySender<()>>,
) -> Option<DiskRequest> {
    loop {
        match incoming.try_recv().ok()? {
            DiskRequest::Execute(DiskOp::Sync { file }, reply) if file == wanted => {
                replies.push_back(reply)
            }
            other => return Some(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn append(file: &'static str) -> DiskOp<'static> {
        DiskOp::Append { file: file.into(), bytes: Bytes::from_static(b"x") }
    }

    fn sync(file: &'static str) -> DiskOp<'static> {
        DiskOp::Sync { file: file.into() }
    }

    /// Queues all operations at once, executes them, and returns the results.
    fn all(directory: &mut Directory, ops: Vec<DiskOp<'static>>) -> Vec<Result<(), DiskError>> {
        let (requests, incoming) = mpsc::channel();
        let received: Vec<_> = ops
            .into_iter()
            .map(|op| {
                let (reply, received) = oneshot::channel();
                requests.send(DiskRequest::Execute(op, reply)).unwrap();
                received
            })
            .collect();
        drop(requests);
        serve(&incoming, directory, &AtomicBool::new(false));
        received
            .into_iter()
            .map(|received| received.blocking_recv().expect("every request gets a reply"))
            .collect()
    }

    #[test]
    fn only_consecutive_syncs_of_the_same_file_are_merged() {
        let home = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(home.path()).unwrap();
        let counts = directory.counts.clone();
        let ops = vec![
            append("f"),
            append("g"),
            sync("f"),
            sync("f"),
            sync("f"),
            sync("g"),
            append("f"),
            sync("f"),
            sync("g"),
            sync("f"),
        ];
        let outcomes = all(&mut directory, ops);
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
        // The three consecutive syncs of f run as one, the other four separately.
        assert_eq!(counts.syncs.load(Ordering::Relaxed), 5);
        assert_eq!(counts.writes.load(Ordering::Relaxed), 3);
    }

    #[test]
    fn a_batch_stops_at_its_first_failure() {
        let home = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(home.path()).unwrap();
        let mut request = |ops| {
            let ((requests, incoming), (reply, received)) = (mpsc::channel(), oneshot::channel());
            requests.send(DiskRequest::ExecuteAll(ops, reply)).unwrap();
            drop(requests);
            serve(&incoming, &mut directory, &AtomicBool::new(false));
            let counts = &directory.counts;
            (
                received.blocking_recv().unwrap(),
                [&counts.writes, &counts.syncs].map(|count| count.load(Ordering::Relaxed)),
            )
        };
        assert_eq!(request(vec![append("f"), sync("f")]), (Ok(()), [1, 1]));
        assert_eq!(
            request(vec![sync("g"), append("g")]),
            (Err(DiskError::NotFound("g".into())), [1, 1])
        );
    }

    #[test]
    fn merged_syncs_share_a_failure() {
        let home = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(home.path()).unwrap();
        let outcomes = all(&mut directory, vec![sync("f"), sync("f"), append("f"), sync("f")]);
        let missing = || Err(DiskError::NotFound("f".into()));
        assert_eq!(outcomes, [missing(), missing(), Ok(()), Ok(())]);
    }

    #[test]
    fn queued_requests_are_discarded_when_the_boot_ends() {
        let home = tempfile::tempdir().unwrap();
        let mut directory = Directory::open(home.path()).unwrap();
        let (requests, incoming) = mpsc::channel();
        let (reply, received) = oneshot::channel();
        requests.send(DiskRequest::Execute(append("f"), reply)).unwrap();
        drop(requests);
        serve(&incoming, &mut directory, &AtomicBool::new(true));
        drop(incoming);
        assert!(received.blocking_recv().is_err(), "the request gets no reply");
        assert_eq!(directory.list(), Ok(vec![]));
    }
}
