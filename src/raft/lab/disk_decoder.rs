//! Decodes the disk of a server for the oracle, without the storage code of the server.
//!
//! If both used the same code, a mistake in it would change what a server stores and also what the
//! oracle believes, and no check could notice. So this file follows only the description in
//! `docs/reference/disk-format.md`, and decodes every byte itself. It must not import the codec,
//! the write-ahead log, or the types of Raft.
//!
//! While a server writes, the decoder is stricter than the server. A server accepts a log whose
//! marks lag behind, although damage to acknowledged records then looks like a torn tail.
//! [`DecodedDisk::follow`] reports such a mark.

use bytes::Bytes;
use labrpc::persister::Directory;
use labrpc::{EntryPayload, Index, Members, NodeId, Term};
use sim_model::system::{DurableChange, Recovered};
use xxhash_rust::xxh3::xxh3_64;

const IDENTITY: &str = "identity";
const IDENTITY_SALT: u32 = 0x4944_4e54;
const SNAPSHOT_SALT: u32 = 0x534e_4150;
const FORMAT: u64 = 2;
/// The first bytes of a frame: a magic number, the version, and a zero.
const MAGIC: [u8; 4] = *b"SL\x01\0";
/// The size of a frame without its record.
const HEAD: usize = 32;

/// The content of a disk, decoded up to a position in its newest log.
#[derive(Clone, Default)]
pub struct DecodedDisk {
    /// The state after all records so far.
    pub state: Recovered,
    /// The membership in the latest snapshot record.
    pub members: Option<Members>,
    /// The name of the newest log; empty if there is none.
    pub log: String,
    /// Whether to leave the content of snapshots empty, because a service keeps it elsewhere.
    skips_content: bool,
    /// The owner of the files.
    owner: String,
    /// The length of the log when it was sealed.
    sealed: usize,
    position: Position,
    /// The log up to `position`. Shorter, if a record was wrong.
    decoded_bytes: Vec<u8>,
    has_records: bool,
}

impl DecodedDisk {
    /// Decodes a whole disk.
    ///
    /// # Errors
    /// What is damaged, missing or wrong on this disk.
    pub fn read(disk: &dyn Directory, owner: &str) -> Result<DecodedDisk, String> {
        DecodedDisk::default().read_again(disk, owner, false)
    }

    /// Like [`DecodedDisk::read`]. With `skips_content`, the content of snapshots stays empty.
    /// If the log still begins with the bytes that are decoded here, continues after them.
    pub(super) fn read_again(
        &self,
        disk: &dyn Directory,
        owner: &str,
        skips_content: bool,
    ) -> Result<DecodedDisk, String> {
        let mut decoded = DecodedDisk { owner: owner.into(), skips_content, ..Default::default() };
        if let Some(file) = disk.content(IDENTITY) {
            sealed_content(IDENTITY, &file, IDENTITY_SALT, owner)?;
        }
        let Some((log, salt)) = newest_log(disk) else {
            let is_evidence = |name: &String| {
                name == IDENTITY || (name.starts_with("snap-") && !name.ends_with(".tmp"))
            };
            return match disk.names().into_iter().find(is_evidence) {
                Some(name) => Err(format!("there is no log, but `{name}` exists")),
                None => Ok(decoded),
            };
        };
        decoded.log = log;
        decoded.position.chain = salt;
        let file = disk.content(&decoded.log).unwrap_or_default();
        decoded.sealed = decoded.position.seal(&decoded.log, &file, owner)?;
        let is_complete = self.decoded_bytes.len() == self.position.offset;
        if self.log == decoded.log && is_complete && file.starts_with(&self.decoded_bytes) {
            decoded = self.clone();
        }
        let mut changes = Vec::new();
        while let Some(frame) = decoded.position.next(&file) {
            decoded.apply(frame.record, &mut changes, None)?;
        }
        if decoded.position.offset < decoded.sealed {
            return Err(format!("`{}` is damaged in its sealed part", decoded.log));
        }
        decoded.position.expect_torn_tail(&decoded.log, &file)?;
        // Earlier records may name older snapshots, which are gone.
        if let Some((index, term, content)) = &mut decoded.state.snapshot
            && !skips_content
        {
            *content = snapshot_content(disk, owner, *index, *term)?;
        }
        decoded
            .decoded_bytes
            .extend_from_slice(&file[decoded.decoded_bytes.len()..decoded.position.offset]);
        if decoded.has_records {
            expect_identity(disk)?;
        }
        Ok(decoded)
    }

