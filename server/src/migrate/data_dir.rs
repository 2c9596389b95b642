//! Gives the data directory of a node today's format when the node starts, or says that the whole
//! cluster needs [`super::upgrade`] first.
//!
//! Format 2 differs from today's in its disk engine. The node copies the state into a new file,
//! raises the format in `owner`, and then renames the copy over the original. So the release that
//! wrote the directory can still use it until the copy is complete, and after a crash at any point
//! the next start continues.

use super::redb_engine;
use crate::cluster::data_dir::{NodeIdentity, write_identity};
use crate::files::format::{FORMAT, NODE_FORMAT, UPGRADE_PAGE};
use crate::files::{DISK, DataDirError};
use bytes::Bytes;
use labrpc::{BlockingDisk, DiskError};
use shardlab::engine::stream::{Encoder, Loader};
use shardlab::engine::{Checkpoint, DiskEngine, DiskOptions, Engine, EngineError};
use shardlab::rsm::storage::{DAMAGED, INCOMING};
use std::io;
use std::path::Path;

/// What an earlier release leaves behind if it is interrupted while it writes `owner`.
pub(crate) const IDENTITY_DRAFT: &str = "owner.draft";
/// The directory with the new `owner` and `disk`, during `cluster upgrade`.
pub(super) const STAGED: &str = "upgrade";
/// The extension of the files that `cluster upgrade` has replaced.
pub(super) const RETIRED: &str = "format-1";
/// The size of each commit of a copy, and of the cache of each engine.
const BATCH_BYTES: u64 = 4 << 20;

/// Describes a directory that no node may use before `cluster upgrade`, and says what to do.
/// `format` is the one in its `owner`.
pub(crate) fn missing_upgrade(path: &Path, format: Option<u32>) -> Option<String> {
    let upgrade = || {
        let cluster = path.parent().filter(|dir| dir.join("cluster.toml").exists());
        let cluster = cluster.map(|dir| if dir == Path::new("") { Path::new(".") } else { dir });
        let cluster = cluster.map_or("DIR".into(), Path::to_string_lossy);
        let cluster = shlex::try_quote(&cluster).unwrap_or("DIR".into());
        format!("`shardlab cluster upgrade --dir {cluster}` (see {UPGRADE_PAGE})")
    };
    let disk = path.join(DISK);
    Some(match format {
        Some(found) if found < FORMAT => format!(
            "format {found} of an earlier release; stop all nodes, and convert the cluster with {}",
            upgrade()
        ),
        None if path.join(STAGED).exists() => {
            format!("an earlier format, and its upgrade has not finished; run {}", upgrade())
        }
        None if !disk.exists() && disk.with_extension(RETIRED).exists() => format!(
            "format 1, and has only the files from before its upgrade; to use them, remove \
             `.{RETIRED}` from their names on all nodes (see {UPGRADE_PAGE})"
        ),
        _ => return None,
    })
}

/// Converts the locked directory at `path`, whose `owner` has this identity. Blocks.
pub(crate) fn upgrade(
    path: &Path,
    identity: &NodeIdentity,
    disk: &BlockingDisk,
) -> Result<(), DataDirError> {
    let raise_format = || match identity.format {
        NODE_FORMAT => Ok(()),
        _ => write_identity(path, &NodeIdentity { format: NODE_FORMAT, ..identity.clone() })
            .map_err(|error| DataDirError::Io { path: path.into(), error }),
    };
    let names = disk.list().map_err(|error| failure(path, error.into()))?;
    // The server replaces a corrupt engine with a copy from its group.
    let is_intact = |name: &str| !name.ends_with(DAMAGED) && !names.contains(&note_about(name));
    for name in names.iter().filter(|name| name.starts_with("state-") && is_intact(name)) {
        if copy_if_earlier(disk, name, identity).map_err(|error| failure(path, error))? {
            raise_format()?;
            let renamed = disk.rename(INCOMING, name).and_then(|()| disk.sync_dir());
            renamed.map_err(|error| failure(path, error.into()))?;
        }
    }
    raise_format()
}

fn note_about(engine: &str) -> String {
    format!("{engine}{DAMAGED}")
}

/// Returns whether [`INCOMING`] is now a durable copy of this engine in today's format.
fn copy_if_earlier(
    disk: &BlockingDisk,
    name: &str,
    identity: &NodeIdentity,
) -> Result<bool, EngineError> {
    let file = disk.open(name)?;
    if !redb_engine::has_format(&*file) {
        return Ok(false);
    }
    tracing::info!(
        target: "shardlab::node", node = %identity.node,
        "converts its state to format {NODE_FORMAT}"
    );
    let options = DiskOptions { name, owner: &identity.disk_owner(), cache_bytes: BATCH_BYTES };
    let copied = redb_engine::read(file, options).and_then(|state| copy(&state, disk, options));
    if copied.is_err() {
        // It may have filled the disk. If it stays, the next attempt replaces it.
        _ = disk.remove(INCOMING);
    }
    match copied {
        Err(EngineError::Damaged { file, detail }) if file == name => {
            let note = disk.create(&note_about(name))?;
            note.write_at(0, detail.as_bytes())?;
            note.sync()?;
            disk.sync_dir()?;
            Ok(false)
        }
        copied => copied.map(|()| true),
    }
}

fn copy(
    Checkpoint { label, head, view }: &Checkpoint,
    disk: &BlockingDisk,
    options: DiskOptions<'_>,
) -> Result<(), EngineError> {
    let options = DiskOptions { name: INCOMING, ..options };
    let engine = DiskEngine::create(disk.create(INCOMING)?, options)?;
    let mut encoder = Encoder::new(Bytes::clone(head));
    let mut loader = Loader::default();
    // The first commit needs the whole head.
    let mut length = encoder.head_size() + BATCH_BYTES;
    let mut offset = 0;
    loop {
        let (chunk, is_last) = encoder.read((offset, length), |table, key| view.rows(table, key));
        view.check()?;
        loader.push(&chunk)?;
        engine.commit(&loader.take_batch(*label))?;
        if is_last {
            return Ok(loader.check_end()?);
        }
        offset += chunk.len() as u64;
        length = BATCH_BYTES;
    }
}

fn failure(path: &Path, error: EngineError) -> DataDirError {
    let path = path.into();
    match error {
        EngineError::Disk(DiskError::Full(_)) => DataDirError::NoSpaceToConvert { path },
        EngineError::Disk(error) => DataDirError::Io { path, error: io::Error::other(error) },
        error => DataDirError::NotConverted { path, error },
    }
}
