//! The open files of a guest, on the simulated disk.

use crate::errors::{CallResult, Errno};
use crate::mappings::FileMapping;
use crate::metadata::FileMetadata;
use crate::sharing::{DiskSharer, DiskSharing};
use labrpc::sim::paths::{FileLock, is_directory};
use labrpc::{BlockingDisk, Disk, Env};
use std::collections::BTreeMap;

/// The descriptor of `/`.
pub const ROOT: u32 = 3;
const DESCRIPTORS: std::ops::Range<u32> = 5..1024;
pub(crate) const PAGE: u64 = 4096;
/// A file that is removed while it is open gets this prefix, to which no path leads.
pub(crate) const ORPHAN: &str = "../";

/// Types of files in WASI.
pub const DEVICE: u64 = 2;
pub const DIRECTORY: u64 = 3;
const REGULAR: u64 = 4;

#[derive(Default)]
pub struct OpenEntry {
    /// On the disk: see [`labrpc::sim::paths`].
    pub name: String,
    pub position: u64,
    pub appends: bool,
    pub syncs: bool,
    pub is_readable: bool,
    pub is_writable: bool,
    pub lock: Option<FileLock>,
    /// Of a directory: its names when the guest began to read it. A position in it stays valid.
    pub listing: Vec<String>,
}

/// How a write reaches the disk.
#[derive(Clone, Copy)]
pub enum WriteMode {
    Whole,
    /// Each page by itself.
    Pages,
    /// Whole and at once, as into a page cache, even while the disk hangs.
    Cached,
}

pub struct GuestFiles {
    pub disk: Disk,
    /// For what takes no time: reads, and renaming a directory.
    pub instant: BlockingDisk,
    pub open: BTreeMap<u32, OpenEntry>,
    pub mappings: Vec<FileMapping>,
    /// See [`note_change`](Self::note_change).
    pub unmapped_change: Option<(String, u64, Option<Vec<u8>>)>,
    pub metadata: FileMetadata,
    /// The inodes that the current call has modified.
    pub unstamped: Vec<u64>,
    pub sharer: Option<DiskSharer>,
    pub writes: WriteMode,
    /// The simulated disk is in the memory of the host.
    capacity: u64,
    /// The files can grow by at least this many bytes.
    room: u64,
}

pub fn file_type(name: &str) -> u64 {
    if is_directory(name) { DIRECTORY } else { REGULAR }
}

/// WASI has no signed sizes and offsets, but Go passes its own on unchanged.
pub fn is_negative(offset: u64) -> bool {
    offset.cast_signed() < 0
}

impl GuestFiles {
    pub fn new(
        env: &Env,
        capacity: u64,
        metadata: FileMetadata,
        sharing: Option<&DiskSharing>,
    ) -> GuestFiles {
        GuestFiles {
            disk: env.disk(),
            instant: env.blocking_disk(),
            open: BTreeMap::from([(ROOT, OpenEntry::default())]),
            mappings: Vec::new(),
            unmapped_change: None,
            metadata,
            unstamped: Vec::new(),
            sharer: sharing.map(|it| it.join(env)),
            writes: WriteMode::Whole,
            capacity,
            room: 0,
        }
    }

    pub fn get(&mut self, descriptor: u32) -> CallResult<&mut OpenEntry> {
        self.open.get_mut(&descriptor).ok_or(Errno::BadDescriptor)
    }

    pub fn name(&self, descriptor: u32) -> CallResult<&str> {
        Ok(&self.open.get(&descriptor).ok_or(Errno::BadDescriptor)?.name)
    }

    pub fn add(&mut self, entry: OpenEntry) -> CallResult<u32> {
        let free = DESCRIPTORS.into_iter().find(|it| !self.open.contains_key(it));
        free.inspect(|it| _ = self.open.insert(*it, entry)).ok_or(Errno::TooManyFiles)
    }

