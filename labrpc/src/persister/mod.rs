//! The persister: stores the log and the snapshots of a node, and recovers them after a crash.
//!
//! ```text
//! identity                 the owner of this directory, sealed; never removed
//! log-00000003             the log: a sealed part, then the records appended since (see `wal`)
//! snap-0000002a-00000007   a snapshot, sealed
//! *.tmp                    an unfinished file from before a crash; removed at the next start
//! ```
//!
//! A **sealed** file is written under a temporary name, synced and renamed, and then the directory
//! is synced. The file exists completely or not at all, so any damage in it is an error. The log
//! starts sealed and then grows, so only its end can be torn. [`Persister::rewrite`] replaces the
//! log with the next generation, which is sealed again.
//!
//! A node is *fresh* if its directory has no identity, no log and no snapshot. Damage never counts
//! as fresh: a node that mistook damage for a fresh start could vote twice and forget acknowledged
//! entries.
//!
//! The first start seals an empty log and then the identity, before the node makes any promise. A
//! crash between the two steps leaves an empty log without an identity, which is safe. An identity
//! without a log means that the log was lost.
//!
//! The persister handles bytes and numbers. The meaning of the records is up to its caller.

mod course;
mod error;
mod snapshots;
mod verify;

pub use course::{LastSave, Saver};
pub use error::{MissingPart, RecoveryError};
pub use snapshots::{SnapshotId, Snapshots};
pub use verify::verify_file;

use verify::has_bad_sector;

use crate::disk::Disk;
use crate::disk_op::DiskError;
use crate::wal::{self, Corruption, Records, Scan, Tail};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Version of the files' format.
const FORMAT: u32 = 2;
/// The file that names the owner of the directory.
const IDENTITY: &str = "identity";
const IDENTITY_SALT: u32 = 0x4944_4e54;

/// A readable directory: a node's disk, or a copy of its files.
pub trait Directory {
    /// The names of the files.
    fn names(&self) -> Vec<String>;
    /// The content of a file; `None` if there is no such file.
    fn content(&self, file: &str) -> Option<Cow<'_, [u8]>>;
    /// The same content, for a reader that must own it. A simulated disk makes no copy, unless the
    /// file changes while the reader has it.
    fn shared_content(&self, file: &str) -> Option<Arc<Vec<u8>>> {
        self.content(file).map(|content| Arc::new(content.into()))
    }
}

impl Directory for BTreeMap<String, Vec<u8>> {
    fn names(&self) -> Vec<String> {
        self.keys().cloned().collect()
    }
    fn content(&self, file: &str) -> Option<Cow<'_, [u8]>> {
        self.get(file).map(|content| Cow::Borrowed(&content[..]))
    }
}

/// Bugs that can be planted in the persister, to test the checks of the simulator.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PersisterBug {
    /// The persister reports a sync that it never executed.
    NoFsync,
    /// The persister rewrites the log in place, and starts as a fresh node if the log is
    /// unreadable.
    TornStateFile,
    /// [`Persister::append_and_sync`] does not advance the mark in the log.
    StuckMark,
    /// The mark in the log also covers earlier records of the same write, before they are durable.
    EarlyMark,
    /// The persister never writes the identity file.
    NoIdentity,
    /// The seal of a rewritten log does not cover its records.
    ShortSeal,
}

macro_rules! bug {
    ($self:expr, $bug:ident) => {
        cfg!(feature = "zoo") && $self.bug == Some(PersisterBug::$bug)
    };
}

/// A log as read from disk.
#[derive(Debug)]
struct RecoveredLog {
    generation: u64,
    records: Records,
    tail: Tail,
    is_torn: bool,
}

fn log_name(generation: u64) -> String {
    format!("log-{generation:08x}")
}

/// The name of the current log, which is the log with the highest generation, and the salt of this
/// log for [`wal::Tail::new`]. `None` if there is no log.
pub fn current_log(directory: &dyn Directory) -> Option<(String, u32)> {
    let generation = newest(&directory.names())?;
    Some((log_name(generation), generation as u32))
}

