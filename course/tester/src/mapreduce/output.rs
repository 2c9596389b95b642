//! Compares the output files with the correct result.

use super::job::Job;
use labrpc::BlockingDisk;
use shardlab_labs::mapreduce::partition;
use std::collections::BTreeMap;

const PREFIX: &str = "mr-out";
/// Some solutions number their tasks across both phases. A larger number is a random suffix.
const NUMBERS: u32 = 1_000;
const SHOWN_CHARS: usize = 60;

/// The first difference from the correct output.
pub(super) struct OutputFlaw {
    /// A clause such as "`mr-out-3` lacks ...".
    pub(super) text: String,
    pub(super) key: Option<String>,
    /// The file that has the wrong line, or that should have the missing one.
    pub(super) file: Option<String>,
    /// False if a line is only missing.
    pub(super) is_wrong_line: bool,
}

/// The text of each output file. A crash can leave a temporary file whose name also begins with
/// `mr-out`, so other names count only if no file is called `mr-out-N`.
pub(super) fn read(disk: &BlockingDisk, directory: &str) -> BTreeMap<String, String> {
    let all = disk.list().unwrap_or_default();
    let mut names = Vec::from_iter(all.iter().filter_map(|it| it.strip_prefix(directory)));
    names.retain(|name| name.starts_with(PREFIX) && !name.contains('/'));
    let is_usual = |name: &&str| {
        name[PREFIX.len()..]
            .strip_prefix('-')
            .is_some_and(|it| it.parse().is_ok_and(|n: u32| n < NUMBERS))
    };
    if names.iter().any(is_usual) {
        names.retain(is_usual);
    }
    let with_text = |name: &str| {
        let bytes = disk.read(&format!("{directory}{name}")).unwrap_or_default();
        (name.to_owned(), String::from_utf8_lossy(&bytes).into_owned())
    };
    names.into_iter().map(with_text).collect()
}

/// As in the course, the order of the lines and their files don't matter.
pub(super) fn first_flaw(job: &Job, files: &BTreeMap<String, String>) -> Option<OutputFlaw> {
    let mut surplus = Vec::new();
    for (name, text) in files {
        surplus.extend(text.split('\n').filter(|it| !it.is_empty()).map(|line| (&**name, line)));
    }
    let home = |key: &str| format!("{PREFIX}-{}", partition(key, job.spec.reduce_tasks));
    let mut has_usual_homes = true;
    let mut missing = Vec::new();
    for (key, line) in job.lines() {
        match surplus.iter().position(|it| it.1 == line) {
            Some(at) => has_usual_homes &= surplus.remove(at).0 == home(key),
            None => missing.push((key, line)),
        }
    }
    let Some((key, line)) = missing.first() else {
        let (file, line) = *surplus.first()?;
        let key = job.values.keys().find(|it| *it == key_of(line)).cloned();
        let text = format!("`{file}` has the extra line {}", quoted(line));
        return Some(OutputFlaw { text, key, file: Some(file.into()), is_wrong_line: true });
    };
    let correct = quoted(line);
    let usual_home = has_usual_homes.then_some(home(key));
    let wrong = surplus.iter().find(|it| key_of(it.1) == *key);
    let wrong = wrong.or(surplus.iter().find(|it| Some(it.0) == usual_home.as_deref()));
    let text = match (wrong, &usual_home) {
        (Some((file, line)), _) => format!("`{file}` has {} instead of {correct}", quoted(line)),
        (None, Some(file)) if !files.contains_key(file) => {
            format!("`{file}` does not exist, so the output lacks {correct}")
        }
        (None, Some(file)) => format!("`{file}` lacks {correct}"),
        (None, None) => format!("no output file has {correct}"),
    };
    let file = wrong.map(|it| it.0.to_owned()).or(usual_home);
    Some(OutputFlaw { text, key: Some((*key).into()), file, is_wrong_line: wrong.is_some() })
}

fn key_of(line: &str) -> &str {
    line.split(' ').next().unwrap_or(line)
}

pub(super) fn quoted(text: &str) -> String {
    let escaped = text.escape_debug().to_string();
    match escaped.char_indices().nth(SHOWN_CHARS) {
        Some((end, _)) => format!("\"{}...\"", escaped[..end].trim_end_matches('\\')),
        None => format!("\"{escaped}\""),
    }
}
