//! The file of a backup: a sequence of [checksummed frames](labgob::frame), each with its number
//! and one part. The parts are a header, the protection of the store, any number of keys, and an
//! end.

use super::neighbors::{are_on_one_device, disk_of, neighbors};
use super::ring::RingSummary;
use super::{BackupError, Coverage, Summary};
use crate::client::Client;
use crate::cluster::status::DiskSpace;
use crate::files::format::describe_newer;
use crate::files::{DISK, Protection};
use crate::migrate;
use crate::ring::RingFile;
use bytes::Bytes;
use labgob::frame::{self, FrameError};
use serde::{Deserialize, Serialize};
use shardlab::operations::{Inventory, SavedKey};
use shardlab::ring::Object;
use shardlab::shardmaster::MAX_SHARDS;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use userio::{FileDraft, WriteRule, is_stream, open_input};

/// The header is this text, followed by the version of the format.
const HEADER: &str = "shardlab backup ";
const FORMAT: u32 = 4;
const RING_HEADER: &str = "shardlab ring backup ";
const RING_FORMAT: u32 = 2;
/// A part ends after this many keys or bytes. So it fits into one transaction.
const PART_KEYS: usize = 1 << 10;
const PART_BYTES: usize = 1 << 20;

#[derive(Serialize, Deserialize)]
pub enum Part {
    Header(String),
    // A part is encoded with the position of its variant. Only `migrate` reads these three.
    Reserved1(Reserved),
    Reserved2(Reserved),
    Reserved3(Reserved),
    /// The keys of a ring, each with its siblings and their past.
    Objects(Vec<(Bytes, Object)>),
    RingEnd(RingSummary),
    End(Summary, Inventory),
    Keys(Vec<SavedKey>),
    /// Only as the second part.
    Protection(Protection),
}

#[derive(Serialize, Deserialize)]
pub enum Reserved {}

/// How much of a backup is written.
#[derive(Clone, Copy, Default)]
pub struct Position {
    offset: u64,
    parts: u64,
    summary: Summary,
}

pub struct BackupWriter {
    path: PathBuf,
    file: File,
    pub position: Position,
    /// The name and the directory of a node on the same file system.
    neighbor: Option<(String, PathBuf)>,
}

pub(super) fn count(summary: &mut Summary, keys: &[SavedKey]) {
    summary.keys += keys.len() as u64;
    summary.bytes += keys.iter().map(SavedKey::size).sum::<usize>() as u64;
}

impl BackupWriter {
    /// Begins the `draft` of a backup of the client's cluster. Later errors name `path`.
    pub async fn create(
        client: &Client,
        draft: &Path,
        path: &Path,
    ) -> Result<BackupWriter, BackupError> {
        let writer =
            BackupWriter::with_header(draft, format!("{HEADER}{FORMAT}"), client.protection())?;
        let neighbors = neighbors(client, draft).await;
        let neighbor = neighbors.first().map(|it| (it.name.clone(), disk_of(it)));
        Ok(BackupWriter { path: path.into(), neighbor, ..writer })
    }

    /// Like [`BackupWriter::create`], for a ring.
    pub fn for_ring(
        ring: &RingFile,
        draft: &Path,
        path: &Path,
    ) -> Result<BackupWriter, BackupError> {
        let header = format!("{RING_HEADER}{RING_FORMAT}");
        let writer = BackupWriter::with_header(draft, header, ring.protection())?;
        let mut disks =
            ring.members().map(|it| (it.id.to_string(), ring.data_dir(it.id).join(DISK)));
        let neighbor = disks.find(|(_, disk)| are_on_one_device(disk, draft));
        Ok(BackupWriter { path: path.into(), neighbor, ..writer })
    }

    fn with_header(
        path: &Path,
        header: String,
        protection: Protection,
    ) -> Result<BackupWriter, BackupError> {
        let file = File::create(path).map_err(file_error(path))?;
        let position = Position::default();
        let mut writer = BackupWriter { path: path.into(), file, position, neighbor: None };
        writer.write(&Part::Header(header))?;
        writer.write(&Part::Protection(protection))?;
        Ok(writer)
    }

    /// Writes the end, and makes the file durable.
    pub fn finish(mut self, cluster: u64, inventory: Inventory) -> Result<Coverage, BackupError> {
        let summary = Summary { cluster, shards: inventory.shards, ..self.position.summary };
        self.write(&Part::End(summary, inventory.clone()))?;
        self.sync().map(|()| Coverage::new(summary, inventory))
    }

    pub fn sync(self) -> Result<(), BackupError> {
        self.file.sync_all().map_err(file_error(&self.path))
    }

