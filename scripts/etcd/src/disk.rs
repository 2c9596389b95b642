//! The disk of both clusters: checks that it is a real disk, and measures its sync latency.

use hdrhistogram::Histogram;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::Instant;

/// Bytes appended before each sync.
pub const APPENDED: usize = 512;

/// File systems in memory, by their magic numbers.
const IN_MEMORY: [(u32, &str); 2] = [(0x0102_1994, "tmpfs"), (0x8584_58f6, "ramfs")];

/// Rejects a directory in memory: syncs cost nothing there, so the results would be meaningless.
pub fn check(dir: &Path) -> Result<(), String> {
    let found = rustix::fs::statfs(dir)
        .map_err(|why| format!("cannot access `{}`: {why}", dir.display()))?;
    match IN_MEMORY.iter().find(|(number, _)| *number == found.f_type as u32) {
        Some((_, name)) => Err(format!(
            "`{}` is on {name}, which is not a disk: choose another --dir",
            dir.display()
        )),
        None => Ok(()),
    }
}

/// Appends and syncs `times` times, and records the latency of each sync in microseconds.
pub fn sync_times(dir: &Path, times: u32, into: &mut Histogram<u64>) -> io::Result<()> {
    let path = dir.join("syncs");
    let mut file = File::create(&path)?;
    for _ in 0..times {
        file.write_all(&[b'.'; APPENDED])?;
        let begun = Instant::now();
        file.sync_data()?;
        into.saturating_record(begun.elapsed().as_micros() as u64);
    }
    drop(file);
    fs::remove_file(path)
}
