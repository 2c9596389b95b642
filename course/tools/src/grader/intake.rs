//! Takes the listed source files from a submission, and nothing else.

use super::grade::printable;
use crate::skeleton::SolutionFiles;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tester::scan::{self, MAX_FILE_BYTES};

/// Where the files can be: in a course directory, in its package `solution`, or uploaded alone.
const PLACES: [&[&str]; 3] = [&["solution", "src"], &["src"], &[]];
/// The file that always comes from the kit.
pub const ROOT_FILE: &str = "lib.rs";
/// No other lab uses this file, so it counts only if lab 1 is graded.
const FILE_OF_LAB_1: &str = "mapreduce.rs";
/// A note names at most this many files.
const MAX_NAMES: usize = 10;

/// Returns the files to compile: those of the submission, and the skeleton's for the rest. An error
/// is a sentence for the student, and so is each note.
pub fn read(
    submission: &Path,
    skeleton: &SolutionFiles,
    has_lab_1: bool,
    is_result: &dyn Fn(&Path) -> bool,
    notes: &mut Vec<String>,
) -> Result<SolutionFiles, String> {
    let is_listed = |name: &&String| *name != ROOT_FILE && (has_lab_1 || *name != FILE_OF_LAB_1);
    let listed = Vec::from_iter(skeleton.keys().filter(is_listed).cloned());
    let dir = source_dir(submission, &listed)?;
    let (present, missing): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|name| exists(&dir.join(name)));
    if !missing.is_empty() {
        notes.push(format!("Missing, so taken from the skeleton: {}.", names(&missing)));
    }
    let entries = fs::read_dir(&dir).into_iter().flatten().flatten();
    let mut surplus = Vec::from_iter(entries.map(|it| it.file_name().to_string_lossy().into()));
    surplus.retain(|name: &String| !skeleton.contains_key(name) && !name.starts_with('.'));
    surplus.retain(|name| !is_result(&dir.join(name)));
    surplus.sort();
    if !surplus.is_empty() {
        notes.push(format!("Not part of a submission, so ignored: {}.", names(&surplus)));
    }
    let mut files = skeleton.clone();
    for name in present {
        let text = read_source(&dir.join(&name)).map_err(|why| format!("`{name}` {why}."))?;
        scan::check(&name, &text)?;
        files.insert(name, text);
    }
    Ok(files)
}

/// The first place that has a listed file.
fn source_dir(submission: &Path, listed: &[String]) -> Result<PathBuf, String> {
    for place in PLACES {
        let mut dir = submission.to_owned();
        for name in place {
            dir.push(name);
            // A link could lead to the reference solution, or to another student.
            if dir.is_symlink() {
                return Err(format!("`{name}` is a symbolic link: submit the directory itself."));
            }
        }
        if listed.iter().any(|name| exists(&dir.join(name))) {
            return Ok(dir);
        }
    }
    Err(format!("The submission has none of the files {} in `solution/src`.", names(listed)))
}

/// Also true for a link that leads nowhere.
fn exists(file: &Path) -> bool {
    file.symlink_metadata().is_ok()
}

fn read_source(file: &Path) -> Result<String, String> {
    if file.is_symlink() {
        return Err("is a symbolic link: submit the file itself".into());
    }
    // Opening a named pipe would wait forever.
    if !file.is_file() {
        return Err("is not a regular file".into());
    }
    let limits = userio::text::TextLimits { line: u64::MAX, file: MAX_FILE_BYTES };
    userio::text::read(file, limits).map_err(|why| match why.kind() {
        ErrorKind::FileTooLarge => format!("is larger than {} KiB", MAX_FILE_BYTES >> 10),
        ErrorKind::InvalidData => format!("cannot be read: {why}"),
        kind => format!("cannot be read: {kind}"),
    })
}

fn names(files: &[String]) -> String {
    let mut names = Vec::from_iter(files.iter().take(MAX_NAMES).map(|name| format!("`{name}`")));
    if files.len() > MAX_NAMES {
        names.push(format!("and {} more", files.len() - MAX_NAMES));
    }
    printable(&names.join(", ").replace('\n', " "))
}
