//! Backups of a running cluster, and their restoration into another one.
//!
//! A backup has each shard as it was at one instant after the backup began. Transactions stay
//! within a shard, so it has each of them completely or not at all. It keeps keys, values, flags
//! and times to live. Versions, revisions and sessions start again in the restored cluster.
//!
//! The file is a sequence of [checksummed frames](labgob::frame), each with its number and one
//! part: a header, any number of keys, and an end.

use crate::client::{Client, ClientError};
use crate::cluster::group_settings;
use crate::files::format::describe_newer;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use kvapi::{OpKind, Ttl, Txn, TxnOp};
use labgob::frame::{self, FrameError};
use labrpc::NodeId;
use serde::{Deserialize, Serialize};
use shardlab::engine::stream::{Decoder, Item};
use shardlab::engine::{Checkpoint, Malformed, TableId};
use shardlab::kvraft::StoredKey;
use shardlab::rsm::download::{Download, Unavailable};
use shardlab::rsm::{Replica, ServiceClerk};
use shardlab::shardkv::{self, GroupQuery, ShardKv};
use shardlab::shardmaster::{GroupId, ShardId, shard_of};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The header is this text, followed by the version of the format.
const HEADER: &str = "shardlab backup ";
const FORMAT: u32 = 1;
/// A part ends after this many keys or bytes. So it fits into one transaction.
const PART_KEYS: usize = 1 << 10;
const PART_BYTES: usize = 1 << 20;
/// The number of parts that are restored at the same time.
const CONCURRENCY: usize = 4;
/// The pause before another attempt at shards that are moving.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Why a backup was not written or restored.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error("cannot use `{}`: {error}", .path.display())]
    File { path: PathBuf, error: io::Error },
    #[error("`{}` is damaged or is not a backup: {detail}", .path.display())]
    Damaged { path: PathBuf, detail: String },
    #[error(transparent)]
    Client(#[from] ClientError),
    #[error("{0}: {1}; check `cluster status`")]
    Unavailable(GroupId, Unavailable),
    #[error("cannot read the state of {0}: use the version of this command that its nodes run")]
    Unreadable(GroupId),
    #[error("shard {0} is still moving, or no group owns it; check `cluster status` and retry")]
    NotServed(u32),
}

/// What a backup contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Summary {
    /// The id of the cluster.
    pub cluster: u64,
    pub shards: u32,
    pub keys: u64,
    /// The size of all keys and values.
    pub bytes: u64,
}

#[derive(Serialize, Deserialize)]
enum Part {
    Header(String),
    Keys(Vec<SavedKey>),
    End(Summary),
}

#[derive(Serialize, Deserialize)]
struct SavedKey {
    key: Bytes,
    value: Bytes,
    flags: u32,
    /// The time to live that was left.
    ttl_millis: Option<u64>,
}

/// How much of a backup is written.
#[derive(Clone, Copy, Default)]
struct Position {
    offset: u64,
    parts: u64,
    summary: Summary,
}

struct BackupWriter {
    path: PathBuf,
    file: File,
    position: Position,
}

impl BackupWriter {
    fn write(&mut self, part: &Part) -> Result<(), BackupError> {
        let (mut bytes, Position { offset, parts, summary }) = (Vec::new(), &mut self.position);
        frame::append(&mut bytes, &labgob::encode(&(*parts, part)).expect("a part is limited"));
        (*offset, *parts) = (*offset + bytes.len() as u64, *parts + 1);
        if let Part::Keys(keys) = part {
            summary.keys += keys.len() as u64;
            summary.bytes += keys.iter().map(SavedKey::size).sum::<usize>() as u64;
        }
        self.file.write_all(&bytes).map_err(file_error(&self.path))
    }

