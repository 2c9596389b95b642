//! Finds the commit and the features for `--version`.

use std::env;
use std::path::Path;
use std::process::Command;

/// `git archive` replaces this text with the commit: see `.gitattributes`.
const ARCHIVED_COMMIT: &str = "$Format:%H$";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let features = env::var("CARGO_CFG_FEATURE").unwrap_or_default();
    let features = Vec::from_iter(features.split(',').filter(|name| *name != "default")).join(" ");
    let commit = commit().and_then(|it| Some(format!("commit {}, ", it.get(..8)?)));
    let commit = commit.unwrap_or_default();
    println!("cargo::rustc-env=SHARDLAB_BUILD={commit}features: {features}");
}

fn commit() -> Option<String> {
    if !ARCHIVED_COMMIT.starts_with('$') {
        return Some(ARCHIVED_COMMIT.into());
    }
    // A copy of the sources can lie inside the repository of another project.
    Path::new("../.git").exists().then_some(())?;
    // Each commit and each checkout changes this log. Without it, `HEAD` or its branch changes.
    let exists = |path: &String| Path::new(path).exists();
    let path_of = |name| git(&["rev-parse", "--git-path", name]).filter(exists);
    let watched = match path_of("logs/HEAD") {
        Some(log) => vec![log],
        None => ["HEAD", "refs/heads"].into_iter().filter_map(path_of).collect(),
    };
    watched.iter().for_each(|path| println!("cargo::rerun-if-changed={path}"));
    git(&["rev-parse", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
