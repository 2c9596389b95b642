//! Reads the files of a checkout.

use std::path::{Path, PathBuf};
use userio::text::{self, TextLimits};

/// Where a checkout has its persister: until 2024, and since.
pub(crate) const PERSISTER_FILES: [&str; 2] = ["raft/persister.go", "tester1/persister.go"];

/// The files that Go compiles, by their paths from the root.
pub(crate) fn go_files(root: &Path, package: &str) -> Vec<PathBuf> {
    files(root, package, |it| it.ends_with(".go") && !it.ends_with("_test.go"))
}

/// The files that only `go test` compiles.
pub(crate) fn test_files(root: &Path, package: &str) -> Vec<PathBuf> {
    files(root, package, |it| it.ends_with("_test.go"))
}

fn files(root: &Path, package: &str, fits: fn(&str) -> bool) -> Vec<PathBuf> {
    let entries = root.join(package).read_dir().into_iter().flatten().flatten();
    let mut names = Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()));
    names.retain(|it| {
        fits(it) && !it.starts_with(['.', '_']) && !root.join(package).join(it).is_dir()
    });
    names.sort();
    names.iter().map(|name| Path::new(package).join(name)).collect()
}

pub(crate) fn read(file: &Path) -> Result<String, String> {
    text::read_lossy(file, TextLimits::SMALL)
        .map_err(|why| format!("cannot read `{}`: {why}", file.display()))
}
