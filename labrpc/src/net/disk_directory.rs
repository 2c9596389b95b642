//! The files of a node in a real directory, under the contract of [`crate::Disk`].
//!
//! After the first failed write or sync, every later operation on files fails. When a kernel cannot
//! write back a page, it reports the error once and then marks the page clean. The next sync would
//! succeed even though data was lost.

use super::disk::{Counts, is_log};
use super::latest_boots::LatestBoots;
use super::log_appender::{LogAppender, PREALLOCATED};
use crate::boots::{BootHistory, PeerBoots};
use crate::disk_op::{DiskError, DiskOp};
use labgob::frame;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Locked by the process that uses the directory.
const LOCK: &str = "LOCK";
/// Contains the boots of the node.
const BOOTS: &str = "BOOTS";
const BOOTS_DRAFT: &str = "BOOTS.draft";
/// The content of [`BOOTS`] after a peer has refused the node.
const REFUSED: &[u8] = b"refused\n";
/// Contains the latest known boots of the peers.
const PEERS: &str = "PEERS";
const PEERS_DRAFT: &str = "PEERS.draft";
/// The new name of a damaged [`PEERS`].
const PEERS_DAMAGED: &str = "PEERS.damaged";
/// Names that a node must not use.
const RESERVED: [&str; 6] = [LOCK, BOOTS, BOOTS_DRAFT, PEERS, PEERS_DRAFT, PEERS_DAMAGED];
/// Closing a removed file of this size frees its blocks for so long that the log must not wait.
const SLOW_TO_FREE: u64 = 8 << 20;

/// Creates a directory and its missing parents, which only their owner can enter. On return, all
/// their names are durable: otherwise a power failure could remove the directory with all durable
/// files in it.
///
/// # Errors
/// The error of the operating system.
pub fn create_dir_durably(path: &Path) -> io::Result<()> {
    create_levels(path, &mut |dir| File::open(dir)?.sync_all())
}

/// Creates one level after another, from the top, and syncs the parent of each with `sync`. If an
/// earlier call was interrupted, only the lowest existing level can be without a durable name, so
/// its parent is synced, too.
fn create_levels(path: &Path, sync: &mut dyn FnMut(&Path) -> io::Result<()>) -> io::Result<()> {
    let Some(parent) = path.parent() else { return Ok(()) };
    let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
    let existed = path.is_dir();
    if !existed {
        create_levels(parent, sync)?;
        match fs::DirBuilder::new().mode(0o700).create(path) {
            // Another process has just created it.
            Err(why) if why.kind() == ErrorKind::AlreadyExists && path.is_dir() => {}
            created => created?,
        }
    }
    match sync(parent) {
        // An administrator has created the directory for this process.
        Err(why) if existed && why.kind() == ErrorKind::PermissionDenied => Ok(()),
        synced => synced,
    }
}

/// A directory with its open files.
pub(crate) struct Directory {
    pub path: PathBuf,
    /// The open directory, to sync names.
    names: File,
    /// Files stay open until they are removed, because the kernel reports a failed write-back only
    /// to open file descriptors. A node has a handful of files.
    open: BTreeMap<String, OpenFile>,
    lock: Option<File>,
    /// The error of the first failed operation.
    failure: Option<DiskError>,
    pub counts: Arc<Counts>,
    /// See [`super::Host::preallocate_log`].
    pub preallocates_log: Arc<AtomicBool>,
}

impl Drop for Directory {
    /// Closing the file is not enough: a child process that is just starting has a copy of the
    /// descriptor, which keeps the lock.
    fn drop(&mut self) {
        if let Some(lock) = &self.lock {
            let _ = flock(lock, FlockOperation::Unlock);
        }
    }
}

struct OpenFile {
    file: File,
    len: u64,
    /// With an appender, the file may have zeros after `len`.
    appender: Option<LogAppender>,
    /// The time of the appender's writes since the last sync. They wait for the device in its
    /// place, so the alert for slow syncs must see them.
    appending: Duration,
}

impl Directory {
    /// Opens a directory. Creates it if it does not exist.
    pub fn open(path: &Path) -> io::Result<Directory> {
        create_dir_durably(path)?;
        let names = File::open(path)?;
        let open = BTreeMap::new();
        Ok(Directory {
            path: path.into(),
            names,
            open,
            lock: None,
            failure: None,
            counts: Arc::default(),
            preallocates_log: Arc::default(),
        })
    }