    pub fn close(&mut self, descriptor: u32) -> CallResult {
        let OpenEntry { name, .. } = self.open.remove(&descriptor).ok_or(Errno::BadDescriptor)?;
        if name.starts_with(ORPHAN) && self.open.values().all(|other| other.name != name) {
            self.detach_mappings(&name);
            // A disk error only leaves the space in use, and Linux would not report it either.
            _ = self.instant.remove(&name);
        }
        Ok(())
    }

    pub fn size(&self, name: &str) -> CallResult<u64> {
        Ok(if is_directory(name) { 0 } else { self.instant.open(name)?.size()? })
    }

    /// Without an offset, reads at the position of the descriptor, and advances it.
    pub fn read(&mut self, file: u32, offset: Option<u64>, into: &mut [u8]) -> CallResult<usize> {
        let entry = self.open.get_mut(&file).ok_or(Errno::BadDescriptor)?;
        if is_directory(&entry.name) {
            return Err(Errno::IsDirectory);
        } else if !entry.is_readable {
            return Err(Errno::BadDescriptor);
        }
        let file = self.instant.open(&entry.name)?;
        let at = offset.unwrap_or(entry.position);
        let len = into.len().min(file.size()?.saturating_sub(at) as usize);
        if len > 0 {
            file.read_at(at, &mut into[..len])?;
        }
        entry.position += if offset.is_none() { len as u64 } else { 0 };
        Ok(len)
    }

    /// Treats the offset as [`read`](Self::read) does. Returns how many bytes it has written,
    /// which may not be all if the disk fills up or fails.
    pub async fn write(
        &mut self,
        file: u32,
        offset: Option<u64>,
        bytes: &[u8],
    ) -> CallResult<usize> {
        let size = self.size(self.name(file)?)?;
        let entry = self.get(file)?;
        let at = offset.unwrap_or(if entry.appends { size } else { entry.position });
        let bytes = &bytes[..self.fitting_len(size, at, bytes.len())?];
        self.reserve(file, at.saturating_add(bytes.len() as u64))?;
        let name = self.name(file)?.to_owned();
        let len = match self.writes {
            _ if bytes.is_empty() && at > size => return Ok(0),
            WriteMode::Pages => self.write_pages(&name, at, bytes).await?,
            WriteMode::Whole => {
                self.disk.write_at(&name, at, bytes.to_vec()).await.map(|()| bytes.len())?
            }
            WriteMode::Cached => {
                self.instant.open(&name)?.write_at(at, bytes).map(|()| bytes.len())?
            }
        };
        self.note_change(&name, at, Some(&bytes[..len]));
        self.note_modification(&name);
        let entry = self.get(file)?;
        entry.position = if offset.is_none() { at + len as u64 } else { entry.position };
        if entry.syncs {
            self.sync(file).await?;
        }
        Ok(len)
    }

    /// Shortens a write to a file of this size if only a part of it fits. If nothing fits, the
    /// write goes ahead, so that its failure appears in the trace.
    fn fitting_len(&mut self, size: u64, at: u64, len: usize) -> CallResult<usize> {
        let growth = at.saturating_add(len as u64).saturating_sub(size);
        if growth == 0 {
            return Ok(len);
        }
        self.recount_room(growth)?;
        let free = self.room.min(self.instant.free_bytes().unwrap_or(u64::MAX));
        Ok(match (size + free).saturating_sub(at) {
            0 => len,
            fitting => len.min(fitting as usize),
        })
    }

    /// A page cache writes whole pages, so a write survives only with the earlier ones to its page.
    async fn write_pages(&self, name: &str, at: u64, bytes: &[u8]) -> CallResult<usize> {
        let start = at / PAGE * PAGE;
        let end = at + bytes.len() as u64;
        let old_end = self.size(name)?.clamp(start, end.next_multiple_of(PAGE));
        let mut pages = vec![0; (end.max(old_end) - start) as usize];
        // Whole pages can replace a bad sector.
        if start < at || end < old_end {
            let old = &mut pages[..(old_end - start) as usize];
            self.instant.open(name)?.read_cached(start, old)?;
        }
        pages[(at - start) as usize..][..bytes.len()].copy_from_slice(bytes);
        for (page, nth) in pages.chunks(PAGE as usize).zip(0..) {
            let offset = start + nth * PAGE;
            let outcome = self.disk.write_at(name, offset, page.to_vec()).await;
            if outcome.is_err() && offset > at {
                return Ok((offset - at) as usize);
            }
            outcome?;
        }
        Ok(bytes.len())
    }

