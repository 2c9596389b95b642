//! Guards the promise to Rust programs: compares the API of the workspace with that of each
//! release.
//!
//! `public-api` prints each item of one crate, with its signature. It does not follow a re-export
//! into another crate, and does not say what a program may rely on to be absent, such as a further
//! variant. `paths` and `facts` add that.

mod facts;
mod paths;
mod records;
mod rustdoc;

use facts::Facts;
use paths::Paths;
use records::Release;
use rustdoc::Workspace;
use std::path::Path;
use std::process::ExitCode;
use std::{env, fs};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage: cargo api check | update | record SOURCE_DIR FILE
  check   Compare the workspace in this directory with each tests/compat/RELEASE/api.txt
  update  Do the same, and rewrite tests/compat/unreleased-api.txt
  record  Write to FILE how the API in SOURCE_DIR differs from that of the latest release";
const UNRELEASED: &str = "tests/compat/unreleased-api.txt";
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
    let previous = records::releases()?.pop().map(|it| it.facts).unwrap_or_default();
    let workspace = Workspace::document(source)?;
    // Items keep their recorded names, so moving a type does not change each line that uses it.
    let mut facts = facts::list(&workspace, &Paths::of(&workspace), &previous).promised;
    // `check` finds such a name by its `use` line, which is missing if the name is now hidden.
    let aliases = facts.iter().filter_map(|fact| fact.strip_prefix("use ")?.split_once(" = "));
    let names = Vec::from_iter(aliases.map(|(_, name)| format!("use {name}")));
    facts.extend(names);
    write(file, &records::difference(&previous, &facts))
}

/// Returns each broken promise, and each addition that breaks a rule.
fn check(updates: bool) -> Result<Vec<String>> {
    let releases = records::releases()?;
    if releases.is_empty() {
        return Err("no release in tests/compat has a file `api.txt`".into());
    }
    let workspace = Workspace::document(".".as_ref())?;
    let paths = Paths::of(&workspace);
    let mut problems = Vec::new();
    let mut added = Facts::new();
    for Release { name: release, facts: recorded } in &releases {
        let current = facts::list(&workspace, &paths, recorded);
        let broken = facts::broken(recorded, &current);
        let unknown = recorded.iter().filter(|fact| current.cannot_check(fact)).count();
        let all = recorded.len();
        let lost = broken.len();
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

fn text(header: &str, facts: &Facts) -> String {
    facts.iter().fold(header.into(), |text, fact| text + fact + "\n")
}

fn write(file: &Path, text: &str) -> Result<()> {
    Ok(fs::write(file, text).map_err(|why| format!("cannot write {}: {why}", file.display()))?)
}