/// The generation of the log with this name; `None` for other files.
fn log_generation(name: &str) -> Option<u64> {
    u64::from_str_radix(name.strip_prefix("log-")?, 16).ok()
}

fn newest(names: &[String]) -> Option<u64> {
    names.iter().filter_map(|name| log_generation(name)).max()
}

/// Removes the unfinished files that a crash has left.
async fn remove_drafts(disk: &Disk, names: &[String]) -> Result<(), DiskError> {
    for draft in names.iter().filter(|name| name.ends_with(".tmp")) {
        disk.remove(draft).await?;
    }
    Ok(())
}

/// Reads the log records that a node would recover from this directory. `None` if the node would be
/// fresh. Changes nothing: torn tails stay in place.
///
/// # Errors
/// [`RecoveryError::Damaged`], [`RecoveryError::WrongOwner`], [`RecoveryError::Missing`].
pub fn read_records(
    directory: &dyn Directory,
    identity: &str,
) -> Result<Option<Records>, RecoveryError> {
    Ok(read_log(directory, identity)?.map(|log| log.records))
}

fn read_log(
    directory: &dyn Directory,
    identity: &str,
) -> Result<Option<RecoveredLog>, RecoveryError> {
    let names = directory.names();
    if let Some(bytes) = directory.content(IDENTITY) {
        read_sealed(IDENTITY, &bytes, IDENTITY_SALT, identity)?;
    }
    let Some(generation) = newest(&names) else {
        let snapshot = names.iter().find(|name| SnapshotId::parse(name).is_some());
        let present = match snapshot {
            Some(snapshot) => format!("the snapshot `{snapshot}`"),
            None if names.iter().any(|name| name == IDENTITY) => {
                format!("the file `{IDENTITY}` from an earlier start")
            }
            None => return Ok(None),
        };
        return Err(RecoveryError::Missing { missing: MissingPart::Log, present });
    };
    let file = log_name(generation);
    let bytes = directory.content(&file).unwrap_or_default();
    let Scan { records, tail, torn } = verify::scan_log(&file, &bytes, generation, identity)?;
    let records = Records::from_ranges(bytes.into_owned(), records[1..].to_vec());
    Ok(Some(RecoveredLog { generation, records, tail, is_torn: torn.is_some() }))
}

/// Reads the content of a snapshot.
///
/// # Errors
/// [`RecoveryError::Damaged`], [`RecoveryError::WrongOwner`], [`RecoveryError::Missing`].
pub fn read_snapshot(
    directory: &dyn Directory,
    id: SnapshotId,
    identity: &str,
) -> Result<Vec<u8>, RecoveryError> {
    let file = id.file();
    let Some(bytes) = directory.content(&file) else {
        return Err(RecoveryError::Missing {
            missing: MissingPart::Snapshot(id),
            present: "a log that names it".into(),
        });
    };
    let scan = read_sealed(&file, &bytes, id.salt(), identity)?;
    let chunks = scan.records[1..].iter().map(|range| &bytes[range.clone()]);
    Ok(chunks.collect::<Vec<_>>().concat())
}

/// Checks a file that must be sealed from its first byte to its last and belong to `identity`.
fn read_sealed(file: &str, bytes: &[u8], salt: u32, identity: &str) -> Result<Scan, RecoveryError> {
    let damaged = |damage| RecoveryError::Damaged { file: file.into(), damage };
    let scan = wal::scan(bytes, salt).map_err(damaged)?;
    let seal = Seal::check(file, bytes, &scan)?;
    seal.belongs_to(file, identity)?;
    let (sealed, length) = (u64::from_le_bytes(seal.sealed), bytes.len() as u64);
    if sealed != length {
        let why = scan.torn.unwrap_or(wal::InvalidFrame::Trailing);
        return Err(damaged(Corruption { offset: sealed, durable: length, why }));
    }
    Ok(scan)
}

/// The first record of a sealed file.
#[derive(serde::Serialize, serde::Deserialize)]
struct Seal {
    format: u32,
    /// Length of the file when it was sealed. The size of this field is fixed because the length
    /// includes the seal itself.
    sealed: [u8; 8],
    /// The owner of the file.
    identity: String,
}

