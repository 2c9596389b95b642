//! Lets a test depend on a program of another project.

use std::process::Command;

/// Whether a program of another project is installed. If not, prints the reason, and the calling
/// test does nothing. In CI, the test fails instead: `.ci/run` sets the variable `CI` and installs
/// the program.
pub fn has_tool(program: &str, package: &str) -> bool {
    let Err(error) = Command::new(program).arg("--version").output() else { return true };
    skip(&format!("cannot run {program} (Debian's package `{package}`): {error}"));
    false
}

/// Whether a Go that builds for WASI is installed. If not, acts like [`has_tool`].
pub fn has_go() -> bool {
    let targets = Command::new("go").args(["tool", "dist", "list"]).output();
    let fits = targets.is_ok_and(|it| String::from_utf8_lossy(&it.stdout).contains("wasip1/wasm"));
    if !fits {
        skip("Go 1.21 or later is not installed");
    }
    fits
}

/// A Python interpreter that has a module. If there is none, acts like [`has_tool`].
pub fn python_with(module: &str, package: &str) -> Option<&'static str> {
    let has_module = |python: &&str| {
        let output = Command::new(python).args(["-c", &format!("import {module}")]).output();
        output.is_ok_and(|output| output.status.success())
    };
    // The first interpreter on the path may not see the packages of the system.
    let found = ["python3", "/usr/bin/python3"].into_iter().find(has_module);
    if found.is_none() {
        skip(&format!("Python has no module {module} (Debian's package `{package}`)"));
    }
    found
}

/// Prints why the calling test does nothing. In CI, the test fails instead.
pub fn skip(reason: &str) {
    assert!(std::env::var_os("CI").is_none(), "{reason}");
    println!("SKIPPED: {reason}");
}
