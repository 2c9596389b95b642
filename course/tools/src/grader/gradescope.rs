//! Builds the autograder for Gradescope: two scripts, the secret, and the sources of the kit.

use super::rules::GradingRules;
use crate::cache;
use crate::kit::{KIT_VARIABLE, output_of};
use crate::output::FileTree;
use std::error::Error;
use std::io::{Cursor, Write};
use std::path::Path;
use std::time::Duration;
use zip::write::SimpleFileOptions;

const TOOLCHAIN_FILE: &str = "rust-toolchain.toml";

/// Gradescope runs this script once, with a network, when it builds the image.
const SETUP: &str = r#"#!/usr/bin/env bash
# Installs Rust and builds the kit. Grading then needs no network.
set -euo pipefail
export PATH="$PATH:${HOME:-/root}/.cargo/bin"
cd "$(dirname "$0")/kit"
if ! command -v cc >/dev/null || ! command -v curl >/dev/null; then
    apt-get update
    apt-get install --yes build-essential ca-certificates curl
fi
if ! command -v rustup >/dev/null; then
    curl --proto '=https' --fail --silent --show-error https://sh.rustup.rs |
        sh -s -- -y --default-toolchain none
fi
cargo --version || rustup toolchain install
cargo fetch --locked
build() { cargo build --release --locked -p course --target-dir target "$@"; }
# A container can see more cores than it has memory for.
build || build --jobs 1
cp target/release/shardlab-course ..
"#;

/// The limits of an assignment in Gradescope. At its timeout, Gradescope discards all results.
pub struct AutograderSettings {
    pub timeout: Duration,
    pub memory_mib: u64,
}

impl AutograderSettings {
    /// When the grader stops by itself.
    pub fn deadline(&self) -> Duration {
        (self.timeout - self.margin()).max(Duration::from_secs(1))
    }

    /// The time to start the container and the grader, and to hand in the results.
    fn margin(&self) -> Duration {
        (self.timeout / 2).min(Duration::from_secs(60))
    }
}

/// The content of the zip file. Equal inputs give equal bytes.
pub fn archive(
    checkout: &Path,
    rules: &GradingRules,
    settings: &AutograderSettings,
) -> Result<Vec<u8>, Box<dyn Error>> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, mode, bytes: &[u8]| {
        let options = SimpleFileOptions::default().last_modified_time(zip::DateTime::default());
        zip.start_file(name, options.unix_permissions(mode))?;
        zip.write_all(bytes)
    };
    add("setup.sh", 0o755, SETUP.as_bytes())?;
    add("run_autograder", 0o755, run_script(rules, settings).as_bytes())?;
    add("secret", 0o600, rules.secret.as_bytes())?;
    // The messages of the compiler are part of a grade, so the image gets exactly this version.
    let version = output_of(checkout, "rustc", "--version")?;
    let version = version.split(' ').nth(1).ok_or("`rustc --version` names no version")?;
    let toolchain = format!("[toolchain]\nchannel = \"{version}\"\nprofile = \"minimal\"\n");
    add(&format!("kit/{TOOLCHAIN_FILE}"), 0o644, toolchain.as_bytes())?;
    for (name, content) in sources(checkout)? {
        if name != Path::new(TOOLCHAIN_FILE) {
            add(&format!("kit/{}", name.display()), 0o644, &content)?;
        }
    }
    Ok(zip.finish()?.into_inner())
}

/// The carried sources, or the files that Git tracks in a checkout.
fn sources(checkout: &Path) -> Result<FileTree, Box<dyn Error>> {
    if cache::contains(checkout) {
        return Ok(cache::files_of(checkout)?);
    }
    let mut files = FileTree::new();
    for name in output_of(checkout, "git", "ls-files -z")?.split_terminator('\0') {
        let file = checkout.join(name);
        if file.is_file() {
            files.insert(name.into(), std::fs::read(file)?);
        }
    }
    Ok(files)
}

/// Gradescope copies this script to `/autograder`, and runs it for each submission.
fn run_script(rules: &GradingRules, settings: &AutograderSettings) -> String {
    let parts = String::from_iter(rules.parts.iter().map(|part| format!(" --part {}", part.name)));
    let (seeds, hang_after) = (rules.seeds, rules.hang_after.as_secs());
    let (deadline, memory) = (settings.deadline().as_secs(), settings.memory_mib);
    let kill_after = (settings.timeout - settings.margin() / 2).as_secs().max(1);
    format!(
        r#"#!/usr/bin/env bash
set -euo pipefail
export PATH="$PATH:${{HOME:-/root}}/.cargo/bin"
cd "$(dirname "$0")"
export {KIT_VARIABLE}="$PWD/source/kit"
mkdir -p results
echo '{{"score": 0, "output": "The grader has not started: tell your teacher."}}' > results/.first
mv results/.first results/results.json
# The grader replaces this file after each test, and stops at its deadline. `timeout` ends a grader
# that is stuck, because Gradescope discards the results of a script that takes too long.
timeout --foreground --signal KILL {kill_after} \
    source/shardlab-course grade submission{parts} \
    --secret source/secret --seeds {seeds} --hang-after {hang_after} \
    --deadline {deadline}s --memory {memory} --format gradescope --out results/results.json ||
    echo "error: the grader has ended with status $?, so the result is partial" >&2
"#
    )
}