    pub fn write(&mut self, part: &Part) -> Result<(), BackupError> {
        let (mut bytes, Position { offset, parts, summary }) = (Vec::new(), &mut self.position);
        frame::append(&mut bytes, &labgob::encode(&(*parts, part)).expect("a part is limited"));
        (*offset, *parts) = (*offset + bytes.len() as u64, *parts + 1);
        if let Part::Keys(keys) = part {
            count(summary, keys);
        }
        self.check_space(bytes.len() as u64)?;
        self.file.write_all(&bytes).map_err(file_error(&self.path))
    }

    fn check_space(&self, bytes: u64) -> Result<(), BackupError> {
        let Some((node, dir)) = &self.neighbor else { return Ok(()) };
        if !DiskSpace::would_fill(dir, bytes) {
            return Ok(());
        }
        let advice = match is_stream(&self.path) {
            true => "set TMPDIR to a directory on another file system",
            false => "write it to another file system",
        };
        let problem = format!("the backup would fill the disk on which {node} runs; {advice}");
        Err(file_error(&self.path)(io::Error::other(problem)))
    }

    /// Writes keys in parts of limited size.
    pub fn write_keys(&mut self, keys: Vec<SavedKey>) -> Result<(), BackupError> {
        let (mut part, mut size) = (Vec::new(), 0);
        for key in keys {
            size += key.size();
            part.push(key);
            if part.len() >= PART_KEYS || size >= PART_BYTES {
                self.write(&Part::Keys(std::mem::take(&mut part)))?;
                size = 0;
            }
        }
        if part.is_empty() { Ok(()) } else { self.write(&Part::Keys(part)) }
    }

    /// Discards everything after an earlier position.
    pub fn rewind(&mut self, to: Position) -> Result<(), BackupError> {
        self.position = to;
        let moved = self.file.seek(SeekFrom::Start(to.offset));
        moved.and_then(|offset| self.file.set_len(offset)).map_err(file_error(&self.path))
    }
}

/// Lets `write` fill a draft, which replaces the file only if that succeeds. A pipe gets the
/// finished draft.
pub async fn through_draft<T, E: From<BackupError>, F: Future<Output = Result<T, E>>>(
    path: &Path,
    write: impl FnOnce(PathBuf) -> F,
) -> Result<T, E> {
    let draft = FileDraft::begin(WriteRule::Private, path).map_err(file_error(path))?;
    let result = write(draft.path().into()).await?;
    draft.finish().map_err(file_error(path))?;
    Ok(result)
}

pub fn file_error(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |error| BackupError::File { path: path.into(), error }
}

/// Reads the parts of a backup in order.
pub struct BackupReader {
    path: PathBuf,
    file: BufReader<File>,
    parts: u64,
    /// Nothing until the second part is read, and in the formats that do not record it.
    protection: Protection,
}

impl BackupReader {
    pub fn open(path: &Path) -> Result<BackupReader, BackupError> {
        let other = (RING_HEADER, "it is the backup of a ring; use `ring restore`");
        BackupReader::with_header(path, (HEADER, FORMAT), other)
    }

    /// Whether a new backup at `path` would replace a complete one. Reads nothing from a pipe.
    pub fn finds_complete(path: &Path) -> bool {
        !is_stream(path)
            && BackupReader::open(path).is_ok()
            && !examine(path).is_ok_and(|old| old.inventory.is_partial())
    }

    pub fn for_ring(path: &Path) -> Result<BackupReader, BackupError> {
        let other = (HEADER, "it is the backup of a cluster; use `cluster restore`");
        BackupReader::with_header(path, (RING_HEADER, RING_FORMAT), other)
    }

    fn with_header(
        path: &Path,
        (header, latest): (&str, u32),
        (other_header, advice): (&str, &str),
    ) -> Result<BackupReader, BackupError> {
        let file = BufReader::new(open_input(path).map_err(file_error(path))?);
        let mut reader =
            BackupReader { path: path.into(), file, parts: 0, protection: Protection::default() };
        let format = match reader.next_part()? {
            Part::Header(text) if text.starts_with(other_header) => {
                return Err(file_error(path)(io::Error::other(advice)));
            }
            Part::Header(text) => text.strip_prefix(header).and_then(|it| it.parse().ok()),
            _ => None,
        };
        match format {
            Some(found) if (1..=latest).contains(&found) => Ok(reader),
            Some(found) if found > latest => {
                let problem = format!("it has {}", describe_newer(found, latest));
                Err(file_error(path)(io::Error::new(io::ErrorKind::Unsupported, problem)))
            }
            _ => Err(reader.damaged("it has no header")),
        }
    }

    pub fn check_end(&mut self) -> Result<(), BackupError> {
        match self.file.read(&mut [0]).map_err(file_error(&self.path))? {
            0 => Ok(()),
            _ => Err(self.damaged("bytes follow its end")),
        }
    }

