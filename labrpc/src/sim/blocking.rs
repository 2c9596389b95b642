//! The simulated backend of [`crate::BlockingDisk`].
//!
//! A simulation has one thread, so a blocking operation cannot take virtual time. Instead, a
//! blocking job waits once for the disk, and then runs at a single instant.

use super::disk::{DiskVersion, SimDisk};
use super::env::SimEnv;
use super::inspection::{completes_step, endless_disk_wait};
use crate::blocking::{BlockingBackend, BlockingFile};
use crate::disk_op::{DiskError, DiskOp};
use bytes::Bytes;
use std::sync::Arc;

impl SimEnv {
    pub async fn run_blocking<T>(self: &Arc<Self>, job: impl FnOnce() -> T) -> T {
        let delay = self.shared.lock().disk_delay(self.boot_id);
        self.sleep_until(self.now() + delay).await;
        let outcome = job();
        let is_running = self.shared.lock().is_running(self.boot_id);
        if is_running { outcome } else { endless_disk_wait().await }
    }

    /// Call this before each read of a file, which it fails with the chance `read_error`.
    #[inline]
    pub fn begin_read(&self, file: &str) -> Result<(), DiskError> {
        let may_fail = self.shared.lock_without_time().has_read_errors(self.boot_id.node);
        if may_fail && self.shared.lock().fails_read(self.boot_id, file) {
            return Err(DiskError::Failed(file.into()));
        }
        Ok(())
    }
}

/// The disk of a boot.
#[derive(Clone)]
pub(crate) struct SimBlockingDisk(pub Arc<SimEnv>);

impl SimBlockingDisk {
    fn read<T>(
        &self,
        file: &str,
        read: impl FnOnce(&SimDisk) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        let (world, boot_id) = (self.0.shared.lock_without_time(), self.0.boot_id);
        if !world.is_running(boot_id) && !completes_step(&world, boot_id) {
            return Err(DiskError::Failed(file.into()));
        }
        read(&world.nodes[world.disk_slot(boot_id.node)].disk)
    }
}

impl BlockingBackend for SimBlockingDisk {
    fn open(&self, name: &str, create: bool) -> Result<Box<dyn BlockingFile>, DiskError> {
        let file = SimFile { disk: self.clone(), name: name.into() };
        if create { file.write_at(0, &[]) } else { file.size().map(drop) }?;
        Ok(Box::new(file))
    }

    fn list(&self) -> Result<Vec<String>, DiskError> {
        let current = DiskVersion::Current;
        self.read("the directory", |disk| {
            Ok(disk.view(current).files().map(String::from).collect())
        })
    }

    fn free_bytes(&self) -> Option<u64> {
        self.0.shared.lock_without_time().free_bytes(self.0.boot_id.node)
    }

    fn execute(&self, op: DiskOp<'_>) -> Result<(), DiskError> {
        self.0.shared.lock().disk_execute(self.0.boot_id, &op)
    }
}

struct SimFile {
    disk: SimBlockingDisk,
    name: String,
}

impl BlockingFile for SimFile {
    fn size(&self) -> Result<u64, DiskError> {
        self.disk.read(&self.name, |disk| disk.size(&self.name))
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        self.disk.0.begin_read(&self.name)?;
        self.read_cached(offset, buffer)
    }

    fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        self.disk.read(&self.name, |disk| disk.read_at(&self.name, offset, buffer))
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let (file, bytes) = (self.name.as_str().into(), Bytes::copy_from_slice(bytes));
        self.disk.execute(DiskOp::WriteAt { file, offset, bytes })
    }

    fn is_on_device(&self, offset: u64, bytes: &[u8]) -> bool {
        self.disk.read(&self.name, |disk| disk.is_on_device(&self.name, offset, bytes)) == Ok(true)
    }

    fn truncate(&self, len: u64) -> Result<(), DiskError> {
        self.disk.execute(DiskOp::Truncate { file: self.name.as_str().into(), len })
    }

    fn sync(&self) -> Result<(), DiskError> {
        self.disk.execute(DiskOp::Sync { file: self.name.as_str().into() })
    }
}
