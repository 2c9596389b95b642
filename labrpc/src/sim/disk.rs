//! A simulated disk: files whose writes are pending until synced, and a directory of their names.
//!
//! The model guarantees only what POSIX does. Contents and names are separate: a power failure can
//! remove a synced file whose directory entry is not durable. Each pending change survives a power
//! failure independently, so a later one may survive without an earlier one, and a write may
//! survive in part.
//!
//! A simulated disk is only a data structure, without a notion of time, nodes or tasks.

use super::hash_rng::HashRng;
use crate::disk_op::DiskError;
use crate::persister::Directory;
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

/// Unit in which a write is torn.
const SECTOR: u64 = 512;
/// A write that tears early keeps fewer bytes.
const EARLY_TEAR: u64 = 48;

type Name = Arc<str>;

/// The names of a directory with their inodes, in order. A disk has few files, and most names
/// differ in length, so a linear search is the fastest.
#[derive(Clone, Default)]
struct FileNames(Vec<(Name, u32)>);

impl FileNames {
    #[inline(always)]
    fn get(&self, file: &str) -> Option<&u32> {
        self.0.iter().find(|(name, _)| **name == *file).map(|(_, inode)| inode)
    }

    fn insert(&mut self, file: Name, inode: u32) {
        match self.0.binary_search_by(|(name, _)| name.cmp(&file)) {
            Ok(at) => self.0[at].1 = inode,
            Err(at) => self.0.insert(at, (file, inode)),
        }
    }

    fn remove(&mut self, file: &str) {
        self.0.retain(|(name, _)| **name != *file);
    }

    fn values(&self) -> impl Iterator<Item = &u32> {
        self.0.iter().map(|(_, inode)| inode)
    }
}

/// A change to a file that is not durable yet.
#[derive(Clone, Debug)]
enum Patch {
    Write { offset: u64, bytes: Bytes },
    Truncate { len: u64 },
}

impl Patch {
    /// Whether nothing remains of the sector at this offset, in a file of this length.
    fn replaces_sector(&self, start: u64, file_len: u64) -> bool {
        match self {
            Patch::Write { offset, bytes } => {
                *offset <= start && file_len.min(start + SECTOR) <= offset + bytes.len() as u64
            }
            Patch::Truncate { len } => *len <= start,
        }
    }

    fn apply(&self, content: &mut Vec<u8>) {
        match self {
            Patch::Write { offset, bytes } => {
                let (start, end) = (*offset as usize, *offset as usize + bytes.len());
                if content.len() == start {
                    content.extend_from_slice(bytes);
                    return;
                }
                if content.len() < end {
                    resize(content, end);
                }
                content[start..end].copy_from_slice(bytes);
            }
            Patch::Truncate { len } => resize(content, *len as usize),
        }
    }
}

/// Programs reserve many megabytes for a log. The allocator can provide such a hole as pages of
/// zeros that take no memory until they are written.
fn resize(content: &mut Vec<u8>, len: usize) {
    if len < 2 * content.len() + (1 << 20) {
        return content.resize(len, 0);
    }
    let old = std::mem::replace(content, vec![0; len]);
    content[..old.len()].copy_from_slice(&old);
}

/// A change to the directory that is not durable yet.
#[derive(Clone, Debug)]
enum NameChange {
    Create { name: Name, inode: u32 },
    Rename { from: Name, to: Name, inode: u32 },
    Remove { name: Name },
}

impl NameChange {
    fn apply(&self, names: &mut FileNames) {
        match self {
            NameChange::Create { name, inode } => {
                names.insert(name.clone(), *inode);
            }
            NameChange::Rename { from, to, inode } => {
                // The creation of `from` may have been lost, so the change refers to the inode.
                names.remove(from);
                names.insert(to.clone(), *inode);
            }
            NameChange::Remove { name } => {
                names.remove(name);
            }
        }
    }
}

#[derive(Default)]
struct Inode {
    /// Shared with observers while they read it.
    durable: Arc<Vec<u8>>,
    /// What reads see instead of `durable`, if a failed sync has left lost writes in the cache.
    cached: Option<Vec<u8>>,
    pending: VecDeque<Patch>,
    /// File length including the pending changes.
    len: u64,
    /// The number of patches removed from `pending` so far. A sync identifies the patches that it
    /// covers by this number.
    settled: u64,
    /// The offsets of the damaged bytes whose sectors cannot be read.
    unreadable: Vec<u64>,
}

