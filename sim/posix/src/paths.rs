//! The paths and directories of a guest, as [names](labrpc::sim::paths) on the simulated disk.

use crate::errors::{CallResult, Errno};
use crate::files::{GuestFiles, ORPHAN, OpenEntry, ROOT, file_type};
use crate::sharing::NameChange;
use crate::sockets::SOCKET;
use labrpc::DiskError;
use labrpc::sim::paths::{DiskPaths, PathError, is_directory, renamed};
use sim_streams::{SocketAddrV4, StreamHost};

const MAX_PATH: usize = 1024;
const MAX_NAME: usize = 255;
/// Programs expect these directories, so they need no file.
const BUILT_IN: &[&str] = &["tmp/"];

/// `oflags`, `fdflags` and `rights` in WASI.
pub const CREATE: u32 = 1;
pub const ONLY_DIRECTORY: u32 = 2;
pub const EXCLUSIVE: u32 = 4;
pub const TRUNCATE: u32 = 8;
pub const APPEND: u32 = 1;
pub const SYNC: u32 = 2 | 16;
pub const MAY_READ: u64 = 1 << 1;
pub const MAY_WRITE: u64 = 1 << 6;

pub struct DirectoryEntry {
    pub name: String,
    pub inode: u64,
    pub kind: u64,
}

impl From<PathError> for Errno {
    fn from(error: PathError) -> Errno {
        match error {
            PathError::Disk(why) => why.into(),
            PathError::NotDirectory => Errno::NotDirectory,
            PathError::IsDirectory => Errno::IsDirectory,
            PathError::NotEmpty => Errno::NotEmpty,
            PathError::BuiltIn => Errno::NotCapable,
            PathError::Immovable => Errno::Invalid,
        }
    }
}

