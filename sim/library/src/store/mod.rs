//! Vote, log and snapshot in one write-ahead log, which a task writes in the background.
//!
//! Each write is atomic, and writes become durable in their order, as the batches of RocksDB do.

mod image;
mod tracker;

pub use image::{LogId, LogImage, LogRecord, StoredEntry, StoredSnapshot};
pub use tracker::{StoreTracker, recover};

use crate::encode;
use bytes::Bytes;
use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use labrpc::persister::Persister;
use labrpc::settings;
use labrpc::{DiskError, Env, Event, NodeId, lock};
use std::ops::Deref;
use std::sync::{Arc, Mutex};

/// The file is rewritten when it has grown by this many bytes, and has doubled.
const REWRITE_BYTES: u64 = 16 << 10;

/// The store of one server. A clone is the same store. An error of the disk halts the server.
#[derive(Clone)]
pub struct LogStore {
    image: Arc<Mutex<LogImage>>,
    jobs: mpsc::UnboundedSender<StoreJob>,
}

enum StoreJob {
    Write(Bytes),
    Sync(Box<dyn FnOnce() + Send>),
}

fn identity(node: NodeId) -> String {
    format!("library on {node}")
}

fn decode(batch: &[u8]) -> Result<Vec<LogRecord>, String> {
    labgob::decode(batch).map_err(|error| format!("a record of the log is unreadable: {error}"))
}

impl LogStore {
    /// Reads the disk, and emits [`Event::Recovered`].
    ///
    /// # Errors
    /// Why the server must not start.
    pub async fn open(env: &Env) -> Result<LogStore, String> {
        let opened = Persister::open(env.disk(), &identity(env.id()), None).await;
        let (file, batches) = opened.map_err(|error| error.to_string())?;
        let mut image = LogImage::default();
        for batch in batches.iter() {
            decode(batch)?.into_iter().for_each(|record| image.apply(record));
        }
        let ((term, vote, _), snapshot) = (image.vote, image.covered());
        let last = image.last().unwrap_or_default().max(snapshot);
        env.emit(&Event::Recovered { term, vote, snapshot, last });

        let (image, (jobs, queue)) = (Arc::new(Mutex::new(image)), mpsc::unbounded());
        let slack = settings::LOG_REWRITE_BYTES.limit(&env.tuning(), REWRITE_BYTES);
        let (node, writing) = (env.clone(), write_all(file, image.clone(), queue, slack));
        env.spawn(async move {
            if let Err(error) = writing.await {
                node.halt(&error.to_string()).await;
            }
        });
        Ok(LogStore { image, jobs })
    }

    /// The content. Drop the result before the next call of the store.
    pub fn image(&self) -> impl Deref<Target = LogImage> {
        lock(&self.image)
    }

    /// Changes the content at once, and the disk later.
    pub fn write(&self, records: Vec<LogRecord>) {
        if !records.is_empty() {
            _ = self.jobs.unbounded_send(StoreJob::Write(encode(&records)));
            let mut image = lock(&self.image);
            records.into_iter().for_each(|record| image.apply(record));
        }
    }

    /// Makes all earlier writes durable, and then calls `done`.
    pub fn sync_then(&self, done: impl FnOnce() + Send + 'static) {
        _ = self.jobs.unbounded_send(StoreJob::Sync(Box::new(done)));
    }

    /// Returns when all earlier writes are durable.
    pub async fn sync(&self) {
        let (sender, synced) = oneshot::channel();
        self.sync_then(|| _ = sender.send(()));
        if synced.await.is_err() {
            // The disk has failed, and the server halts.
            std::future::pending().await
        }
    }
}

async fn write_all(
    mut file: Persister,
    image: Arc<Mutex<LogImage>>,
    queue: mpsc::UnboundedReceiver<StoreJob>,
    slack: u64,
) -> Result<(), DiskError> {
    let (mut queue, mut limit) = (queue, slack);
    while let Some(first) = queue.next().await {
        let (mut batches, mut waiters) = (Vec::new(), Vec::new());
        for job in [first].into_iter().chain(std::iter::from_fn(|| queue.try_recv().ok())) {
            match job {
                StoreJob::Write(batch) => batches.push(batch),
                StoreJob::Sync(done) => waiters.push(done),
            }
        }
        let batches = Vec::from_iter(batches.iter().map(|batch| &batch[..])).into_iter();
        if waiters.is_empty() {
            file.append(batches).await?;
            continue;
        }
        // The queue is empty, so the image equals the file after these batches.
        let whole = (file.log_size() > limit).then(|| encode(&lock(&image).records()));
        file.append_and_sync(batches).await?;
        waiters.into_iter().for_each(|done| done());
        if let Some(whole) = whole {
            file.rewrite(std::iter::once(&whole[..])).await?;
            limit = 2 * file.log_size() + slack;
        }
    }
    Ok(())
}
