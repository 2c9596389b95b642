//! The real backend of [`crate::BlockingDisk`]: system calls on the calling thread.

use super::disk_directory::{check_name, list_files};
use super::env::NetEnv;
use super::read_ahead::ReadAhead;
use crate::blocking::{BlockingBackend, BlockingFile};
use crate::disk_op::{DiskError, DiskOp};
use crate::lock;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tokio::runtime::RuntimeFlavor;

impl NetEnv {
    pub fn run_long<T>(&self, job: impl FnOnce() -> T) -> T {
        let has_threads = self.runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
        if has_threads && self.runtime.metrics().num_workers() == 1 {
            tokio::task::block_in_place(job)
        } else {
            job()
        }
    }

    pub async fn run_blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if !self.is_running() {
            return std::future::pending().await;
        }
        match self.shutdown.tasks.spawn_blocking_on(job, &self.runtime).await {
            Ok(outcome) if self.is_running() => outcome,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            _ => std::future::pending().await,
        }
    }
}

/// The data directory of a boot.
#[derive(Clone)]
pub(crate) struct NetBlockingDisk(pub Arc<NetEnv>);

impl NetBlockingDisk {
    /// Runs system calls that concern `file`. They receive the path of the directory.
    fn run<T>(
        &self,
        file: &str,
        calls: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, DiskError> {
        let directory = self.0.disk.path.as_deref().ok_or(DiskError::NoDirectory)?;
        if !self.0.is_running() {
            return Err(DiskError::Failed(file.into()));
        }
        calls(directory).map_err(|why| {
            if why.kind() == ErrorKind::NotFound {
                return DiskError::NotFound(file.into());
            }
            tracing::error!(target: "shardlab::disk", "{file} in {}: {why}", directory.display());
            match why.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => DiskError::Full(file.into()),
                _ => DiskError::Failed(file.into()),
            }
        })
    }
}

impl BlockingBackend for NetBlockingDisk {
    fn open(&self, name: &str, create: bool) -> Result<Box<dyn BlockingFile>, DiskError> {
        check_name(name)?;
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(create).truncate(false);
        let file = self.run(name, |directory| options.open(directory.join(name)))?;
        // `ReadAhead` replaces the kernel's own read-ahead.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::Random);
        Ok(Box::new(NetFile {
            disk: self.clone(),
            name: name.into(),
            file,
            ahead: Mutex::default(),
        }))
    }

    fn list(&self) -> Result<Vec<String>, DiskError> {
        self.run("the directory", list_files)
    }

    fn free_bytes(&self) -> Option<u64> {
        let found = rustix::fs::statvfs(self.0.disk.path.as_deref()?).ok()?;
        // Some file systems, such as ramfs, report no size.
        (found.f_blocks > 0).then(|| found.f_bavail.saturating_mul(found.f_frsize))
    }

    fn execute(&self, op: DiskOp<'_>) -> Result<(), DiskError> {
        let counts = &self.0.disk.counts;
        let _pending = counts.pending.begin();
        match op {
            DiskOp::Rename { from, to } => {
                check_name(&from).and(check_name(&to))?;
                counts.others.fetch_add(1, Ordering::Relaxed);
                self.run(&from, |path| fs::rename(path.join(&*from), path.join(&*to)))
            }
            DiskOp::Remove { file } => {
                check_name(&file)?;
                counts.others.fetch_add(1, Ordering::Relaxed);
                self.run(&file, |path| fs::remove_file(path.join(&*file)))
            }
            DiskOp::SyncDir => {
                counts.dir_syncs.fetch_add(1, Ordering::Relaxed);
                self.run("the directory", |path| File::open(path)?.sync_all())
            }
            _ => unreachable!("`BlockingDisk` changes the content of files through `open`"),
        }
    }
}

struct NetFile {
    disk: NetBlockingDisk,
    name: String,
    file: File,
    ahead: Mutex<ReadAhead>,
}

/// Reads past the page cache. `None` if the file ends too early, if the device fails, or if the
/// file system has no direct I/O.
#[cfg(target_os = "linux")]
fn read_direct(path: &Path, offset: u64, len: usize) -> Option<Vec<u8>> {
    use super::log_appender::{BLOCK, open_direct};

    let file = open_direct(path, OpenOptions::new().read(true))?;
    let skipped = (offset % BLOCK as u64) as usize;
    let size = (skipped + len).next_multiple_of(BLOCK);
    let mut buffer = vec![0_u8; size + BLOCK];
    let start = buffer.as_ptr().align_offset(BLOCK);
    let blocks = &mut buffer[start..start + size];
    let read = file.read_at(blocks, offset - skipped as u64).ok()?;
    blocks[..read].get(skipped..skipped + len).map(<[u8]>::to_vec)
}

impl BlockingFile for NetFile {
    fn size(&self) -> Result<u64, DiskError> {
        self.disk.run(&self.name, |_| Ok(self.file.metadata()?.len()))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        self.disk.0.disk.counts.reads.fetch_add(1, Ordering::Relaxed);
        let next = lock(&self.ahead).after_read(offset, buffer.len());
        next.into_iter().for_each(|bytes| self.prefetch(bytes));
        self.disk.run(&self.name, |_| match self.file.read_exact_at(buffer, offset) {
            Err(why) if why.kind() == ErrorKind::UnexpectedEof => Ok(false),
            read => read.map(|()| true),
        })
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let start = Instant::now();
        let _pending = self.disk.0.disk.counts.pending.begin();
        self.disk.run(&self.name, |_| self.file.write_all_at(bytes, offset))?;
        self.disk.0.disk.counts.record_write(&self.name, bytes.len(), start.elapsed());
        Ok(())
    }

    #[cfg(target_os = "linux")]
    fn is_on_device(&self, offset: u64, bytes: &[u8]) -> bool {
        self.disk.0.disk.counts.reads.fetch_add(1, Ordering::Relaxed);
        let read = |path: &Path| Ok(read_direct(&path.join(&self.name), offset, bytes.len()));
        matches!(self.disk.run(&self.name, read), Ok(Some(found)) if found == bytes)
    }

    /// Asks the kernel to read these bytes into its cache, in the background.
    #[cfg_attr(not(target_os = "linux"), expect(unused_variables))]
    fn prefetch(&self, bytes: Range<u64>) {
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(
            &self.file,
            bytes.start,
            std::num::NonZero::new(bytes.end - bytes.start),
            rustix::fs::Advice::WillNeed,
        );
    }

    fn truncate(&self, len: u64) -> Result<(), DiskError> {
        self.disk.0.disk.counts.others.fetch_add(1, Ordering::Relaxed);
        self.disk.run(&self.name, |_| self.file.set_len(len))
    }

    fn sync(&self) -> Result<(), DiskError> {
        let start = Instant::now();
        let _pending = self.disk.0.disk.counts.pending.begin();
        self.disk.run(&self.name, |_| self.file.sync_data())?;
        self.disk.0.disk.counts.record_sync(&self.name, start.elapsed());
        Ok(())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use rustix::fs::{Mode, OFlags};

    #[test]
    fn a_direct_read_returns_any_part_of_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("f");
        let content = Vec::from_iter((0..10_000).map(|at| (at % 251) as u8));
        fs::write(&path, &content).unwrap();
        let is_supported = rustix::fs::open(&path, OFlags::DIRECT, Mode::empty()).is_ok();
        for part in [0..512, 4_000..4_200, 4_096..8_192, 1..10_000, 9_999..10_001] {
            let found = read_direct(&path, part.start as u64, part.len());
            assert_eq!(found.as_deref(), content.get(part).filter(|_| is_supported));
        }
    }
}
