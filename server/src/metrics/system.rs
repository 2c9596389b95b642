//! What the operating system knows about the process of a node and about its files.
//!
//! Each measurement is `None` if the system does not provide it. Memory and open files are read
//! from `/proc`, which only Linux has.

use crate::files::DISK;
use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The state of the process and the sizes of its files.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SystemUsage {
    /// CPU time of all threads since the start of the process.
    pub cpu_time: Option<Duration>,
    pub resident_bytes: Option<u64>,
    pub open_files: Option<u64>,
    pub max_files: Option<u64>,
    /// Size of the log of the Raft server.
    pub log_bytes: Option<u64>,
    /// Size of its snapshots.
    pub snapshot_bytes: Option<u64>,
    /// Size of the files of its disk engine.
    pub engine_bytes: Option<u64>,
}

impl SystemUsage {
    /// Measures this process, and the files in this data directory.
    pub fn measure(data_dir: &Path) -> SystemUsage {
        let size = |prefix| size_of_files(data_dir, prefix);
        SystemUsage {
            cpu_time: clock_gettime(ClockId::ProcessCPUTime).try_into().ok(),
            resident_bytes: fs::read_to_string("/proc/self/status").ok().and_then(resident_bytes),
            open_files: fs::read_dir("/proc/self/fd").ok().map(|files| files.count() as u64),
            max_files: getrlimit(Resource::Nofile).current,
            log_bytes: size("log-"),
            snapshot_bytes: size("snap-"),
            engine_bytes: size("state"),
        }
    }
}

/// The memory of a process that is in RAM, from the text of `/proc/PID/status`.
fn resident_bytes(status: String) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes << 10)
}

/// The total size of the files of one kind in a data directory. There can be two while the server
/// replaces the old one.
fn size_of_files(data_dir: &Path, prefix: &str) -> Option<u64> {
    let files = fs::read_dir(data_dir.join(DISK)).ok()?.flatten();
    let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    // The server may just have removed a file.
    Some(files.map(|file| file.metadata().map_or(0, |file| file.len())).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_process_and_its_files_are_measured() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("usage");
        let disk = dir.join(DISK);
        fs::create_dir_all(&disk).unwrap();
        for (file, size) in [("log-1", 10), ("log-2.tmp", 5), ("snap-1-1", 100), ("identity", 7)] {
            fs::write(disk.join(file), vec![0; size]).unwrap();
        }
        let usage = SystemUsage::measure(&dir);
        assert_eq!((usage.log_bytes, usage.snapshot_bytes), (Some(15), Some(100)));
        assert!(usage.cpu_time > Some(Duration::ZERO), "{usage:?}");
        if cfg!(target_os = "linux") {
            assert!(usage.resident_bytes > Some(1 << 20), "{usage:?}");
            assert!(usage.open_files > Some(0), "{usage:?}");
        }
        let missing = SystemUsage::measure(&dir.join("missing"));
        assert_eq!((missing.log_bytes, missing.snapshot_bytes), (None, None));
    }
}
