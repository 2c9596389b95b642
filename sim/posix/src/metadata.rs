//! The inode numbers, times and modes of files. The simulated disk has only names and contents, so
//! the machine keeps these beside it, and no crash loses them.

use crate::errors::CallResult;
use crate::files::{GuestFiles, file_type};
use crate::sockets::SOCKET;
use labrpc::lock;
use labrpc::sim::paths::split;
use sim_streams::SocketAddrV4;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// 2026-01-01 in Unix time, which is the date of a file that no guest has written.
pub const EPOCH: Duration = Duration::from_secs(1_767_225_600);

/// The metadata of one machine's files. A clone refers to the same.
#[derive(Clone, Default)]
pub struct FileMetadata(Arc<Mutex<Inodes>>);

#[derive(Default)]
struct Inodes {
    /// For the names that took part in a renaming. Any other number is a hash of the name.
    numbers: BTreeMap<String, u64>,
    by_number: BTreeMap<u64, Inode>,
}

#[derive(Clone, Copy, Default)]
pub struct Inode {
    /// In nanoseconds of Unix time. As with `noatime`, a read changes neither.
    pub accessed: Option<u64>,
    pub modified: Option<u64>,
    pub mode: Option<u32>,
    /// For the file of a Unix socket: the address for which it stands.
    pub socket: Option<SocketAddrV4>,
}

impl FileMetadata {
    pub fn number(&self, name: &str) -> u64 {
        lock(&self.0).numbers.get(name).copied().unwrap_or(xxh3_64(name.as_bytes()))
    }

    pub fn get(&self, number: u64) -> Inode {
        lock(&self.0).by_number.get(&number).copied().unwrap_or_default()
    }

    pub fn change(&self, number: u64, change: impl FnOnce(&mut Inode)) {
        change(lock(&self.0).by_number.entry(number).or_default());
    }

    pub fn rename(&self, from: &str, to: &str) {
        let number = self.number(from);
        let next = xxh3_64_with_seed(from.as_bytes(), number);
        lock(&self.0).numbers.extend([(to.into(), number), (from.into(), next)]);
    }
}

impl GuestFiles {
    /// The structure `filestat`.
    pub fn status(&self, name: &str) -> CallResult<[u64; 8]> {
        let number = self.metadata.number(name);
        let Inode { accessed, modified, socket, .. } = self.metadata.get(number);
        let [accessed, modified] =
            [accessed, modified].map(|it| it.unwrap_or(EPOCH.as_nanos() as u64));
        let kind = if socket.is_some() { SOCKET } else { file_type(name) };
        Ok([1, number, kind, 1, self.size(name)?, accessed, modified, modified])
    }

    /// The address of the Unix socket whose file has this name.
    pub fn socket_at(&self, name: &str) -> Option<SocketAddrV4> {
        self.metadata.get(self.metadata.number(name)).socket
    }

    pub fn note_modification(&mut self, name: &str) {
        self.unstamped.push(self.metadata.number(name));
    }

    /// Call this if the name has appeared in its directory, or has left it.
    pub fn note_entry(&mut self, name: &str) {
        self.note_modification(split(name).0);
    }

    pub fn note_creation(&mut self, name: &str) {
        self.metadata.change(self.metadata.number(name), |it| *it = Inode::default());
        self.note_modification(name);
        self.note_entry(name);
    }

    /// Gives this time to all that has been modified since the last call.
    pub fn stamp(&mut self, wall_time: impl Fn() -> u64) {
        for number in self.unstamped.drain(..) {
            let now = wall_time();
            self.metadata.change(number, |it| {
                it.accessed.get_or_insert(now);
                it.modified = Some(now);
            });
        }
    }
}