    /// Removes the unfinished files of an earlier boot, which may take all the room that a start
    /// needs. Leaves them alone if their process still runs.
    pub fn remove_leftovers(&self) -> io::Result<()> {
        let mut drafts = list_files(&self.path)?;
        drafts.retain(|name| {
            name.ends_with(".tmp") && (name.starts_with("snap-") || name.starts_with("log-"))
        });
        if !drafts.is_empty()
            && let Ok(lock) = File::open(self.path.join(LOCK))
            && flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok()
        {
            let removed = drafts.iter().try_for_each(|name| fs::remove_file(self.path.join(name)));
            let _ = flock(&lock, FlockOperation::Unlock);
            return removed;
        }
        Ok(())
    }

    /// Adds a boot with this token to the boots of the node. The boot is durable on return.
    pub fn count_boot(&self, token: u64) -> io::Result<BootHistory> {
        // If two processes start at the same time, neither boot must overwrite the other. A failure
        // is ignored, because nodes can also use file systems that cannot lock a directory.
        let _ = flock(&self.names, FlockOperation::LockExclusive);
        let invalid = |why: &str| {
            let advice = "replace the node with a new one (see `cluster replace`)";
            io::Error::new(ErrorKind::InvalidData, format!("{why}; {advice}"))
        };
        let mut boots = match self.read_own(BOOTS)? {
            None => BootHistory::default(),
            Some(bytes) if bytes == REFUSED => {
                return Err(invalid(
                    "a peer has refused this node: its files are an old copy or were lost, or two \
                     processes use its id",
                ));
            }
            Some(bytes) => {
                unframe(&bytes).ok_or_else(|| invalid(&format!("`{BOOTS}` is damaged")))?
            }
        };
        if !boots.add(token) {
            return Err(invalid(&format!("`{BOOTS}` contains the highest possible number")));
        }
        self.replace(BOOTS, BOOTS_DRAFT, &in_frame(&boots))?;
        let _ = flock(&self.names, FlockOperation::Unlock);
        Ok(boots)
    }

