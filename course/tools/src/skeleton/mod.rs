//! Derives what students get from the reference solution, so that the two cannot drift apart.
//!
//! Comments that begin with `//~` mark the regions of each part, and the planted bugs. This module
//! only transforms text. It relies on the indentation of `rustfmt`, and does not parse Rust.

mod marker;

pub use marker::MarkerError;

use marker::{LineRole, Region};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use userio::text::{self, TextLimits};

/// The text of each file of a solution, by its name, such as `raft.rs`.
pub type SolutionFiles = BTreeMap<String, String>;

/// Reads the reference solution with its markers: the files of a submission, and `lib.rs`.
///
/// # Errors
/// If `checkout` is no checkout of shardlab.
pub fn solution_files(checkout: &Path) -> Result<SolutionFiles, String> {
    let dir = checkout.join("course/solution/src");
    let read = || -> std::io::Result<SolutionFiles> {
        let mut files = SolutionFiles::new();
        for entry in std::fs::read_dir(&dir)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.ends_with(".rs") {
                files.insert(name, text::read(entry.path(), TextLimits::SMALL)?);
            }
        }
        Ok(files)
    };
    read().map_err(|why| {
        format!("cannot read `{}`: {why} (name a checkout of shardlab)", dir.display())
    })
}

/// A file without markers, planted bugs and the regions of some parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CutFile {
    /// What students get.
    pub text: String,
    /// The removed text, by the number of lines of `text` before it.
    removed: BTreeMap<usize, String>,
    /// The lines of `text` that the original does not have, counted from 0.
    added: BTreeSet<usize>,
}

impl CutFile {
    /// Puts back what was removed. The result is the original file.
    pub fn restore(&self) -> String {
        let mut original = String::new();
        // Text can be missing after the last line too.
        for (nth, line) in self.text.split_inclusive('\n').chain([""]).enumerate() {
            original += self.removed.get(&nth).map_or("", String::as_str);
            if !self.added.contains(&nth) {
                original += line;
            }
        }
        original
    }
}

/// The whole solution, without its planted bugs and its markers.
///
/// # Errors
/// If a marker is malformed.
pub fn without_bugs(text: &str) -> Result<String, MarkerError> {
    Ok(cut_where(text, |_| false)?.text)
}

/// Removes the markers, the planted bugs, and the regions of `part` and of all later parts.
///
/// # Errors
/// If a marker is malformed.
pub fn cut(text: &str, part: &str) -> Result<CutFile, MarkerError> {
    cut_where(text, |other| other >= part)
}

/// Removes the markers, the planted bugs, and the regions of the parts that `is_cut` selects.
///
/// # Errors
/// If a marker is malformed.
pub fn cut_where(text: &str, is_cut: impl Fn(&str) -> bool) -> Result<CutFile, MarkerError> {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let mut writer = CutWriter::default();
    // The number of open regions, from the outermost one that is cut.
    let mut depth = 0;
    for (line, role) in lines.iter().zip(marker::roles(&lines)?) {
        match role {
            LineRole::Code if depth == 0 => {
                writer.keep(line);
                continue;
            }
            LineRole::Begin(_) if depth > 0 => depth += 1,
            LineRole::Begin(region) if is_cut(region.part) => {
                writer.add_placeholder(&region);
                depth = 1;
            }
            LineRole::End if depth > 0 => depth -= 1,
            _ => {}
        }
        writer.remove(line);
    }
    Ok(writer.finish())
}

/// Applies [`cut_where`] to each file. With `|_| false`, the result is a correct submission.
///
/// # Errors
/// If a marker is malformed. The error names the file and the line.
pub fn cut_files(
    files: &SolutionFiles,
    is_cut: impl Fn(&str) -> bool,
) -> Result<SolutionFiles, String> {
    let cut_file = |(name, text): (&String, &String)| match cut_where(text, &is_cut) {
        Ok(file) => Ok((name.clone(), file.text)),
        Err(why) => Err(format!("{name}:{}: {}", why.line, why.problem)),
    };
    files.iter().map(cut_file).collect()
}

enum CutLine<'a> {
    Kept(&'a str),
    Removed(&'a str),
    Added(String),
}

/// Collects the lines of a [`CutFile`], and removes the blank lines that a removal leaves behind.
#[derive(Default)]
struct CutWriter<'a> {
    lines: Vec<CutLine<'a>>,
}

impl<'a> CutWriter<'a> {
    fn keep(&mut self, line: &'a str) {
        let is_blank = line.trim().is_empty();
        let follows_removal = matches!(self.lines.last(), Some(CutLine::Removed(_)));
        if follows_removal && is_blank {
            let before = self.last_visible().map_or("", |(_, text)| text.trim());
            if before.is_empty() || before.ends_with('{') {
                return self.remove(line);
            }
        }
        if follows_removal && line.trim_start().starts_with('}') {
            self.remove_last_blank();
        }
        self.lines.push(CutLine::Kept(line));
    }

    fn remove(&mut self, line: &'a str) {
        self.lines.push(CutLine::Removed(line));
    }

    fn add_placeholder(&mut self, region: &Region<'_>) {
        self.lines.extend(region.placeholder().into_iter().map(CutLine::Added));
    }

    fn last_visible(&self) -> Option<(usize, &str)> {
        self.lines.iter().enumerate().rev().find_map(|(nth, line)| match line {
            CutLine::Kept(text) => Some((nth, *text)),
            CutLine::Added(text) => Some((nth, text.as_str())),
            CutLine::Removed(_) => None,
        })
    }

    fn remove_last_blank(&mut self) {
        if let Some((nth, _)) = self.last_visible()
            && let CutLine::Kept(text) = self.lines[nth]
            && text.trim().is_empty()
        {
            self.lines[nth] = CutLine::Removed(text);
        }
    }

    fn finish(mut self) -> CutFile {
        self.remove_last_blank();
        let (mut file, mut written) = (CutFile::default(), 0);
        for line in &self.lines {
            match line {
                CutLine::Kept(text) => file.text += text,
                CutLine::Added(text) => {
                    file.added.insert(written);
                    file.text += text;
                }
                CutLine::Removed(text) => {
                    *file.removed.entry(written).or_default() += text;
                    continue;
                }
            }
            written += 1;
        }
        file
    }
}
