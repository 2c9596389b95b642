//! A simulated disk: files whose writes are pending until synced, and a directory of their names.
//!
//! The model guarantees only what POSIX does. Contents and names are separate: a power failure can
//! remove a synced file whose directory entry is not durable. Each pending change survives a power
//! failure independently, so a later one may survive without an earlier one, and a write may
//! survive in part.
//!
//! Like a real node's, the disk is one directory, whose sync makes all names durable. For programs
//! that use paths, [`Directories`] decides instead which names are durable, and which changes can
//! survive without others.
//!
//! A simulated disk is only a data structure, without a notion of time, nodes or tasks.

#[path = "disk_view.rs"]
mod view;

#[path = "disk_losses.rs"]
mod losses;

pub use losses::FileLoss;
pub use view::DiskView;

use super::directories::Directories;
use super::file_content::FileContent;
use super::file_names::{FileNames, Name, NameChange};
use super::hash_rng::HashRng;
use super::inode::{Inode, Patch, SECTOR};
use super::paths::is_directory;
use crate::disk_op::DiskError;
use crate::settings::FileSystem;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A write that tears early keeps fewer bytes.
const EARLY_TEAR: u64 = 48;
/// The inode number of the directory of a disk without [`Directories`]. No file has it.
const ONLY_DIRECTORY: u32 = 0;

/// The changes to a file that a sync will make durable: everything pending when the sync was
/// issued.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncPoint {
    inode: u32,
    up_to: u64,
    /// See [`Directories::next_number`].
    issued_at: u64,
}

/// The version of a disk's content to read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DiskVersion {
    /// What is guaranteed to survive a power failure.
    Durable,
    /// What a node reads, including pending changes.
    Current,
}

/// A copy of the durable files of a disk.
#[derive(Clone, Default)]
pub(crate) struct Image(BTreeMap<Name, FileContent>);

/// The disk of one node.
#[derive(Default)]
pub(crate) struct SimDisk {
    current: FileNames,
    durable: FileNames,
    /// Always empty if the disk has `directories`, which track their own changes.
    pending: Vec<NameChange>,
    directories: Option<Box<Directories>>,
    inodes: BTreeMap<u32, Inode>,
    next_inode: u32,
    /// See [`crate::settings::WRITES_TEAR_EARLY`].
    pub tears_early: bool,
}

impl SimDisk {
    pub fn has_directories(&self) -> bool {
        self.directories.is_some()
    }

    /// Gives the disk a tree of directories.
    pub fn use_file_system(&mut self, model: FileSystem) {
        self.sync_dir();
        self.directories = Some(Box::new(Directories::new(model, &self.durable)));
    }

    #[inline(always)]
    fn inode(&self, file: &str) -> Result<(u32, &Inode), DiskError> {
        let id = *self.current.get(file).ok_or_else(|| DiskError::NotFound(file.to_string()))?;
        Ok((id, &self.inodes[&id]))
    }

    fn inode_mut(&mut self, file: &str) -> Result<&mut Inode, DiskError> {
        let id = self.current.get(file).ok_or_else(|| DiskError::NotFound(file.to_string()))?;
        Ok(self.inodes.get_mut(id).expect("every name has a file"))
    }

    fn open(&mut self, file: &str) -> u32 {
        if let Some(id) = self.current.get(file) {
            return *id;
        }
        self.next_inode += 1;
        let inode = self.next_inode;
        self.inodes.insert(inode, Inode::default());
        self.change_name(inode, NameChange::Create { name: Name::from(file), inode });
        inode
    }

    fn change_name(&mut self, inode: u32, change: NameChange) {
        let Some(directories) = &mut self.directories else {
            change.apply(&mut self.current);
            return self.pending.push(change);
        };
        let (from, to) = match &change {
            NameChange::Create { name, .. } => (None, Some(&**name)),
            NameChange::Rename { from, to, .. } => (Some(&**from), Some(&**to)),
            NameChange::Remove { name } => (Some(&**name), None),
        };
        directories.relink(&self.current, inode, from, to);
        change.apply(&mut self.current);
    }

    /// Adds the patch that `make` returns for the file's present length.
    fn change_content(&mut self, id: u32, make: impl FnOnce(u64) -> Patch) {
        let inode = self.inodes.get_mut(&id).expect("every name has a file");
        let patch = make(inode.len);
        if let Some(directories) = &mut self.directories
            && inode.allocate(&patch)
        {
            directories.resize(id, inode.settled + inode.pending.len() as u64);
        }
        inode.patch(patch);
    }

