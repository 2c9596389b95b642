//! Finds the latest state that can be computed from a node's files, even if some are corrupt.
//!
//! A node must not start from such a state, because it may lack entries that the node has
//! acknowledged. But it is a state that the node once had, so it is worth saving.

use super::{Contents, DiskProblem, engine};
use labrpc::persister::{self, SnapshotId};
use labrpc::wal::Tail;
use labrpc::{Index, Term};
use shardlab::engine::{Checkpoint, Engine, Label, MemoryEngine};
use shardlab::raft::{Entry, EntryId, Saved, storage};
use shardlab::rsm::storage::engine_file;

/// A checkpoint, and the entries that follow it.
pub(super) struct Readable {
    /// The name of the checkpoint's file.
    pub(super) file: String,
    pub(super) checkpoint: Checkpoint,
    pub(super) entries: Vec<Entry>,
}

impl Readable {
    /// Also returns the log if it is intact, and reports why a node could not start.
    pub(super) fn find(
        contents: &Contents<'_>,
        owner: &str,
        mut report: impl FnMut(DiskProblem),
    ) -> (Option<Saved>, Option<Readable>) {
        let (saved, problem) = match intact_log(contents, owner) {
            Err(problem) => (None, problem),
            Ok(saved) => match checkpoint(contents, saved.base(), owner) {
                Err(problem) => (Some(saved), problem),
                Ok((file, checkpoint)) => {
                    let applied = checkpoint.label.index;
                    let entries = saved.entries.iter().filter(|it| it.id.index > applied);
                    let entries = entries.cloned().collect();
                    return (Some(saved), Some(Readable { file, checkpoint, entries }));
                }
            },
        };
        // The other problems concern the files of another node or version.
        let readable = problem.is_repairable.then(|| Readable::salvage(contents, owner)).flatten();
        report(problem);
        (saved, readable)
    }

    /// The record that names the latest checkpoint may be lost, so this tries each file.
    fn salvage(contents: &Contents<'_>, owner: &str) -> Option<Readable> {
        let names = Vec::from_iter(contents.sizes.keys().cloned());
        let in_engine = engine_file(&names, Index(u64::MAX))
            .and_then(|name| Some((name.clone(), engine::open(contents.disk, name, owner).ok()?)));
        let snapshots = names.iter().filter_map(|name| {
            let SnapshotId(index, term) = SnapshotId::parse(name)?;
            snapshot(contents, EntryId::new(Term(term), Index(index)), owner).ok()
        });
        let (file, checkpoint) =
            snapshots.chain(in_engine).max_by_key(|(_, it)| it.label.index).unwrap_or_default();
        let mut readable = Readable { file, checkpoint, entries: Vec::new() };
        let log = log_before_corruption(contents);
        let start = readable.last();
        if log.base() == start || log.entries.iter().any(|entry| entry.id == start) {
            readable.entries = log.entries;
            readable.entries.retain(|entry| entry.id.index > start.index);
        }
        (readable.last() != EntryId::ZERO).then_some(readable)
    }

    pub(super) fn last(&self) -> EntryId {
        let Label { index, term, .. } = self.checkpoint.label;
        self.entries.last().map_or(EntryId::new(term, index), |entry| entry.id)
    }
}

/// What a server would recover from its log.
fn intact_log(contents: &Contents<'_>, owner: &str) -> Result<Saved, DiskProblem> {
    let files = &contents.files;
    let records = persister::read_records(files, owner)?.unwrap_or_default();
    Saved::recover(records.iter()).map_err(|error| {
        let file = persister::current_log(files).map_or_else(String::new, |(name, _)| name);
        let message = format!("`{file}`: {error}");
        DiskProblem { file, offset: None, message, is_repairable: false }
    })
}

/// Later records are of no use, because each command depends on all earlier ones.
fn log_before_corruption(contents: &Contents<'_>) -> Saved {
    let Some((name, salt)) = persister::current_log(&contents.files) else {
        return Saved::default();
    };
    let mut tail = Tail::new(salt);
    let records = std::iter::from_fn(|| tail.read_next(&contents.files[&name]));
    // The first record is the seal.
    Saved::recover(records.skip(1)).unwrap_or_default()
}

/// The checkpoint from which a server would start, and the name of its file.
pub(super) fn checkpoint(
    contents: &Contents<'_>,
    base: EntryId,
    owner: &str,
) -> Result<(String, Checkpoint), DiskProblem> {
    let names = Vec::from_iter(contents.sizes.keys().cloned());
    if let Some(name) = engine_file(&names, base.index) {
        let opened = engine::open(contents.disk, name, owner);
        let checkpoint = opened.map_err(|error| engine::problem(name, &error))?;
        if checkpoint.label.index >= base.index {
            return Ok((name.clone(), checkpoint));
        }
    }
    snapshot(contents, base, owner)
}

fn snapshot(
    contents: &Contents<'_>,
    last: EntryId,
    owner: &str,
) -> Result<(String, Checkpoint), DiskProblem> {
    let name = String::from("snapshot");
    if last == EntryId::ZERO {
        return Ok((name, Checkpoint::default()));
    }
    let stream = persister::read_snapshot(&contents.files, storage::snapshot_id(last), owner)?;
    let label = Label { index: last.index, term: last.term, received: None };
    let loaded = MemoryEngine::load(label, &stream).and_then(|engine| engine.checkpoint());
    let checkpoint = loaded.map_err(|error| engine::problem(&name, &error))?;
    Ok((name, checkpoint))
}