    /// Decodes the records that a sync has made durable since the last call, and appends to
    /// `changes` how they change the state.
    ///
    /// # Errors
    /// What is damaged, missing or wrong on this disk.
    pub fn follow(
        &mut self,
        disk: &dyn Directory,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        let file = disk.content(&self.log).unwrap_or_default();
        let synced = self.position.offset;
        let mut wrong_mark = None;
        while let Some(frame) = self.position.next(&file) {
            wrong_mark = wrong_mark.or((frame.mark != synced as u64).then_some(frame.mark));
            self.apply(frame.record, changes, Some(disk))?;
        }
        if self.decoded_bytes.len() == synced {
            self.decoded_bytes
                .extend_from_slice(file.get(synced..self.position.offset).unwrap_or_default());
        }
        if let Some(mark) = wrong_mark {
            return Err(format!(
                "`{}` was durable up to {synced}, but a new record says up to {mark}, so a \
                 server cannot distinguish damage from a torn tail",
                self.log
            ));
        }
        if self.position.offset > synced {
            expect_identity(disk)?;
        }
        self.position.expect_torn_tail(&self.log, &file)
    }

    /// Applies a record to the state, and appends its effects to `changes`. With a disk, also reads
    /// the content of a snapshot.
    ///
    /// # Errors
    /// Why the record is wrong. A record that only contradicts an earlier one is applied
    /// nevertheless.
    fn apply(
        &mut self,
        record: &[u8],
        changes: &mut Vec<DurableChange>,
        disk: Option<&dyn Directory>,
    ) -> Result<(), String> {
        let (mut change, members) =
            decode(record).ok_or_else(|| format!("`{}` has an unknown record", self.log))?;
        self.has_records = true;
        let mut outcome = Ok(());
        match &mut change {
            // An entry truncates the log from its index on.
            DurableChange::Entry { index, .. } => {
                if *index <= self.state.last().0 {
                    let truncation = DurableChange::Truncated { from: *index };
                    self.state.apply(&truncation);
                    changes.push(truncation);
                }
                let (last, _) = self.state.last();
                if *index != last.next() {
                    outcome = Err(format!("entry {index} follows entry {last}"));
                }
            }
            DurableChange::Snapshot { index, term, content } => {
                if let Some(disk) = disk.filter(|_| !self.skips_content) {
                    *content = snapshot_content(disk, &self.owner, *index, *term)?;
                }
                let in_force = self.membership_at(*index, *term);
                if in_force.is_some_and(|in_force| Some(in_force) != members.as_ref()) {
                    outcome = Err(format!(
                        "the snapshot up to {index} has another membership than the log at {index}"
                    ));
                }
                self.members = members;
            }
            DurableChange::HardState { .. } | DurableChange::Truncated { .. } => {}
        }
        self.state.apply(&change);
        changes.push(change);
        outcome
    }

    /// The membership in force at an entry of the log. `None` if the log lacks the entry, or if
    /// neither the log nor a snapshot has named a membership so far.
    fn membership_at(&self, index: Index, term: Term) -> Option<&Members> {
        let entries = &self.state.entries;
        let at = entries.iter().position(|(at, of, _)| (*at, *of) == (index, term))?;
        let latest = entries[..=at].iter().rev().find_map(|(_, _, content)| match content {
            EntryPayload::Membership(members) => Some(&**members),
            _ => None,
        });
        latest.or(self.members.as_ref())
    }

    /// Whether the newest log on the disk is the one that is decoded here.
    pub fn has_newest_log(&self, disk: &dyn Directory) -> bool {
        newest_generation(disk).is_some_and(|newest| Some(newest) == generation(&self.log))
    }

