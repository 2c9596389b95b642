//! Lists the sources that the program carries, so that an installed program needs no checkout.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// This package, and all of ours that it depends on.
const PACKAGES: [&str; 21] = [
    "course/labs",
    "course/macros",
    "course/solution",
    "course/std",
    "course/tester",
    "course/tools",
    "lib/history",
    "lib/kvapi",
    "labgob",
    "labrpc",
    "lib/migrate",
    "lib/protocols",
    "sim",
    "sim/check",
    "sim/model",
    "sim/oracle",
    "sim/runner",
    "sim/scenarios",
    "sim/triage",
    "lib/timeline",
    "lib/userio",
];

/// The answers of the book are not among these.
const OTHERS: [&str; 10] = [
    "Cargo.lock",
    "Cargo.toml",
    "LICENSE-APACHE",
    "LICENSE-MIT",
    "course/book/book.css",
    "course/book/book.toml",
    "course/book/src",
    "course/tools/build.rs",
    "labrpc/build.rs",
    "rustfmt.toml",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let root = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?).join("../..");
    let parts = PACKAGES.iter().flat_map(|it| [format!("{it}/Cargo.toml"), format!("{it}/src")]);
    let mut rows = String::new();
    for name in parts.chain(OTHERS.map(String::from)) {
        let path = root.join(&name);
        println!("cargo::rerun-if-changed={}", path.display());
        list(&name, &path, &mut rows).map_err(|why| format!("cannot carry {path:?}: {why}"))?;
    }
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("carried.rs"), format!("&[\n{rows}]\n"))?)
}

/// Adds a row for a file, or for each file in a directory.
fn list(name: &str, path: &Path, rows: &mut String) -> io::Result<()> {
    if fs::metadata(path)?.is_file() {
        return writeln!(rows, "({name:?}, include_bytes!({path:?})),").map_err(io::Error::other);
    }
    let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let child = entry.file_name().to_string_lossy().into_owned();
        // Editors keep their locks and backups beside a file.
        if !child.starts_with(['.', '#']) && !child.ends_with('~') {
            list(&format!("{name}/{child}"), &entry.path(), rows)?;
        }
    }
    Ok(())
}
