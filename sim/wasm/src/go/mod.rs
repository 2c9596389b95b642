//! Builds a Go program for WASI with the user's Go, and writes nothing to its directory.

mod any_program;
mod probes;
mod runtime;

pub use any_program::ProgramProbes;
pub use probes::{PROBE_PACKAGE, ProbeSetup, ProbedModule};

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The source of the Go package `shardlab/guest`: the guest's end of a channel of frames.
pub const GUEST_PACKAGE: &str = include_str!("../../guest/guest.go");

const ADVICE: &str = "install Go 1.21 or later from https://go.dev/dl";

/// A call of `go build`.
#[derive(Default)]
pub struct GoBuild {
    /// Where the command runs.
    pub directory: PathBuf,
    /// The main package. `None`: the one in the directory.
    pub package: Option<String>,
    /// What the compiler sees in place of files, by their paths from the directory. `None`: the
    /// file seems to be absent.
    pub overlay: BTreeMap<PathBuf, Option<String>>,
    /// Further variables for the command.
    pub environment: Vec<(&'static str, OsString)>,
}

impl GoBuild {
    /// Returns the module. It does not depend on the path of the directory.
    ///
    /// # Errors
    /// What to install, or the errors of the compiler.
    pub fn run(&self) -> Result<Vec<u8>, String> {
        self.run_by(Command::new("go"), &[])
    }

    fn go(&self, root: &Path) -> Command {
        self.prepare(Command::new("go"), root)
    }

    fn prepare(&self, mut go: Command, root: &Path) -> Command {
        go.current_dir(root).env("PWD", root).envs([("GOOS", "wasip1"), ("GOARCH", "wasm")]);
        if !root.ancestors().any(|it| it.join("go.mod").exists()) {
            go.env("GO111MODULE", "off");
        }
        go.envs(self.environment.clone());
        go
    }

    fn run_by(&self, go: Command, flags: &[&str]) -> Result<Vec<u8>, String> {
        let place = self.directory.display();
        let failed = |why: std::io::Error| format!("cannot build `{place}`: {why}");
        let (scratch, root) = (tempfile::tempdir(), self.directory.canonicalize());
        let (scratch, root) = (scratch.map_err(failed)?, root.map_err(failed)?);
        let module = scratch.path().join("node.wasm");
        let mut go = self.prepare(go, &root);
        go.args(["build", "-trimpath", "-buildvcs=false", "-buildmode=exe", "-ldflags=-buildid="]);
        go.arg("-overlay").arg(self.write_overlay(&root, scratch.path()).map_err(failed)?);
        go.args(flags).arg("-o").arg(&module).args(&self.package);
        let output = go.output().map_err(|why| format!("cannot run `go`: {why}; {ADVICE}"))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        if errors.contains("unsupported GOOS/GOARCH") || errors.contains("flag provided but not") {
            return Err(format!("this `go` cannot build for WASI; {ADVICE}"));
        }
        if !output.status.success() {
            return Err(self.failure(&errors, scratch.path()));
        }
        let module = std::fs::read(module).map_err(failed)?;
        if module.starts_with(b"!<arch>") {
            return Err(format!("cannot build `{place}`: its package is not `main`"));
        }
        Ok(module)
    }

    fn write_overlay(&self, root: &Path, scratch: &Path) -> std::io::Result<PathBuf> {
        let mut replaced = BTreeMap::new();
        for (nth, (name, content)) in self.overlay.iter().enumerate() {
            let mut file = PathBuf::new();
            if let Some(content) = content {
                file = scratch.join(format!("{nth}.go"));
                std::fs::write(&file, content)?;
            }
            replaced.insert(root.join(name), file);
        }
        let file = scratch.join("overlay.json");
        std::fs::write(&file, serde_json::to_vec(&BTreeMap::from([("Replace", replaced)]))?)?;
        Ok(file)
    }

    /// The errors of the compiler, with paths that lead from the user's directory to the files.
    fn failure(&self, errors: &str, scratch: &Path) -> String {
        let lines = Vec::from_iter(errors.lines().filter(|line| !line.starts_with('#')));
        let separator = if lines.len() == 1 { " " } else { "\n  " };
        // Go names the copy of a file that the overlay replaces.
        let original = |file: &Path| {
            let nth = file.file_stem()?.to_str()?.parse().ok()?;
            self.overlay
                .keys()
                .nth(nth)
                .filter(|_| file.parent().and_then(Path::file_name) == scratch.file_name())
        };
        let placed = |line: &str| {
            let (file, rest) = line.trim_start_matches("./").split_once(':').unwrap_or_default();
            let file =
                self.directory.join(original(file.as_ref()).map_or(file.as_ref(), |it| &**it));
            match file.is_file() {
                true => format!("{separator}{}:{rest}", file.display()),
                false => format!("{separator}{line}"),
            }
        };
        let errors = String::from_iter(lines.into_iter().map(placed));
        format!("cannot build `{}`:{errors}", self.directory.display())
    }
}
