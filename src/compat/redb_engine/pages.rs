//! The storage under `redb`: it verifies every page that is read from the file.
//!
//! `redb` has checksums, but uses them only to recover from a crash. It would return a damaged
//! value, and it can panic on a damaged branch. So the file has this layout, in blocks of 4 KiB:
//!
//! ```text
//! header | header | checksums | 1,024 pages | checksums | 1,024 pages | ...
//! ```
//!
//! A page and its checksum are separate writes. A crash between them is harmless: `redb` never
//! overwrites a page of a committed state. It overwrites only its header. That is why the header
//! has two copies, which are written one after the other, and only when the pages are durable.
//!
//! Any thread may write: when a reader needs room in the cache, `redb` lets it write out pages of
//! the running commit. Such a reader waits while the committer syncs.

use crate::engine::EngineError;
use crate::engine::disk::header;
use crate::engine::view::Health;
use labrpc::{BlockingFile, DiskError, lock};
use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

const BLOCK: u64 = 4 << 10;
/// The size of a checksum in bytes.
const CHECKSUM: u64 = 4;
/// The number of pages for which one block has the checksums.
const GROUP: u64 = BLOCK / CHECKSUM;
/// The room for the header of `redb`, which needs 320 bytes.
const REDB_HEADER: usize = 384;
/// The version of this layout.
pub const FORMAT: u8 = 1;
/// A commit to an existing file syncs after this many bytes. One large sync at its end would occupy
/// the device, and the syncs of the log would wait for it.
const SYNC_AFTER: u64 = 512 << 10;

/// The offsets of the checksum and of the content of a page.
fn locate(page: u64) -> (u64, u64) {
    let group = header::BODY + page / GROUP * (GROUP + 1) * BLOCK;
    (group + page % GROUP * CHECKSUM, group + (1 + page % GROUP) * BLOCK)
}

type Checksum = [u8; CHECKSUM as usize];

/// Includes the number of the page, to detect a write that went to the wrong place.
fn checksum(page: u64, content: &[u8]) -> Checksum {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&page.to_le_bytes());
    hasher.update(content);
    hasher.finalize().to_le_bytes()
}

#[derive(Clone, PartialEq, Eq)]
struct Header {
    /// The length of the file as `redb` sees it.
    len: u64,
    redb: [u8; REDB_HEADER],
}

impl Header {
    fn encode(&self) -> Vec<u8> {
        [&[FORMAT][..], &self.len.to_le_bytes(), &self.redb].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Header> {
        let payload = bytes.strip_prefix(&[FORMAT])?;
        let (len, redb) = payload.split_first_chunk()?;
        Some(Header { len: u64::from_le_bytes(*len), redb: redb.try_into().ok()? })
    }
}

/// The pages of one file. Clones refer to the same file.
#[derive(Clone)]
pub(crate) struct Pages(Arc<Inner>);

struct Inner {
    file: Box<dyn BlockingFile>,
    name: String,
    /// The header as `redb` sees it.
    header: Mutex<Header>,
    /// Locked during each write and each sync, so that a sync covers every earlier write.
    writer: Mutex<WriteState>,
    /// The checksums of the pages that were written since the last commit. They wait for its end,
    /// because otherwise each sync would write the same blocks of checksums again.
    new_checksums: Mutex<BTreeMap<u64, Checksum>>,
    /// A write syncs first if this many bytes are not synced.
    sync_after: u64,
    is_closed: AtomicBool,
    health: Arc<Health>,
}

struct WriteState {
    /// The header in the file.
    durable_header: Header,
    /// Bytes written since the last sync.
    unsynced: u64,
    /// A failed sync may have discarded pages, and the next sync would still succeed. If it ran on
    /// the thread of a reader, `redb` does not tell the committer. So all later syncs fail too.
    failed_sync: Option<DiskError>,
}

impl Pages {
    /// A new file receives a snapshot. Its commits fill adjacent pages, but `redb` writes them in
    /// another order. A single sync lets the operating system merge these writes.
    pub fn create(file: Box<dyn BlockingFile>, name: &str, health: Arc<Health>) -> Pages {
        Pages::with(Header { len: 0, redb: [0; REDB_HEADER] }, u64::MAX, file, name, health)
    }

