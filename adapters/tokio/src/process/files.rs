//! The calls on an open file or directory.

#![allow(non_upper_case_globals, reason = "the names of the calls are those of C")]

use super::calls::refusal;
use super::errors::Answer;
use super::file_names::bytes_of;
use super::{Machine, Process};
use crate::os::{Address, MappingSpace, SystemCall};
use futures::lock::MutexGuard;
use labrpc::lock;
use libc::*;
use sim_posix::{DIRECTORY, DirectoryEntry, GuestFiles, SOCKET, WriteMode};
use std::ops::{Deref, DerefMut, Range};
use std::sync::atomic::Ordering::Relaxed;

/// The files of a node are in the memory of the test.
const CAPACITY: u64 = 4 << 30;
const BLOCK_BYTES: u64 = 4096;
const NANOS: u64 = 1_000_000_000;

pub(super) struct ProcessFiles {
    pub(super) open: GuestFiles,
    pub(super) mapped: Option<MappedFiles>,
    pub(super) range_locks: Vec<RangeLock>,
}

pub(super) struct MappedFiles {
    pub(super) space: MappingSpace,
    /// The memory from here on still has only zeros.
    pub(super) used: usize,
}

/// A lock of an open file description.
#[derive(Clone)]
pub(super) struct RangeLock {
    pub(super) file: u32,
    pub(super) bytes: Range<i64>,
    pub(super) is_exclusive: bool,
}

impl ProcessFiles {
    pub(super) fn new(machine: &Machine) -> ProcessFiles {
        let mut open = GuestFiles::new(&machine.env, CAPACITY, machine.metadata.clone(), None);
        open.writes = WriteMode::Cached;
        ProcessFiles { open, mapped: None, range_locks: Vec::new() }
    }
}

/// The files, for the duration of one call. Only a sync lets other calls begin meanwhile.
pub(super) struct FilesInUse<'a> {
    process: &'a Process,
    pub(super) all: MutexGuard<'a, ProcessFiles>,
}

impl Deref for FilesInUse<'_> {
    type Target = GuestFiles;

    fn deref(&self) -> &GuestFiles {
        &self.all.open
    }
}

impl DerefMut for FilesInUse<'_> {
    fn deref_mut(&mut self) -> &mut GuestFiles {
        &mut self.all.open
    }
}

impl Drop for FilesInUse<'_> {
    fn drop(&mut self) {
        self.all.open.stamp(|| self.process.wall_time());
        self.all.refresh_mappings();
    }
}

/// Answers any form of `stat`, from a mode and the structure of WASI.
pub(super) fn write_status(call: &SystemCall, mode: mode_t, status: [u64; 8]) -> Answer {
    let [device, inode, _, _, size, accessed, modified, _] = status;
    let split = |nanos: u64| ((nanos / NANOS) as i64, (nanos % NANOS) as i64);
    if call.number == SYS_statx {
        call.address(4).fill(|it: &mut statx| {
            it.stx_mask = STATX_BASIC_STATS;
            it.stx_mode = mode as u16;
            it.stx_dev_minor = device as u32;
            it.stx_ino = inode;
            it.stx_nlink = 1;
            it.stx_uid = 1;
            it.stx_size = size;
            it.stx_blksize = BLOCK_BYTES as u32;
            it.stx_blocks = size.div_ceil(512);
            let times = [&mut it.stx_atime, &mut it.stx_mtime, &mut it.stx_ctime];
            for (time, nanos) in times.into_iter().zip([accessed, modified, modified]) {
                time.tv_sec = split(nanos).0;
                time.tv_nsec = split(nanos).1 as u32;
            }
        })?;
    } else {
        call.address(if call.number == SYS_fstat { 1 } else { 2 }).fill(|it: &mut stat| {
            it.st_mode = mode;
            it.st_dev = device;
            it.st_ino = inode;
            it.st_nlink = 1;
            it.st_uid = 1;
            it.st_size = size as i64;
            it.st_blksize = BLOCK_BYTES as _;
            it.st_blocks = size.div_ceil(512) as i64;
            (it.st_atime, it.st_atime_nsec) = split(accessed);
            (it.st_mtime, it.st_mtime_nsec) = split(modified);
            (it.st_ctime, it.st_ctime_nsec) = split(modified);
        })?;
    }
    Ok(0)
}

/// The bits of a mode for a type of WASI.
fn type_bits(kind: u64) -> mode_t {
    match kind {
        DIRECTORY => S_IFDIR,
        SOCKET => S_IFSOCK,
        _ => S_IFREG,
    }
}

