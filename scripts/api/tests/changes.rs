//! Plants changes in a small workspace, and checks which of them the program refuses.

use std::fs;
use std::process::Command;
use tempfile::TempDir;

const MANIFESTS: [(&str, &str); 3] = [
    ("Cargo.toml", "[workspace]\nmembers = ['base', 'facade']\nresolver = '3'"),
    ("base/Cargo.toml", "[package]\nname = 'base'\nedition = '2024'\n[features]\nextra = []"),
    (
        "facade/Cargo.toml",
        "[package]\nname = 'facade'\nedition = '2024'\n[dependencies]\nbase.path = '../base'",
    ),
];
const BASE: &str = "#![allow(dead_code)]
mod place { #[derive(Clone)] pub struct Plan { pub seed: u64 } } pub use place::Plan;
pub struct Run { _events: u64 }
impl Run { pub fn of<T: Into<Plan>>(_: T, _: u32) -> Run { Run { _events: 0 } } }
impl From<Run> for Plan { fn from(_: Run) -> Plan { loop {} } }
pub enum Fault { Crash { power: bool }, Cut }
pub trait System { fn boot(&self) -> Plan; fn stop(&self) {} }
pub fn open() -> Option<std::io::Error> { None }
#[doc(hidden)] pub fn shared() {}
";
const FACADE: &str = "pub mod plan { pub use base::{Fault, Plan}; } pub struct Own(u8);";

/// A workspace whose API is recorded as that of a release.
struct Released(TempDir);

impl Released {
    fn new() -> Released {
        let released = Released(tempfile::tempdir().unwrap());
        for dir in ["base/src", "facade/src", "tests/compat/first"] {
            fs::create_dir_all(released.0.path().join(dir)).unwrap();
        }
        released.write(&[]);
        let mut lock = Command::new("cargo");
        assert!(
            lock.args(["generate-lockfile", "-q"])
                .current_dir(&released.0)
                .status()
                .unwrap()
                .success()
        );
        assert_eq!(released.run("record . tests/compat/first/api.txt"), (0, String::new()));
        released
    }

    /// Writes the sources, with these replacements.
    fn write(&self, edits: &[(&str, &str)]) {
        let files =
            MANIFESTS.into_iter().chain([("base/src/lib.rs", BASE), ("facade/src/lib.rs", FACADE)]);
        assert!(edits.iter().all(|(old, _)| files.clone().any(|(_, text)| text.contains(old))));
        for (name, text) in files {
            let text =
                edits.iter().fold(text.to_owned(), |text, (old, new)| text.replace(old, new));
            fs::write(self.0.path().join(name), text).unwrap();
        }
    }

    fn run(&self, arguments: &str) -> (i32, String) {
        let mut program = Command::new(env!("CARGO_BIN_EXE_api"));
        program.args(arguments.split(' ')).current_dir(&self.0).env_remove("CARGO_TARGET_DIR");
        let output = program.output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    }
}

#[test]
fn each_change_that_breaks_a_program_or_a_rule_is_refused() {
    let released = Released::new();
    for (old, new, expected) in [
        ("_: u32", "_: u64", "`pub fn base::Run::of<T: Into<base::Plan>>(T, u32) -> base::Run`"),
        ("T: Into<Plan>", "T: Into<Plan> + Send", "base::Run::of"),
        ("io::Error", "fmt::Error", "`pub fn base::open() -> Option<io::Error>`"),
        ("seed: u64", "seed: u32", "`pub base::Plan::seed: u64`"),
        ("#[derive(Clone)]", "", "`impl Clone for base::Plan`"),
        (
            "From<Run> for Plan { fn from(_: Run",
            "From<u8> for Plan { fn from(_: u8",
            "From<base::Run>",
        ),
        ("Own(u8)", "Own(std::rc::Rc<u8>)", "`impl Send for facade::Own`"),
        ("fn stop(&self) {}", "fn stop(&self);", "the new `base::System::stop` has no default"),
        ("fn boot(", "fn pause(&self); fn boot(", "the new `base::System::pause` has no default"),
        ("fn boot(", "fn with<T>(&self) {} fn boot(", "`dyn base::System`"),
        ("System {", "System: Send {", "`pub trait base::System`"),
        ("Cut }", "Cut, Pause }", "`exhaustive base::Fault { Crash, Cut }`"),
        ("power: bool", "power: bool, node: u8", "`exhaustive base::Fault::Crash { power }`"),
        ("seed: u64", "seed: u64, _private: u8", "`exhaustive base::Plan { seed }`"),
        ("pub enum", "#[non_exhaustive] pub enum", "`exhaustive base::Fault { Crash, Cut }`"),
        ("{Fault, Plan}", "{Fault, Run as Plan}", "`use facade::plan::Plan = base::Plan`"),
        ("extra = []", "", "`feature base/extra`"),
        ("{Fault, Plan}", "*", "`facade` has `pub use base::*`"),
        ("pub enum", "pub struct New { pub a: u8 } pub enum", "`base::New` could never grow"),
        (
            "pub enum",
            "#[non_exhaustive] pub enum New { A(u8) } pub enum",
            "`base::New::A` could never",
        ),
    ] {
        released.write(&[(old, new)]);
        let (code, errors) = released.run("update");
        assert!(code == 1 && errors.contains(expected), "{new}: {errors}");
    }
}

#[test]
fn a_change_that_keeps_each_program_is_accepted() {
    let released = Released::new();
    let alias = "pub use place::Spec; #[doc(hidden)] pub use Spec as Plan;";
    for edits in [
        &[("mod place", "mod other"), ("place::", "other::")][..],
        &[("struct Plan", "struct Spec"), ("pub use place::Plan;", alias)],
        &[
            ("pub struct Own(u8);", "pub use base::Own;"),
            ("pub enum", "pub struct Own(u8, u8); pub enum"),
        ],
        &[("fn boot(&self) -> Plan;", "fn boot(&self) -> Plan { loop {} } fn pause(&self) {}")],
        &[("_: u32", "_renamed: u32")],
        &[("pub enum", "#[repr(u8)] pub enum")],
        &[("pub fn shared() {}", "pub mod internal { pub struct Open { pub a: u8 } }")],
    ] {
        released.write(edits);
        assert_eq!(released.run("update"), (0, String::new()), "{edits:?}");
    }
}

#[test]
fn an_addition_must_be_listed() {
    let released = Released::new();
    assert_eq!([released.run("update").0, released.run("check").0], [0, 0]);
    released.write(&[("pub enum", "pub fn added(_: &Run) {} pub enum")]);
    let (code, errors) = released.run("check");
    assert!(code == 1 && errors.contains("run `cargo api update`"), "{errors}");
    assert_eq!([released.run("update").0, released.run("check").0], [0, 0]);
    let listed = fs::read_to_string(released.0.path().join("tests/compat/unreleased-api.txt"));
    assert!(
        listed.unwrap().ends_with("review.\npub fn base::added(&base::Run)\nuse base::added\n")
    );
}
