//! Builds a Go program whose accesses and locks call the package `probe`.
//!
//! The program in `instrument` edits the source. It needs the types of the user's version of Go, so
//! that Go compiles it.

use super::{GoBuild, SdkAssertion, runtime, succeeded};
use crate::guest::INJECTED_ERROR;
use serde::Deserialize;
use serde_json::{Value, json};
use sim_model::LockPlace;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;

macro_rules! carried {
    ($directory:literal: $($name:literal)+) => {
        &[$(($name, include_str!(concat!("../../", $directory, "/", $name)))),+]
    };
}

/// The files of the Go package `shardlab/guest/probe`, by name.
pub const PROBE_PACKAGE: &[(&str, &str)] = carried! {
    "guest/probe": "accesses.go" "delays.go" "fields.go"
    "locks.go" "nesting.go" "off.go" "on.go" "probe.go" "race.go" "replica.go" "sites.go"
    "state.go"
};
const INSTRUMENTER: &[(&str, &str)] = carried! {
    "instrument": "assertions.go" "failpoints.go" "hooks.go" "main.go" "rewriter.go" "variables.go"
};

/// Where a build has [`PROBE_PACKAGE`], and which of its files are not the user's.
pub struct ProbeSetup {
    /// From the directory of the build, as are the paths below.
    pub directory: PathBuf,
    /// The import path of the package.
    pub import_path: String,
    /// Files and directories that get no probes.
    pub untouched: Vec<PathBuf>,
    /// Whether each turn of a loop that may be polling calls `probe.Turn`.
    pub reports_turns: bool,
}

/// The result of [`GoBuild::run_with_probes`].
pub struct ProbedModule {
    /// As from [`GoBuild::run`].
    pub module: Vec<u8>,
    /// The places at which the program takes locks, or why it has no probes.
    pub locks: Result<Vec<LockPlace>, String>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Instrumented {
    files: BTreeMap<PathBuf, String>,
    /// The file `sites.go`.
    sites: String,
    pub(super) locks: Vec<LockPlace>,
    pub(super) failpoints: Vec<String>,
    pub(super) error_paths: Vec<String>,
    assertions: Vec<SdkAssertion>,
}

enum ProbeFailure {
    /// The errors of the compiler in the user's code.
    Program(String),
    /// The program may still build without probes.
    Probes(String),
}

impl<T: ToString> From<T> for ProbeFailure {
    fn from(why: T) -> ProbeFailure {
        ProbeFailure::Probes(why.to_string())
    }
}

impl GoBuild {
    /// Like [`run`](Self::run). If this version of Go or this program does not fit the probes, the
    /// module has none.
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    pub fn run_with_probes(&self, setup: &ProbeSetup) -> Result<ProbedModule, String> {
        match self.probed(setup) {
            Ok(probed) => Ok(probed),
            Err(ProbeFailure::Program(errors)) => Err(errors),
            Err(ProbeFailure::Probes(why)) => {
                let why = Vec::from_iter(why.lines().take(2).map(str::trim)).join(" ");
                Ok(ProbedModule { module: self.run()?, locks: Err(why) })
            }
        }
    }

    fn probed(&self, setup: &ProbeSetup) -> Result<ProbedModule, ProbeFailure> {
        let mut build = self.clone();
        let toolchain = build.patchable_toolchain()?;
        let patches = runtime::patched(&toolchain.goroot)?.into_iter();
        build.overlay.extend(patches.map(|(file, text)| (file, Some(text))));
        let tags = toolchain.tags_with("shardlab_probes");
        let untouched = [&setup.untouched[..], std::slice::from_ref(&setup.directory)].concat();
        let request = json!({ "Probe": setup.import_path, "ReportsTurns": setup.reports_turns });
        let Instrumented { sites, locks, .. } = build.instrument(&[&tags], &untouched, request)?;
        build.overlay.insert(setup.directory.join("sites.go"), Some(sites));
        Ok(ProbedModule { module: build.run_with(&[&tags])?, locks: Ok(locks) })
    }

    /// Lets the packages whose import paths begin like this wait before their locks and stop at
    /// their failpoints. The build must be one [`with_sockets`](Self::with_sockets).
    pub(super) fn add_delays(&mut self, packages: &[String]) -> Result<Instrumented, String> {
        let request =
            json!({ "Probe": "syscall", "OnlyLocksOf": packages, "InjectedError": INJECTED_ERROR });
        self.instrument(&[], &[], request).map_err(|it| self.explain(it, "at its locks"))
    }