impl GuestFiles {
    fn paths(&self) -> DiskPaths<'_> {
        DiskPaths::new(&self.instant, BUILT_IN)
    }

    /// The name that a file at this path has. Its directory must exist.
    pub fn resolve(&self, base: u32, path: &[u8]) -> CallResult<String> {
        let base =
            Some(self.name(base)?).filter(|it| is_directory(it)).ok_or(Errno::NotDirectory)?;
        if base.len() + path.len() > MAX_PATH {
            return Err(Errno::NameTooLong);
        }
        let path = str::from_utf8(path).or(Err(Errno::Invalid))?;
        let mut parts = Vec::new();
        for part in base.split('/').chain(path.split('/')) {
            match part {
                "" | "." => {}
                ".." => {
                    self.paths().directory(&parts.join("/"))?;
                    parts.pop().ok_or(Errno::NotCapable)?;
                }
                part if part.len() > MAX_NAME => return Err(Errno::NameTooLong),
                part => parts.push(part),
            }
        }
        let resolved = parts.join("/");
        self.paths().check_parent(&resolved)?;
        if path.ends_with('/') && self.find(&resolved).is_ok_and(|it| !is_directory(&it)) {
            return Err(Errno::NotDirectory);
        }
        Ok(resolved)
    }

    /// The name of the file or the directory at a resolved path.
    pub fn find(&self, path: &str) -> CallResult<String> {
        Ok(self.paths().existing(path)?)
    }

    pub async fn open(
        &mut self,
        path: String,
        how: u32,
        rights: u64,
        flags: u32,
    ) -> CallResult<u32> {
        let name = match self.find(&path) {
            Ok(_) if how & (CREATE | EXCLUSIVE) == CREATE | EXCLUSIVE => return Err(Errno::Exists),
            Err(_) if how & CREATE != 0 => self.create(&path).await.map(|()| path)?,
            found => found?,
        };
        let wants_to_write = rights & MAY_WRITE != 0 && how & ONLY_DIRECTORY == 0;
        match is_directory(&name) {
            true if wants_to_write || how & (CREATE | TRUNCATE) != 0 => {
                return Err(Errno::IsDirectory);
            }
            false if how & ONLY_DIRECTORY != 0 => return Err(Errno::NotDirectory),
            false if self.socket_at(&name).is_some() => return Err(Errno::NoDeviceOrAddress),
            false if how & TRUNCATE != 0 && self.size(&name)? > 0 => {
                self.truncate(&name, 0).await?;
            }
            _ => {}
        }
        let appends = flags & APPEND != 0;
        let syncs = flags & SYNC != 0;
        let is_writable = rights & MAY_WRITE != 0 && !is_directory(&name);
        let is_readable = rights & MAY_READ != 0 || !is_writable;
        self.add(OpenEntry { name, appends, syncs, is_readable, is_writable, ..Default::default() })
    }

    async fn create(&mut self, name: &str) -> CallResult {
        self.disk.append(name, "").await?;
        self.note_creation(name);
        Ok(())
    }

    /// Writes a durable file and its directories, unless the file exists.
    pub fn provide(&self, path: &str, content: &str) -> CallResult {
        if self.find(path).is_ok() {
            return Ok(());
        }
        for directory in path.match_indices('/').map(|(end, _)| &path[..=end]) {
            // Replacing a directory would lose the files in it.
            if !self.paths().has(directory)? {
                self.instant.create(directory)?;
            }
        }
        if is_directory(path) {
            return Ok(());
        }
        // A crash must not leave a part of it.
        let draft = format!("{ORPHAN}draft");
        let file = self.instant.create(&draft)?;
        file.truncate(0).and_then(|()| file.write_at(0, content.as_bytes()))?;
        file.sync().and_then(|()| self.instant.sync_dir())?;
        Ok(self.instant.rename(&draft, path).and_then(|()| self.instant.sync_dir())?)
    }

    pub async fn create_directory(&mut self, path: String) -> CallResult {
        match self.find(&path) {
            Ok(_) => Err(Errno::Exists),
            Err(_) => self.create(&(path + "/")).await,
        }
    }

    /// The address behind the name of a Unix socket. A name that begins with `@` has no file.
    pub async fn unix_address(
        &mut self,
        network: &StreamHost,
        name: &[u8],
        listens: bool,
    ) -> CallResult<SocketAddrV4> {
        if name.starts_with(b"@") {
            let name = String::from_utf8_lossy(name);
            let address =
                if listens { network.bind_name(&name) } else { network.look_up_name(&name) };
            return Ok(address?);
        }
        let path = self.resolve(ROOT, name)?;
        if listens {
            return self.create_socket(&path, network).await;
        }
        match self.find(&path) {
            Ok(name) => self.socket_at(&name).ok_or(Errno::ConnectionRefused),
            // The file may be on the disk of another node.
            Err(_) if network.shares_localhost() => Ok(network.look_up_name(&path)?),
            Err(missing) => Err(missing),
        }
    }

    /// Like any other file, that of a Unix socket outlives its process.
    async fn create_socket(
        &mut self,
        path: &str,
        network: &StreamHost,
    ) -> CallResult<SocketAddrV4> {
        if self.find(path).is_ok() {
            return Err(Errno::AddressInUse);
        }
        self.create(path).await?;
        let address = network.bind_name(path)?;
        self.metadata.change(self.metadata.number(path), |it| it.socket = Some(address));
        Ok(address)
    }

    pub async fn remove(&mut self, path: String, as_directory: bool) -> CallResult {
        let name = self.find(&path)?;
        self.paths().check_removal(&name, as_directory)?;
        let copy = self.copy_if_open(&name)?;
        let removal = self.removal(&name);
        let outcome = self.disk.remove(&name).await;
        self.release(&name, copy, outcome)?;
        self.tell_others(removal);
        self.note_entry(&name);
        Ok(())
    }

    /// Call this before a name goes. The descriptors of a file continue with a copy of it.
    fn copy_if_open(&self, name: &str) -> CallResult<Option<String>> {
        if is_directory(name) || !self.is_open(name) {
            return Ok(None);
        }
        let file = self.instant.open(name)?;
        let mut content = vec![0; file.size()? as usize];
        file.read_cached(0, &mut content)?;
        self.create_orphan(&content).map(Some)
    }

    /// Call this with the outcome of the change that takes a name from its file. If that has
    /// failed, descriptors and mappings stay with the file.
    fn release(
        &mut self,
        name: &str,
        copy: Option<String>,
        outcome: Result<(), DiskError>,
    ) -> CallResult {
        match (&outcome, copy) {
            (Ok(()), Some(copy)) => self.redirect(name, &copy),
            (Ok(()), None) => self.detach_mappings(name),
            (Err(_), Some(copy)) => _ = self.instant.remove(&copy),
            (Err(_), None) => {}
        }
        Ok(outcome?)
    }

    pub fn is_open(&self, name: &str) -> bool {
        self.open.values().any(|entry| entry.name == name)
    }

    /// Creates a file to which no path leads, and returns its name.
    pub fn create_orphan(&self, content: &[u8]) -> CallResult<String> {
        let owner = self.sharer.as_ref().map_or(String::new(), |it| format!("{}-", it.node()));
        let name = (0..).map(|nth| format!("{ORPHAN}{owner}{nth}")).find(|it| !self.is_open(it));
        let name = name.expect("few files are open");
        let file = self.instant.create(&name)?;
        // Removing a file must work on a full disk, where only a truncation can grow one.
        file.truncate(content.len() as u64)?;
        file.write_at(0, content)?;
        Ok(name)
    }

    fn redirect(&mut self, from: &str, to: &str) {
        self.redirect_descriptors(from, to);
        self.metadata.rename(from, to);
    }

    pub fn redirect_descriptors(&mut self, from: &str, to: &str) {
        self.open.values_mut().filter(|it| it.name == from).for_each(|it| it.name = to.into());
        self.mappings.iter_mut().filter(|it| it.name == from).for_each(|it| it.name = to.into());
    }

    /// A file or a directory has a new name, in this process and in all others.
    fn follow_rename(&mut self, from: &str, to: &str) {
        self.redirect(from, to);
        self.tell_others(Some(NameChange::Renamed { from: from.into(), to: to.into() }));
    }

    pub async fn rename(&mut self, from: String, to: String) -> CallResult {
        let old = self.find(&from)?;
        let Some(new) = self.paths().check_rename(&old, &to)? else { return Ok(()) };
        let copy = self.copy_if_open(&new)?;
        self.note_entry(&from);
        self.note_entry(&to);
        if !is_directory(&old) {
            let removal = self.removal(&to);
            let outcome = self.disk.rename(&old, &to).await;
            self.release(&new, copy, outcome)?;
            self.tell_others(removal);
            self.follow_rename(&old, &to);
            return Ok(());
        }
        let tree = self.tree(&old)?;
        self.instant.rename(&old, &new)?;
        for name in tree {
            self.follow_rename(&name, &renamed(&name, &old, &new).expect("it is in the tree"));
        }
        Ok(())
    }

    /// A directory, and everything below it.
    fn tree(&self, directory: &str) -> CallResult<Vec<String>> {
        Ok([vec![directory.into()], self.paths().below(directory)?].concat())
    }

    /// The entries of a directory, without the first `skipped`.
    pub fn entries(&mut self, descriptor: u32, skipped: u64) -> CallResult<Vec<DirectoryEntry>> {
        let directory = self.name(descriptor)?.to_owned();
        if !is_directory(&directory) {
            return Err(Errno::NotDirectory);
        }
        if skipped == 0 || self.get(descriptor)?.listing.is_empty() {
            self.get(descriptor)?.listing = self.tree(&directory)?;
        }
        // The first name is that of the directory, which may have been renamed since.
        let tree = &self.open[&descriptor].listing;
        let start = tree.first().map_or(0, String::len);
        let all = tree.iter().filter_map(|it| Some((it, it.get(start..)?.trim_end_matches('/'))));
        let children = all.filter(|(_, short)| !short.is_empty() && !short.contains('/'));
        let entry = |(name, short): (&String, &str)| DirectoryEntry {
            name: short.into(),
            inode: self.metadata.number(name),
            kind: if self.socket_at(name).is_some() { SOCKET } else { file_type(name) },
        };
        Ok(children.skip(skipped as usize).map(entry).collect())
    }
}
