//! A build with missing settings fails with an error that says how to fix the settings, and a build
//! for real nodes alone contains no simulator.
//!
//! The tests of these errors build a guard without any dependencies, which would take minutes.

use std::path::{Path, PathBuf};
use std::process::Command;

/// The compiler's errors for one of our crates with these settings.
fn compile_errors(package: &str, settings: &[&str]) -> String {
    let root = crate::repository().join(package).join("src/lib.rs");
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

/// A copy of labrpc's guard, in a workspace of its own. The library would not compile, and the
/// package `user` next to the workspace depends on it.
fn workspace_with_guard(name: &str) -> PathBuf {
    let root = Path::new(env!("CARGO_TARGET_TMPDIR")).join("guards").join(name);
    let _ = std::fs::remove_dir_all(&root);
    let package = |name: &str| format!("[package]\nname = \"{name}\"\nedition = \"2024\"\n");
    let labrpc = "[features]\ndefault = [\"sim\"]\nsim = []";
    let user = "[workspace]\n[dependencies]\nlabrpc.path = \"../shardlab/labrpc\"";
    for (name, text) in [
        ("shardlab/Cargo.toml", "[workspace]\nmembers = [\"labrpc\"]\nresolver = \"3\""),
        ("shardlab/labrpc/Cargo.toml", &(package("labrpc") + labrpc)),
        ("shardlab/labrpc/build.rs", include_str!("../../labrpc/build.rs")),
        ("shardlab/labrpc/src/lib.rs", "#[cfg(all(feature = \"sim\", not(madsim)))] use madsim;"),
        ("user/Cargo.toml", &(package("user") + user)),
        ("user/src/lib.rs", ""),
    ] {
        let file = root.join(name);
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
    root
}

/// The errors of `cargo check`, without Cargo's own last line.
fn errors_of_check(dir: &Path, flags: &str, options: &[&str]) -> Vec<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["check", "--offline", "--color=never", "--target-dir=target"]).args(options);
    let output = cargo.current_dir(dir).env("RUSTFLAGS", flags).output().expect("cargo runs");
    let printed = String::from_utf8_lossy(&output.stderr);
    let is_error = |line: &&str| line.starts_with("error") && !line.contains("logged errors");
    let errors = Vec::from_iter(printed.lines().filter(is_error).map(String::from));
    assert_eq!(output.status.success(), errors.is_empty(), "{printed}");
    errors
}

#[track_caller]
fn assert_one_error(dir: &Path, advice: &str) {
    let errors = errors_of_check(dir, "", &[]);
    let [error] = &*errors else { panic!("not one error: {errors:#?}") };
    assert!(error.contains("needs `--cfg madsim`") && error.contains(advice), "{error}");
}

#[test]
fn a_checkout_without_the_madsim_setting_is_told_to_extend_rustflags() {
    let dir = workspace_with_guard("checkout").join("shardlab");
    assert_one_error(&dir, "so run: export RUSTFLAGS=\"$RUSTFLAGS --cfg madsim\"");
    assert_eq!(errors_of_check(&dir, "--cfg madsim", &[]), [""; 0]);
    assert_eq!(errors_of_check(&dir, "", &["--no-default-features"]), [""; 0]);
}

#[test]
fn an_installation_without_the_madsim_setting_gets_the_command_of_the_guide() {
    let dir = workspace_with_guard("installation").join("shardlab");
    std::fs::write(dir.join(".cargo-ok"), "").unwrap();
    let mut guide = include_str!("../../docs/how-to/install.md").lines();
    let command = guide.find(|line| line.contains("cargo install --locked --git"));
    assert_one_error(&dir, command.expect("the guide has the command"));
}

#[test]
fn a_dependent_without_the_madsim_setting_is_told_what_to_configure() {
    let dir = workspace_with_guard("dependent").join("user");
    assert_one_error(
        &dir,
        "under `[target.'cfg(all())']` in the file `.cargo/config.toml` of your",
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
    }
}

/// Whether cargo builds a dependency for a package, with these features and compiler flags.
fn builds(dependency: &str, package: &str, features: &str, flags: &str) -> bool {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(crate::repository())
        .env("RUSTFLAGS", flags)
        .args(["tree", "-e", "normal,no-proc-macro", "--locked", "--prefix", "none"])
        .args(["-p", package, "--no-default-features", "--features", features])
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8_lossy(&output.stdout);
    tree.lines().any(|line| line.split(' ').next() == Some(dependency))
}

fn builds_madsim(features: &str, flags: &str) -> bool {
    builds("madsim", "shardlab-cli", features, flags)
}

#[test]
fn students_checkers_and_labs_do_not_compile_what_only_the_command_needs() {
    for (dependency, package, features) in [
        ("protocols", "tester", ""),
        ("labrpc", "sim-check", ""),
        ("sim-oracle", "shardlab", "sim"),
    ] {
        assert!(!builds(dependency, package, features, "--cfg madsim"), "{package}");
        assert!(builds(dependency, "shardlab-cli", "sim", "--cfg madsim"), "{dependency}");
    }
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

/// The settings of single packages in a profile of the workspace.
fn exceptions(profile: &str) -> Vec<(&'static str, &'static str)> {
    let header = format!("[profile.{profile}.package]");
    let lines = include_str!("../../Cargo.toml").lines().skip_while(|line| *line != header).skip(1);
    let table = lines.take_while(|line| !line.starts_with('['));
    table.filter_map(|line| line.split_once(".opt-level = ")).collect()
}

#[test]
fn the_profile_of_archives_optimizes_each_package() {
    let release = exceptions("release");
    let dist = exceptions("dist");
    assert!(!release.is_empty());
    for (package, level) in release {
        if level != "3" && !dist.contains(&(package, "3")) {
            let is_shipped = builds(package, "shardlab-cli", "net,wasm", "--cfg madsim");
            assert!(!is_shipped, "`dist` inherits `{package}`");
        }
    }
}