    pub fn open(
        file: Box<dyn BlockingFile>,
        name: &str,
        health: Arc<Health>,
        header: &[u8],
    ) -> Result<Pages, EngineError> {
        let invalid =
            || EngineError::Damaged { file: name.into(), detail: "its header is invalid".into() };
        Ok(Pages::with(Header::decode(header).ok_or_else(invalid)?, SYNC_AFTER, file, name, health))
    }

    fn with(
        header: Header,
        sync_after: u64,
        file: Box<dyn BlockingFile>,
        name: &str,
        health: Arc<Health>,
    ) -> Pages {
        let writer = WriteState { durable_header: header.clone(), unsynced: 0, failed_sync: None };
        Pages(Arc::new(Inner {
            file,
            name: name.into(),
            writer: Mutex::new(writer),
            header: Mutex::new(header),
            new_checksums: Mutex::default(),
            sync_after,
            is_closed: AtomicBool::new(false),
            health,
        }))
    }

    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Whether a write or a sync would have to wait.
    #[cfg(test)]
    pub fn is_locked(&self) -> bool {
        self.0.writer.try_lock().is_err()
    }

    /// From now on, every operation fails and leaves the file alone.
    pub fn close(&self) {
        self.0.is_closed.store(true, Ordering::Relaxed);
    }

    /// Records damage to the file. Returns the first failure of the engine, which may be another.
    pub fn damaged(&self, detail: impl fmt::Display) -> EngineError {
        let file = self.0.name.clone();
        let detail = detail.to_string();
        self.0.health.fail(EngineError::Damaged { file, detail })
    }

    /// Runs an operation for `redb`, and records its failure: `redb` does not return the cause of a
    /// failure reliably.
    fn run(&self, operation: impl FnOnce(&Inner) -> Result<(), EngineError>) -> io::Result<()> {
        if self.0.is_closed.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::NotConnected.into());
        }
        operation(&self.0).map_err(|error| io::Error::other(self.0.health.fail(error)))
    }

    /// Splits a part of the file, as `redb` sees it, into runs of pages that are adjacent in the
    /// real file. Returns the first page of each run, and the position of the run in that part.
    fn runs(&self, offset: u64, len: usize) -> Result<Vec<(u64, Range<usize>)>, EngineError> {
        if offset < BLOCK || !(offset | len as u64).is_multiple_of(BLOCK) {
            return Err(self.damaged(format!("it refers to a page of {len} bytes at {offset}")));
        }
        let mut runs = Vec::new();
        let mut start = 0;
        while start < len {
            let page = (offset + start as u64) / BLOCK;
            let end = len.min(start + ((GROUP - page % GROUP) * BLOCK) as usize);
            runs.push((page, start..end));
            start = end;
        }
        Ok(runs)
    }

    fn read_run(&self, first: u64, content: &mut [u8]) -> Result<(), EngineError> {
        let (checksums_at, content_at) = locate(first);
        let file = &self.0.file;
        // Before the file is read: a checksum that is not new now is already in the file.
        let pages = first..first + content.len() as u64 / BLOCK;
        let new: BTreeMap<u64, Checksum> =
            lock(&self.0.new_checksums).range(pages).map(|(page, sum)| (*page, *sum)).collect();
        let mut checksums = vec![0; content.len() / GROUP as usize];
        for (offset, buffer) in [(checksums_at, &mut checksums[..]), (content_at, &mut *content)] {
            let problem = match file.read_at(offset, buffer) {
                Ok(true) => continue,
                Ok(false) => "it ends before",
                // A bad sector stays bad, so a restart alone would not help.
                Err(DiskError::Failed(_)) => "the device cannot read",
                Err(other) => return Err(other.into()),
            };
            return Err(self.damaged(format!("{problem} the page at offset {content_at}")));
        }
        let blocks = content.chunks(BLOCK as usize).zip(checksums.chunks(CHECKSUM as usize));
        for (page, (content, expected)) in (first..).zip(blocks) {
            if checksum(page, content) != new.get(&page).map_or(expected, |new| &new[..]) {
                let (_, at) = locate(page);
                return Err(self.damaged(format!("the page at offset {at} has a wrong checksum")));
            }
        }
        Ok(())
    }
}

