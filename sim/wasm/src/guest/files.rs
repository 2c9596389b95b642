//! The open files of a guest, on the simulated disk. The whole guest waits for each operation.

use super::memory::{Errno, WasiResult};
use labrpc::{BlockingDisk, Disk, Env};
use std::collections::BTreeMap;

/// The descriptor of `/`.
pub const ROOT: u32 = 3;
const DESCRIPTORS: std::ops::Range<u32> = 5..1024;
/// The simulated disk is in the memory of the host.
const MAX_DISK_BYTES: u64 = 256 << 20;
/// A file that is removed while it is open gets this prefix, to which no path leads.
pub const ORPHAN: &str = "../";

/// Types of files in WASI.
pub const DEVICE: u64 = 2;
const DIRECTORY: u64 = 3;
const REGULAR: u64 = 4;

#[derive(Default)]
pub struct OpenEntry {
    /// On the disk: see `paths`.
    pub name: String,
    pub position: u64,
    pub appends: bool,
    pub syncs: bool,
    pub is_writable: bool,
}

pub struct GuestFiles {
    pub disk: Disk,
    /// For what takes no time: reads, and the steps of renaming a directory.
    pub instant: BlockingDisk,
    pub open: BTreeMap<u32, OpenEntry>,
    /// The files can grow by at least this many bytes.
    room: u64,
}

pub fn is_directory(name: &str) -> bool {
    name.is_empty() || name.ends_with('/')
}

pub fn file_type(name: &str) -> u64 {
    if is_directory(name) { DIRECTORY } else { REGULAR }
}

pub fn inode(name: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes())
}

impl GuestFiles {
    pub fn new(env: &Env) -> GuestFiles {
        let open = BTreeMap::from([(ROOT, OpenEntry::default())]);
        GuestFiles { disk: env.disk(), instant: env.blocking_disk(), open, room: 0 }
    }

    pub fn get(&mut self, descriptor: u32) -> WasiResult<&mut OpenEntry> {
        self.open.get_mut(&descriptor).ok_or(Errno::BadDescriptor)
    }

    pub fn name(&self, descriptor: u32) -> WasiResult<&str> {
        Ok(&self.open.get(&descriptor).ok_or(Errno::BadDescriptor)?.name)
    }

    pub fn add(&mut self, entry: OpenEntry) -> WasiResult<u32> {
        let free = DESCRIPTORS.into_iter().find(|it| !self.open.contains_key(it));
        free.inspect(|it| _ = self.open.insert(*it, entry)).ok_or(Errno::TooManyFiles)
    }

    pub fn close(&mut self, descriptor: u32) -> WasiResult {
        let OpenEntry { name, .. } = self.open.remove(&descriptor).ok_or(Errno::BadDescriptor)?;
        if name.starts_with(ORPHAN) && self.open.values().all(|other| other.name != name) {
            self.instant.remove(&name)?;
        }
        Ok(())
    }

    pub fn size(&self, name: &str) -> WasiResult<u64> {
        Ok(if is_directory(name) { 0 } else { self.instant.open(name)?.size()? })
    }

    /// The structure `filestat`, without times.
    pub fn status(&self, name: &str) -> WasiResult<[u64; 8]> {
        Ok([1, inode(name), file_type(name), 1, self.size(name)?, 0, 0, 0])
    }

    /// Without an offset, reads at the position of the descriptor, and advances it.
    pub fn read(&mut self, file: u32, offset: Option<u64>, into: &mut [u8]) -> WasiResult<usize> {
        let entry = self.open.get_mut(&file).ok_or(Errno::BadDescriptor)?;
        if is_directory(&entry.name) {
            return Err(Errno::IsDirectory);
        }
        let (file, at) = (self.instant.open(&entry.name)?, offset.unwrap_or(entry.position));
        let len = into.len().min(file.size()?.saturating_sub(at) as usize);
        if len > 0 {
            file.read_at(at, &mut into[..len])?;
        }
        entry.position += if offset.is_none() { len as u64 } else { 0 };
        Ok(len)
    }

    /// Treats the offset as [`read`](Self::read) does.
    pub async fn write(&mut self, file: u32, offset: Option<u64>, bytes: &[u8]) -> WasiResult {
        let (size, entry) = (self.size(self.name(file)?)?, self.get(file)?);
        let at = offset.unwrap_or(if entry.appends { size } else { entry.position });
        let end = at.saturating_add(bytes.len() as u64);
        self.reserve(file, end)?;
        self.disk.write_at(self.name(file)?, at, bytes.to_vec()).await?;
        let entry = self.get(file)?;
        entry.position = if offset.is_none() { end } else { entry.position };
        if entry.syncs { self.sync(file).await } else { Ok(()) }
    }

    pub async fn resize(&mut self, file: u32, size: u64) -> WasiResult {
        self.reserve(file, size)?;
        Ok(self.disk.truncate(self.name(file)?, size).await?)
    }

    /// Checks that the guest may write the file up to this offset.
    fn reserve(&mut self, file: u32, end: u64) -> WasiResult {
        if !self.get(file)?.is_writable {
            return Err(Errno::BadDescriptor);
        } else if end > MAX_DISK_BYTES {
            return Err(Errno::FileTooLarge);
        }
        let growth = end.saturating_sub(self.size(self.name(file)?)?);
        if growth > self.room {
            let used: WasiResult<u64> = self.instant.list()?.iter().map(|it| self.size(it)).sum();
            self.room = MAX_DISK_BYTES.saturating_sub(used?);
        }
        self.room = self.room.checked_sub(growth).ok_or(Errno::NoSpace)?;
        Ok(())
    }

    pub async fn sync(&mut self, file: u32) -> WasiResult {
        Ok(match self.name(file)? {
            name if is_directory(name) => self.disk.sync_dir().await,
            name => self.disk.sync(name).await,
        }?)
    }

    pub fn seek(&mut self, file: u32, distance: i64, whence: u32) -> WasiResult<u64> {
        let (size, entry) = (self.size(self.name(file)?)?, self.get(file)?);
        let base = *[0, entry.position, size].get(whence as usize).ok_or(Errno::Invalid)?;
        entry.position = base.checked_add_signed(distance).ok_or(Errno::Invalid)?;
        Ok(entry.position)
    }
}