    pub fn damaged(&self, detail: impl ToString) -> BackupError {
        BackupError::Damaged { path: self.path.clone(), detail: detail.to_string() }
    }

    pub fn next_part(&mut self) -> Result<Part, BackupError> {
        let (mut bytes, number) = (Vec::new(), self.parts);
        let payload =
            match read_frame(&mut self.file, &mut bytes).map_err(file_error(&self.path))? {
                Ok(()) => &bytes[frame::HEADER..],
                Err(FrameError::Incomplete { .. }) => {
                    return Err(self.damaged(format!("it ends early, in part {number}")));
                }
                Err(error) => return Err(self.damaged(format!("part {number}: {error}"))),
            };
        self.parts += 1;
        match labgob::decode(payload).ok().or_else(|| migrate::backup::upgrade(payload)) {
            Some((1, Part::Protection(protection))) if number == 1 => {
                self.protection = protection;
                self.next_part()
            }
            Some((found, part)) if found == number => Ok(part),
            _ => Err(self.damaged(format!("part {number} is missing"))),
        }
    }
}

/// Reads one frame into the empty `bytes`, or as much as it takes to see that there is none.
fn read_frame(input: &mut impl Read, bytes: &mut Vec<u8>) -> io::Result<Result<(), FrameError>> {
    loop {
        match frame::parse(bytes, labgob::LIMIT as usize).map(drop) {
            Ok(()) => return Ok(Ok(())),
            Err(FrameError::Incomplete { missing })
                if input.take(missing as u64).read_to_end(bytes)? == missing => {}
            Err(error) => return Ok(Err(error)),
        }
    }
}

/// Copies a backup from a pipe into the file `path`. The copy ends with the first damaged part, so
/// that endless input is refused as quickly as a damaged file, and in the same words.
///
/// # Errors
/// If the copy would fill its disk, or the error of the operating system.
pub fn stage(input: File, path: &Path) -> io::Result<()> {
    let (mut input, mut copy) = (BufReader::new(input), File::create(path)?);
    loop {
        let mut bytes = Vec::new();
        let is_whole = read_frame(&mut input, &mut bytes)?.is_ok();
        if DiskSpace::would_fill(path, bytes.len() as u64) {
            return Err(io::Error::new(io::ErrorKind::StorageFull, "it would fill the disk"));
        }
        copy.write_all(&bytes)?;
        if !is_whole {
            return Ok(());
        }
    }
}

/// Reads a whole backup, complete or partial, and verifies its checksums and totals.
///
/// # Errors
/// [`BackupError::File`], [`BackupError::Damaged`].
pub fn examine(path: &Path) -> Result<Coverage, BackupError> {
    let (mut reader, mut counted) = (BackupReader::open(path)?, Summary::default());
    let (summary, inventory) = loop {
        match reader.next_part()? {
            Part::Keys(keys) => count(&mut counted, &keys),
            Part::End(summary, inventory) => break (summary, inventory),
            Part::Header(_) | Part::Protection(_) => {
                return Err(reader.damaged("it has two headers"));
            }
            Part::Objects(_) | Part::RingEnd(_) => return Err(reader.damaged("it mixes stores")),
        }
    };
    reader.check_end()?;
    let has_shards =
        (1..=MAX_SHARDS).contains(&summary.shards) && inventory.shards == summary.shards;
    if !has_shards || (summary.keys, summary.bytes) != (counted.keys, counted.bytes) {
        return Err(reader.damaged("its totals do not fit its keys"));
    }
    Ok(Coverage::new(summary, inventory))
}

/// Like [`examine`], for a backup that must be complete.
///
/// # Errors
/// [`BackupError::Damaged`]. [`BackupError::File`], also for a partial backup.
pub fn verify(path: &Path) -> Result<Summary, BackupError> {
    examine_complete(path).map(|coverage| coverage.summary)
}

/// Like [`verify`], but returns all that is known about the backup.
///
/// # Errors
/// As for [`verify`].
pub fn examine_complete(path: &Path) -> Result<Coverage, BackupError> {
    let coverage = examine(path)?;
    if coverage.inventory.is_partial() {
        return Err(file_error(path)(io::Error::other("it is a partial backup")));
    }
    Ok(coverage)
}

/// How the store was protected from which a backup of either kind comes.
///
/// # Errors
/// As for [`examine`].
pub fn protection_of_backup(path: &Path) -> Result<Protection, BackupError> {
    let mut reader = BackupReader::open(path).or_else(|_| BackupReader::for_ring(path))?;
    reader.next_part().map(|_| reader.protection)
}