    /// The calls of this package of the SDK, in all other packages of the program.
    pub(super) fn find_assertions(&self, package: &str) -> Result<Vec<SdkAssertion>, String> {
        let found = self.clone().instrument(&[], &[], json!({ "AssertionsOf": package }));
        found.map(|it| it.assertions).map_err(|it| self.explain(it, "at its assertions"))
    }

    fn explain(&self, failure: ProbeFailure, place: &str) -> String {
        match failure {
            ProbeFailure::Program(errors) => errors,
            ProbeFailure::Probes(why) => self.refusal(format!("{place}: {why}")),
        }
    }

    /// Moves the edited files to the overlay, and returns the rest of the result.
    fn instrument(
        &mut self,
        flags: &[&str],
        untouched: &[PathBuf],
        mut request: Value,
    ) -> Result<Instrumented, ProbeFailure> {
        let (root, toolchain) = (self.root()?, self.toolchain()?);
        let mut untouched = Vec::from_iter(untouched.iter().map(|it| root.join(it)));
        untouched.push(toolchain.gomodcache.clone());
        let replaced = self.replaced_texts(&toolchain)?;
        request["Packages"] = self.list(flags)?.into();
        (request["Overlay"], request["Untouched"]) = (json!(replaced), json!(untouched));
        let own = Some(toolchain.goroot.join("bin/go")).filter(|it| it.exists());
        let mut go = Command::new(own.unwrap_or("go".into()));
        go.env("GOROOT", &toolchain.goroot).env("GOTOOLCHAIN", "local");
        let mut result = run_instrumenter(go, &request)?;
        for (file, text) in std::mem::take(&mut result.files) {
            self.overlay.remove(&file);
            self.overlay.insert(file.strip_prefix(&root).unwrap_or(&file).into(), Some(text));
        }
        Ok(result)
    }

    /// Compiles all packages of the program, and describes them.
    fn list(&self, flags: &[&str]) -> Result<Vec<Value>, ProbeFailure> {
        let (mut go, scratch) = self.with_overlay("list")?;
        go.args([
            "-deps",
            "-export",
            "-json=ImportPath,Dir,Export,GoFiles,Imports,ImportMap,Standard,Module",
        ]);
        let output = go.args(flags).args(&self.package).output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let is_patched =
            |package: &str| ["runtime", "sync", "sync/atomic", "iter"].contains(&package);
        let mut failed = errors.lines().filter_map(|line| line.strip_prefix("# ")).peekable();
        let is_of_compiler = failed.peek().is_some();
        let lacks_package = ["no required module", "missing go.sum", " is not in "];
        if is_of_compiler && !failed.any(|it| is_patched(it) || it.ends_with("/probe"))
            || lacks_package.iter().any(|it| errors.contains(it))
        {
            return Err(ProbeFailure::Program(self.failure(&errors, scratch.path())));
        }
        let listed = succeeded(output)?;
        Ok(serde_json::Deserializer::from_slice(&listed).into_iter().collect::<Result<_, _>>()?)
    }
}

fn run_instrumenter(mut go: Command, request: &Value) -> Result<Instrumented, ProbeFailure> {
    let scratch = tempfile::tempdir()?;
    let scratch = scratch.path();
    let directory = scratch.join("instrument");
    std::fs::create_dir(&directory)?;
    std::fs::write(directory.join("go.mod"), "module instrument\n\ngo 1.21\n")?;
    for (name, source) in INSTRUMENTER {
        std::fs::write(directory.join(name), source)?;
    }
    std::fs::write(scratch.join("request.json"), request.to_string())?;
    go.current_dir(&directory).env("PWD", &directory).env_remove("GOOS").env_remove("GOARCH");
    go.envs([("GO111MODULE", "on"), ("GOWORK", "off"), ("CGO_ENABLED", "0")]);
    go.env("GOFLAGS", "-trimpath").args(["run", "."]);
    let output = go.stdin(std::fs::File::open(scratch.join("request.json"))?).output()?;
    Ok(serde_json::from_slice(&succeeded(output)?)?)
}
