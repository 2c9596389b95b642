//! Open files. Reads and writes take no time, as with a page cache.

use super::errors::{EBADF, EINVAL, io_error, numbered, os_error, path_error, unsupported};
use super::names::{check_path, name_of, on_disk, paths};
use super::{Metadata, OpenOptions, Permissions, TryLockError};
use crate::machine::BootMachine;
use bytes::Bytes;
use labrpc::sim::paths::{FileLock, is_directory};
use labrpc::{BlockingFile, lock};
use std::fmt;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// The simulated disk is in the memory of the host.
const MAX_FILE_BYTES: u64 = 1 << 30;

/// Reads a whole file. Fails if there is none.
pub fn read<P: AsRef<Path>>(path: P) -> io::Result<Vec<u8>> {
    let name = name_of(&path)?;
    on_disk(|disk| {
        check_path(disk, path)?;
        paths(disk)
            .check_place(&name)
            .map_err(path_error)
            .and_then(|()| disk.read(&name).map_err(io_error))
    })
}

/// Like [`read`]. Also fails if the content is not UTF-8.
pub fn read_to_string<P: AsRef<Path>>(path: P) -> io::Result<String> {
    String::from_utf8(read(path)?)
        .map_err(|_| io::Error::new(ErrorKind::InvalidData, "stream did not contain valid UTF-8"))
}

/// Creates or empties a file, and writes to it without a sync. Fails as [`File::create`] does.
pub fn write<P: AsRef<Path>, C: AsRef<[u8]>>(path: P, content: C) -> io::Result<()> {
    File::create(path)?.write(content.as_ref()).map(drop)
}

/// Copies a file without a sync, and returns its size. Fails as [`read`] and [`write()`] do.
pub fn copy<P: AsRef<Path>, Q: AsRef<Path>>(from: P, to: Q) -> io::Result<u64> {
    let content = read(from)?;
    write(to, &content).map(|()| content.len() as u64)
}

/// An open file. It follows a renaming. Unlike a real one, it can only be read once it is removed
/// or replaced.
pub struct File(Arc<OpenFile>);

/// What the clones of a file share.
struct OpenFile {
    machine: Arc<BootMachine>,
    id: u64,
    options: OpenOptions,
    position: AtomicU64,
}

impl File {
    pub(super) fn of(name: String, options: OpenOptions) -> File {
        let machine = BootMachine::current();
        let id = machine.env.next_id_in_boot();
        lock(&machine.open_files).open(id, name);
        File(Arc::new(OpenFile { machine, id, options, position: AtomicU64::new(0) }))
    }

    /// Opens a file for reads, or a directory for a sync. Fails if there is none.
    pub fn open<P: AsRef<Path>>(path: P) -> io::Result<File> {
        File::options().read(true).open(path)
    }

    /// Creates or empties a file, for writes. Fails if its directory does not exist.
    pub fn create<P: AsRef<Path>>(path: P) -> io::Result<File> {
        File::options().write(true).create(true).truncate(true).open(path)
    }

    /// Creates a file for reads and writes. Fails if it exists.
    pub fn create_new<P: AsRef<Path>>(path: P) -> io::Result<File> {
        File::options().read(true).write(true).create_new(true).open(path)
    }

    /// The same as [`OpenOptions::new`].
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Makes the content of a file durable. For a directory, makes the names in it durable.
    pub fn sync_all(&self) -> io::Result<()> {
        let env = &self.0.machine.env;
        match self.name_to_sync()? {
            None => Ok(()),
            Some(name) => env.blocking_disk().sync(&name).map_err(io_error),
        }
    }

    /// The same as [`sync_all`](Self::sync_all).
    pub fn sync_data(&self) -> io::Result<()> {
        self.sync_all()
    }

    /// Like [`sync_all`](Self::sync_all), but takes the time that the disk needs.
    pub(crate) async fn wait_for_sync(&self) -> io::Result<()> {
        let disk = self.0.machine.env.disk();
        while let Some(name) = self.name_to_sync()? {
            let result =
                self.0.machine.run(async { disk.sync(&name).await.map_err(io_error) }).await;
            // The disk syncs by name, and another task may have renamed the file meanwhile.
            if self.name_to_sync()? == Some(name) {
                return result;
            }
        }
        Ok(())
    }

    /// Cuts the file, or extends it with zeros. Fails unless it is open for writes.
    pub fn set_len(&self, len: u64) -> io::Result<()> {
        self.content(self.0.options.write, EINVAL)?.truncate(limited(len)?).map_err(io_error)
    }

    /// Describes the file.
    pub fn metadata(&self) -> io::Result<Metadata> {
        match self.nameless_content() {
            Some(content) => Ok(Metadata::of_file(content.len() as u64)),
            None => Metadata::of(&self.0.machine.env.blocking_disk(), &self.name()?),
        }
    }

    /// Another handle, which shares the position. Never fails.
    pub fn try_clone(&self) -> io::Result<File> {
        Ok(File(self.0.clone()))
    }

    /// Has no effect, because the disk has no permissions.
    pub fn set_permissions(&self, _: Permissions) -> io::Result<()> {
        Ok(())
    }

    /// Takes an exclusive lock. Fails if another open file has a lock.
    pub fn try_lock(&self) -> Result<(), TryLockError> {
        self.set_lock(Some(FileLock::Exclusive))
    }

