//! Checks that the labs work without their planted bugs.

use crate::{Result, strip};
use std::fs;
use std::path::Path;
use std::process::Command;

/// The manifest of a package with the stripped source. The package uses the target directory and
/// the lock file of the workspace.
const MANIFEST: &str = r#"[workspace]

[package]
name = "shardlab"
version = "0.1.0"
edition = "2024"

[features]
sim = []

# Nothing that only a planted bug uses may remain.
[lints.rust]
unused_imports = "deny"
unused_mut = "deny"
unused_parens = "deny"
unused_variables = "deny"

[dependencies]
bytes = { version = "1", features = ["serde"] }
bytesize = "2"
crc32fast = "1"
futures = { version = "0.3", default-features = false, features = ["std", "async-await"] }
kvapi = { path = "../../lib/kvapi" }
labgob = { path = "../../labgob" }
labrpc = { path = "../../labrpc", default-features = false, features = ["sim"] }
rpds = { version = "1", default-features = false, features = ["std"] }
serde = { version = "1", features = ["derive"] }
thiserror = "2"
xxhash-rust = { version = "0.8", features = ["xxh3"] }

[dev-dependencies]
insta = "1"
"#;

/// Compiles the stripped source in `target/stripped`, and runs the golden scripts on it.
pub fn run(root: &Path) -> Result<()> {
    let directory = root.join("target/stripped");
    if directory.exists() {
        fs::remove_dir_all(&directory)
            .map_err(|why| format!("cannot remove `{}`: {why}", directory.display()))?;
    }
    strip::labs(root, &directory)?;
    strip::write(&directory.join("Cargo.toml"), MANIFEST)?;
    strip::write(&directory.join("tests/it/main.rs"), "mod raft_scripts;\nmod script;\n")?;
    for name in ["Cargo.lock", "tests/it/raft_scripts.rs"] {
        copy(root, &directory, name)?;
    }
    for tree in ["tests/it/script", "tests/scripts"] {
        let files =
            fs::read_dir(root.join(tree)).map_err(|why| format!("cannot read `{tree}`: {why}"))?;
        for file in files.flatten() {
            copy(root, &directory, &format!("{tree}/{}", file.file_name().to_string_lossy()))?;
        }
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["test", "--test", "it", "--target-dir"]).arg(root.join("target"));
    match cargo.current_dir(&directory).status() {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(format!(
            "the labs do not work without their planted bugs: see the output above, and `{}`",
            directory.display()
        )),
        Err(why) => Err(format!("cannot run cargo: {why}")),
    }
}

fn copy(root: &Path, directory: &Path, name: &str) -> Result<()> {
    let text = fs::read_to_string(root.join(name))
        .map_err(|why| format!("cannot read `{name}`: {why}"))?;
    strip::write(&directory.join(name), &text)
}