impl FilesInUse<'_> {
    /// The calls that name a file by either its path or its descriptor.
    pub(super) fn metadata_call(&self, name: &str, call: &SystemCall) -> Answer {
        let inode = self.metadata.number(name);
        match call.number {
            SYS_fstat | SYS_newfstatat | SYS_statx => {
                let mut status = self.status(name)?;
                // Some libraries, such as SQLite, note their locks in a static, by device and
                // inode.
                status[0] = self.process.id.into();
                let usual = if status[2] == DIRECTORY { 0o755 } else { 0o644 };
                let access = self.metadata.get(inode).mode.unwrap_or(usual);
                return write_status(call, type_bits(status[2]) | access, status);
            }
            SYS_fchmod | SYS_fchmodat => {
                let mode = call.int(if call.number == SYS_fchmod { 1 } else { 2 }) as u32;
                self.metadata.change(inode, |it| it.mode = Some(mode & 0o7777));
            }
            SYS_utimensat => {
                let now = timespec { tv_sec: 0, tv_nsec: UTIME_NOW };
                let times: [timespec; 2] = call.address(2).read().unwrap_or([now; 2]);
                let [accessed, modified] = times.map(|time| match time.tv_nsec {
                    UTIME_OMIT => None,
                    UTIME_NOW => Some(self.process.wall_time()),
                    nanos => Some(time.tv_sec as u64 * NANOS + nanos as u64),
                });
                self.metadata.change(inode, |it| {
                    it.accessed = accessed.or(it.accessed);
                    it.modified = modified.or(it.modified);
                });
            }
            SYS_statfs | SYS_fstatfs => {
                let [all, free] = self.space()?.map(|it| it / BLOCK_BYTES);
                call.address(1).fill(|it: &mut statfs| {
                    it.f_type = EXT4_SUPER_MAGIC;
                    it.f_bsize = BLOCK_BYTES as _;
                    it.f_frsize = BLOCK_BYTES as _;
                    it.f_namelen = 255;
                    it.f_blocks = all;
                    it.f_bfree = free;
                    it.f_bavail = free;
                })?;
            }
            SYS_faccessat | SYS_faccessat2 | SYS_fchown | SYS_fadvise64 | SYS_sync_file_range => {}
            SYS_readlinkat => return Err(EINVAL.into()),
            _ => return Err(refusal(call)),
        }
        Ok(0)
    }

    /// As `getdents64`. The position of a directory counts its entries.
    fn list(&mut self, directory: u32, into: Address, room: usize) -> Answer {
        let position = self.get(directory)?.position;
        let mut bytes = Vec::new();
        for DirectoryEntry { name, inode, kind } in self.entries(directory, position)? {
            let next = self.get(directory)?.position + 1;
            let name = bytes_of(&name);
            let len = (std::mem::offset_of!(dirent64, d_name) + name.len() + 1).next_multiple_of(8);
            let end = bytes.len() + len;
            if end > room {
                break;
            }
            bytes.extend([inode, next].into_iter().flat_map(u64::to_ne_bytes));
            bytes.extend((len as u16).to_ne_bytes());
            bytes.push((type_bits(kind) >> 12) as u8);
            bytes.extend(name);
            bytes.resize(end, 0);
            self.get(directory)?.position = next;
        }
        into.buffer(bytes.len())?.copy_from_slice(&bytes);
        Ok(bytes.len())
    }
}

impl Process {
    pub(super) async fn files(&self) -> FilesInUse<'_> {
        let mut all = self.files.lock().await;
        all.write_mappings_back();
        for file in std::mem::take(&mut *lock(&self.closed_files)) {
            all.range_locks.retain(|it| it.file != file);
            _ = all.open.close(file);
        }
        FilesInUse { process: self, all }
    }

    /// In nanoseconds of Unix time.
    fn wall_time(&self) -> u64 {
        let offset = self.clocks.wall_offset.load(Relaxed);
        self.machine.env.now().nanos().saturating_add_signed(offset)
    }

    pub(super) async fn sync(&self, mut files: FilesInUse<'_>, name: String) -> Answer {
        files.all.prepare_sync(&name)?;
        let sync = files.sync_name(Ok(name));
        drop(files);
        let outcome = sync.await;
        // The mappings must show what a failed sync has lost before the program reacts.
        self.write_mappings_back().await;
        Ok(outcome.map(|()| 0)?)
    }

    pub(super) async fn file_call(&self, file: u32, call: &SystemCall) -> Answer {
        self.take_turns(1).await;
        if [SYS_flock, SYS_fcntl].contains(&call.number) {
            return self.lock_call(file, call).await;
        }
        let mut files = self.files().await;
        let name = files.name(file)?.to_owned();
        match call.number {
            SYS_fsync | SYS_fdatasync => self.sync(files, name).await,
            SYS_lseek => Ok(files.seek(file, call.size(1) as i64, call.int(2) as u32)? as usize),
            SYS_getdents64 => files.list(file, call.address(1), call.int(2) as usize),
            SYS_ftruncate => Ok(files.resize(file, call.size(1) as u64).await.map(|()| 0)?),
            SYS_fallocate => {
                let end = call.size(2).saturating_add(call.size(3)) as u64;
                let growth = end.saturating_sub(files.size(&name)?);
                match call.int(1) {
                    0 | FALLOC_FL_KEEP_SIZE if growth > files.space()?[1] => Err(ENOSPC.into()),
                    0 if growth > 0 => Ok(files.resize(file, end).await.map(|()| 0)?),
                    0 | FALLOC_FL_KEEP_SIZE => Ok(0),
                    _ => Err(EOPNOTSUPP.into()),
                }
            }
            _ => files.metadata_call(&name, call),
        }
    }
}