impl Inode {
    fn is_readable(&self, bytes: Range<u64>) -> bool {
        let start = |at: &u64| at / SECTOR * SECTOR;
        !self.unreadable.iter().map(start).any(|at| at < bytes.end && bytes.start < at + SECTOR)
    }

    fn patch(&mut self, patch: Patch) {
        self.unreadable.retain(|at| !patch.replaces_sector(at / SECTOR * SECTOR, self.len));
        self.len = match &patch {
            Patch::Write { offset, bytes } => self.len.max(offset + bytes.len() as u64),
            Patch::Truncate { len } => *len,
        };
        self.pending.push_back(patch);
    }

    fn settle(&mut self, up_to: u64, keep: bool) {
        while self.settled < up_to {
            let Some(patch) = self.pending.pop_front() else { break };
            self.settled += 1;
            if keep {
                patch.apply(Arc::make_mut(&mut self.durable));
                self.cached.iter_mut().for_each(|cached| patch.apply(cached));
            }
        }
        self.cached.take_if(|cached| *cached == *self.durable);
        if !keep {
            self.len = self.current().len() as u64;
        }
    }

    fn settle_in_cache(&mut self, up_to: u64) {
        let cached = self.cached.get_or_insert_with(|| self.durable.to_vec());
        while self.settled < up_to {
            let Some(patch) = self.pending.pop_front() else { break };
            self.settled += 1;
            patch.apply(cached);
            // A truncation is in the journal of the file system, not in a page of the file.
            if matches!(patch, Patch::Truncate { .. }) {
                patch.apply(Arc::make_mut(&mut self.durable));
            }
        }
    }

    /// Call this only when no change is pending.
    fn drop_cache(&mut self) {
        (self.cached, self.len) = (None, self.durable.len() as u64);
    }

    /// What reads see, apart from the pending changes.
    fn clean(&self) -> &[u8] {
        self.cached.as_ref().unwrap_or(&self.durable)
    }

    fn current(&self) -> Cow<'_, [u8]> {
        if self.pending.is_empty() {
            return Cow::Borrowed(self.clean());
        }
        let mut content = self.clean().to_vec();
        self.pending.iter().for_each(|patch| patch.apply(&mut content));
        Cow::Owned(content)
    }
}

/// The changes to a file that a sync will make durable: everything pending when the sync was
/// issued.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SyncPoint {
    inode: u32,
    up_to: u64,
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
pub(crate) struct Image(BTreeMap<Name, Arc<Vec<u8>>>);

/// The disk of one node.
#[derive(Default)]
pub(crate) struct SimDisk {
    current: FileNames,
    durable: FileNames,
    pending: Vec<NameChange>,
    inodes: BTreeMap<u32, Inode>,
    next_inode: u32,
    /// See [`crate::settings::WRITES_TEAR_EARLY`].
    pub tears_early: bool,
}

impl SimDisk {
    #[inline(always)]
    fn inode(&self, file: &str) -> Result<(u32, &Inode), DiskError> {
        let id = *self.current.get(file).ok_or_else(|| DiskError::NotFound(file.to_string()))?;
        Ok((id, &self.inodes[&id]))
    }

    fn inode_mut(&mut self, file: &str) -> Result<&mut Inode, DiskError> {
        let id = self.current.get(file).ok_or_else(|| DiskError::NotFound(file.to_string()))?;
        Ok(self.inodes.get_mut(id).expect("every name has a file"))
    }

    fn open(&mut self, file: &str) -> &mut Inode {
        let id = match self.current.get(file) {
            Some(id) => *id,
            None => {
                self.next_inode += 1;
                let (name, inode) = (Name::from(file), self.next_inode);
                self.inodes.insert(inode, Inode::default());
                self.current.insert(name.clone(), inode);
                self.pending.push(NameChange::Create { name, inode });
                inode
            }
        };
        self.inodes.get_mut(&id).expect("every name has a file")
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
        let covers = |patch: &Patch| match patch {
            Patch::Write { offset: at, bytes } => *at <= offset && end <= at + bytes.len() as u64,
            Patch::Truncate { .. } => false,
        };
        // A write of the whole part hides everything before it.
        let first = inode.pending.iter().rposition(covers).unwrap_or_else(|| {
            let clean = inode.clean().len().saturating_sub(offset as usize).min(buffer.len());
            buffer[clean..].fill(0);
            copy_overlap((0, inode.clean()), (offset, buffer));
            0
        });
        for patch in inode.pending.range(first..) {
            match patch {
                Patch::Write { offset: at, bytes } => copy_overlap((*at, bytes), (offset, buffer)),
                Patch::Truncate { len } => {
                    let kept = (len.saturating_sub(offset) as usize).min(buffer.len());
                    buffer[kept..].fill(0);
                }
            }
        }
        Ok(true)
    }