    /// Reads a file of the host. `None`: there is no such file.
    fn read_own(&self, file: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.path.join(file)) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(missing) if missing.kind() == ErrorKind::NotFound => Ok(None),
            Err(why) => Err(why),
        }
    }

    /// Replaces a file atomically. The new content is durable on return.
    fn replace(&self, file: &str, draft: &str, bytes: &[u8]) -> io::Result<()> {
        let _pending = self.counts.pending.begin();
        let draft = self.path.join(draft);
        fs::write(&draft, bytes)?;
        File::open(&draft)?.sync_all()?;
        fs::rename(&draft, self.path.join(file))?;
        self.names.sync_all()
    }

    /// Reads the latest known boots of the peers. If the file is damaged, renames the file and
    /// begins a new table. This breaks no promise of the node. But until the node has heard from a
    /// peer again, it does not notice that the disk of this peer is outdated.
    pub fn read_peers(&self) -> io::Result<LatestBoots> {
        let bytes = match self.read_own(PEERS) {
            Err(why) if why.raw_os_error() == Some(rustix::io::Errno::IO.raw_os_error()) => {
                Vec::new()
            }
            Ok(None) => return Ok(LatestBoots::default()),
            read => read?.unwrap_or_default(),
        };
        if let Some(boots) = unframe::<PeerBoots>(&bytes) {
            return Ok(LatestBoots::from_disk(boots));
        }
        fs::rename(self.path.join(PEERS), self.path.join(PEERS_DAMAGED))?;
        tracing::warn!(
            target: "shardlab::disk",
            "{PEERS} in {} is damaged and was renamed to {PEERS_DAMAGED}: until this node has heard \
             from a peer again, it does not notice that this peer has lost files",
            self.path.display()
        );
        Ok(LatestBoots::default())
    }

    /// Saves the latest known boots of the peers. They are durable on return.
    pub fn save_peers(&mut self, peers: &LatestBoots) -> Result<(), DiskError> {
        self.check_health()?;
        let (boots, version) = peers.to_save();
        match self.replace(PEERS, PEERS_DRAFT, &in_frame(&boots)) {
            Ok(()) => {
                peers.mark_saved(version);
                Ok(())
            }
            Err(why) => {
                tracing::error!(target: "shardlab::disk", "{PEERS} in {}: {why}", self.path.display());
                Err(self.failure.insert(DiskError::Failed(PEERS.into())).clone())
            }
        }
    }

    /// Prevents all later starts from this directory, because a peer has refused the node.
    pub fn forbid_restart(&self) {
        if let Err(why) = self.replace(BOOTS, BOOTS_DRAFT, REFUSED) {
            tracing::error!(target: "shardlab::disk", "{BOOTS} in {}: {why}", self.path.display());
        }
    }

    /// Locks the directory for this process.
    pub fn lock(&mut self) -> Result<(), DiskError> {
        if self.lock.is_some() {
            return Ok(());
        }
        let failed = |_| DiskError::Failed(LOCK.into());
        let file =
            OpenOptions::new().create(true).truncate(false).write(true).open(self.path.join(LOCK));
        let file = file.map_err(failed)?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                self.lock = Some(file);
                Ok(())
            }
            Err(why) if why == rustix::io::Errno::WOULDBLOCK => Err(DiskError::Locked),
            Err(why) => Err(failed(why.into())),
        }
    }

    /// Executes an operation. After an I/O error other than a missing file, all later operations
    /// fail, too.
    pub fn execute(&mut self, op: DiskOp<'_>) -> Result<(), DiskError> {
        self.check_health()?;
        if !matches!(op, DiskOp::SyncDir) {
            check_name(op.file())?;
        }
        if let DiskOp::Rename { from, .. } = &op {
            check_name(from)?;
        }
        let _pending = self.counts.pending.begin();
        let done = self.try_execute(&op);
        done.map_err(|why| match why.kind() {
            // A missing file is the caller's mistake. No data was lost.
            ErrorKind::NotFound => DiskError::NotFound(missing(&op).into()),
            kind => {
                let file = if op.file().is_empty() { "the directory" } else { op.file() };
                tracing::error!(target: "shardlab::disk", "{file} in {}: {why}", self.path.display());
                let is_full = matches!(kind, ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
                let error = if is_full { DiskError::Full(file.into()) } else { DiskError::Failed(file.into()) };
                self.failure.insert(error).clone()
            }
        })
    }

    fn check_health(&self) -> Result<(), DiskError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn try_execute(&mut self, op: &DiskOp<'_>) -> io::Result<()> {
        if matches!(op, DiskOp::Truncate { .. } | DiskOp::Rename { .. } | DiskOp::Remove { .. }) {
            self.counts.others.fetch_add(1, Ordering::Relaxed);
        }
        match op {
            DiskOp::Append { file, bytes } => self.write(file, None, bytes),
            DiskOp::WriteAt { file, offset, bytes } => self.write(file, Some(*offset), bytes),
            DiskOp::Truncate { file, len } => {
                let open = self.file(file, false)?;
                open.file.set_len(*len)?;
                (open.len, open.appender) = (*len, None);
                Ok(())
            }
            DiskOp::Rename { from, to } => {
                fs::rename(self.path.join(&**from), self.path.join(&**to))?;
                self.open.remove(&**to);
                if let Some(open) = self.open.remove(&**from) {
                    self.open.insert(to.to_string(), open);
                }
                Ok(())
            }
            DiskOp::Remove { file } => {
                fs::remove_file(self.path.join(&**file))?;
                if let Some(open) = self.open.remove(&**file).filter(|it| it.len > SLOW_TO_FREE) {
                    // If no thread starts, this one closes the file.
                    _ = std::thread::Builder::new().spawn(move || drop(open));
                }
                Ok(())
            }
            DiskOp::Sync { file } => {
                let open = self.file(file, false)?;
                let start = Instant::now();
                open.file.sync_data()?;
                // The sync of a deleted file succeeds, but no later boot would find its data.
                if open.file.metadata()?.nlink() == 0 {
                    return Err(io::Error::other("another program has deleted this file"));
                }
                let elapsed = start.elapsed() + std::mem::take(&mut open.appending);
                self.counts.record_sync(file, elapsed);
                Ok(())
            }
            DiskOp::SyncDir => {
                self.names.sync_all()?;
                self.counts.dir_syncs.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
        }
    }

    /// Writes at an offset, or at the end of the file.
    fn write(&mut self, file: &str, offset: Option<u64>, bytes: &[u8]) -> io::Result<()> {
        let preallocates = is_log(file) && self.preallocates_log.load(Ordering::Relaxed);
        self.file(file, true)?;
        let open = self.open.get_mut(file).expect("the file was opened above");
        let offset = offset.unwrap_or(open.len);
        let end = offset + bytes.len() as u64;
        let start = Instant::now();
        if preallocates && offset == open.len && end > PREALLOCATED as u64 {
            let create = || LogAppender::open(&self.path.join(file));
            let zeros =
                open.appender.get_or_insert_with(create).append(&open.file, offset, bytes)?;
            self.counts.bytes.fetch_add(zeros, Ordering::Relaxed);
            open.appending += start.elapsed();
        } else {
            open.appender = None;
            open.file.write_all_at(bytes, offset)?;
        }
        open.len = open.len.max(end);
        self.counts.record_write(file, bytes.len(), start.elapsed());
        Ok(())
    }

    /// Opens the file if necessary. Symbolic links are followed, so an operator can move a large
    /// file to another disk.
    fn file(&mut self, name: &str, create: bool) -> io::Result<&mut OpenFile> {
        if !self.open.contains_key(name) {
            let path = self.path.join(name);
            let file = OpenOptions::new()
                .read(true)
                .write(true)
                .create(create)
                .truncate(false)
                .open(path)?;
            let len = file.metadata()?.len();
            let open = OpenFile { file, len, appender: None, appending: Duration::ZERO };
            self.open.insert(name.into(), open);
        }
        Ok(self.open.get_mut(name).expect("the file was opened above"))
    }

    pub fn read(&mut self, file: &str) -> Result<Vec<u8>, DiskError> {
        self.inspect(file, |path| fs::read(path))
    }

    pub fn len(&mut self, file: &str) -> Result<u64, DiskError> {
        self.inspect(file, |path| Ok(fs::metadata(path)?.len()))
    }

    fn inspect<T>(
        &mut self,
        file: &str,
        inspect: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, DiskError> {
        self.check_health()?;
        check_name(file)?;
        self.counts.reads.fetch_add(1, Ordering::Relaxed);
        inspect(&self.path.join(file)).map_err(|why| match why.kind() {
            ErrorKind::NotFound => DiskError::NotFound(file.into()),
            _ => {
                tracing::error!(target: "shardlab::disk", "{file} in {}: {why}", self.path.display());
                DiskError::Failed(file.into())
            }
        })
    }

    /// Lists the names of the node's files, sorted.
    pub fn list(&mut self) -> Result<Vec<String>, DiskError> {
        self.check_health()?;
        self.counts.reads.fetch_add(1, Ordering::Relaxed);
        list_files(&self.path).map_err(|_| DiskError::Failed("the directory".into()))
    }
}

/// Lists the names of a node's files, sorted.
pub(super) fn list_files(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // A name that is not UTF-8 cannot belong to the node.
        if let Ok(name) = entry.file_name().into_string()
            && !RESERVED.contains(&&*name)
            && !entry.file_type()?.is_dir()
        {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Encodes a value for a file of the host, with a checksum.
fn in_frame<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes = Vec::new();
    let value = labgob::encode(value).expect("a table of boots is far below the size limit");
    frame::append(&mut bytes, &value);
    bytes
}

/// Decodes a file that [`in_frame`] has encoded. `None` if it is damaged.
fn unframe<T: for<'a> Deserialize<'a>>(bytes: &[u8]) -> Option<T> {
    let frame = frame::parse(bytes, bytes.len()).ok()?;
    let is_whole = frame.size == bytes.len();
    is_whole.then(|| labgob::decode(frame.payload).ok()).flatten()
}

/// The name of the file that a failed operation did not find.
fn missing<'a>(op: &'a DiskOp<'_>) -> &'a str {
    match op {
        DiskOp::Rename { from, .. } => from,
        _ => op.file(),
    }
}

/// Checks that a name denotes a file directly inside the directory.
pub(super) fn check_name(name: &str) -> Result<(), DiskError> {
    let is_fine = !name.is_empty()
        && name.len() <= 255
        && !name.contains(['/', '\\', '\0'])
        && !matches!(name, "." | "..")
        && !RESERVED.contains(&name);
    if is_fine { Ok(()) } else { Err(DiskError::BadName(name.into())) }
}

#[cfg(test)]
#[path = "disk_directory_tests.rs"]
mod tests;
