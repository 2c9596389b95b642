//! The storage under `redb`: it verifies every page that is read from the file.
//!
//! `redb` would return a corrupt value, and it can panic on a corrupt branch. So the file has this
//! layout, in blocks of 4 KiB:
//!
//! ```text
//! header | header | checksums | 1,024 pages | checksums | 1,024 pages | ...
//! ```
//!
//! `redb` writes when it opens and closes a database. These writes stay in memory.

use labgob::frame;
use labrpc::{BlockingFile, DiskError, lock};
use shardlab::engine::{EngineError, Health};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::{fmt, io};

const BLOCK: u64 = 4 << 10;
/// The size of a checksum in bytes.
const CHECKSUM: u64 = 4;
/// The number of pages for which one block has the checksums.
const GROUP: u64 = BLOCK / CHECKSUM;
/// The size of a copy of the header: a frame, followed by zeros.
const HEADER: usize = 512;
/// The part of the header that belongs to `redb`.
const REDB_HEADER: usize = 384;
/// The first byte of the header.
const FORMAT: u8 = 1;

pub(super) struct Header {
    /// The length of the file as `redb` sees it.
    len: u64,
    redb: [u8; REDB_HEADER],
}

/// The first intact copy, which is never older than the second. `None` if it has another format.
pub(super) fn read_header(file: &dyn BlockingFile) -> Option<Header> {
    let payload = [0, BLOCK].into_iter().find_map(|offset| {
        let mut copy = [0; HEADER];
        file.read_at(offset, &mut copy).ok().filter(|is_whole| *is_whole)?;
        Some(frame::parse(&copy, HEADER).ok()?.payload.to_vec())
    })?;
    let (len, redb) = payload.strip_prefix(&[FORMAT])?.split_first_chunk()?;
    Some(Header { len: u64::from_le_bytes(*len), redb: redb.try_into().ok()? })
}

/// The pages of one file. Clones refer to the same file.
#[derive(Clone)]
pub(super) struct Pages(Arc<PageFile>);

struct PageFile {
    file: Box<dyn BlockingFile>,
    name: String,
    header: Mutex<Header>,
    /// The pages that `redb` has written, by their numbers.
    written: Mutex<BTreeMap<u64, Vec<u8>>>,
    health: Arc<Health>,
}

impl Pages {
    pub(crate) fn open(file: Box<dyn BlockingFile>, name: &str) -> Result<Pages, EngineError> {
        let invalid =
            || EngineError::Damaged { file: name.into(), detail: "its header is invalid".into() };
        let header = Mutex::new(read_header(&*file).ok_or_else(invalid)?);
        let written = Mutex::default();
        let health = Arc::default();
        Ok(Pages(Arc::new(PageFile { file, name: name.into(), header, written, health })))
    }

    pub(crate) fn health(&self) -> Arc<Health> {
        self.0.health.clone()
    }

    /// Records corruption. Returns the first failure, which may be another: `redb` does not return
    /// the cause of a failure reliably.
    pub(crate) fn damaged(&self, detail: impl fmt::Display) -> EngineError {
        let file = self.0.name.clone();
        self.0.health.fail(EngineError::Damaged { file, detail: detail.to_string() })
    }

    /// The number of the first page in a part of the file, as `redb` sees it.
    fn first_page(&self, offset: u64, len: usize) -> io::Result<u64> {
        if offset < BLOCK || !(offset | len as u64).is_multiple_of(BLOCK) {
            let problem = format!("it refers to a page of {len} bytes at {offset}");
            return Err(io::Error::other(self.damaged(problem)));
        }
        Ok(offset / BLOCK)
    }

    fn read_page(&self, page: u64, content: &mut [u8]) -> Result<(), EngineError> {
        if let Some(written) = lock(&self.0.written).get(&page) {
            content.copy_from_slice(written);
            return Ok(());
        }
        let group = 2 * BLOCK + page / GROUP * (GROUP + 1) * BLOCK;
        let checksum_at = group + page % GROUP * CHECKSUM;
        let content_at = group + (1 + page % GROUP) * BLOCK;
        let mut expected = [0; CHECKSUM as usize];
        for (offset, buffer) in [(checksum_at, &mut expected[..]), (content_at, &mut *content)] {
            let problem = match self.0.file.read_at(offset, buffer) {
                Ok(true) => continue,
                Ok(false) => "it ends before",
                // A bad sector stays bad, so a restart alone would not help.
                Err(DiskError::Failed(_)) => "the device cannot read",
                Err(other) => return Err(self.0.health.fail(other.into())),
            };
            return Err(self.damaged(format!("{problem} the page at offset {content_at}")));
        }
        // The checksum includes the number of the page, to detect a write to the wrong place.
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&page.to_le_bytes());
        hasher.update(content);
        if hasher.finalize().to_le_bytes() != expected {
            let problem = format!("the page at offset {content_at} has a wrong checksum");
            return Err(self.damaged(problem));
        }
        Ok(())
    }
}

impl redb::StorageBackend for Pages {
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.0.header).len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        lock(&self.0.header).len = len;
        Ok(())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let part = offset as usize..offset as usize + out.len();
        if let Some(part) = lock(&self.0.header).redb.get(part) {
            out.copy_from_slice(part);
            return Ok(());
        }
        let mut pages = (self.first_page(offset, out.len())?..).zip(out.chunks_mut(BLOCK as usize));
        pages
            .try_for_each(|(page, content)| self.read_page(page, content))
            .map_err(io::Error::other)
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let part = offset as usize..offset as usize + data.len();
        if let Some(part) = lock(&self.0.header).redb.get_mut(part) {
            part.copy_from_slice(data);
            return Ok(());
        }
        let numbers = self.first_page(offset, data.len())?..;
        lock(&self.0.written).extend(numbers.zip(data.chunks(BLOCK as usize).map(Vec::from)));
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pages").field(&self.0.name).finish()
    }
}
