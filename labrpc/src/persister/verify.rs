//! Verifies the files of a node one by one, for programs that inspect a disk.

use super::{IDENTITY, IDENTITY_SALT, RecoveryError, Seal, SnapshotId, read_sealed};
use crate::disk::Disk;
use crate::wal::{self, Scan};

/// Verifies all checksums of a file, and that the file belongs to `identity`. Returns the length of
/// the valid part. What follows in a log is the torn end of a write, which the next start drops.
///
/// Returns `None` for a file that the persister does not read: an unfinished one, or one with
/// another purpose.
///
/// # Errors
/// [`RecoveryError::Damaged`], [`RecoveryError::WrongOwner`].
pub fn verify_file(name: &str, bytes: &[u8], identity: &str) -> Result<Option<u64>, RecoveryError> {
    let salt = if name == IDENTITY {
        Some(IDENTITY_SALT)
    } else {
        SnapshotId::parse(name).map(SnapshotId::salt)
    };
    if let Some(salt) = salt {
        return read_sealed(name, bytes, salt, identity).map(|scan| Some(scan.tail.end));
    }
    let generation = name.strip_prefix("log-").map(|number| u64::from_str_radix(number, 16));
    let Some(Ok(generation)) = generation else { return Ok(None) };
    scan_log(name, bytes, generation, identity).map(|scan| Some(scan.tail.end))
}

/// Reads a log, which must belong to `identity`.
pub(super) fn scan_log(
    file: &str,
    bytes: &[u8],
    generation: u64,
    identity: &str,
) -> Result<Scan, RecoveryError> {
    let scan = wal::scan(bytes, generation as u32)
        .map_err(|damage| RecoveryError::Damaged { file: file.into(), damage })?;
    Seal::check(file, bytes, &scan)?.belongs_to(file, identity)?;
    Ok(scan)
}

/// Whether a file that could not be read opens, and fails at a certain place. A lack of permission
/// or of descriptors is no damage, so nothing may replace the file.
pub(super) fn has_bad_sector(disk: &Disk, name: &str) -> bool {
    const PIECE: u64 = 64 << 10;
    let Ok(file) = disk.env.blocking_disk().open(name) else { return false };
    let (size, mut buffer) = (file.size().unwrap_or(0), vec![0; PIECE as usize]);
    let mut read = |at: u64| file.read_at(at, &mut buffer[..(size - at).min(PIECE) as usize]);
    (0..size).step_by(PIECE as usize).any(|at| read(at).is_err())
}
