//! Builds the tester of the working tree with all mutants of both solutions.
//!
//! Like the grader, it calls rustc for the solutions, so the tester comes from cargo's cache.

// The course's own reader of markers. Its package would make each task wait for the simulator.
#[allow(dead_code)]
#[path = "../../../../../course/tools/src/skeleton/marker.rs"]
mod marker;

use super::CourseMutant;
use crate::mutants::baseline::output;
use crate::mutants::build::{SWITCH, compile};
use crate::mutants::rewrite::MutationRules;
use crate::{Result, strip};
use marker::LineRole;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use walkdir::WalkDir;

/// The name, the crate and the directory of each solution.
pub const SOLUTIONS: [(&str, &str, &str); 2] = [
    ("reference", "solution", "course/solution/src"),
    ("second", "foreign_submission", "tests/foreign/submission/src"),
];

/// Returns the program, and its mutants in the lines that students write. The second solution has
/// no markers, so each of its mutants gets the first part of its file.
pub fn build(root: &Path, directory: &Path) -> Result<(PathBuf, Vec<CourseMutant>)> {
    let mut compiler = Rustc { directory, libraries: libraries(root)? };
    strip::write(&directory.join("switch.rs"), SWITCH)?;
    output(&mut compiler.library("switch", "switch.rs", &[]))?;
    let (mut all, mut first_parts) = (Vec::new(), BTreeMap::new());
    for (solution, name, source) in SOLUTIONS {
        let (mut files, mut parts) = (Vec::new(), BTreeMap::new());
        for file in WalkDir::new(root.join(source)).max_depth(1).sort_by_file_name() {
            let file = file.map_err(|why| format!("cannot read `{source}`: {why}"))?;
            if file.file_type().is_file() {
                let (text, mut of_lines) = without_bugs(&strip::read(file.path())?)?;
                let name = file.file_name().display().to_string();
                match of_lines.iter().flatten().min() {
                    Some(first) => _ = first_parts.insert(name.clone(), first.clone()),
                    None => of_lines.fill(first_parts.get(&name).cloned()),
                }
                parts.insert(format!("{solution}/{name}"), of_lines);
                files.push((format!("{solution}/{name}"), text));
            }
        }
        let main = format!("{solution}/lib.rs");
        let mut rustc = compiler.library(name, &main, &["shardlab_labs", "serde"]);
        rustc.args(["--extern", "labrpc=libswitch.rlib", "--error-format=json"]);
        for mutant in compile(directory, &files, MutationRules::AlsoOmissions, &mut rustc)?.0 {
            let part = parts[&mutant.file][mutant.line - 1].clone();
            all.extend(part.map(|part| CourseMutant { mutant, part }));
        }
    }
    let mut rustc = compiler.command(&["rustix", "sim", "tester", SOLUTIONS[0].1, SOLUTIONS[1].1]);
    output(rustc.arg(root.join("tests/foreign/examples/full_marks.rs")))?;
    Ok((directory.join("full_marks"), all))
}

/// The text with empty lines in place of planted bugs, and the part that writes each line.
pub fn without_bugs(text: &str) -> Result<(String, Vec<Option<String>>)> {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let roles = marker::roles(&lines).map_err(|why| why.to_string())?;
    let (mut text, mut parts, mut open) = (String::new(), Vec::<Option<String>>::new(), Vec::new());
    for (nth, role) in roles.iter().enumerate() {
        text += if matches!(role, LineRole::Bug) { "\n" } else { lines[nth] };
        match role {
            LineRole::Begin(region) => {
                // A function that returns at once has the line of its signature.
                if nth > 0 && lines[nth - 1].contains("fn ") {
                    parts[nth - 1] = Some(region.part.into());
                }
                open.push(region.part.to_owned());
            }
            LineRole::End => _ = open.pop(),
            LineRole::Code | LineRole::Bug => {}
        }
        parts.push(open.last().cloned());
    }
    Ok((text, parts))
}

/// Builds the tester. Returns the file of each library.
fn libraries(root: &Path) -> Result<BTreeMap<String, PathBuf>> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or(env!("CARGO").into()));
    cargo.args(["build", "--release", "-p", "tester", "--message-format=json-render-diagnostics"]);
    let library = |line: &str| {
        let message: Value = serde_json::from_str(line).ok()?;
        let mut files = message["filenames"].as_array()?.iter().filter_map(Value::as_str);
        let file = files.find(|file| file.ends_with(".rlib"))?;
        Some((message["target"]["name"].as_str()?.into(), file.into()))
    };
    Ok(output(cargo.current_dir(root))?.lines().filter_map(library).collect())
}

struct Rustc<'a> {
    directory: &'a Path,
    libraries: BTreeMap<String, PathBuf>,
}

impl Rustc<'_> {
    fn command(&self, libraries: &[&str]) -> Command {
        let mut rustc = Command::new("rustc");
        rustc.current_dir(self.directory).args(["--edition=2024", "--cap-lints=allow", "-L."]);
        rustc.args(["-Copt-level=1", "-Cincremental=incremental"]);
        rustc.arg("-L").arg(self.libraries["sim"].parent().expect("a file is in a directory"));
        for name in libraries {
            rustc.arg(format!("--extern={name}={}", self.libraries[*name].display()));
        }
        rustc
    }

    /// The command that builds a library, which later commands can name.
    fn library(&mut self, name: &str, main: &str, libraries: &[&str]) -> Command {
        self.libraries.insert(name.into(), format!("lib{name}.rlib").into());
        let mut rustc = self.command(libraries);
        rustc.args(["--crate-type=rlib", "--crate-name", name, main]);
        rustc
    }
}
