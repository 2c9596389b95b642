//! Builds the laboratory and the tests with all mutants of the last commit.

use super::baseline::{self, TestProgram, output};
use super::detector::Detector;
use super::rewrite::{Mutant, MutationRules, mutant_at, rewrite};
use super::{directory, lock};
use crate::{Result, strip};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use walkdir::WalkDir;

/// The files and directories that get mutants, and that run in the simulator.
pub const SOURCES: [&str; 11] = [
    "labrpc/src/boots.rs",
    "labrpc/src/message.rs",
    "labrpc/src/persister",
    "labrpc/src/wal.rs",
    "src/raft",
    "src/engine",
    "src/rsm",
    "src/kvraft",
    "src/shardmaster",
    "src/shardkv",
    "src/ring",
];

/// The files of the real backend that get mutants. Only tests can kill these mutants.
pub const NET_SOURCES: [&str; 3] =
    ["labrpc/src/net/disk_directory.rs", "labrpc/src/net/frame.rs", "labrpc/src/net/router.rs"];

/// Cargo's arguments for the tests of this source. They also build the program of the laboratory.
/// The feature `zoo` is disabled, so there are no tests of planted bugs: a mutant that hides a
/// planted bug may be correct.
const TESTS: &str = "test --no-run --release --lib --test it -p labrpc -p shardlab \
                     -p shardlab-cli -p shardlab-tests --no-default-features \
                     --features sim,labrpc/net --message-format=json";

/// Cargo adds these settings to those of the copy. Mutants cause warnings. Overflow checks turn
/// many endless loops and huge allocations into panics.
const SETTINGS: &str = r#"
[target.'cfg(all())']
rustflags = ["--cap-lints", "allow"]
[profile.release]
debug = false
overflow-checks = true
"#;

/// The code that selects a mutant. The build appends it to `labrpc`, because all mutants can import
/// this package.
pub const SWITCH: &str = r#"
extern crate self as labrpc;

/// Whether this process runs the mutant.
#[inline]
pub fn mutant(number: u32) -> bool {
    static SELECTED: std::sync::LazyLock<u32> = std::sync::LazyLock::new(|| {
        std::env::var("MUTANT").map_or(0, |number| number.parse().expect("a number"))
    });
    if *SELECTED == 0 {
        reach(number);
    }
    *SELECTED == number
}

/// Appends the number of a mutant once to the file `MUTANTS_REACHED`, if this variable is set.
fn reach(number: u32) {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    static FILE: std::sync::LazyLock<Option<std::fs::File>> = std::sync::LazyLock::new(|| {
        let name = std::env::var_os("MUTANTS_REACHED")?;
        Some(std::fs::File::options().append(true).open(name).expect("the file exists"))
    });
    static REACHED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];
    let reached = &REACHED[number as usize];
    if let Some(mut file) = (*FILE).as_ref()
        && !reached.load(Relaxed)
        && !reached.swap(true, Relaxed)
    {
        let line = format!("{number}\n");
        std::io::Write::write_all(&mut file, line.as_bytes()).expect("the disk has space");
    }
}
"#;

const FILE: &str = "build.json";

/// The result of a build, for `run` and `report`.
#[derive(Serialize, Deserialize)]
pub struct Build {
    pub commit: String,
    pub mutants: Vec<Mutant>,
    pub detectors: Vec<Detector>,
}

impl Build {
    pub fn load(directory: &Path) -> Result<Build> {
        let text = strip::read(&directory.join(FILE))
            .map_err(|why| format!("{why}: run `cargo xtask mutants build` first"))?;
        serde_json::from_str(&text).map_err(|why| format!("`{FILE}` is damaged: {why}"))
    }

    /// Whether a scenario or a test executes the code of this mutant.
    pub fn reaches(&self, mutant: u32) -> bool {
        self.detectors.iter().any(|detector| detector.reached.contains(&mutant))
    }
}

/// Copies the last commit, adds the mutants, compiles the copy, and tests it without a mutant.
/// Keeps the old results.
pub fn create(root: &Path) -> Result<()> {
    let directory = directory(root);
    strip::write(&directory.join(".cargo/config.toml"), SETTINGS)?;
    let _lock = lock(&directory)?;
    let source = directory.join("source");
    // These files may be missing. If the old copy cannot be removed, `git clone` fails.
    _ = fs::remove_file(directory.join(FILE));
    _ = fs::remove_dir_all(&source);
    output(Command::new("git").args(["clone", "--quiet"]).arg(root).arg(&source))?;
    let mut revision = Command::new("git");
    let commit = output(revision.current_dir(&source).args(["rev-parse", "--short", "HEAD"]))?;
    let library = source.join("labrpc/src/lib.rs");
    strip::write(&library, &(strip::read(&library)? + SWITCH))?;
    let (mutants, tests) = compile_copy(&directory)?;
    userio::errln!("the program contains {} mutants", mutants.len());
    let laboratory = directory.join("build/release/shardlab");
    let detectors = baseline::measure(&directory, &laboratory, &tests)?;
    let build = Build { commit: commit.trim().into(), mutants, detectors };
    let text = serde_json::to_string(&build).expect("a build can be written as JSON");
    strip::write(&directory.join(FILE), &text)
}

