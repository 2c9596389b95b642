//! Lets a test depend on a program of another project.

use std::process::Command;

/// Whether a program of another project is installed. If not, prints the reason, and the calling
/// test does nothing. In CI, the test fails instead: `.ci/run` sets the variable `CI` and installs
/// the program.
pub fn has_tool(program: &str, package: &str) -> bool {
    let Err(error) = Command::new(program).arg("--version").output() else { return true };
    let reason = format!("cannot run {program} (Debian's package `{package}`): {error}");
    assert!(std::env::var_os("CI").is_none(), "{reason}");
    println!("SKIPPED: {reason}");
    false
}