    /// Writes keys in parts of limited size.
    fn write_keys(&mut self, keys: Vec<SavedKey>) -> Result<(), BackupError> {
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
    fn rewind(&mut self, to: Position) -> Result<(), BackupError> {
        self.position = to;
        let moved = self.file.seek(SeekFrom::Start(to.offset));
        moved.and_then(|offset| self.file.set_len(offset)).map_err(file_error(&self.path))
    }
}

impl SavedKey {
    fn size(&self) -> usize {
        self.key.len() + self.value.len()
    }
}

fn file_error(path: &Path) -> impl Fn(io::Error) -> BackupError {
    move |error| BackupError::File { path: path.into(), error }
}

/// Writes a backup of a running cluster. The file appears, durably, only when it is complete.
/// `patience` limits each wait for a group.
///
/// # Errors
/// [`BackupError`].
pub async fn save(
    client: &Client,
    path: &Path,
    patience: Duration,
) -> Result<Summary, BackupError> {
    let mut draft = path.as_os_str().to_owned();
    draft.push(".partial");
    let draft = PathBuf::from(draft);
    let file = File::create(&draft).map_err(file_error(&draft))?;
    let mut writer = BackupWriter { path: draft.clone(), file, position: Position::default() };
    let summary = save_shards(client, &mut writer, patience).await;
    let summary = summary.inspect_err(|_| _ = fs::remove_file(&draft))?;
    let directory = path.parent().filter(|parent| *parent != Path::new(""));
    let publish = || {
        writer.file.sync_all()?;
        fs::rename(&draft, path)?;
        File::open(directory.unwrap_or(Path::new(".")))?.sync_all()
    };
    publish().map_err(file_error(path))?;
    Ok(summary)
}

async fn save_shards(
    client: &Client,
    writer: &mut BackupWriter,
    patience: Duration,
) -> Result<Summary, BackupError> {
    writer.write(&Part::Header(format!("{HEADER}{FORMAT}")))?;
    let (env, mut config) = (client.env(), client.configuration().await?);
    let shards = config.shards.len() as u32;
    let mut missing: BTreeSet<ShardId> = (0..shards).map(ShardId).collect();
    let mut progress_at = env.now();
    while let Some(&first) = missing.first() {
        if env.now().since(progress_at) > patience {
            return Err(BackupError::NotServed(first.0));
        }
        let owners: BTreeSet<_> = missing.iter().filter_map(|shard| config.owner(*shard)).collect();
        for group in owners {
            let servers = config.groups.get(&group).cloned().unwrap_or_default();
            let source = SavedGroup { client, group, servers, shards, patience };
            for shard in source.save(writer, &missing).await? {
                missing.remove(&shard);
                progress_at = env.now();
            }
        }
        if !missing.is_empty() {
            env.sleep(RETRY_INTERVAL).await;
            config = client.configuration().await?;
        }
    }
    let summary = Summary { cluster: client.cluster_id(), shards, ..writer.position.summary };
    writer.write(&Part::End(summary))?;
    Ok(summary)
}

/// A group whose shards are saved.
struct SavedGroup<'a> {
    client: &'a Client,
    group: GroupId,
    servers: Vec<NodeId>,
    shards: u32,
    patience: Duration,
}

impl SavedGroup<'_> {
    /// Saves those of the wanted shards that the group serves now, and returns them.
    async fn save(
        self,
        writer: &mut BackupWriter,
        wanted: &BTreeSet<ShardId>,
    ) -> Result<Vec<ShardId>, BackupError> {
        let SavedGroup { client, group, servers, shards, patience } = self;
        let (env, policy) = (client.env(), client.retry_policy());
        let mut clerk = ServiceClerk::<ShardKv>::new(env, servers.clone(), shardkv::KINDS, policy);
        // This read is linearizable: its index covers every write that was acknowledged before.
        let status = clerk.query(GroupQuery::Status).await;
        let (index, answer) = status.map_err(|_| BackupError::Unavailable(group, Unavailable))?;
        let shardkv::GroupAnswer::Status(status) = answer else { return Ok(Vec::new()) };
        if !status.owned.iter().any(|shard| wanted.contains(shard)) {
            return Ok(Vec::new());
        }
        let mut download = Download::new(client.env(), servers, index, patience);
        let (start, mut decoder, mut state) = (writer.position, Decoder::default(), None);
        loop {
            let chunk = download.next_chunk().await;
            let chunk = chunk.map_err(|error| BackupError::Unavailable(group, error))?;
            if chunk.offset == 0 {
                writer.rewind(start)?;
                decoder = Decoder::default();
            }
            let mut keys = Vec::new();
            let decoded = decoder.push(&chunk.data, |item| {
                match item {
                    Item::Head(head) => state = Some(GroupState::new(group, shards, head, wanted)?),
                    Item::Row(table, key, row) => {
                        keys.extend(state.as_ref().ok_or(Malformed)?.decode(table, key, row)?);
                    }
                }
                Ok(())
            });
            let complete =
                decoded.and_then(|()| if chunk.done { decoder.check_end() } else { Ok(()) });
            complete.map_err(|_| BackupError::Unreadable(group))?;
            writer.write_keys(keys)?;
            if chunk.done {
                return Ok(state.into_iter().flat_map(|state| state.shards).collect());
            }
        }
    }
}

/// The head of a group's checkpoint. It tells which tables belong to which shards.
struct GroupState {
    replica: Replica<ShardKv>,
    /// The wanted shards that the group serves.
    shards: BTreeSet<ShardId>,
}

impl GroupState {
    fn new(
        group: GroupId,
        count: u32,
        head: &[u8],
        wanted: &BTreeSet<ShardId>,
    ) -> Result<GroupState, Malformed> {
        let checkpoint = Checkpoint { head: Bytes::copy_from_slice(head), ..Checkpoint::default() };
        let settings = group_settings(group, count);
        let replica = Replica::<ShardKv>::open(Default::default(), settings, &checkpoint)?;
        let owned = replica.machine().owned().map(|(shard, _)| shard);
        let shards = owned.filter(|shard| wanted.contains(shard)).collect();
        Ok(GroupState { replica, shards })
    }

