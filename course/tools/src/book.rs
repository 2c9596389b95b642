//! `course book`: the chapters, with a report, a page and a shrunk plan for each bug that they
//! show.
//!
//! A chapter asks for a bug with the line `{{#include ../generated/NAME.md}}`. The generated files
//! come from runs of the reference solution, so they cannot become outdated.

use crate::counterexample::ShrunkRun;
use crate::kit::named_checkout;
use crate::planted::bug_named;
use sim::timeline::page::RunPage;
use sim::timeline::{story, text};
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use userio::text::TextLimits;

const INCLUDE: &str = "{{#include ../generated/";

/// The options of `course book`.
#[derive(clap::Args)]
pub struct BookArgs {
    /// New directory for the book's sources. The website is built in its `html` subdirectory.
    directory: PathBuf,
}

/// Writes the sources, and builds the website with `mdbook`.
pub(crate) fn build(args: &BookArgs) -> Result<u8, String> {
    let directory = &args.directory;
    crate::output::require_empty(directory)?;
    mdbook(&["--version".as_ref()])?;
    write_sources(&named_checkout().unwrap_or_else(crate::carried::book)?, directory)?;
    build_website(directory)?;
    userio::outln!("the book is in `{}`", directory.join("html/index.html").display());
    Ok(sim::cli::OK)
}

/// Builds the website from the sources in `directory`, into its subdirectory `html`.
pub(crate) fn build_website(directory: &Path) -> Result<(), String> {
    let output = mdbook(&["build".as_ref(), directory.as_ref()])?;
    // mdbook reports a broken include or tag, but still exits with 0.
    let log = String::from_utf8_lossy(&output.stderr);
    let problem = log.lines().find(|line| line.contains("ERROR") || line.contains("WARN"));
    if problem.is_some() || !output.status.success() {
        return Err(format!("mdbook has failed: {}", problem.unwrap_or("see `mdbook build`")));
    }
    Ok(())
}

fn mdbook(arguments: &[&OsStr]) -> Result<Output, String> {
    Command::new("mdbook").args(arguments).output().map_err(|error| {
        format!("cannot run `mdbook`: {error}; install it with `cargo install --locked mdbook`")
    })
}

/// Writes everything that `mdbook build` needs into `directory`. The answers are not part of it.
///
/// # Errors
/// A file cannot be read or written, or a chapter names an unknown bug.
pub fn write_sources(checkout: &Path, directory: &Path) -> Result<(), String> {
    let book = checkout.join("course/book");
    for entry in walkdir::WalkDir::new(&book).sort_by_file_name() {
        let entry = entry.map_err(|error| format!("cannot read the book: {error}"))?;
        let name = entry.path().strip_prefix(&book).expect("the walk stays in the book");
        if entry.file_type().is_dir() || name.starts_with("answers") {
            continue;
        }
        let text = userio::text::read(entry.path(), TextLimits::SMALL)
            .map_err(|error| format!("cannot read `{}`: {error}", entry.path().display()))?;
        write(&directory.join(name), &text)?;
        for bug in included_bugs(&text) {
            write_bug(bug, &directory.join("src/generated"))?;
        }
    }
    Ok(())
}

/// The names of the bugs that a chapter shows.
pub fn included_bugs(chapter: &str) -> impl Iterator<Item = &str> {
    chapter.lines().filter_map(|line| line.strip_prefix(INCLUDE)?.strip_suffix(".md}}"))
}

fn write_bug(name: &str, directory: &Path) -> Result<(), String> {
    let ShrunkRun { mut plan, report } = ShrunkRun::of(bug_named(name)?, 0)?;
    let mut timeline = report.timeline();
    let key_events = story(&timeline);
    // These are lines of the reference solution, which students do not have.
    let violation = timeline.violation.as_mut().expect("a shrunk plan fails");
    for place in timeline.events.iter_mut().filter_map(|event| event.source.take()) {
        violation.detail = violation.detail.replace(&format!(" ({place})"), "");
    }
    let check = violation.check.clone();
    let detail = violation.detail.clone();
    write(&directory.join(format!("{name}.html")), &RunPage::of(&timeline).to_html())?;
    // Without the bug, the plan is a small test for a student's own code.
    plan.bug = None;
    write(&directory.join(format!("{name}.json")), &plan.to_json())?;
    let events = text::sentences(&timeline, &key_events);
    let section = format!(
        "```text\nVIOLATED  {check}\n  {detail}\n\n{events}```\n\n\
         <details><summary>Step through this run</summary>\n\
         <iframe class=\"run\" loading=\"lazy\" title=\"The run with the bug {name}\" \
         src=\"../generated/{name}.html\"></iframe>\n</details>\n\n\
         You can also [open this run in its own tab](../generated/{name}.html) or read \
         [its plan](../generated/{name}.json). To try the plan on your own code, run \
         `cargo run -- replay book/src/generated/{name}.json`\n"
    );
    write(&directory.join(format!("{name}.md")), &section)
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    let parent = file.parent().expect("the file is in the book's directory");
    fs::create_dir_all(parent)
        .and_then(|()| userio::write_file(file, text))
        .map_err(|error| format!("cannot write `{}`: {error}", file.display()))
}
