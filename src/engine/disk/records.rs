//! Records: byte strings in the file, which never change while something refers to them.
//!
//! The reference to a record is its *place*: a list of extents, one for each segment that the
//! record touches. An extent contains the checksum of its bytes. So a read also detects a write
//! that was lost or went elsewhere.

use super::header::BODY;
use crate::engine::EngineError;
use crate::engine::view::Health;
use labrpc::{BlockingFile, DiskError};
use std::fmt;
use std::sync::Arc;

const LENGTH_BITS: u32 = 18;
/// The unit in which space is reused, in bytes.
pub const SEGMENT: u64 = 1 << LENGTH_BITS;
/// The size of an encoded extent, in bytes.
pub const EXTENT: usize = 12;

#[derive(Clone, Copy)]
pub struct Extent {
    /// Counts from the end of the headers.
    pub offset: u64,
    /// From 1 to [`SEGMENT`].
    pub len: u64,
    checksum: u32,
}

impl Extent {
    /// Adds the extent of these bytes to a place.
    pub fn append(place: &mut Vec<u8>, offset: u64, bytes: &[u8]) {
        assert!(offset.leading_zeros() >= LENGTH_BITS, "a file has at most 64 TiB");
        place.extend_from_slice(&(offset << LENGTH_BITS | (bytes.len() as u64 - 1)).to_le_bytes());
        place.extend_from_slice(&crc32fast::hash(bytes).to_le_bytes());
    }

    pub fn end(self) -> u64 {
        self.offset + self.len
    }
}

pub fn extents(place: &[u8]) -> impl Iterator<Item = Extent> {
    place.as_chunks::<EXTENT>().0.iter().map(|&[range @ .., a, b, c, d]| {
        let range = u64::from_le_bytes(range);
        let checksum = u32::from_le_bytes([a, b, c, d]);
        Extent { offset: range >> LENGTH_BITS, len: range % SEGMENT + 1, checksum }
    })
}

/// The size of the record at this place, in bytes.
pub fn size_at(place: &[u8]) -> usize {
    extents(place).map(|extent| extent.len as usize).sum()
}

/// Reads and verifies the records of a file.
pub struct RecordFile {
    pub file: Box<dyn BlockingFile>,
    pub name: String,
    pub health: Arc<Health>,
}

impl RecordFile {
    pub fn damaged(&self, detail: impl fmt::Display) -> EngineError {
        EngineError::Damaged { file: self.name.clone(), detail: detail.to_string() }
    }

    /// Reads a record. Joined places give the joined records, with one read for adjacent ones.
    pub fn read(&self, place: &[u8]) -> Result<Vec<u8>, EngineError> {
        let mut bytes = vec![0; size_at(place)];
        let mut at = 0;
        for (offset, len) in runs(place) {
            self.fill(offset, &mut bytes[at..at + len])?;
            at += len;
        }
        let mut rest = &bytes[..];
        for extent in extents(place) {
            let part;
            (part, rest) = rest.split_at(extent.len as usize);
            if crc32fast::hash(part) != extent.checksum {
                let at = BODY + extent.offset;
                return Err(self.damaged(format!("the record at offset {at} has a wrong checksum")));
            }
        }
        Ok(bytes)
    }

    /// Like [`RecordFile::read`], but lets the device fetch all parts at once.
    pub fn read_scattered(&self, places: &[u8]) -> Result<Vec<u8>, EngineError> {
        runs(places).skip(1).for_each(|(at, len)| self.file.prefetch(at..at + len as u64));
        self.read(places)
    }

    fn fill(&self, offset: u64, buffer: &mut [u8]) -> Result<(), EngineError> {
        let problem = match self.file.read_at(offset, buffer) {
            Ok(true) => return Ok(()),
            Ok(false) => "it ends before",
            // A bad sector stays bad, so a restart alone would not help.
            Err(DiskError::Failed(_)) => "the device cannot read",
            Err(other) => return Err(other.into()),
        };
        Err(self.damaged(format!("{problem} the record at offset {offset}")))
    }
}

/// The offset in the file and the length of each run of adjacent extents.
fn runs(place: &[u8]) -> impl Iterator<Item = (u64, usize)> {
    let mut extents = extents(place).peekable();
    std::iter::from_fn(move || {
        let first = extents.next()?;
        let mut end = first.end();
        while let Some(next) = extents.next_if(|next| next.offset == end) {
            end = next.end();
        }
        Some((BODY + first.offset, (end - first.offset) as usize))
    })
}