    /// Whether these bytes are durable at this offset.
    pub fn is_on_device(&self, file: &str, offset: u64, bytes: &[u8]) -> Result<bool, DiskError> {
        let rest = self.inode(file)?.1.durable.get(offset as usize..);
        Ok(rest.unwrap_or_default().starts_with(bytes))
    }

    pub fn append(&mut self, file: &str, bytes: Bytes) {
        let inode = self.open(file);
        let offset = inode.len;
        inode.patch(Patch::Write { offset, bytes });
    }

    pub fn write_at(&mut self, file: &str, offset: u64, bytes: Bytes) {
        self.open(file).patch(Patch::Write { offset, bytes });
    }

    pub fn truncate(&mut self, file: &str, len: u64) -> Result<(), DiskError> {
        self.inode_mut(file)?.patch(Patch::Truncate { len });
        Ok(())
    }

    pub fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        let (inode, _) = self.inode(from)?;
        let change = NameChange::Rename { from: Name::from(from), to: Name::from(to), inode };
        change.apply(&mut self.current);
        self.pending.push(change);
        Ok(())
    }

    pub fn remove(&mut self, file: &str) -> Result<(), DiskError> {
        self.inode(file)?;
        let change = NameChange::Remove { name: Name::from(file) };
        change.apply(&mut self.current);
        self.pending.push(change);
        Ok(())
    }

    /// The changes that a sync of this file covers if it is issued now.
    pub fn sync_point(&self, file: &str) -> Result<SyncPoint, DiskError> {
        let (id, inode) = self.inode(file)?;
        Ok(SyncPoint { inode: id, up_to: inode.settled + inode.pending.len() as u64 })
    }

    /// Completes a sync. The covered changes become durable on success and are lost on failure.
    pub fn sync(&mut self, point: SyncPoint, success: bool) {
        if let Some(inode) = self.inodes.get_mut(&point.inode) {
            inode.settle(point.up_to, success);
        }
    }

    /// Fails a sync as Linux does. The covered writes stay readable until the power fails, but no
    /// later sync makes them durable.
    pub fn fail_sync_in_cache(&mut self, point: SyncPoint) {
        if let Some(inode) = self.inodes.get_mut(&point.inode) {
            inode.settle_in_cache(point.up_to);
        }
    }

    pub fn sync_dir(&mut self) {
        for change in self.pending.drain(..) {
            change.apply(&mut self.durable);
        }
        self.forget_nameless();
    }

    fn forget_nameless(&mut self) {
        let (current, durable) = (&self.current, &self.durable);
        self.inodes
            .retain(|id, _| current.values().chain(durable.values()).any(|named| named == id));
    }

    /// Whether a power failure that keeps no pending change would lose anything.
    pub fn has_unsynced_changes(&self) -> bool {
        let is_unsynced = |inode: &Inode| !inode.pending.is_empty() || inode.cached.is_some();
        !self.pending.is_empty() || self.inodes.values().any(is_unsynced)
    }

    /// Simulates a power failure. Each pending change is kept, torn or lost independently.
    pub fn fail_power(&mut self, keep: u32, tear: u32, mut next_rng: impl FnMut() -> HashRng) {
        for change in std::mem::take(&mut self.pending) {
            if next_rng().chance(keep) {
                change.apply(&mut self.durable);
            }
        }
        for inode in self.inodes.values_mut() {
            for patch in std::mem::take(&mut inode.pending) {
                inode.settled += 1;
                let mut rng = next_rng();
                if rng.chance(keep) {
                    patch.apply(Arc::make_mut(&mut inode.durable));
                } else if rng.chance(share_of_rest(tear, keep))
                    && let Patch::Write { offset, bytes } = patch
                {
                    let content = Arc::make_mut(&mut inode.durable);
                    if self.tears_early {
                        let bytes = bytes.slice(..bytes.len().min(rng.below(EARLY_TEAR) as usize));
                        Patch::Write { offset, bytes }.apply(content);
                    } else {
                        tear_write(content, offset, &bytes, &mut rng);
                    }
                }
            }
            inode.drop_cache();
        }
        self.current = self.durable.clone();
        self.forget_nameless();
    }

    /// Makes all pending changes durable, as an operating system does after a process has crashed.
    fn write_back(&mut self) {
        self.sync_dir();
        for inode in self.inodes.values_mut() {
            inode.settle(u64::MAX, true);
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
        let byte = Arc::make_mut(&mut self.inodes.get_mut(id)?.durable).get_mut(offset as usize)?;
        *byte ^= 0x10;
        Some(name.to_string())
    }

    /// Makes the sector of this byte unreadable. A second call for the byte undoes that, as a
    /// second flip of its bit does.
    pub fn toggle_unreadable(&mut self, file: &str, offset: u64) {
        let Ok(Inode { unreadable, durable, .. }) = self.inode_mut(file) else { return };
        // Observers read past the device, and must see that the whole sector is lost.
        let sector =
            Arc::make_mut(durable).chunks_mut(SECTOR as usize).nth((offset / SECTOR) as usize);
        sector.into_iter().flatten().for_each(|byte| *byte ^= (offset % 251) as u8 + 1);
        match unreadable.iter().position(|at| *at == offset) {
            Some(nth) => _ = unreadable.remove(nth),
            None => unreadable.push(offset),
        }
    }

    /// Makes all pending changes durable, and then removes the end of a file.
    pub fn lose_end(&mut self, file: &str, len: u64) {
        self.write_back();
        let Ok(inode) = self.inode_mut(file) else { return };
        Arc::make_mut(&mut inode.durable).truncate(len as usize);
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
            let (durable, len) = (content.clone(), content.len() as u64);
            self.inodes.insert(self.next_inode, Inode { durable, len, ..Inode::default() });
            self.durable.insert(name.clone(), self.next_inode);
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
fn tear_write(content: &mut Vec<u8>, offset: u64, bytes: &Bytes, rng: &mut HashRng) {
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

/// A read-only view of a node's disk for observers outside the node.
#[derive(Clone, Copy)]
pub struct DiskView<'a> {
    disk: &'a SimDisk,
    face: DiskVersion,
}

impl<'a> DiskView<'a> {
    /// The names of the files, in order.
    pub fn files(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.names().0.iter().map(|(name, _)| &**name)
    }

    /// The content of a file; `None` if this version of the disk has no such file.
    pub fn read(&self, file: &str) -> Option<Cow<'a, [u8]>> {
        let inode = &self.disk.inodes[self.names().get(file)?];
        Some(match self.face {
            DiskVersion::Durable => Cow::Borrowed(&inode.durable),
            DiskVersion::Current => inode.current(),
        })
    }

    /// Like [`DiskView::read`], for the node itself, which cannot read a bad sector.
    pub(crate) fn read_from_device(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        let (_, inode) = self.disk.inode(file)?;
        let content = inode.is_readable(0..inode.len).then(|| inode.current().into_owned());
        content.ok_or_else(|| DiskError::Failed(file.into()))
    }

    fn names(&self) -> &'a FileNames {
        match self.face {
            DiskVersion::Durable => &self.disk.durable,
            DiskVersion::Current => &self.disk.current,
        }
    }
}

impl Directory for DiskView<'_> {
    fn names(&self) -> Vec<String> {
        self.files().map(String::from).collect()
    }
    fn content(&self, file: &str) -> Option<Cow<'_, [u8]>> {
        self.read(file)
    }
    fn shared_content(&self, file: &str) -> Option<Arc<Vec<u8>>> {
        let inode = &self.disk.inodes[self.names().get(file)?];
        let is_durable = self.face == DiskVersion::Durable
            || (inode.pending.is_empty() && inode.cached.is_none());
        Some(if is_durable { inode.durable.clone() } else { Arc::new(inode.current().into()) })
    }
}

#[cfg(test)]
#[path = "disk_tests.rs"]
mod tests;
