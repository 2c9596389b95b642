//! The sources that the program carries, as a workspace that stands in for a checkout.
//!
//! `build.rs` lists the files. This module knows which of them a command needs, and leaves the
//! directories to [`cache`].

use crate::cache;
use crate::output::FileTree;
use std::path::{Path, PathBuf};
use toml::{Table, Value};

/// The settings of a workspace that builds the simulator.
pub const CARGO_CONFIG: &str = include_str!("handout/template/config.txt");

/// The name of each file in a checkout, and its content.
static FILES: &[(&str, &[u8])] = include!(concat!(env!("OUT_DIR"), "/carried.rs"));

/// The tables of a manifest that its library and its programs need.
const KEPT_TABLES: [&str; 7] =
    ["package", "lib", "bin", "features", "dependencies", "target", "lints"];

/// Returns a directory with the book, in the layout of a checkout. Needs no Cargo.
pub fn book() -> Result<PathBuf, String> {
    let mut files = files();
    files.retain(|name, _| name.starts_with("course/book"));
    cache::directory("book", &files, |_| Ok(()))
}

/// Returns a directory with all carried sources, in which Cargo can build with `--locked`.
/// `prune` removes the other packages from the lock file.
pub fn kit(prune: fn(&Path) -> Result<(), String>) -> Result<PathBuf, String> {
    cache::directory("kit", &workspace(), prune)
}

fn files() -> FileTree {
    FILES.iter().map(|(name, content)| (name.into(), content.to_vec())).collect()
}

/// The files, with manifests that name nothing but these files.
fn workspace() -> FileTree {
    let (mut files, mut members) = (files(), Vec::new());
    for (name, content) in &mut files {
        let dir = name.parent().and_then(Path::to_str).unwrap_or_default();
        if name.ends_with("Cargo.toml") && !dir.is_empty() {
            let mut manifest = parse(content);
            manifest.retain(|key, _| KEPT_TABLES.contains(&key));
            *content = manifest.to_string().into_bytes();
            members.push(dir.to_owned());
        }
    }
    let root = files.entry("Cargo.toml".into()).or_default();
    let Some(Value::Table(mut workspace)) = parse(root).remove("workspace") else {
        unreachable!("this program was built in the workspace")
    };
    workspace.retain(|key, _| !["default-members", "exclude"].contains(&key));
    workspace.insert("members".into(), members.into());
    let manifest = Table::from_iter([("workspace".to_owned(), workspace.into())]);
    *root = format!("{manifest}\n[profile.release]\nlto = \"off\"\n").into_bytes();
    files.insert(".cargo/config.toml".into(), CARGO_CONFIG.into());
    files
}

fn parse(manifest: &[u8]) -> Table {
    toml::from_slice(manifest).expect("Cargo has read this manifest")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_carries_the_chapters_but_not_the_answers() {
        assert!(files().contains_key(Path::new("course/book/src/parts/3a.md")));
        assert_eq!(FILES.iter().find(|(name, _)| name.contains("answers")), None);
    }
}