impl Seal {
    /// The seal of a file whose other frames have this many bytes.
    fn record(identity: &str, framed: usize) -> Vec<u8> {
        let encode = |sealed: usize| {
            let sealed = (sealed as u64).to_le_bytes();
            let seal = Seal { format: FORMAT, sealed, identity: identity.into() };
            labgob::encode(&seal).expect("a seal is small")
        };
        encode(wal::framed(encode(0).len()) + framed)
    }

    /// The bytes of a sealed file that contains these records.
    fn file<'a>(
        salt: u32,
        identity: &str,
        records: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> (Vec<u8>, Tail) {
        let framed: usize = records.clone().map(|record| wal::framed(record.len())).sum();
        let seal = Seal::record(identity, framed);
        let sealed = wal::framed(seal.len()) + framed;
        let (mut bytes, mut tail) = (Vec::with_capacity(sealed), Tail::new(salt));
        tail.write_next(&mut bytes, &seal);
        records.for_each(|record| tail.write_next(&mut bytes, record));
        assert_eq!(bytes.len(), sealed, "a seal contains the length of its file");
        (bytes, tail)
    }

    fn belongs_to(&self, file: &str, identity: &str) -> Result<(), RecoveryError> {
        if self.identity == identity {
            return Ok(());
        }
        let (found, expected) = (self.identity.clone(), identity.into());
        Err(RecoveryError::WrongOwner { file: file.into(), found, expected })
    }

    /// Returns the seal of a file if the whole sealed part is intact.
    fn check(file: &str, bytes: &[u8], scan: &Scan) -> Result<Seal, RecoveryError> {
        let len = bytes.len();
        let damaged = |durable: u64| {
            let why = scan.torn.unwrap_or(wal::InvalidFrame::Chain);
            let damage = Corruption { offset: scan.tail.end, durable, why };
            RecoveryError::Damaged { file: file.into(), damage }
        };
        let Some(head) = scan.records.first() else {
            return Err(damaged(len as u64));
        };
        let Ok(seal) = labgob::decode::<Seal>(&bytes[head.clone()]) else {
            return Err(damaged(len as u64));
        };
        if seal.format != FORMAT {
            let age = if seal.format > FORMAT { "a newer" } else { "an earlier" };
            let found = format!("{age} release with file format {}", seal.format);
            let expected = format!("a release with file format {FORMAT}");
            return Err(RecoveryError::WrongOwner { file: file.into(), found, expected });
        }
        let sealed = u64::from_le_bytes(seal.sealed);
        if scan.tail.end < sealed {
            return Err(damaged(sealed));
        }
        Ok(seal)
    }
}

/// The log and the snapshots of one node. Appended records are durable only after
/// [`Persister::sync`] returns.
///
/// After an error the persister must not be used again: [`Disk`] explains why.
pub struct Persister {
    disk: Disk,
    identity: String,
    generation: u64,
    file: String,
    tail: Tail,
    bug: Option<PersisterBug>,
}

impl Persister {
    /// Opens the files on the disk, or initializes an empty disk. `identity` names the owner and
    /// must be the same at each start. Also returns the records of the log; there are none on an
    /// empty disk.
    ///
    /// When this function returns, everything that it read is durable, even if a previous process
    /// left it pending or failed to sync it.
    ///
    /// # Errors
    /// [`RecoveryError`]: the node must not start.
    pub async fn open(
        disk: Disk,
        identity: &str,
        bug: Option<PersisterBug>,
    ) -> Result<(Persister, Records), RecoveryError> {
        disk.lock().await?;
        let image = load(&disk).await?;
        let tail = Tail::new(0);
        let file = String::new();
        let identity = identity.to_string();
        let mut persister = Persister { disk, identity, generation: 0, file, tail, bug };
        let read = match read_log(&image, &persister.identity) {
            Err(_) if bug!(persister, TornStateFile) => None,
            read => read?,
        };
        // Only after the owner of the files is verified.
        remove_drafts(&persister.disk, &image.names()).await?;
        let Some(log) = read else {
            persister.rewrite(std::iter::empty()).await?;
            persister.write_identity(&image).await?;
            return Ok((persister, Records::default()));
        };
        persister.generation = log.generation;
        persister.file = log_name(log.generation);
        persister.tail = log.tail;
        if log.is_torn {
            persister.disk.truncate(&persister.file, persister.tail.end).await?;
        }
        persister.disk.sync(&persister.file).await?;
        persister.disk.sync_dir().await?;
        persister.tail.synced();
        let superseded = |name: &&String| name.starts_with("log-") && **name != persister.file;
        for name in image.names().iter().filter(superseded).filter(|name| !name.ends_with(".tmp")) {
            persister.disk.remove(name).await?;
        }
        persister.write_identity(&image).await?;
        if !persister.has_last_batch(&image[&persister.file], log.tail)? {
            persister.write_again(&image[&persister.file], &log).await?;
        }
        Ok((persister, log.records))
    }