/// Builds the copy. Returns the mutants, and the programs with the tests.
fn compile_copy(directory: &Path) -> Result<(Vec<Mutant>, Vec<TestProgram>)> {
    let source = directory.join("source");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(TESTS.split_whitespace()).current_dir(&source).stderr(Stdio::inherit());
    cargo.env("CARGO_TARGET_DIR", directory.join("build"));
    let (mutants, messages) =
        compile(&source, &originals(&source)?, MutationRules::Replacements, &mut cargo)?;
    Ok((mutants, messages.iter().filter_map(test_program).collect()))
}

/// Writes the files with their mutants to `source`, and runs cargo or rustc. Drops mutants that do
/// not compile. Returns the other mutants, and the compiler's messages.
pub fn compile(
    source: &Path,
    originals: &[(String, String)],
    wanted: MutationRules,
    compiler: &mut Command,
) -> Result<(Vec<Mutant>, Vec<Value>)> {
    let mut dropped = BTreeSet::new();
    loop {
        let (mut mutants, mut texts) = (Vec::new(), BTreeMap::new());
        for (file, text) in originals {
            let new = rewrite(file, text, wanted, &dropped, &mut mutants)?;
            // Cargo compiles a package again if one of its files is newer.
            if strip::read(&source.join(file)).as_ref() != Ok(&new) {
                strip::write(&source.join(file), &new)?;
            }
            texts.insert(file.as_str(), new);
        }
        let compiled =
            compiler.output().map_err(|why| format!("cannot run the compiler: {why}"))?;
        let messages = [compiled.stdout, compiled.stderr].concat();
        let messages = String::from_utf8_lossy(&messages);
        let messages: Vec<Value> =
            messages.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        if compiled.status.success() {
            mutants.retain(|mutant| !dropped.contains(&mutant.number));
            return Ok((mutants, messages));
        }
        let invalid: BTreeSet<u32> =
            messages.iter().filter_map(|message| invalid_mutant(message, &texts)).collect();
        if invalid.is_subset(&dropped) {
            let errors = messages.iter().filter_map(|it| diagnostic(it)["rendered"].as_str());
            let errors = errors.filter(|text| text.starts_with("error")).collect::<String>();
            return Err(format!("{errors}\nno mutant causes these errors in the copy"));
        }
        userio::errln!("{} mutants do not compile: dropped", invalid.len());
        dropped.extend(invalid);
    }
}

/// The program with tests that a message of cargo reports.
fn test_program(message: &Value) -> Option<TestProgram> {
    let file = message["executable"].as_str().filter(|_| message["profile"]["test"] == true)?;
    let package = Path::new(message["manifest_path"].as_str()?).parent()?;
    Some(TestProgram { file: PathBuf::from(file), package: package.into() })
}

/// The files that get mutants, by their paths in the repository, with their text.
fn originals(source: &Path) -> Result<Vec<(String, String)>> {
    let mut files = Vec::new();
    for place in SOURCES.into_iter().chain(NET_SOURCES) {
        for file in WalkDir::new(source.join(place)).sort_by_file_name() {
            let file = file.map_err(|why| format!("cannot read `{place}`: {why}"))?;
            let path = file.path().strip_prefix(source).expect("the file is in the copy");
            if file.file_type().is_file() && strip::is_wanted(path) {
                files.push((path.display().to_string(), strip::read(file.path())?));
            }
        }
    }
    Ok(files)
}

/// The mutant that causes a compile error.
fn invalid_mutant(message: &Value, texts: &BTreeMap<&str, String>) -> Option<u32> {
    if diagnostic(message)["level"] != "error" {
        return None;
    }
    let mut spans = diagnostic(message)["spans"].as_array()?.iter();
    let place = spans.find(|span| span["is_primary"] == true)?;
    let text = texts.get(place["file_name"].as_str()?)?;
    mutant_at(text, place["byte_start"].as_u64()? as usize)
}

/// Cargo wraps the messages of rustc.
fn diagnostic(message: &Value) -> &Value {
    if message["message"].is_object() { &message["message"] } else { message }
}
