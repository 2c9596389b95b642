//! Checks that Cargo accepts the README's command for installing the program.
//!
//! `cargo install` ignores dev-dependencies, so it can refuse a manifest that otherwise works.

use std::process::Command;

#[test]
fn cargo_accepts_the_install_command_of_the_readme() {
    let mut lines = include_str!("../../README.md").lines();
    let line = lines.find(|line| line.starts_with("cargo install")).expect("the README has it");
    let root = concat!(env!("CARGO_TARGET_TMPDIR"), "/install");
    let output = Command::new(env!("CARGO"))
        .args(line.split(' ').skip(1))
        .args(["--root", root, "--target-dir", root, "--dry-run", "-Zunstable-options"])
        // This unlocks `--dry-run`, which plans the build and compiles nothing.
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(crate::repository())
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