    /// The total size of all files in bytes, including pending changes.
    pub fn used_bytes(&self) -> u64 {
        self.current.values().map(|id| self.inodes[id].len).sum()
    }

    /// The length of a file, including pending changes.
    pub fn size(&self, file: &str) -> Result<u64, DiskError> {
        Ok(self.inode(file)?.1.len)
    }

    /// Reads a part of a file, including pending changes. Returns false if the file ends too early.
    pub fn read_at(&self, file: &str, offset: u64, buffer: &mut [u8]) -> Result<bool, DiskError> {
        let (_, inode) = self.inode(file)?;
        if offset + buffer.len() as u64 > inode.len {
            return Ok(false);
        }
        let end = offset + buffer.len() as u64;
        if !inode.is_readable(offset..end) {
            return Err(DiskError::Failed(file.into()));
        }
        let covers = |patch: &Patch| {
            let write = patch.readable_bytes();
            write.is_some_and(|(at, bytes)| at <= offset && end <= at + bytes.len() as u64)
        };
        // A write of the whole part hides everything before it.
        let first = inode.pending.iter().rposition(covers).unwrap_or_else(|| {
            let stored = inode.clean().stored();
            let filled = stored.len().saturating_sub(offset as usize).min(buffer.len());
            buffer[filled..].fill(0);
            copy_overlap((0, stored), (offset, buffer));
            0
        });
        for patch in inode.pending.range(first..) {
            if let Some(write) = patch.readable_bytes() {
                copy_overlap(write, (offset, buffer));
            } else if let Patch::Truncate { len } = patch {
                let kept = (len.saturating_sub(offset) as usize).min(buffer.len());
                buffer[kept..].fill(0);
            }
        }
        Ok(true)
    }

    /// Whether these bytes are durable at this offset.
    pub fn is_on_device(&self, file: &str, offset: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        Ok(self.inode(file)?.1.durable.has_at(offset as usize, bytes))
    }

    pub fn append(&mut self, file: &str, bytes: Bytes) {
        let id = self.open(file);
        self.change_content(id, |offset| Patch::Write { offset, bytes });
    }

    pub fn write_at(&mut self, file: &str, offset: u64, bytes: Bytes) {
        let id = self.open(file);
        self.change_content(id, |_| Patch::Write { offset, bytes });
    }

