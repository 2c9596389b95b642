//! The header of an engine's file: the only bytes that a commit overwrites while they are in use.
//! So it has two copies, which are written one after the other. Its first byte is the format.

use crate::bugs::bug;
use crate::engine::EngineError;
use labgob::frame;
use labrpc::{BlockingFile, DiskError, Tuning};

/// The offsets of the copies. Each has a block of its own.
const COPIES: [u64; 2] = [0, 4 << 10];
/// The offset of the rest of the file.
pub const BODY: u64 = 8 << 10;
/// The size of a copy, in bytes. It has a checksum, and ends with zeros.
const SIZE: usize = 512;
/// A commit changes these first bytes of the file, and nothing else does.
pub const HEADERS_END: usize = COPIES[1] as usize + SIZE;

fn encode(header: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame::append(&mut bytes, header);
    assert!(bytes.len() <= SIZE, "a header fits into a sector");
    bytes.resize(SIZE, 0);
    bytes
}

fn decode(bytes: &[u8]) -> Option<&[u8]> {
    Some(frame::parse(bytes.get(..SIZE)?, SIZE).ok()?.payload)
}

/// Whether the headers of two versions of a file lead to the same commit.
#[cfg(feature = "sim")]
pub fn have_same_commit(first: &[u8], second: &[u8]) -> bool {
    decode(first).is_some_and(|first| Some(first) == decode(second))
}

/// Durably replaces the header. Everything that it refers to must be durable.
pub fn write(file: &dyn BlockingFile, header: &[u8]) -> Result<(), DiskError> {
    let bytes = encode(header);
    COPIES.iter().try_for_each(|at| file.write_at(*at, &bytes).and_then(|()| file.sync()))
}

/// Reads the header, and restores a torn or damaged copy. Otherwise the next commit could tear the
/// only valid copy.
#[allow(unused_variables, reason = "only a planted bug uses `tuning`")]
pub fn recover(
    file: &dyn BlockingFile,
    name: &str,
    tuning: &Tuning,
) -> Result<Vec<u8>, EngineError> {
    let mut copies = [None, None];
    let mut unreadable = Vec::new();
    for (copy, offset) in copies.iter_mut().zip(COPIES) {
        let mut bytes = [0; SIZE];
        let is_read = match file.read_at(offset, &mut bytes) {
            Err(DiskError::Failed(_)) if !bug!(in tuning, UnreadableHeaderIsFatal) => {
                unreadable.push(offset);
                false
            }
            read => read?,
        };
        *copy = is_read.then(|| decode(&bytes).map(Vec::from)).flatten();
    }
    // The first copy is never older than the second.
    let Some(header) = copies.iter().flatten().next().cloned() else {
        let detail = "both copies of its header are invalid".into();
        return Err(EngineError::Damaged { file: name.into(), detail });
    };
    // An earlier process may have left writes pending.
    file.sync()?;
    // If its last sync has failed, a copy may be only in the cache. The records of that header
    // are durable: a header is written only after their sync has succeeded.
    let bytes = encode(&header);
    let is_durable = |at| file.is_on_device(at, &bytes) || bug!(in tuning, CachedHeaderTrusted);
    // An invalid copy goes first, so that no write endangers the only valid one.
    let order = if copies[1].is_none() { [1, 0] } else { [0, 1] };
    for (copy, offset) in order.map(|nth| (&copies[nth], COPIES[nth])) {
        if copy.as_ref() != Some(&header) || !is_durable(offset) {
            // To change a part of a block, a file system must first read it.
            let mut block = bytes.clone();
            block.resize(if unreadable.contains(&offset) { COPIES[1] as usize } else { SIZE }, 0);
            file.write_at(offset, &block)?;
            file.sync()?;
        }
    }
    Ok(header)
}