impl Inner {
    fn write_run(&self, first: u64, content: &[u8]) -> Result<(), EngineError> {
        let writer = &mut *lock(&self.writer);
        for (page, block) in (first..).zip(content.chunks(BLOCK as usize)) {
            lock(&self.new_checksums).insert(page, checksum(page, block));
        }
        self.write_at(writer, locate(first).1, content, content.len() as u64)
    }

    fn write_checksums(&self, writer: &mut WriteState) -> Result<(), EngineError> {
        // A copy, so that `read_run` does not wait for these writes.
        let new = Vec::from_iter(lock(&self.new_checksums).clone());
        for group in new.chunk_by(|(a, _), (b, _)| a / GROUP == b / GROUP) {
            // The device writes the block once, however many parts of it change.
            let mut cost = BLOCK;
            for run in group.chunk_by(|(a, _), (b, _)| a + 1 == *b) {
                let bytes: Vec<u8> = run.iter().flat_map(|(_, checksum)| *checksum).collect();
                self.write_at(writer, locate(run[0].0).0, &bytes, std::mem::take(&mut cost))?;
            }
        }
        lock(&self.new_checksums).clear();
        Ok(())
    }

    /// A write that adds `cost` bytes to the next sync.
    fn write_at(
        &self,
        writer: &mut WriteState,
        offset: u64,
        bytes: &[u8],
        cost: u64,
    ) -> Result<(), EngineError> {
        if writer.unsynced >= self.sync_after {
            self.sync_pages(writer)?;
        }
        writer.unsynced += cost.max(1);
        Ok(self.file.write_at(offset, bytes)?)
    }

    fn sync_pages(&self, writer: &mut WriteState) -> Result<(), EngineError> {
        if std::mem::take(&mut writer.unsynced) > 0 && writer.failed_sync.is_none() {
            writer.failed_sync = self.file.sync().err();
        }
        writer.failed_sync.clone().map_or(Ok(()), |error| Err(error.into()))
    }

    fn sync(&self) -> Result<(), EngineError> {
        let writer = &mut *lock(&self.writer);
        self.write_checksums(writer)?;
        self.sync_pages(writer)?;
        let header = lock(&self.header).clone();
        if header == writer.durable_header {
            return Ok(());
        }
        header::write(&*self.file, &header.encode())?;
        writer.durable_header = header;
        Ok(())
    }
}

impl redb::StorageBackend for Pages {
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.0.header).len)
    }

    /// The real file grows by writes, and never shrinks. `redb` reads only pages that it wrote.
    fn set_len(&self, len: u64) -> io::Result<()> {
        lock(&self.0.header).len = len;
        Ok(())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.run(|inner| {
            let part = offset as usize..offset as usize + out.len();
            if part.end <= REDB_HEADER {
                out.copy_from_slice(&lock(&inner.header).redb[part]);
                return Ok(());
            }
            let runs = self.runs(offset, out.len())?;
            runs.into_iter().try_for_each(|(first, part)| self.read_run(first, &mut out[part]))
        })
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.run(|inner| {
            let part = offset as usize..offset as usize + data.len();
            if part.end <= REDB_HEADER {
                lock(&inner.header).redb[part].copy_from_slice(data);
                return Ok(());
            }
            let runs = self.runs(offset, data.len())?;
            runs.into_iter().try_for_each(|(first, part)| inner.write_run(first, &data[part]))
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        self.run(Inner::sync)
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pages").field(&self.0.name).finish()
    }
}