    pub fn truncate(&mut self, file: &str, len: u64) -> Result<(), DiskError> {
        let (id, _) = self.inode(file)?;
        self.change_content(id, |_| Patch::Truncate { len });
        Ok(())
    }

    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let (inode, _) = self.inode(from)?;
        let change = NameChange::Rename { from: Name::from(from), to: Name::from(to), inode };
        self.change_name(inode, change);
        Ok(())
    }

    pub fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        let (inode, _) = self.inode(file)?;
        self.change_name(inode, NameChange::Remove { name: Name::from(file) });
        Ok(())
    }

    /// The changes that a sync of this file covers if it is issued now.
    pub fn sync_point(&self, file: &str) -> Result<SyncPoint, DiskError> {
        let (id, inode) = self.inode(file)?;
        let issued_at = self.directories.as_ref().map_or(0, |it| it.next_number());
        Ok(SyncPoint { inode: id, up_to: inode.settled + inode.pending.len() as u64, issued_at })
    }

    /// Like [`SimDisk::sync_point`], but also accepts a directory that was never created, such as
    /// the root.
    pub fn begin_sync(&mut self, path: &str) -> Result<SyncPoint, DiskError> {
        match &mut self.directories {
            Some(directories) if is_directory(path) && self.current.get(path).is_none() => {
                let inode = directories.directory(&self.current, path);
                Ok(SyncPoint { inode, up_to: 0, issued_at: directories.next_number() })
            }
            None if is_directory(path) => {
                Ok(SyncPoint { inode: ONLY_DIRECTORY, up_to: 0, issued_at: 0 })
            }
            _ => self.sync_point(path),
        }
    }

    /// Completes a sync, which makes the covered changes durable.
    pub fn sync(&mut self, point: SyncPoint) {
        if let Some(inode) = self.inodes.get_mut(&point.inode) {
            inode.settle(point.up_to);
        } else if point.inode == ONLY_DIRECTORY {
            self.sync_dir();
        }
        if let Some(directories) = &mut self.directories
            && directories.sync(point.inode, point.issued_at)
        {
            self.durable = directories.durable_names();
            self.forget_nameless();
        }
    }

    /// Fails a sync as Linux does: no later sync makes the covered writes durable, while changes to
    /// names and sizes stay pending. If the cache keeps those writes, they stay readable until the
    /// power fails. Otherwise reads return the older content, or zeros where there was none.
    pub fn fail_sync(&mut self, point: SyncPoint, keeps_cache: bool) {
        if let Some(inode) = self.inodes.get_mut(&point.inode) {
            inode.drop_writes(point.up_to, keeps_cache);
        }
    }

    /// Makes the names in all directories durable.
    pub fn sync_dir(&mut self) {
        if let Some(directories) = &mut self.directories {
            directories.sync_all();
            self.durable = directories.durable_names();
        }
        for change in self.pending.drain(..) {
            change.apply(&mut self.durable);
        }
        self.forget_nameless();
    }

    fn forget_nameless(&mut self) {
        if let Some(directories) = &self.directories {
            let in_use = directories.inodes_in_use();
            return self.inodes.retain(|id, _| in_use.contains(id));
        }
        let current = &self.current;
        let durable = &self.durable;
        self.inodes
            .retain(|id, _| current.values().chain(durable.values()).any(|named| named == id));
    }

    /// Whether a power failure that keeps no pending change would lose anything.
    pub fn has_unsynced_changes(&self) -> bool {
        let is_unsynced = |inode: &Inode| !inode.pending.is_empty() || inode.cached.is_some();
        !self.pending.is_empty()
            || self.directories.as_ref().is_some_and(|it| it.has_pending_changes())
            || self.inodes.values().any(is_unsynced)
    }

    /// Simulates a power failure. Each pending change is kept, torn or lost independently,
    /// unless the file system orders it after another one.
    pub fn fail_power(&mut self, keep: u32, tear: u32, mut next_rng: impl FnMut() -> HashRng) {
        let has_journal = self.directories.as_ref().is_some_and(|it| it.has_journal());
        if let Some(directories) = &mut self.directories {
            for (id, lost) in directories.fail_power(keep, next_rng()) {
                // Later writes may lie in blocks that the file has lost along with this patch.
                let Some(inode) = self.inodes.get_mut(&id) else { continue };
                inode.pending.truncate(lost.saturating_sub(inode.settled) as usize);
            }
            self.durable = directories.durable_names();
        }
        for change in std::mem::take(&mut self.pending) {
            if next_rng().chance(keep) {
                change.apply(&mut self.durable);
            }
        }
        for inode in self.inodes.values_mut() {
            for patch in std::mem::take(&mut inode.pending) {
                inode.settled += 1;
                let mut rng = next_rng();
                let is_committed = has_journal && matches!(patch, Patch::Truncate { .. });
                if is_committed || rng.chance(keep) {
                    patch.apply(&mut inode.durable);
                } else if rng.chance(share_of_rest(tear, keep))
                    && let Patch::Write { offset, bytes } = patch
                {
                    let content = &mut inode.durable;
                    if self.tears_early {
                        let bytes = bytes.slice(..bytes.len().min(rng.below(EARLY_TEAR) as usize));
                        Patch::Write { offset, bytes }.apply(content);
                    } else {
                        tear_write(content, offset, &bytes, &mut rng);
                    }
                }
            }
            let written = inode.len.saturating_sub(inode.hole);
            inode.drop_cache();
            if has_journal {
                // The blocks of lost writes have to be allocated again.
                let stored = inode.durable.stored();
                let data = &stored[..stored.len().min(written as usize)];
                let end = data.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
                inode.hole = inode.len - end as u64;
            }
        }
        self.current = self.durable.clone();
        self.forget_nameless();
    }

    /// Makes all pending changes durable, as an operating system does after a process has crashed.
    fn write_back(&mut self) {
        self.sync_dir();
        for inode in self.inodes.values_mut() {
            inode.settle(u64::MAX);
            inode.drop_cache();
        }
    }

    /// Makes all pending changes durable, and then calls [`SimDisk::flip`].
    pub fn corrupt(&mut self, prefix: &str, offset: u64) -> Option<String> {
        self.write_back();
        self.flip(prefix, offset)
    }

    /// Flips a durable bit in the first file whose name starts with `prefix`. Returns the name of
    /// this file, or `None` if there is no such file or byte.
    pub fn flip(&mut self, prefix: &str, offset: u64) -> Option<String> {
        let (name, id) = self.durable.0.iter().find(|(name, _)| name.starts_with(prefix))?;
        let at = offset as usize;
        *self.inodes.get_mut(id)?.durable.part_mut(at, at.saturating_add(1)).first_mut()? ^= 0x10;
        Some(name.to_string())
    }

    /// Makes the sector of this byte unreadable. A second call for the byte undoes that, as a
    /// second flip of its bit does.
    pub fn toggle_unreadable(&mut self, file: &str, offset: u64) {
        let Ok(Inode { unreadable, durable, .. }) = self.inode_mut(file) else { return };
        // Observers read past the device, and must see that the whole sector is lost.
        let start = offset / SECTOR * SECTOR;
        let sector = durable.part_mut(start as usize, start.saturating_add(SECTOR) as usize);
        sector.iter_mut().for_each(|byte| *byte ^= (offset % 251) as u8 + 1);
        match unreadable.iter().position(|at| *at == offset) {
            Some(nth) => _ = unreadable.remove(nth),
            None => unreadable.push(offset),
        }
    }

    /// Makes all pending changes durable, and then removes the end of a file.
    pub fn lose_end(&mut self, file: &str, len: u64) {
        self.write_back();
        let Ok(inode) = self.inode_mut(file) else { return };
        inode.durable.set_len(inode.durable.len().min(len as usize));
        inode.len = inode.durable.len() as u64;
    }

    /// Copies what is durable.
    pub fn image(&self) -> Image {
        let file = |(name, id): &(Name, u32)| (name.clone(), self.inodes[id].durable.clone());
        Image(self.durable.0.iter().map(file).collect())
    }

    /// Replaces all files with those of an image. The new files are durable.
    pub fn restore(&mut self, image: &Image) {
        self.pending.clear();
        self.inodes.clear();
        self.durable.0.clear();
        for (name, content) in &image.0 {
            self.next_inode += 1;
            let durable = content.clone();
            let len = content.len() as u64;
            self.inodes.insert(self.next_inode, Inode { durable, len, ..Inode::default() });
            self.durable.insert(name.clone(), self.next_inode);
        }
        if let Some(directories) = &mut self.directories {
            directories.reset(&self.durable);
        }
        self.current = self.durable.clone();
    }

    pub fn view(&self, face: DiskVersion) -> DiskView<'_> {
        DiskView { disk: self, face }
    }
}