    /// `None` for a row that is no key of a wanted shard: it belongs to an index, for example, or
    /// to a copy that is moving.
    fn decode(
        &self,
        table: TableId,
        key: &[u8],
        row: &[u8],
    ) -> Result<Option<SavedKey>, Malformed> {
        let group = self.replica.machine();
        let shard = shard_of(key, group.current().shards.len() as u32);
        let Some(owned) = group.shard(shard).filter(|_| self.shards.contains(&shard)) else {
            return Ok(None);
        };
        Ok(owned.kv.decode_row(table, row)?.map(|StoredKey { value, flags, ttl_millis }| {
            SavedKey { key: Bytes::copy_from_slice(key), value, flags, ttl_millis }
        }))
    }
}

/// Reads the parts of a backup in order.
struct BackupReader {
    path: PathBuf,
    file: BufReader<File>,
    parts: u64,
}

impl BackupReader {
    fn open(path: &Path) -> Result<BackupReader, BackupError> {
        let file = BufReader::new(File::open(path).map_err(file_error(path))?);
        let mut reader = BackupReader { path: path.into(), file, parts: 0 };
        let format = match reader.next_part()? {
            Part::Header(text) => text.strip_prefix(HEADER).and_then(|it| it.parse().ok()),
            Part::Keys(_) | Part::End(_) => None,
        };
        match format {
            Some(FORMAT) => Ok(reader),
            Some(found) if found > FORMAT => {
                let problem = format!("it has {}", describe_newer(found, FORMAT));
                Err(file_error(path)(io::Error::new(io::ErrorKind::Unsupported, problem)))
            }
            _ => Err(reader.damaged("it has no header")),
        }
    }

    fn damaged(&self, detail: impl ToString) -> BackupError {
        BackupError::Damaged { path: self.path.clone(), detail: detail.to_string() }
    }

    fn next_part(&mut self) -> Result<Part, BackupError> {
        let (mut bytes, number) = (Vec::new(), self.parts);
        let payload = loop {
            match frame::parse(&bytes, labgob::LIMIT as usize) {
                Ok(frame) => break frame.payload,
                Err(FrameError::Incomplete { missing }) => {
                    let read = (&mut self.file).take(missing as u64).read_to_end(&mut bytes);
                    if read.map_err(file_error(&self.path))? < missing {
                        return Err(self.damaged(format!("it ends early, in part {number}")));
                    }
                }
                Err(error) => return Err(self.damaged(format!("part {number}: {error}"))),
            }
        };
        self.parts += 1;
        match labgob::decode::<(u64, Part)>(payload) {
            Ok((found, part)) if found == number => Ok(part),
            _ => Err(self.damaged(format!("part {number} is missing"))),
        }
    }
}

/// Reads a whole backup and verifies its checksums.
///
/// # Errors
/// [`BackupError::File`], [`BackupError::Damaged`].
pub fn verify(path: &Path) -> Result<Summary, BackupError> {
    let mut reader = BackupReader::open(path)?;
    loop {
        if let Part::End(summary) = reader.next_part()? {
            let has_more = reader.file.read(&mut [0]).map_err(file_error(path))? > 0;
            return if has_more {
                Err(reader.damaged("bytes follow its end"))
            } else {
                Ok(summary)
            };
        }
    }
}

/// Writes all keys of a backup to a cluster. What was left of a time to live begins now.
///
/// # Errors
/// [`BackupError`]. The cluster then has a part of the keys.
pub async fn restore(client: &Client, path: &Path) -> Result<(), BackupError> {
    let (mut reader, shards) =
        (BackupReader::open(path)?, client.configuration().await?.shards.len());
    let parts = std::iter::from_fn(move || match reader.next_part() {
        Ok(Part::Keys(keys)) => Some(Ok(keys)),
        Ok(Part::Header(_) | Part::End(_)) => None,
        Err(error) => Some(Err(error)),
    });
    let writes = stream::iter(parts).map(|keys| write_keys(client, shards as u32, keys));
    writes.buffer_unordered(CONCURRENCY).try_collect().await
}

async fn write_keys(
    client: &Client,
    shards: u32,
    keys: Result<Vec<SavedKey>, BackupError>,
) -> Result<(), BackupError> {
    let mut by_shard = BTreeMap::<ShardId, Vec<TxnOp>>::new();
    for SavedKey { key, value, flags, ttl_millis } in keys? {
        // A time to live of 0 would delete the key at once.
        let ttl = ttl_millis.map_or(Ttl::Never, |millis| Ttl::Millis(millis.max(1)));
        let ops = by_shard.entry(shard_of(&key, shards)).or_default();
        ops.push(TxnOp::new(key, OpKind::Set { value, flags, ttl }));
    }
    for ops in by_shard.into_values() {
        client.transact(Txn { guards: Vec::new(), ops }).await?;
    }
    Ok(())
}
