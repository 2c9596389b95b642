//! The result of an inspection, as text for people and as JSON for programs.

use super::command_text::describe;
use super::{DiskProblem, InspectedFile, InspectedKey, Inspection};
use history::json_text;
use labrpc::{Members, NodeId};
use serde_json::{Value, json};
use std::fmt;

impl Inspection {
    /// The content of the directory as JSON. Keys and values are in the object only if `with_keys`
    /// is true.
    pub fn to_json(&self, with_keys: bool) -> Value {
        let mut report = files_to_json(json!(self.node), self.pid, &self.files, &self.problems);
        if let Some(saved) = &self.saved {
            report["term"] = json!(saved.hard_state.term.0);
            report["vote"] = json!(saved.hard_state.vote);
            report["snapshot"] = saved.snapshot.as_ref().map_or(Value::Null, |meta| {
                let members = &meta.membership;
                json!({ "index": meta.last.index.0, "term": meta.last.term.0,
                    "voters": members.voters, "learners": members.learners })
            });
            let entries = saved.entries.iter().map(|entry| {
                let command = describe(&entry.payload, self.node.role);
                json!({ "index": entry.id.index.0, "term": entry.id.term.0, "command": command })
            });
            report["entries"] = entries.collect();
        }
        if let Some(state) = &self.state {
            report["applied"] = json!(state.applied);
            report["service"] = json!(state.service);
            if with_keys {
                report["keys"] = state.keys.iter().map(key_to_json).collect();
            }
        }
        report
    }
}

pub(super) fn files_to_json(
    node: Value,
    pid: Option<i32>,
    files: &[InspectedFile],
    problems: &[DiskProblem],
) -> Value {
    let files = files.iter().map(|file| {
        let InspectedFile { name, bytes, valid } = file;
        json!({ "name": name, "bytes": bytes, "valid": valid })
    });
    let problems = problems.iter().map(|problem| {
        json!({ "file": problem.file, "offset": problem.offset, "message": problem.message })
    });
    json!({
        "node": node,
        "pid": pid,
        "files": files.collect::<Vec<_>>(),
        "problems": problems.collect::<Vec<_>>(),
    })
}

fn state_of(problems: &[DiskProblem], file: &InspectedFile) -> String {
    let problem = problems.iter().find(|problem| problem.file == file.name);
    match (problem.map(|problem| problem.offset), file.valid) {
        (Some(Some(offset)), _) => format!("damaged at offset {offset}"),
        (Some(None), _) if file.name.starts_with("state") => "not usable".into(),
        (Some(None), _) => "written by another node or version".into(),
        (None, Some(valid)) if valid < file.bytes => {
            format!("intact up to offset {valid}, then an unfinished write")
        }
        (None, Some(_)) => "intact".into(),
        (None, None) => "not verified".into(),
    }
}

pub(super) fn write_files(
    f: &mut fmt::Formatter<'_>,
    files: &[InspectedFile],
    problems: &[DiskProblem],
) -> fmt::Result {
    writeln!(f, "\nFILE                              BYTES  STATE")?;
    for file in files {
        let state = state_of(problems, file);
        writeln!(f, "{:<28}  {:>9}  {state}", file.name, file.bytes)?;
    }
    Ok(())
}

fn key_to_json(InspectedKey { key, value, version, shard }: &InspectedKey) -> Value {
    json!({ "key": json_text(key), "value": json_text(value), "version": version, "shard": shard })
}

/// Everything except the keys: first the state, then the files, then the log.
impl fmt::Display for Inspection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = &self.node;
        writeln!(f, "node      {}, {} shards", node.disk_owner(), node.shards)?;
        match self.pid {
            Some(pid) => writeln!(f, "process   {pid}")?,
            None => writeln!(f, "process   none")?,
        }
        if let Some(saved) = &self.saved {
            let vote = saved.hard_state.vote.map_or("none".into(), |node: NodeId| node.to_string());
            writeln!(f, "election  term {}, vote {vote}", saved.hard_state.term.0)?;
            match &saved.snapshot {
                None => writeln!(f, "snapshot  none")?,
                Some(meta) => {
                    let (last, members) = (meta.last, Members::from(meta.membership.clone()));
                    let (index, term) = (last.index.0, last.term.0);
                    writeln!(f, "snapshot  up to {index} in term {term}, members {members}")?;
                }
            }
        }
        if let Some(state) = &self.state {
            writeln!(f, "service   {}, after entry {}", state.service, state.applied)?;
        }
        write_files(f, &self.files, &self.problems)?;
        let Some(saved) = &self.saved else { return Ok(()) };
        writeln!(f, "\n     INDEX   TERM  COMMAND")?;
        for entry in &saved.entries {
            let command = describe(&entry.payload, node.role);
            writeln!(f, "{:>10}  {:>5}  {command}", entry.id.index.0, entry.id.term.0)?;
        }
        Ok(())
    }
}