/// Copies the bytes that two parts of a file have in common. Each part comes with its offset.
fn copy_overlap((from, source): (u64, &[u8]), (to, target): (u64, &mut [u8])) {
    let start = from.max(to);
    let end = (from + source.len() as u64).min(to + target.len() as u64);
    if start < end {
        let part = &source[(start - from) as usize..(end - from) as usize];
        target[(start - to) as usize..(end - to) as usize].copy_from_slice(part);
    }
}

/// A write that is not kept is torn with this probability (ppm), so that `tear` ppm of all writes
/// are torn.
fn share_of_rest(tear: u32, keep: u32) -> u32 {
    let rest = 1_000_000u64.saturating_sub(keep.into()).max(1);
    u32::try_from((u64::from(tear) * 1_000_000 / rest).min(1_000_000)).unwrap_or(1_000_000)
}

/// Applies a part of a write: a prefix, or any subset of its sectors. Gaps read as zeros.
fn tear_write(content: &mut FileContent, offset: u64, bytes: &Bytes, rng: &mut HashRng) {
    if bytes.is_empty() {
        return;
    }
    if rng.chance(500_000) {
        let cut = rng.below(bytes.len() as u64) as usize;
        return Patch::Write { offset, bytes: bytes.slice(..cut) }.apply(content);
    }
    let end = offset + bytes.len() as u64;
    let mut start = offset;
    while start < end {
        let stop = (start / SECTOR + 1) * SECTOR;
        let stop = stop.min(end);
        if rng.chance(500_000) {
            let part = bytes.slice((start - offset) as usize..(stop - offset) as usize);
            Patch::Write { offset: start, bytes: part }.apply(content);
        }
        start = stop;
    }
}

#[cfg(test)]
#[path = "disk_tests.rs"]
mod tests;
