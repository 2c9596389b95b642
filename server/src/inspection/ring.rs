//! Inspects the data directory of a ring's node.

use super::report::{files_to_json, write_files};
use super::{Contents, DiskProblem, InspectedFile, InspectionError, engine, read_steadily};
use crate::files::{DISK, DataDirError};
use bytes::Bytes;
use history::json_text;
use labrpc::persister::{self, RecoveryError};
use serde_json::{Value, json};
use shardlab::raft::EntryId;
use shardlab::ring::RingLog;
use std::fmt;
use std::path::Path;

/// The content of the data directory of a ring's node.
#[derive(Default)]
#[non_exhaustive]
pub struct RingInspection {
    /// The node, its ring and N, as the files name them.
    pub owner: String,
    /// The process that runs the node.
    pub pid: Option<i32>,
    pub files: Vec<InspectedFile>,
    /// Empty if the node can use all its files.
    pub problems: Vec<DiskProblem>,
    /// `None` if the log is damaged.
    pub log: Option<RingLog>,
    /// The number of keys with values, and of tombstones. `None` if damage hides some.
    pub counts: Option<(u64, u64)>,
    /// The keys with their siblings, including hints, if they were requested.
    pub keys: Vec<(Bytes, Vec<Bytes>)>,
}

/// Like [`super::inspect`], for a node of a ring.
///
/// # Errors
/// [`InspectionError`] if the directory belongs to no such node, or is not readable.
pub fn inspect(path: &Path, with_keys: bool) -> Result<RingInspection, InspectionError> {
    let has_format = crate::ring::check_format(path)?.is_some();
    let no_node = || InspectionError::NoNode(path.into());
    let examine = |pid, contents: &Contents<'_>| {
        let owner = owner(contents).or(has_format.then(|| "an unknown node".into()));
        let owner = owner.ok_or_else(no_node)?;
        let (files, problems) = contents.verify(&owner);
        let mut found = RingInspection { owner, pid, files, problems, ..Default::default() };
        let verified = found.read_objects(contents, with_keys);
        let problem = verified.clone().err().filter(|it| !found.problems.contains(it));
        found.problems.extend(problem);
        contents.list_engines(&mut found.files, verified.ok());
        Ok(found)
    };
    match read_steadily(path, examine, |found| found.problems.is_empty()) {
        Err(InspectionError::DataDir(DataDirError::NoDisk { .. })) if !has_format => Err(no_node()),
        Err(_) if !has_format && !path.join(DISK).is_dir() => Err(no_node()),
        result => result,
    }
}

/// A copy of the directory has no `ring.toml` beside it, but each intact file names its owner.
fn owner(contents: &Contents<'_>) -> Option<String> {
    contents.files.iter().find_map(|(name, bytes)| match persister::verify_file(name, bytes, "") {
        Err(RecoveryError::WrongOwner { found, .. }) if found.contains(", N = ") => Some(found),
        _ => None,
    })
}

impl RingInspection {
    /// Returns the name of the checkpoint's file.
    fn read_objects(
        &mut self,
        from: &Contents<'_>,
        with_keys: bool,
    ) -> Result<String, DiskProblem> {
        let unusable = |message| DiskProblem {
            file: "log".into(),
            offset: None,
            message,
            is_repairable: false,
        };
        let records = persister::read_records(&from.files, &self.owner)?.unwrap_or_default();
        let log = self.log.insert(RingLog::read(&records).map_err(unusable)?);
        self.problems.extend(log.refusal.clone().map(unusable));
        let base = EntryId { index: log.checkpoint, ..EntryId::ZERO };
        let (file, checkpoint) = super::readable::checkpoint(from, base, &self.owner)?;
        let (mut keys, mut tombstones) = (0, 0);
        let visited = log.visit_objects(&checkpoint, &mut |key, object| {
            if object.is_tombstone() {
                tombstones += 1;
            } else {
                keys += 1;
                self.keys.extend(with_keys.then(|| (key, object.values())));
            }
        });
        visited.map_err(|error| engine::problem(&file, &error))?;
        self.counts = Some((keys, tombstones));
        Ok(file)
    }

    /// Whether the node repairs all problems by itself. It cannot replace its log.
    pub fn is_repairable(&self) -> bool {
        self.log.is_some() && self.problems.iter().all(|problem| problem.is_repairable)
    }

    /// The content of the directory as JSON.
    pub fn to_json(&self, with_keys: bool) -> Value {
        let mut report = files_to_json(json!(self.owner), self.pid, &self.files, &self.problems);
        if let Some(log) = &self.log {
            report["checkpoint"] = json!(log.checkpoint.0);
            report["changes"] = json!(log.changes.len());
            report["members"] = json!(members(log));
        }
        if let Some((keys, tombstones)) = self.counts {
            (report["key_count"], report["tombstones"]) = (json!(keys), json!(tombstones));
        }
        if with_keys {
            report["keys"] = self.keys.iter().map(|(key, all)| key_to_json(key, all)).collect();
        }
        report
    }
}

/// A key with its siblings.
pub fn key_to_json(key: &[u8], values: &[Bytes]) -> Value {
    let values = Value::from_iter(values.iter().map(|value| json_text(value)));
    json!({ "key": json_text(key), "values": values })
}

fn members(log: &RingLog) -> Option<Vec<String>> {
    let rows = log.members.as_ref()?.iter().filter(|(_, row)| !row.has_left);
    Some(rows.map(|(id, _)| id.to_string()).collect())
}

impl fmt::Display for RingInspection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "node      {}", self.owner)?;
        writeln!(f, "process   {}", self.pid.map_or("none".into(), |pid| pid.to_string()))?;
        if let Some(log) = &self.log {
            let members = members(log).map_or("the initial ones".into(), |all| all.join(", "));
            writeln!(f, "members   {members}")?;
            writeln!(f, "changes   {} after checkpoint {}", log.changes.len(), log.checkpoint.0)?;
        }
        if let Some((keys, tombstones)) = self.counts {
            writeln!(f, "keys      {keys} with values, {tombstones} deleted")?;
        }
        write_files(f, &self.files, &self.problems)
    }
}