    /// Whether the newest log on the disk ends where this decoder has stopped.
    pub fn is_current(&self, disk: &dyn Directory) -> bool {
        self.has_newest_log(disk)
            && disk.content(&self.log).is_some_and(|file| file.len() == self.position.offset)
    }

    /// Checks a log that has just got its name.
    ///
    /// # Errors
    /// The seal does not cover the whole log.
    pub fn expect_sealed(&self) -> Result<(), String> {
        let log = &self.log;
        let length = self.position.offset;
        if self.sealed == length {
            return Ok(());
        }
        Err(format!(
            "`{log}` has {length} bytes, but its seal covers only {}, so damage to the rest would \
             look like a torn tail",
            self.sealed
        ))
    }
}

// --- files

/// The name and the salt of the log with the highest generation.
fn newest_log(disk: &dyn Directory) -> Option<(String, u32)> {
    newest_generation(disk).map(|newest| (format!("log-{newest:08x}"), newest as u32))
}

fn newest_generation(disk: &dyn Directory) -> Option<u64> {
    disk.names().iter().filter_map(|name| generation(name)).max()
}

fn generation(log: &str) -> Option<u64> {
    u64::from_str_radix(log.strip_prefix("log-")?, 16).ok()
}

/// Without the identity file, a server that lost its log could start as a new server.
fn expect_identity(disk: &dyn Directory) -> Result<(), String> {
    match disk.content(IDENTITY) {
        Some(_) => Ok(()),
        None => Err(format!("the log has records, but the file `{IDENTITY}` is missing")),
    }
}

/// The content of a snapshot file.
pub(crate) fn snapshot_content(
    disk: &dyn Directory,
    owner: &str,
    Index(index): Index,
    Term(term): Term,
) -> Result<Bytes, String> {
    let name = format!("snap-{index:08x}-{term:08x}");
    let file = disk.content(&name).ok_or_else(|| format!("the snapshot `{name}` is missing"))?;
    let salt = xxh3_64(&[index.to_le_bytes(), term.to_le_bytes()].concat()) as u32 ^ SNAPSHOT_SALT;
    sealed_content(&name, &file, salt, owner).map(Bytes::from)
}

/// The content of a file that must be sealed to its end: all records after the seal, joined.
fn sealed_content(name: &str, file: &[u8], salt: u32, owner: &str) -> Result<Vec<u8>, String> {
    let mut position = Position { offset: 0, chain: salt };
    let sealed = position.seal(name, file, owner)?;
    let mut content = Vec::with_capacity(file.len());
    while let Some(frame) = position.next(file) {
        content.extend_from_slice(frame.record);
    }
    if position.offset == file.len() && sealed == file.len() {
        Ok(content)
    } else {
        Err(format!("`{name}` is damaged at offset {}", position.offset))
    }
}

// --- frames

/// A record in its frame.
struct Frame<'f> {
    checksum: u32,
    /// The log was durable up to this offset when the frame was written.
    mark: u64,
    /// The checksum of the previous frame, or the salt of the file.
    chain: u32,
    record: &'f [u8],
}

