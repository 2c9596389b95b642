//! Builds a Go program whose accesses and locks call the package `probe`.
//!
//! The program in `instrument` edits the source. It needs the types of the user's version of Go, so
//! that Go compiles it.

use super::{GoBuild, runtime};
use serde::Deserialize;
use serde_json::{Value, json};
use sim_model::internal::LockPlace;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

macro_rules! carried {
    ($directory:literal: $($name:literal)+) => {
        &[$(($name, include_str!(concat!("../../", $directory, "/", $name)))),+]
    };
}

/// The files of the Go package `shardlab/guest/probe`, by name.
pub const PROBE_PACKAGE: &[(&str, &str)] = carried! {
    "guest/probe": "accesses.go" "delays.go" "fields.go"
    "locks.go" "nesting.go" "off.go" "on.go" "probe.go" "race.go" "sites.go"
};
const INSTRUMENTER: &[(&str, &str)] = carried! {
    "instrument": "hooks.go" "main.go" "rewriter.go" "variables.go"
};

/// Where a build has [`PROBE_PACKAGE`], and which of its files are not the user's.
pub struct ProbeSetup {
    /// From the directory of the build, as are the paths below.
    pub directory: PathBuf,
    /// The import path of the package.
    pub import_path: String,
    /// Files and directories that get no probes.
    pub untouched: Vec<PathBuf>,
}

/// The result of [`GoBuild::run_with_probes`].
pub struct ProbedModule {
    /// As from [`GoBuild::run`].
    pub module: Vec<u8>,
    /// The places at which the program takes locks, or why it has no probes.
    pub locks: Result<Vec<LockPlace>, String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Instrumented {
    files: BTreeMap<PathBuf, String>,
    sites: String,
    locks: Vec<LockPlace>,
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

/// The installation of Go that builds the program.
#[derive(Deserialize)]
#[serde(rename_all = "UPPERCASE")]
struct Toolchain {
    goroot: PathBuf,
    gomodcache: PathBuf,
}

impl GoBuild {
    /// Like [`run`](Self::run). If this version of Go or this program does not fit the probes, the
    /// module has none.
    ///
    /// # Errors
    /// As for [`run`](Self::run).
    #[doc(hidden)]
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
        let (scratch, root) = (tempfile::tempdir()?, self.directory.canonicalize()?);
        let settings = self.go(&root).args(["env", "-json", "GOROOT", "GOMODCACHE"]).output()?;
        let Toolchain { mut goroot, gomodcache } = serde_json::from_slice(&succeeded(settings)?)?;
        // Go refuses an overlay below its module cache, where it keeps downloaded toolchains.
        if goroot.starts_with(&gomodcache) {
            std::os::unix::fs::symlink(&goroot, scratch.path().join("go"))?;
            goroot = scratch.path().join("go");
        }
        let patches = runtime::patched(&goroot)?.into_iter();
        let mut build = GoBuild {
            directory: self.directory.clone(),
            package: self.package.clone(),
            overlay: patches.map(|(file, text)| (file, Some(text))).collect(),
            environment: self.environment.clone(),
        };
        build.overlay.extend(self.overlay.clone());
        let go = || {
            let own = Some(goroot.join("bin/go")).filter(|it| it.exists());
            let mut go = Command::new(own.unwrap_or("go".into()));
            go.env("GOROOT", &goroot).env("GOTOOLCHAIN", "local");
            go
        };
        let mut untouched = Vec::from_iter(setup.untouched.iter().map(|it| root.join(it)));
        untouched.extend([root.join(&setup.directory), gomodcache]);
        let replaced = self.overlay.iter().map(|(file, text)| (root.join(file), text));
        let request = json!({
            "Packages": build.list(go(), &root, scratch.path())?,
            "Overlay": BTreeMap::from_iter(replaced),
            "Untouched": untouched,
            "Probe": setup.import_path,
        });
        let Instrumented { files, sites, locks } = instrument(go(), scratch.path(), &request)?;
        build.overlay.insert(setup.directory.join("sites.go"), Some(sites));
        let in_root = |file: PathBuf| file.strip_prefix(&root).unwrap_or(&file).to_owned();
        build.overlay.extend(files.into_iter().map(|(file, text)| (in_root(file), Some(text))));
        Ok(ProbedModule { module: build.run_by(go(), &[TAG])?, locks: Ok(locks) })
    }

    /// Compiles all packages of the program, and describes them.
    fn list(&self, go: Command, root: &Path, scratch: &Path) -> Result<Vec<Value>, ProbeFailure> {
        let mut go = self.prepare(go, root);
        go.args(["list", "-deps", "-export", "-trimpath", "-buildvcs=false", TAG]);
        go.arg("-json=ImportPath,Dir,Export,GoFiles,ImportMap,Standard,Module");
        go.arg("-overlay").arg(self.write_overlay(root, scratch)?).args(&self.package);
        let output = go.output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let is_patched =
            |package: &str| ["runtime", "sync", "sync/atomic", "iter"].contains(&package);
        let mut failed = errors.lines().filter_map(|line| line.strip_prefix("# ")).peekable();
        let is_of_compiler = failed.peek().is_some();
        let lacks_package = ["no required module", "missing go.sum", " is not in "];
        if is_of_compiler && !failed.any(|it| is_patched(it) || it.ends_with("/probe"))
            || lacks_package.iter().any(|it| errors.contains(it))
        {
            return Err(ProbeFailure::Program(self.failure(&errors, scratch)));
        }
        let listed = succeeded(output)?;
        Ok(serde_json::Deserializer::from_slice(&listed).into_iter().collect::<Result<_, _>>()?)
    }
}

const TAG: &str = "-tags=shardlab_probes";

fn instrument(
    mut go: Command,
    scratch: &Path,
    request: &Value,
) -> Result<Instrumented, ProbeFailure> {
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

fn succeeded(output: Output) -> Result<Vec<u8>, String> {
    match output.status.success() {
        true => Ok(output.stdout),
        false => Err(String::from_utf8_lossy(&output.stderr).into()),
    }
}
