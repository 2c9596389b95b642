//! Mapped files. The guest provides the memory, and the host copies each write into it.
//!
//! The host cannot see a store to a writable mapping. Instead it compares the mapping with its file
//! before each call that others could notice. A kill loses the later stores, as if it had come a
//! little earlier, but it can separate the stores to two mappings.

use crate::errors::{CallResult, Errno};
use crate::files::{GuestFiles, PAGE};
use crate::memory::GuestMemory;
use labrpc::sim::paths::is_directory;
use std::collections::BTreeMap;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

const CHUNK: usize = 64 << 10;

/// The file with this name has outgrown the MiB that the guest holds of its mapping.
pub struct LongMapping(pub String, pub u32);

pub struct FileMapping {
    pub name: String,
    /// The bytes of the file that the program has asked for.
    part: Range<u64>,
    /// Where the first of them are in the memory, and how many.
    at: u32,
    len: u32,
    is_writable: bool,
    /// Whether the file was opened for writing. Otherwise `msync` does nothing.
    can_sync: bool,
    /// The hash of each page as it was last written back, by its offset in the mapping. If such a
    /// page is unchanged but differs from the file, a failed sync has lost it.
    clean_pages: BTreeMap<usize, u64>,
}

impl GuestFiles {
    /// The memory must contain zeros.
    pub fn map(
        &mut self,
        memory: &mut GuestMemory<'_>,
        file: u32,
        part: Range<u64>,
        (at, len): (u32, u32),
        is_writable: bool,
    ) -> CallResult {
        let entry = self.get(file)?;
        if !entry.is_readable || (is_writable && !entry.is_writable) {
            return Err(Errno::Access);
        } else if is_directory(&entry.name) {
            return Err(Errno::NoDevice);
        }
        let name = entry.name.clone();
        let can_sync = entry.is_writable;
        let clean_pages = BTreeMap::new();
        self.load(memory, FileMapping { name, part, at, len, is_writable, can_sync, clean_pages })
    }

    /// Moves a mapping to memory of another size, which must contain zeros.
    pub fn remap(
        &mut self,
        memory: &mut GuestMemory<'_>,
        old_at: u32,
        (at, len): (u32, u32),
    ) -> CallResult {
        let old = self.unmap(old_at)?;
        let part = old.part.start..old.part.start + u64::from(len);
        self.load(memory, FileMapping { part, at, len, ..old })
    }

    fn load(&mut self, memory: &mut GuestMemory<'_>, mapping: FileMapping) -> CallResult {
        let zeros = vec![0; CHUNK];
        self.compare(memory, &mapping, |_, mapped, stored| {
            // The pages of a hole stay untouched, and so cost nothing.
            if *stored != zeros[..stored.len()] {
                mapped.copy_from_slice(stored);
            }
        })?;
        self.mappings.push(mapping);
        Ok(())
    }

    /// Visits each chunk of the file in a mapping, with its offset from the start of the mapping.
    fn compare(
        &self,
        memory: &mut GuestMemory<'_>,
        FileMapping { name, part, at, len, .. }: &FileMapping,
        mut visit: impl FnMut(usize, &mut [u8], &[u8]),
    ) -> CallResult {
        let file = self.instant.open(name)?;
        let len = file.size()?.saturating_sub(part.start).min((*len).into());
        let mut buffer = vec![0; CHUNK];
        let chunks = memory.free_slice(*at, len as u32)?.chunks_mut(CHUNK);
        for (mapped, offset) in chunks.zip((0..).step_by(CHUNK)) {
            let stored = &mut buffer[..mapped.len()];
            file.read_cached(part.start + offset as u64, stored)?;
            visit(offset, mapped, stored);
        }
        Ok(())
    }

    fn position_of(&self, address: u32) -> CallResult<usize> {
        let has_address = |it: &FileMapping| (it.at..it.at + it.len).contains(&address);
        self.mappings.iter().position(has_address).ok_or(Errno::Invalid)
    }

    pub fn unmap(&mut self, address: u32) -> CallResult<FileMapping> {
        Ok(self.mappings.remove(self.position_of(address)?))
    }

    /// The mappings of a file that is gone keep their bytes, and no write reaches them.
    pub fn detach_mappings(&mut self, name: &str) {
        self.mappings.iter_mut().filter(|it| it.name == name).for_each(|it| it.name.clear());
    }

    pub fn has_writable_mapping(&self, name: &str) -> bool {
        self.mappings.iter().any(|it| it.name == name && it.is_writable)
    }

