//! Appends to a busy log so that a sync has little to do. Zeros ahead of the records spare it the
//! metadata, and direct I/O spares it the page cache.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// A log that has reached this size grows in steps of it.
pub(super) const PREALLOCATED: usize = 512 << 10;
/// The offset, the length and the address of direct I/O are multiples of this size.
pub(super) const BLOCK: usize = 4 << 10;

/// Opens a file past the page cache. `None` if the file system has no direct I/O.
#[cfg(target_os = "linux")]
pub(super) fn open_direct(path: &Path, options: &mut OpenOptions) -> Option<File> {
    use std::os::unix::fs::OpenOptionsExt;
    options.custom_flags(rustix::fs::OFlags::DIRECT.bits().cast_signed()).open(path).ok()
}

#[cfg(not(target_os = "linux"))]
fn open_direct(_: &Path, _: &mut OpenOptions) -> Option<File> {
    None
}

/// Valid as long as nothing else changes the bytes before `end`, or shortens the file.
pub(super) struct LogAppender {
    direct: Option<File>,
    /// From its first aligned address: the bytes of the incomplete block before `end`.
    buffer: Vec<u8>,
    /// The end of the latest append.
    end: u64,
    /// The file may have zeros up to here.
    allocated: u64,
}

impl LogAppender {
    pub fn open(path: &Path) -> LogAppender {
        let direct = open_direct(path, OpenOptions::new().write(true));
        LogAppender { direct, buffer: vec![0; PREALLOCATED + BLOCK], end: 0, allocated: 0 }
    }

    /// Writes after the last record of `file`, at `offset`. Returns the number of new zeros.
    pub fn append(&mut self, file: &File, offset: u64, bytes: &[u8]) -> io::Result<u64> {
        let kept = (offset % BLOCK as u64) as usize;
        let (start, used) = (offset - kept as u64, kept + bytes.len());
        if used > PREALLOCATED {
            return file.write_all_at(bytes, offset).map(|()| 0);
        }
        let end = start + used as u64;
        // For a large write, the zeros cost more than they save.
        let grows = end > self.allocated && used < PREALLOCATED / 8;
        let size = if grows { PREALLOCATED } else { used.next_multiple_of(BLOCK) };
        let aligned = self.buffer.as_ptr().align_offset(BLOCK);
        let blocks = &mut self.buffer[aligned..aligned + size];
        if self.end != offset {
            file.read_exact_at(&mut blocks[..kept], start)?;
        }
        blocks[kept..used].copy_from_slice(bytes);
        blocks[used..].fill(0);
        if let Err(error) = self.direct.as_ref().unwrap_or(file).write_all_at(blocks, start) {
            match error.kind() {
                // The device has larger blocks.
                ErrorKind::InvalidInput => self.direct = None,
                // The records may fit without the zeros.
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {}
                _ => return Err(error),
            }
            file.write_all_at(bytes, offset)?;
        }
        blocks.copy_within(used - used % BLOCK..used, 0);
        (self.end, self.allocated) = (end, self.allocated.max(start + size as u64));
        Ok(if grows { (size - used) as u64 } else { 0 })
    }
}

#[cfg(all(test, target_os = "linux"))]
#[test]
fn records_are_written_without_room_for_zeros_and_other_errors_are_reported() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let mut appender = LogAppender::open(Path::new(""));
    appender.direct = OpenOptions::new().write(true).open("/dev/full").ok();
    appender.append(file.as_file(), 0, b"record").unwrap();
    assert_eq!(std::fs::read(file.path()).unwrap(), b"record");
    appender.direct = File::open(file.path()).ok();
    appender.append(file.as_file(), 6, b"read-only").unwrap_err();
}