    /// Takes a shared lock. Fails if another open file has an exclusive one.
    pub fn try_lock_shared(&self) -> Result<(), TryLockError> {
        self.set_lock(Some(FileLock::Shared))
    }

    /// Like [`try_lock`](Self::try_lock). It fails instead of waiting, because no other task could
    /// run meanwhile.
    pub fn lock(&self) -> io::Result<()> {
        self.try_lock().map_err(|_| os_error(ErrorKind::Deadlock))
    }

    /// Like [`lock`](Self::lock), for a shared lock.
    pub fn lock_shared(&self) -> io::Result<()> {
        self.try_lock_shared().map_err(|_| os_error(ErrorKind::Deadlock))
    }

    /// Releases the lock. Never fails.
    pub fn unlock(&self) -> io::Result<()> {
        Ok(self.set_lock(None)?)
    }

    fn set_lock(&self, wanted: Option<FileLock>) -> Result<(), TryLockError> {
        let is_set = lock(&self.0.machine.open_files).set_lock(self.0.id, wanted);
        if is_set { Ok(()) } else { Err(TryLockError::WouldBlock) }
    }

    pub(crate) fn machine(&self) -> &Arc<BootMachine> {
        &self.0.machine
    }

    fn name(&self) -> io::Result<String> {
        let name = lock(&self.0.machine.open_files).name(self.0.id);
        name.ok_or_else(|| unsupported("cannot use an open file that was removed or replaced"))
    }

    fn nameless_content(&self) -> Option<Bytes> {
        lock(&self.0.machine.open_files).nameless_content(self.0.id)
    }

    fn name_to_sync(&self) -> io::Result<Option<String>> {
        self.nameless_content().is_none().then(|| self.name()).transpose()
    }

    /// Fails with `errno` if the access is not allowed.
    fn content(&self, is_allowed: bool, errno: i32) -> io::Result<Box<dyn BlockingFile>> {
        let name = self.name()?;
        match (is_allowed, is_directory(&name)) {
            (true, false) => self.0.machine.env.blocking_disk().open(&name).map_err(io_error),
            (true, true) => Err(os_error(ErrorKind::IsADirectory)),
            (false, true) => Err(numbered(errno, ErrorKind::IsADirectory.into())),
            (false, false) => {
                let why = format!("`{name}` is not open for this kind of access");
                Err(numbered(errno, io::Error::other(why)))
            }
        }
    }

    /// Calls `advance` with the end of each part that is written. On a full disk, writes what fits
    /// and then fails, as `write_all` does.
    fn write_from(&self, offset: u64, bytes: &[u8], advance: impl Fn(u64)) -> io::Result<usize> {
        let file = self.content(self.0.options.write, EBADF)?;
        let size = file.size().map_err(io_error)?;
        let mut at = if self.0.options.append { size } else { offset };
        limited(at.saturating_add(bytes.len() as u64))?;
        let free = self.0.machine.env.blocking_disk().free_bytes();
        let space = free.unwrap_or(u64::MAX).saturating_add(size.saturating_sub(at));
        let (fitting, rest) = bytes.split_at(space.min(bytes.len() as u64) as usize);
        for part in [fitting, rest].into_iter().filter(|it| !it.is_empty()) {
            file.write_at(at, part).map_err(io_error)?;
            at += part.len() as u64;
            advance(at);
        }
        if self.0.options.syncs_each_write {
            self.sync_all()?;
        }
        Ok(bytes.len())
    }
}

fn limited(len: u64) -> io::Result<u64> {
    if len <= MAX_FILE_BYTES { Ok(len) } else { Err(os_error(ErrorKind::FileTooLarge)) }
}

impl Drop for OpenFile {
    fn drop(&mut self) {
        lock(&self.machine.open_files).close(self.id);
    }
}

impl fmt::Debug for File {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("File").field("path", &self.name().ok()).finish()
    }
}

impl FileExt for File {
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        if let Some(content) = self.nameless_content().filter(|_| self.0.options.read) {
            return content.get(offset as usize..).unwrap_or_default().read(into);
        }
        let file = self.content(self.0.options.read, EBADF)?;
        let len = file.size().map_err(io_error)?.saturating_sub(offset).min(into.len() as u64);
        if len > 0 {
            file.read_at(offset, &mut into[..len as usize]).map_err(io_error)?;
        }
        Ok(len as usize)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.write_from(offset, bytes, drop)
    }
}

/// As in the standard library, a shared reference suffices.
macro_rules! io_traits {
    ($($file:ty),*) => {$(
        impl Read for $file {
            fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
                let len = self.read_at(into, self.0.position.load(Relaxed))?;
                self.0.position.fetch_add(len as u64, Relaxed);
                Ok(len)
            }
        }

        impl Write for $file {
            fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
                let position = &self.0.position;
                self.write_from(position.load(Relaxed), bytes, |end| position.store(end, Relaxed))
            }

            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }

        impl Seek for $file {
            fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
                let (base, distance) = match to {
                    SeekFrom::Start(at) => (at, 0),
                    SeekFrom::Current(by) => (self.0.position.load(Relaxed), by),
                    SeekFrom::End(by) => (self.metadata()?.len(), by),
                };
                let position = base.checked_add_signed(distance);
                let position = position.ok_or_else(|| os_error(ErrorKind::InvalidInput))?;
                self.0.position.store(position, Relaxed);
                Ok(position)
            }
        }
    )*};
}

io_traits!(File, &File);