    /// Writes the stores of all mappings to their files. A write that fails is tried again at the
    /// next call, and only a sync of its file reports the error.
    pub fn write_back(&mut self, memory: &mut GuestMemory<'_>) {
        for nth in 0..self.mappings.len() {
            _ = self.write_mapping_back(memory, nth);
        }
    }

    /// The name of the file that is mapped at an address. Fails if `msync` has nothing to sync.
    pub fn name_to_sync(&self, address: u32) -> CallResult<String> {
        let FileMapping { name, can_sync, .. } = &self.mappings[self.position_of(address)?];
        (*can_sync && !name.is_empty()).then(|| name.clone()).ok_or(Errno::Invalid)
    }

    /// Writes the stores of all mappings back, and fails if those of this file remain.
    pub fn prepare_sync(&mut self, memory: &mut GuestMemory<'_>, name: &str) -> CallResult {
        for nth in 0..self.mappings.len() {
            let outcome = self.write_mapping_back(memory, nth);
            if self.mappings[nth].name == name {
                outcome?;
            }
        }
        Ok(())
    }

    /// The order of the stores is unknown. They are one write, so that no kill separates them.
    fn write_mapping_back(&mut self, memory: &mut GuestMemory<'_>, nth: usize) -> CallResult {
        let mapping = &self.mappings[nth];
        if !mapping.is_writable || mapping.name.is_empty() {
            return Ok(());
        }
        let mut dirty: Option<Range<usize>> = None;
        let mut lost = Vec::new();
        self.compare(memory, mapping, |offset, mapped, stored| {
            let pages = mapped.chunks_mut(PAGE as usize).zip(stored.chunks(PAGE as usize));
            for ((page, old), start) in pages.zip((offset..).step_by(PAGE as usize)) {
                if page == old {
                    continue;
                } else if mapping.clean_pages.get(&start) == Some(&xxh3_64(page)) {
                    page.copy_from_slice(old);
                    lost.push(start);
                } else {
                    dirty.get_or_insert(start..start).end = start + page.len();
                }
            }
        })?;
        let mapping = &mut self.mappings[nth];
        lost.iter().for_each(|page| _ = mapping.clean_pages.remove(page));
        let Some(dirty) = dirty else { return Ok(()) };
        let name = mapping.name.clone();
        let offset = mapping.part.start + dirty.start as u64;
        let bytes = memory.free_slice(mapping.at + dirty.start as u32, dirty.len() as u32)?;
        self.instant.open(&name)?.write_at(offset, bytes)?;
        self.note_change(&name, offset, Some(bytes));
        self.note_modification(&name);
        let starts = dirty.step_by(PAGE as usize);
        let hashes = Vec::from_iter(starts.zip(bytes.chunks(PAGE as usize).map(xxh3_64)));
        self.refresh_mappings(memory).or(Err(Errno::Fault))?;
        self.mappings[nth].clean_pages.extend(hashes);
        Ok(())
    }

    /// Lets the mappings show the changes since the last call.
    pub fn refresh_mappings(&mut self, memory: &mut GuestMemory<'_>) -> Result<(), LongMapping> {
        let Some((name, offset, bytes)) = self.unmapped_change.take() else { return Ok(()) };
        for mapping in self.mappings.iter_mut().filter(|it| it.name == name) {
            let FileMapping { part, at, len, is_writable, clean_pages, .. } = mapping;
            let (start, held) = (offset.max(part.start), part.start + u64::from(*len));
            let end = bytes.as_ref().map_or(held, |it| part.end.min(offset + it.len() as u64));
            // A program can store to any part of its file, without a write that would be noticed.
            let usable = if *is_writable { offset.min(part.end) } else { 0 };
            if usable > held || end > held.max(start) {
                return Err(LongMapping(name, *len >> 20));
            } else if start >= end {
                continue;
            }
            let changed =
                ((start - part.start) / PAGE * PAGE) as usize..(end - part.start) as usize;
            clean_pages.extract_if(changed, |_, _| true).for_each(drop);
            let place = memory.free_slice(*at + (start - part.start) as u32, (end - start) as u32);
            let place = place.expect("`map` has used this memory");
            match &bytes {
                Some(it) => place.copy_from_slice(&it[(start - offset) as usize..][..place.len()]),
                None => place.fill(0),
            }
        }
        Ok(())
    }

    /// Without bytes, the file ends at the offset now.
    pub fn note_change(&mut self, name: &str, offset: u64, bytes: Option<&[u8]>) {
        if self.mappings.iter().any(|it| it.name == name) {
            self.unmapped_change = Some((name.into(), offset, bytes.map(Vec::from)));
        }
    }
}
