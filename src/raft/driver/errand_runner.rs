//! The part of the driver that runs [`Errand`]s.
//!
//! The files of the archive are never synced. Their names end with `.tmp`, so the next start
//! removes them.

use super::node::{Call, Shared};
use crate::pacing::TransferLog;
use crate::raft::catch_up::errand::{Cargo, Errand, FileJob};
use crate::raft::types::{Entry, EntryId};
use futures::StreamExt;
use futures::channel::mpsc;
use labrpc::{BlockingDisk, DiskError, Env, NodeId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

#[derive(Default)]
pub(crate) struct ErrandRunner {
    /// The queue of the task that runs the jobs in order. The first job starts that task.
    jobs: Option<mpsc::UnboundedSender<FileJob>>,
    transfers: BTreeMap<NodeId, TransferLog<Cargo>>,
}

impl ErrandRunner {
    #[inline(never)]
    pub fn run(&mut self, errand: Errand, env: &Env, shared: &Arc<Shared>) {
        let transfers = &mut self.transfers;
        match errand {
            Errand::File(job) => {
                let jobs = self.jobs.get_or_insert_with(|| {
                    let (jobs, queue) = mpsc::unbounded();
                    env.spawn(work(env.clone(), shared.clone(), queue));
                    jobs
                });
                // The queue closes only when the boot is over.
                _ = jobs.unbounded_send(job);
            }
            Errand::TakeSnapshot => {
                shared.wants_snapshot.store(true, Ordering::Relaxed);
                shared.deliveries.wake();
            }
            Errand::Advanced(to, cargo, bytes) => {
                if transfers.get(&to).is_some_and(|log| log.subject != cargo) {
                    transfers.remove(&to).into_iter().for_each(|log| log.abandon(env));
                }
                let log = transfers.entry(to).or_insert_with(|| TransferLog::start(env, cargo));
                log.advance(env, bytes);
            }
            Errand::Finished(to) => transfers.remove(&to).into_iter().for_each(|it| it.finish(env)),
            Errand::Abandon(to) => transfers.remove(&to).into_iter().for_each(|it| it.abandon(env)),
        }
    }
}

async fn work(env: Env, shared: Arc<Shared>, mut queue: mpsc::UnboundedReceiver<FileJob>) {
    while let Some(job) = queue.next().await {
        let disk = env.blocking_disk();
        let shared = shared.clone();
        if let Err(error) = env.run_blocking(move || execute(job, &disk, &shared)).await {
            let why = format!("{error}: the server stops; restart it when the disk works again");
            env.halt(&why).await;
        }
    }
}

fn execute(job: FileJob, disk: &BlockingDisk, shared: &Shared) -> Result<(), DiskError> {
    let name = |prev: EntryId| format!("archive-{:08x}.tmp", prev.index.0);
    let report = |prev, entries| {
        shared.calls.change(|calls| calls.push_back(Call::SegmentLoaded(prev, entries)))
    };
    match job {
        FileJob::Store(prev, entries) => {
            match disk.create(&name(prev)).and_then(|file| file.write_at(0, &encode(&entries))) {
                // The core then removes the whole archive, which leaves room for the log.
                Err(DiskError::Full(_)) => report(prev, None),
                stored => stored?,
            }
            Ok(())
        }
        FileJob::Load(prev) => {
            let entries = disk.read(&name(prev)).ok().and_then(|bytes| decode(&bytes, prev));
            report(prev, entries);
            Ok(())
        }
        FileJob::Remove(prev) => match disk.remove(&name(prev)) {
            Err(DiskError::NotFound(_)) => Ok(()),
            removed => removed,
        },
    }
}

fn encode(entries: &[Entry]) -> Vec<u8> {
    let mut bytes = Vec::new();
    labgob::encode_into(&mut bytes, &entries).expect("a segment is no larger than a message");
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// `None` if the file is damaged, or holds another segment.
fn decode(bytes: &[u8], prev: EntryId) -> Option<Vec<Entry>> {
    let (body, checksum) = bytes.split_last_chunk()?;
    let is_intact = crc32fast::hash(body) == u32::from_le_bytes(*checksum);
    let entries: Vec<Entry> = labgob::decode(is_intact.then_some(body)?).ok()?;
    (entries.first()?.id.index == prev.index.next()).then_some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::types::{Index, Payload, Term};

    #[test]
    fn a_damaged_or_misplaced_segment_is_not_read() {
        let id = EntryId::new(Term(1), Index(1));
        let entries = vec![Entry { id, payload: Payload::Command("value".into()) }];
        let bytes = encode(&entries);
        assert_eq!(decode(&bytes, EntryId::ZERO), Some(entries));
        assert_eq!(decode(&bytes, id), None);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!(decode(&flipped, EntryId::ZERO), None, "byte {at}");
            assert_eq!(decode(&bytes[..at], EntryId::ZERO), None, "{at} bytes");
        }
    }
}
