//! Guards the promise to Rust programs: compares the API of the workspace with that of each
//! release.
//!
//! `public-api` prints each item of one crate, with its signature. It does not follow a re-export
//! into another crate, and does not say what a program may rely on to be absent, such as a further
//! variant. `paths` and `facts` add that.

mod facts;
mod paths;
mod rustdoc;

use facts::Facts;
use paths::Paths;
use rustdoc::Workspace;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage: cargo api check | update | record SOURCE_DIR FILE
  check   Compare the workspace in this directory with each tests/compat/RELEASE/api.txt
  update  Do the same, and rewrite tests/compat/unreleased-api.txt
  record  Write the API of the release in SOURCE_DIR to FILE";
const RELEASES: &str = "tests/compat";
const UNRELEASED: &str = "tests/compat/unreleased-api.txt";
const RECORD_HEADER: &str = "# The Rust API of this release. `cargo api record` has written it.\n";
const UNRELEASED_HEADER: &str = "\
# What the next release adds to the Rust API, and then promises to keep.
# `cargo api update` writes this file, so that each addition shows in a review.
";

fn main() -> ExitCode {
    let arguments = Vec::from_iter(env::args().skip(1));
    let outcome = match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        [command @ ("check" | "update")] => check(command == "update"),
        ["record", source, file] => record(source.as_ref(), file.as_ref()).map(|()| Vec::new()),
        _ => Err(USAGE.into()),
    };
    let (code, problems) = match outcome {
        Ok(problems) => (u8::from(!problems.is_empty()), problems),
        Err(error) => (2, vec![error.to_string()]),
    };
    problems.iter().for_each(|problem| userio::errln!("error: {problem}"));
    ExitCode::from(code)
}

fn record(source: &Path, file: &Path) -> Result<()> {
    let workspace = Workspace::document(source)?;
    let facts = facts::list(&workspace, &Paths::of(&workspace), &Facts::new()).promised;
    write(file, &text(RECORD_HEADER, &facts))
}

/// Returns each broken promise, and each addition that breaks a rule.
fn check(updates: bool) -> Result<Vec<String>> {
    let (releases, workspace) = (releases()?, Workspace::document(".".as_ref())?);
    let (paths, mut problems, mut added) = (Paths::of(&workspace), Vec::new(), Facts::new());
    for (release, recorded) in &releases {
        let current = facts::list(&workspace, &paths, recorded);
        let broken = facts::broken(recorded, &current);
        let unknown = recorded.iter().filter(|fact| current.cannot_check(fact)).count();
        let (all, lost) = (recorded.len(), broken.len());
        userio::outln!(
            "{release}: {all} facts, {lost} broken, {unknown} not checked (auto traits of hidden types)"
        );
        problems.extend(broken.iter().map(|it| format!("programs of {release} break: {it}")));
        added = &current.promised - recorded;
    }
    problems.extend(added.iter().filter_map(|fact| facts::cannot_grow(fact)));
    problems.extend(paths.globs.iter().map(|glob| format!("{glob}: list the names instead")));
    let expected = text(UNRELEASED_HEADER, &added);
    if updates {
        write(UNRELEASED.as_ref(), &expected)?;
    } else if problems.is_empty() && fs::read_to_string(UNRELEASED).unwrap_or_default() != expected
    {
        problems.push(format!("`{UNRELEASED}` is outdated: run `cargo api update`, and review it"));
    }
    Ok(problems)
}

/// The recorded releases. The API only grows, so the order of their sizes puts the latest last.
fn releases() -> Result<Vec<(String, Facts)>> {
    let entries = fs::read_dir(RELEASES).map_err(|why| format!("cannot read {RELEASES}: {why}"))?;
    let mut releases = Vec::new();
    for entry in entries.collect::<std::io::Result<Vec<_>>>()? {
        let file: PathBuf = entry.path().join("api.txt");
        if file.exists() {
            let text = fs::read_to_string(file)?;
            let facts = text.lines().filter(|line| !line.starts_with("# ")).map(String::from);
            releases.push((entry.file_name().display().to_string(), Facts::from_iter(facts)));
        }
    }
    releases.sort_by_key(|(_, facts)| facts.len());
    if releases.is_empty() {
        return Err(format!("no release in {RELEASES} has a file `api.txt`").into());
    }
    Ok(releases)
}

fn text(header: &str, facts: &Facts) -> String {
    facts.iter().fold(header.into(), |text, fact| text + fact + "\n")
}

fn write(file: &Path, text: &str) -> Result<()> {
    Ok(fs::write(file, text).map_err(|why| format!("cannot write {}: {why}", file.display()))?)
}