    /// A new file depends on nothing that a failed sync has left in the file system. Without room
    /// for one, only the records after the last mark are written again.
    async fn write_again(&mut self, bytes: &[u8], log: &RecoveredLog) -> Result<(), DiskError> {
        let Tail { mark, end, .. } = log.tail;
        if self.disk.env.blocking_disk().free_bytes().is_none_or(|free| free > 2 * end) {
            return self.rewrite(log.records.iter()).await;
        }
        self.disk.write_at(&self.file, mark, bytes[mark as usize..end as usize].to_vec()).await?;
        self.disk.sync(&self.file).await
    }

    /// Whether the device has the records after the last mark. If an earlier boot has failed to
    /// sync them, they may be only in the cache, and no sync writes them any more.
    fn has_last_batch(&self, log: &[u8], Tail { mark, end, .. }: Tail) -> Result<bool, DiskError> {
        let (env, batch) = (&self.disk.env, &log[mark as usize..end as usize]);
        // Only sealed records have the mark 0. They were durable before the log got its name.
        Ok(mark == 0
            || env.blocking_disk().open(&self.file)?.is_on_device(mark, batch)
            || env.tuning().plants("cached-log-trusted"))
    }

    /// Durably replaces a [lost log](RecoveryError::is_lost_log) with these records. They must keep
    /// every promise that the lost log may have contained. Call [`Persister::open`] afterwards.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn replace(disk: Disk, identity: &str, records: &Records) -> Result<(), DiskError> {
        let names = disk.list().await?;
        remove_drafts(&disk, &names).await?;
        let generation = newest(&names).map_or(1, |lost| lost + 1);
        let (bytes, _) = Seal::file(generation as u32, identity, records.iter());
        seal(&disk, &log_name(generation), bytes).await
    }

    /// Writes the identity file if it is missing: on a first start, or after a crash during one.
    async fn write_identity(&self, image: &BTreeMap<String, Vec<u8>>) -> Result<(), DiskError> {
        if image.contains_key(IDENTITY) || bug!(self, NoIdentity) {
            return Ok(());
        }
        let (bytes, _) = Seal::file(IDENTITY_SALT, &self.identity, std::iter::empty());
        seal(&self.disk, IDENTITY, bytes).await
    }

    /// Appends records to the log. They are durable after the next [`Persister::sync`].
    ///
    /// # Panics
    /// If a record is larger than [`wal::MAX_RECORD`].
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn append<'a>(
        &mut self,
        records: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), DiskError> {
        let frames = self.frames(records);
        if frames.is_empty() { Ok(()) } else { self.disk.append(&self.file, frames).await }
    }

    /// [`Persister::append`] and [`Persister::sync`]: the records are durable on return.
    ///
    /// # Panics
    /// As for [`Persister::append`].
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn append_and_sync<'a>(
        &mut self,
        records: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), DiskError> {
        let frames = self.frames(records);
        if frames.is_empty() {
            return self.sync().await;
        }
        if bug!(self, NoFsync) {
            self.disk.append(&self.file, frames).await?;
        } else {
            self.disk.append_and_sync(&self.file, frames).await?;
        }
        if !bug!(self, StuckMark) {
            self.tail.synced();
        }
        Ok(())
    }

    /// Encodes these records as the next frames of the log.
    fn frames<'a>(&mut self, records: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
        // Guesses that the records are like the first, so that the buffer rarely moves.
        let mut records = records.peekable();
        let first = wal::framed(records.peek().map_or(0, |it| it.len() + it.len() / 8));
        let mut frames = Vec::with_capacity((first * records.size_hint().0).min(1 << 20));
        for record in records {
            self.tail.write_next(&mut frames, record);
            if bug!(self, EarlyMark) {
                self.tail.synced();
            }
        }
        frames
    }

    /// Makes the whole log durable.
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn sync(&mut self) -> Result<(), DiskError> {
        if !bug!(self, NoFsync) {
            self.disk.sync(&self.file).await?;
        }
        self.tail.synced();
        Ok(())
    }

    /// The size of the log in bytes.
    pub fn log_size(&self) -> u64 {
        self.tail.end
    }

    /// Durably replaces the log with one that contains only these records. A crash leaves either
    /// the old log or the new one.
    ///
    /// # Panics
    /// As for [`Persister::append`].
    ///
    /// # Errors
    /// [`DiskError`].
    pub async fn rewrite<'a>(
        &mut self,
        records: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> Result<(), DiskError> {
        if bug!(self, TornStateFile) && self.generation > 0 {
            return self.rewrite_in_place(records).await;
        }
        let generation = self.generation + 1;
        let (bytes, tail) = if bug!(self, ShortSeal) {
            let (mut bytes, mut tail) =
                Seal::file(generation as u32, &self.identity, std::iter::empty());
            records.for_each(|record| tail.write_next(&mut bytes, record));
            (bytes, tail)
        } else {
            Seal::file(generation as u32, &self.identity, records)
        };
        let name = log_name(generation);
        seal(&self.disk, &name, bytes).await?;
        let old = std::mem::replace(&mut self.file, name);
        (self.generation, self.tail) = (generation, tail);
        self.tail.synced();
        // If a power failure undoes this removal, recovery still prefers the newer generation.
        if generation > 1 { self.disk.remove(&old).await } else { Ok(()) }
    }

    /// Only a planted bug calls this function.
    async fn rewrite_in_place<'a>(
        &mut self,
        records: impl Iterator<Item = &'a [u8]> + Clone,
    ) -> Result<(), DiskError> {
        let (bytes, tail) = Seal::file(self.generation as u32, &self.identity, records);
        self.disk.truncate(&self.file, 0).await?;
        self.disk.append(&self.file, bytes).await?;
        self.disk.sync(&self.file).await?;
        self.tail = tail;
        self.tail.synced();
        Ok(())
    }

    /// The snapshot files beside this log.
    pub fn snapshots(&self) -> Snapshots {
        Snapshots::new(self.disk.clone(), &self.identity)
    }
}

/// Writes a file atomically: after a crash it exists completely or not at all.
async fn seal(disk: &Disk, name: &str, bytes: Vec<u8>) -> Result<(), DiskError> {
    let draft = format!("{name}.tmp");
    disk.append(&draft, bytes).await?;
    disk.sync(&draft).await?;
    disk.rename(&draft, name).await?;
    disk.sync_dir().await
}

/// Reads the files that recovery needs. Of the other files, it records only the names.
async fn load(disk: &Disk) -> Result<BTreeMap<String, Vec<u8>>, RecoveryError> {
    let (mut image, names) = (BTreeMap::new(), disk.list().await?);
    let log = newest(&names).map(log_name);
    for name in names {
        let is_read = name == IDENTITY || Some(&name) == log.as_ref();
        let content = match if is_read { disk.read(&name).await } else { Ok(Vec::new()) } {
            Err(error) if !has_bad_sector(disk, &name) => return Err(error.into()),
            // The log names its owner too, and the start writes this file again.
            Err(_) if name == IDENTITY && log.is_some() => continue,
            Err(_) => {
                return Err(RecoveryError::unreadable(MissingPart::Log, &name));
            }
            content => content?,
        };
        image.insert(name, content);
    }
    Ok(image)
}
