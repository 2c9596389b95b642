//! The snapshot files of a node. They are independent of its log, so the node can write a snapshot
//! while it appends to the log.

use super::{FORMAT, MissingPart, RecoveryError, Seal, read_snapshot, seal};
use crate::blocking::{BlockingDisk, BlockingFile};
use crate::disk::Disk;
use crate::disk_op::DiskError;
use crate::settings;
use crate::wal::{self, InvalidFrame, Tail};
use labgob::frame::FrameError;
use std::collections::BTreeMap;

/// Snapshots are framed in chunks of this many bytes.
const CHUNK: usize = 1 << 20;

/// Names a snapshot. For Raft: the index and the term of the last entry that the snapshot covers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Hash)]
pub struct SnapshotId(pub u64, pub u64);

impl SnapshotId {
    pub(super) fn file(self) -> String {
        format!("snap-{:08x}-{:08x}", self.0, self.1)
    }

    /// The snapshot in the file with this name; `None` for other files.
    pub fn parse(name: &str) -> Option<SnapshotId> {
        let (first, second) = name.strip_prefix("snap-")?.split_once('-')?;
        Some(SnapshotId(
            u64::from_str_radix(first, 16).ok()?,
            u64::from_str_radix(second, 16).ok()?,
        ))
    }

    pub(super) fn salt(self) -> u32 {
        let mut words = [0; 16];
        words[..8].copy_from_slice(&self.0.to_le_bytes());
        words[8..].copy_from_slice(&self.1.to_le_bytes());
        xxhash_rust::xxh3::xxh3_64(&words) as u32 ^ 0x534e_4150
    }
}

/// The snapshot files of a node.
#[derive(Clone)]
pub struct Snapshots {
    disk: Disk,
    identity: String,
}

impl Snapshots {
    /// The snapshot files on this disk, which must belong to `identity`.
    pub fn new(disk: Disk, identity: &str) -> Snapshots {
        Snapshots { disk, identity: identity.into() }
    }

    fn chunk_size(&self) -> usize {
        settings::SNAPSHOT_FRAME_BYTES.limit(&self.disk.env.tuning(), CHUNK)
    }

    /// Durably writes a snapshot. Call this before appending the record that refers to the
    /// snapshot.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn write(&self, id: SnapshotId, content: &[u8]) -> Result<(), DiskError> {
        let (bytes, _) = Seal::file(id.salt(), &self.identity, content.chunks(self.chunk_size()));
        seal(&self.disk, &id.file(), bytes).await
    }

    /// Like [`Snapshots::write`], for a snapshot of `size` bytes that is never in memory as a
    /// whole. `read` returns the bytes at an offset, exactly as many as requested.
    ///
    /// Syncs after each chunk. One large sync at the end would occupy the device, and the syncs of
    /// the log would wait for it.
    ///
    /// # Errors
    /// [`DiskError`].
    pub fn write_blocking<B: AsRef<[u8]>>(
        &self,
        disk: &BlockingDisk,
        (id, size): (SnapshotId, u64),
        mut read: impl FnMut(u64, u64) -> B,
    ) -> Result<(), DiskError> {
        let most = self.chunk_size();
        let chunks = (0..size).step_by(most).map(|at| (at, (size - at).min(most as u64)));
        let framed = chunks.clone().map(|(_, length)| wal::framed(length as usize)).sum();
        let (name, mut tail, mut frames) = (id.file(), Tail::new(id.salt()), Vec::new());
        tail.write_next(&mut frames, &Seal::record(&self.identity, framed));
        let draft = format!("{name}.tmp");
        let file = disk.create(&draft)?;
        let flush = |frames: &mut Vec<u8>, end: u64| {
            file.write_at(end - frames.len() as u64, frames)?;
            frames.clear();
            file.sync()
        };
        for (offset, length) in chunks {
            let chunk = read(offset, length);
            assert_eq!(chunk.as_ref().len() as u64, length, "the seal contains the size");
            tail.write_next(&mut frames, chunk.as_ref());
            flush(&mut frames, tail.end)?;
        }
        if size == 0 {
            flush(&mut frames, tail.end)?;
        }
        disk.rename(&draft, &name)?;
        disk.sync_dir()
    }

    /// Reads a snapshot.
    ///
    /// # Errors
    /// [`RecoveryError`].
    pub async fn read(&self, id: SnapshotId) -> Result<Vec<u8>, RecoveryError> {
        let name = id.file();
        let image = match self.disk.read(&name).await {
            Ok(content) => BTreeMap::from([(name, content)]),
            Err(DiskError::NotFound(_)) => BTreeMap::new(),
            Err(DiskError::Failed(_)) if super::has_bad_sector(&self.disk, &name) => {
                return Err(RecoveryError::unreadable(MissingPart::Snapshot(id), &name));
            }
            Err(error) => return Err(error.into()),
        };
        read_snapshot(&image, id, &self.identity)
    }

    /// The chunks of a snapshot that must never be in memory as a whole, each with whether it is
    /// the last. They end early unless the file is intact. [`Snapshots::read`] then tells why.
    pub fn chunks_blocking(
        &self,
        disk: &BlockingDisk,
        id: SnapshotId,
    ) -> impl Iterator<Item = (Vec<u8>, bool)> + use<> {
        let mut tail = Tail::new(id.salt());
        let file = disk.open(&id.file()).ok().and_then(|file| {
            let seal: Seal = labgob::decode(&next_record(&*file, &mut tail)?).ok()?;
            let size = u64::from_le_bytes(seal.sealed);
            let fits = seal.format == FORMAT && seal.identity == self.identity;
            (fits && file.size().ok()? == size).then_some((file, size))
        });
        std::iter::from_fn(move || {
            let (file, size) = file.as_ref()?;
            Some((next_record(&**file, &mut tail)?, tail.end == *size))
        })
    }

    /// Removes all snapshots except `id`, or all if `id` is `None`. Call this only when no durable
    /// record refers to any of the snapshots to remove.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn remove_others(&self, id: Option<SnapshotId>) -> Result<(), DiskError> {
        for name in self.disk.list().await? {
            if let Some(found) = SnapshotId::parse(&name)
                && Some(found) != id
            {
                self.disk.remove(&name).await?;
            }
        }
        Ok(())
    }
}

/// Reads the record that follows `tail`. `None` at the end of the file, and at any damage.
fn next_record(file: &dyn BlockingFile, tail: &mut Tail) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    loop {
        match tail.read_first(&bytes) {
            Ok(record) => return Some(record.into()),
            Err(InvalidFrame::Frame(FrameError::Incomplete { missing })) => {
                let known = bytes.len();
                bytes.resize(known + missing, 0);
                file.read_at(tail.end + known as u64, &mut bytes[known..]).ok().filter(|it| *it)?;
            }
            Err(_) => return None,
        }
    }
}
