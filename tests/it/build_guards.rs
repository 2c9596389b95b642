//! A build with missing settings fails with an error that says how to fix the settings, and a build
//! for real nodes alone contains no simulator.
//!
//! The tests of these errors call the compiler without any dependencies: a guard fails the build
//! before the compiler looks for dependencies.

use std::path::Path;
use std::process::Command;

/// The compiler's errors for one of our crates with these settings.
fn compile_errors(package: &str, settings: &[&str]) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(package).join("src/lib.rs");
    let compiler = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let mut command = Command::new(compiler);
    command
        .args(["--edition=2024", "--crate-type=lib", "--emit=metadata", "--out-dir"])
        .arg(env!("CARGO_TARGET_TMPDIR"));
    for setting in settings {
        command.args(["--cfg", setting]);
    }
    let output =
        command.arg(root).output().expect("the compiler that built this test can be run again");
    assert!(!output.status.success(), "{package} was built without its dependencies");
    String::from_utf8(output.stderr).expect("the compiler writes text")
}

const MADSIM: &str = "needs `--cfg madsim`";

#[test]
fn a_build_without_the_madsim_setting_names_the_likely_causes() {
    let errors = compile_errors("labrpc", &["feature=\"sim\""]);
    for word in [MADSIM, ".cargo/config.toml", "RUSTFLAGS", "RUSTDOCFLAGS"] {
        assert!(errors.contains(word), "`{word}` is missing from:\n{errors}");
    }
    let errors = compile_errors("labrpc", &["feature=\"sim\"", "madsim"]);
    assert!(
        !errors.contains(MADSIM),
        "the build complains although the setting is present:\n{errors}"
    );
}

#[test]
fn a_build_without_a_backend_names_the_features_to_enable() {
    let message = "enable its feature `sim`, its feature `net`, or both";
    let errors = compile_errors("labrpc", &["madsim"]);
    assert!(errors.contains(message), "the error does not say what to do:\n{errors}");
    for backend in [&["madsim", "feature=\"sim\""][..], &["feature=\"net\""]] {
        let errors = compile_errors("labrpc", backend);
        assert!(!errors.contains(message), "there is a backend:\n{errors}");
        assert!(!errors.contains(MADSIM), "`--cfg madsim` is set or not needed:\n{errors}");
    }
}

/// Whether cargo builds madsim for the command, with these features and compiler flags.
fn builds_madsim(features: &str, flags: &str) -> bool {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("RUSTFLAGS", flags)
        .args(["tree", "-e", "normal,build", "--locked", "--offline", "--prefix", "none"])
        .args(["-p", "shardlab-cli", "--no-default-features", "--features", features])
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).lines().any(|line| line.starts_with("madsim v"))
}

#[test]
fn a_build_for_real_nodes_alone_does_not_depend_on_madsim() {
    assert!(!builds_madsim("net", "--cfg madsim"));
    assert!(builds_madsim("net,sim", "--cfg madsim"));
}

#[test]
fn without_the_setting_no_error_of_madsim_hides_the_advice() {
    assert!(!builds_madsim("sim", ""));
}
