//! A small file system on a loop device, which a test can fill up.

use rustix::fs::{FallocateFlags, fallocate};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Enough for all nodes until the test fills it. The image is sparse.
const SIZE: u64 = 2 << 30;

/// A mounted file system. Dropping this value unmounts it, unless the test has failed.
pub struct SmallDisk {
    mount_point: PathBuf,
}

fn run(command: &mut Command) -> Result<(), String> {
    let program = command.get_program().display().to_string();
    let output = command.output().map_err(|error| format!("cannot run {program}: {error}"))?;
    let problem = || String::from_utf8_lossy(&output.stderr).trim().replace('\n', " ");
    if output.status.success() { Ok(()) } else { Err(problem()) }
}

impl SmallDisk {
    /// Mounts a new file system at `root/data`. The error says why this machine does not allow it.
    pub fn mount(root: &Path) -> Result<SmallDisk, String> {
        SmallDisk::mount_with_size(root, SIZE)
    }

    pub fn mount_with_size(root: &Path, size: u64) -> Result<SmallDisk, String> {
        let (image, mount_point) = (root.join("disk.img"), root.join("data"));
        File::create(&image).unwrap().set_len(size).unwrap();
        fs::create_dir(&mount_point).unwrap();
        // Without reserved blocks, the disk is also full for root.
        run(Command::new("mkfs.ext4").args(["-q", "-m", "0", "-b", "4096"]).arg(&image))?;
        run(Command::new("mount").args(["-o", "loop"]).args([&image, &mount_point]))?;
        Ok(SmallDisk { mount_point })
    }

    /// Takes all free space. Call it again to take what the nodes have freed since.
    pub fn fill(&self) {
        let filler = File::options().create(true).append(true).open(self.filler()).unwrap();
        for step in [64 << 20, 1 << 20, 4 << 10] {
            let end = || filler.metadata().unwrap().len();
            while fallocate(&filler, FallocateFlags::empty(), end(), step).is_ok() {}
        }
    }

    /// Like [`SmallDisk::fill`], but never takes the last bytes.
    pub fn fill_except(&self, bytes: u64) {
        let filler = File::options().create(true).append(true).open(self.filler()).unwrap();
        let found = rustix::fs::fstatvfs(&filler).unwrap();
        let taken = (found.f_bavail * found.f_frsize).saturating_sub(bytes).max(1);
        fallocate(&filler, FallocateFlags::empty(), filler.metadata().unwrap().len(), taken)
            .unwrap();
    }

    pub fn free(&self) {
        fs::remove_file(self.filler()).unwrap();
    }

    fn filler(&self) -> PathBuf {
        self.mount_point.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        if std::thread::panicking() {
            println!("{} is still mounted, with the logs of the nodes", self.mount_point.display());
        } else {
            run(Command::new("umount").arg(&self.mount_point)).unwrap();
        }
    }
}