impl<'f> Frame<'f> {
    /// The frame at this offset; `None` if it is damaged or belongs to another offset.
    #[inline]
    fn at(file: &'f [u8], offset: usize) -> Option<Frame<'f>> {
        let head = file.get(offset..offset + HEAD)?;
        let length = number(&head[8..12]) as usize;
        let checked = file.get(offset + 8..offset + 12 + length)?;
        let frame = Frame {
            checksum: number(&head[4..8]) as u32,
            mark: number(&head[20..28]),
            chain: number(&head[28..32]) as u32,
            record: checked.get(HEAD - 8..)?,
        };
        let is_valid = head[..4] == MAGIC
            && number(&head[12..20]) == offset as u64
            && frame.mark <= offset as u64
            && crc32fast::hash(checked) == frame.checksum;
        is_valid.then_some(frame)
    }
}

/// A position between two frames of a file.
#[derive(Clone, Default)]
struct Position {
    offset: usize,
    /// The checksum of the frame before this position, or the salt of the file.
    chain: u32,
}

impl Position {
    /// Reads the next frame. `None` at the end of the file, or if the next bytes are not a frame
    /// that continues the previous one.
    fn next<'f>(&mut self, file: &'f [u8]) -> Option<Frame<'f>> {
        let frame = Frame::at(file, self.offset).filter(|frame| frame.chain == self.chain)?;
        self.offset += HEAD + frame.record.len();
        self.chain = frame.checksum;
        Some(frame)
    }

    /// Reads the seal at the start of a file. Returns the length that the file had when it was
    /// sealed.
    fn seal(&mut self, name: &str, file: &[u8], owner: &str) -> Result<usize, String> {
        let seal = self.next(file).ok_or_else(|| format!("`{name}` does not begin with a seal"))?;
        let mut fields = Fields(seal.record);
        match (fields.number(), fields.take(8), fields.bytes()) {
            (Some(FORMAT), Some(sealed), Some(found)) if found == owner.as_bytes() => {
                Ok(number(sealed) as usize)
            }
            _ => Err(format!("`{name}` has another format or another owner")),
        }
    }

    /// Checks that a power failure can explain the rest of the file. A power failure tears only
    /// bytes that were not durable, so no later frame may have a mark after this position.
    fn expect_torn_tail(&self, name: &str, file: &[u8]) -> Result<(), String> {
        let later = (self.offset..file.len()).filter_map(|offset| Frame::at(file, offset));
        match later.map(|frame| frame.mark).max() {
            Some(mark) if mark > self.offset as u64 => Err(format!(
                "`{name}` is damaged at offset {}, but was durable up to {mark}",
                self.offset
            )),
            _ => Ok(()),
        }
    }
}

// --- records

/// The change that a record describes, and the membership if it is a snapshot record. The content
/// of a snapshot is in its own file.
fn decode(record: &[u8]) -> Option<(DurableChange, Option<Members>)> {
    let mut fields = Fields(record);
    let mut members = None;
    let change = match fields.number()? {
        0 => {
            let (term, index) = fields.entry_id()?;
            members = Some(fields.members()?);
            DurableChange::Snapshot { index, term, content: Bytes::new() }
        }
        1 => {
            let term = Term(fields.number()?);
            let vote = match fields.number()? {
                0 => None,
                1 => Some(fields.node()?),
                _ => return None,
            };
            DurableChange::HardState { term, vote }
        }
        2 => DurableChange::Truncated { from: Index(fields.number()?).next() },
        3 => {
            let (term, index) = fields.entry_id()?;
            let content = match fields.number()? {
                0 => EntryPayload::Noop,
                1 => EntryPayload::Command(Bytes::copy_from_slice(fields.bytes()?)),
                2 => EntryPayload::Membership(Box::new(fields.members()?)),
                _ => return None,
            };
            DurableChange::Entry { index, term, content }
        }
        _ => return None,
    };
    fields.0.is_empty().then_some((change, members))
}

/// The rest of a record, read field by field. The methods return `None` if the rest does not begin
/// with a valid field.
struct Fields<'r>(&'r [u8]);

impl<'r> Fields<'r> {
    fn take(&mut self, length: usize) -> Option<&'r [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    /// A number up to 250 is one byte. Before a larger one, a byte states its width.
    fn number(&mut self) -> Option<u64> {
        match self.take(1)?[0] {
            251 => self.take(2).map(number),
            252 => self.take(4).map(number),
            253 => self.take(8).map(number),
            254 | 255 => None,
            small => Some(small.into()),
        }
    }

    fn bytes(&mut self) -> Option<&'r [u8]> {
        let length = self.number()?;
        self.take(length as usize)
    }

    fn entry_id(&mut self) -> Option<(Term, Index)> {
        Some((Term(self.number()?), Index(self.number()?)))
    }

    fn node(&mut self) -> Option<NodeId> {
        u32::try_from(self.number()?).ok().map(NodeId)
    }

    fn members(&mut self) -> Option<Members> {
        let mut nodes = || {
            let count = self.number()?;
            (0..count).map(|_| self.node()).collect::<Option<Vec<NodeId>>>()
        };
        Some(Members::new(nodes()?, nodes()?))
    }
}

/// A number of fixed width, little endian.
fn number(bytes: &[u8]) -> u64 {
    bytes.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))
}
