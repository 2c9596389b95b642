//! Files that are mapped for reading. The guest provides the memory, and the host copies each write
//! into it.

use super::failure::GuestStop;
use super::files::GuestFiles;
use super::memory::{Errno, GuestMemory, WasiResult};
use std::ops::Range;

const CHUNK: usize = 64 << 10;

pub(super) struct FileMapping {
    pub(super) name: String,
    /// The bytes of the file that the program has asked for.
    part: Range<u64>,
    /// Where the first of them are in the memory, and how many.
    at: u32,
    len: u32,
}

impl GuestFiles {
    /// The memory must contain zeros.
    pub(super) fn map(
        &mut self,
        memory: &mut GuestMemory<'_>,
        file: u32,
        part: Range<u64>,
        (at, len): (u32, u32),
    ) -> WasiResult {
        let (mut buffer, zeros) = (vec![0; CHUNK], vec![0; CHUNK]);
        for (chunk, offset) in
            memory.slice(at, len)?.chunks_mut(CHUNK).zip(part.clone().step_by(CHUNK))
        {
            let len = self.read(file, Some(offset), &mut buffer[..chunk.len()])?;
            // The pages of a hole stay untouched, and so cost nothing.
            if buffer[..len] != zeros[..len] {
                chunk[..len].copy_from_slice(&buffer[..len]);
            }
        }
        self.mappings.push(FileMapping { name: self.name(file)?.into(), part, at, len });
        Ok(())
    }

    pub(super) fn unmap(&mut self, at: u32) -> WasiResult {
        let found = self.mappings.iter().position(|it| it.at == at);
        found.map(|nth| _ = self.mappings.remove(nth)).ok_or(Errno::Invalid)
    }

    /// Lets the mappings show the changes since the last call.
    pub(super) fn refresh_mappings(
        &mut self,
        memory: &mut GuestMemory<'_>,
    ) -> Result<(), GuestStop> {
        let Some((name, offset, bytes)) = self.unmapped_change.take() else { return Ok(()) };
        for FileMapping { part, at, len, .. } in self.mappings.iter().filter(|it| it.name == name) {
            let (start, held) = (offset.max(part.start), part.start + u64::from(*len));
            let end = bytes.as_ref().map_or(held, |it| part.end.min(offset + it.len() as u64));
            if start >= end {
                continue;
            } else if end > held {
                return Err(GuestStop::LongMapping(name, len >> 20));
            }
            let place = memory.slice(at + (start - part.start) as u32, (end - start) as u32);
            let place = place.ok().expect("`map` has used this memory");
            match &bytes {
                Some(it) => place.copy_from_slice(&it[(start - offset) as usize..][..place.len()]),
                None => place.fill(0),
            }
        }
        Ok(())
    }

    /// Without bytes, the file ends at the offset now.
    pub(super) fn note_change(&mut self, name: &str, offset: u64, bytes: Option<&[u8]>) {
        if self.mappings.iter().any(|it| it.name == name) {
            self.unmapped_change = Some((name.into(), offset, bytes.map(Vec::from)));
        }
    }
}