    pub async fn resize(&mut self, file: u32, size: u64) -> CallResult {
        if !self.get(file)?.is_writable || is_negative(size) {
            return Err(Errno::Invalid);
        }
        self.reserve(file, size)?;
        let name = self.name(file)?.to_owned();
        self.truncate(&name, size).await
    }

    pub async fn truncate(&mut self, name: &str, size: u64) -> CallResult {
        let shrinks = size < self.size(name)?;
        self.disk.truncate(name, size).await?;
        self.note_modification(name);
        if shrinks || self.has_writable_mapping(name) {
            self.note_change(name, size, None);
        }
        Ok(())
    }

    /// Checks that the guest may write the file up to this offset.
    fn reserve(&mut self, file: u32, end: u64) -> CallResult {
        if !self.get(file)?.is_writable {
            return Err(Errno::BadDescriptor);
        } else if end > self.capacity {
            return Err(Errno::FileTooLarge);
        }
        let growth = end.saturating_sub(self.size(self.name(file)?)?);
        self.recount_room(growth)?;
        self.room = self.room.checked_sub(growth).ok_or(Errno::NoSpace)?;
        Ok(())
    }

    /// Counts the free space again if the last estimate is too small for this growth.
    fn recount_room(&mut self, growth: u64) -> CallResult {
        if growth > self.room {
            self.room = self.capacity.saturating_sub(self.used_bytes()?);
        }
        Ok(())
    }

    fn used_bytes(&self) -> CallResult<u64> {
        self.instant.list()?.iter().map(|it| self.size(it)).sum()
    }

    /// The total and the free bytes of the file system. A disk without one does not report them.
    pub fn space(&self) -> CallResult<[u64; 2]> {
        let on_disk = self.instant.free_bytes().ok_or(Errno::NotImplemented)?;
        Ok([self.capacity, on_disk.min(self.capacity.saturating_sub(self.used_bytes()?))])
    }

    pub fn sync(&self, file: u32) -> impl Future<Output = CallResult> + use<> {
        self.sync_name(self.name(file).map(String::from))
    }

    pub fn sync_name(&self, name: CallResult<String>) -> impl Future<Output = CallResult> + use<> {
        let disk = self.disk.clone();
        async move { Ok(disk.sync(&name?).await?) }
    }

    /// As `flock` without waiting: mode 1 is shared, 2 is exclusive, and 8 unlocks.
    pub fn lock(&mut self, file: u32, mode: u32) -> CallResult {
        let wanted = match mode {
            1 => Some(FileLock::Shared),
            2 => Some(FileLock::Exclusive),
            8 => None,
            _ => return Err(Errno::Invalid),
        };
        let name = self.name(file)?;
        let others = self.open.iter().filter(|(other, it)| **other != file && it.name == name);
        if wanted.is_some_and(|lock| !lock.is_free(others.filter_map(|(_, it)| it.lock))) {
            return Err(Errno::Again);
        }
        self.get(file).map(|entry| entry.lock = wanted)
    }

    pub fn seek(&mut self, file: u32, distance: i64, whence: u32) -> CallResult<u64> {
        let size = self.size(self.name(file)?)?;
        let entry = self.get(file)?;
        let base = *[0, entry.position, size].get(whence as usize).ok_or(Errno::Invalid)?;
        entry.position = base.checked_add_signed(distance).ok_or(Errno::Invalid)?;
        Ok(entry.position)
    }
}
