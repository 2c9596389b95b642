//! Plants changes in a small workspace, and checks which of them the program refuses.

use std::fs;
use std::path::PathBuf;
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
        for dir in ["base/src", "facade/src", "tests/compat"] {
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
        fs::write(released.compat("releases.txt"), "").unwrap();
        released.record("first");
        released
    }

    fn compat(&self, file: &str) -> PathBuf {
        self.0.path().join("tests/compat").join(file)
    }

    /// Records the sources as the next release, and returns the lines of its file.
    fn record(&self, name: &str) -> Vec<String> {
        fs::create_dir(self.compat(name)).unwrap();
        assert_eq!(self.run(&format!("record . tests/compat/{name}/api.txt")), (0, String::new()));
        let list = self.compat("releases.txt");
        fs::write(&list, fs::read_to_string(&list).unwrap() + name + " 0.1.0\n").unwrap();
        self.facts(&format!("{name}/api.txt"))
    }

    fn facts(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.compat(file)).unwrap();
        text.lines().filter(|line| !line.starts_with("# ")).map(String::from).collect()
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

#[test]
fn a_release_stores_only_its_difference_and_promises_its_whole_api() {
    let released = Released::new();
    released.write(&[
        ("pub enum", "pub fn added() {} pub enum"),
        ("fn boot(&self) -> Plan;", "fn boot(&self) -> Plan { loop {} }"),
    ]);
    let difference = ["- requires base::System::boot", "pub fn base::added()", "use base::added"];
    assert_eq!(released.record("second"), difference);
    assert_eq!(released.record("equal"), [""; 0]);
    assert_eq!(released.run("update"), (0, String::new()));
    assert_eq!(released.facts("unreleased-api.txt"), [""; 0]);

    released.write(&[("seed: u64", "seed: u32")]);
    let errors = released.run("check").1;
    for (problem, expected) in [
        ("`pub base::Plan::seed: u64`", &["first", "second", "equal"][..]),
        ("`use base::added`", &["second", "equal"]),
        ("`base::System::boot` has no default", &["second", "equal"]),
    ] {
        let lines = errors.lines().filter(|line| line.contains(problem));
        let broken = Vec::from_iter(lines.filter_map(|line| line.split(' ').nth(3)));
        assert_eq!(broken, expected, "{errors}");
    }
}

#[test]
fn a_renamed_type_adds_one_line_to_a_release() {
    let released = Released::new();
    let alias = "pub use place::Spec; #[doc(hidden)] pub use Spec as Plan;";
    released.write(&[("struct Plan", "struct Spec"), ("pub use place::Plan;", alias)]);
    assert_eq!(released.record("second"), ["use base::Spec = base::Plan"]);
    assert_eq!(released.run("update"), (0, String::new()));
}

#[test]
fn a_wrong_list_of_releases_is_refused() {
    let released = Released::new();
    released.write(&[("pub fn open", "#[doc(hidden)] pub fn open")]);
    released.record("second");
    for (list, expected) in [
        ("first", "`second` is missing"),
        ("second\nfirst", "does not fit the previous release"),
        ("first\nsecond\nthird", "cannot read tests/compat/third/api.txt"),
    ] {
        fs::write(released.compat("releases.txt"), list).unwrap();
        let (code, errors) = released.run("check");
        assert!(code == 2 && errors.contains(expected), "{list}: {errors}");
    }
}
