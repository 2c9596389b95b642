//! Removes every trace of the planted bugs from the labs.
//!
//! Every `bug!(..)` is false. Three modules do the work:
//!
//! - [`items`] removes the code that only selects a bug: the module `bugs`, the field `bug` of a
//!   configuration, and functions with `Bug` in their signature.
//! - [`fold`] simplifies the expressions around each `bug!`.
//! - [`imports`] removes unused imports.
//!
//! All three edit the source text instead of printing a syntax tree, so comments stay ([`edit`]).
//!
//! Unit tests and the adapters for the laboratory are left out.

pub mod edit;
mod fold;
mod imports;
mod items;
#[cfg(test)]
mod tests;

pub use items::is_left_out;

use crate::Result;
use std::fs;
use std::path::Path;
use std::process::Command;
use walkdir::WalkDir;

/// The labs, and the modules that they share, each a directory of `src`.
const LABS: [&str; 8] =
    ["pacing", "raft", "engine", "rsm", "kvraft", "shardmaster", "shardkv", "ring"];

/// Writes the source of all labs without their planted bugs to `out/src`, formatted.
pub fn labs(root: &Path, out: &Path) -> Result<()> {
    let mut library = "//! The labs without their planted bugs.\n\n".to_string();
    library.extend(LABS.map(|lab| format!("pub mod {lab};\n")));
    // The names of earlier releases are left out, but their formats stay.
    library += "mod compat { pub mod commands; pub mod incarnation; pub mod out_of_space; }\n";
    let formats = ["compat/commands.rs", "compat/incarnation.rs", "compat/out_of_space.rs"];
    library += "mod gauge;\nmod procedure;\npub use ring::operations::*;\n";
    for lab in LABS.into_iter().chain(formats).chain(["gauge.rs", "procedure.rs"]) {
        for file in WalkDir::new(root.join("src").join(lab)) {
            let file = file.map_err(|why| format!("cannot read the source of {lab}: {why}"))?;
            let path = file.path().strip_prefix(root).expect("the file is in the workspace");
            if file.file_type().is_file() && is_wanted(path) {
                let text = read(file.path())?;
                let stripped = source(&text).map_err(|why| format!("{}: {why}", path.display()))?;
                write(&out.join(path), &stripped)?;
            }
        }
    }
    let library_file = out.join("src/lib.rs");
    write(&library_file, &library)?;
    format(root, &library_file)
}

/// Whether a file is part of the lab itself. Returns false for tests, lists of planted bugs,
/// adapters and disk decoders.
pub fn is_wanted(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let is_in = |folder| path.parent().is_some_and(|dir| dir.ends_with(folder));
    !is_in("bugs")
        && !is_in("lab")
        && !is_in("tests")
        && !matches!(name, "bugs.rs" | "lab.rs" | "tests.rs")
        && !name.ends_with("_tests.rs")
}

/// Removes the planted bugs from one file.
///
/// # Errors
/// If the file does not parse, or if a `bug!` is neither a statement nor a condition.
pub fn source(text: &str) -> Result<String> {
    let without_items = items::strip(text)?;
    let folded = fold::strip(&without_items)?;
    imports::strip(text, &folded)
}

pub fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).map_err(|why| format!("cannot read `{}`: {why}", path.display()))
}

/// Creates the parent directory if necessary, then writes the file.
pub fn write(path: &Path, text: &str) -> Result<()> {
    let directory = path.parent().expect("a file is in a directory");
    let written = fs::create_dir_all(directory).and_then(|()| fs::write(path, text));
    written.map_err(|why| format!("cannot write `{}`: {why}", path.display()))
}

/// Formats a file and its modules with the settings of the workspace.
fn format(root: &Path, file: &Path) -> Result<()> {
    let mut rustfmt = Command::new("rustfmt");
    rustfmt.args(["--edition", "2024", "--config-path"]).arg(root).arg(file);
    match rustfmt.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("rustfmt does not accept the stripped source".into()),
        Err(why) => Err(format!("cannot run rustfmt: {why}")),
    }
}
