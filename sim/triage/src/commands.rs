//! The shell commands that reports and pages offer for a run.

use crate::{Finding, Job};
use std::path::{Path, PathBuf};
use timeline::Timeline;
use userio::path::quoted;

/// The program, and the arguments that name one run.
#[derive(Clone, Debug)]
pub struct RunCommands {
    program: String,
    arguments: String,
}

impl RunCommands {
    /// `what` is a scenario, a plan or the directory of a failure.
    pub fn new(program: &str, what: &str) -> RunCommands {
        RunCommands { program: program.into(), arguments: quoted(what) }
    }

    /// The commands for a run of a campaign.
    pub fn of_job(program: &str, job: &Job) -> RunCommands {
        RunCommands::new(program, &job.scenario).with_options(
            Some(job.seed),
            job.bug.as_deref(),
            &job.disabled_checks,
        )
    }

    /// Adds `--seed`, `--bug` and `--disable`.
    pub fn with_options(
        mut self,
        seed: Option<u64>,
        bug: Option<&str>,
        disabled: &[String],
    ) -> RunCommands {
        self.arguments.extend(seed.map(|seed| format!(" --seed {seed}")));
        self.arguments.extend(bug.map(|bug| format!(" --bug {}", quoted(bug))));
        self.arguments.extend(disabled.iter().map(|check| format!(" --disable {}", quoted(check))));
        self
    }

    /// A whole command, such as that for `replay`.
    pub fn of(&self, command: &str) -> String {
        format!("{} {command} {}{}", self.program, self.arguments, crate::guest::guest_options())
    }

    /// The command that prints the report of a finding again. One run cannot show a divergence.
    pub fn for_report(&self, job: &Job, found: &Finding) -> String {
        let Finding::Diverged(_) = found else { return self.of("replay") };
        self.campaign_of_one(job) + " --check-determinism"
    }

    /// The command `run` for only this job.
    pub fn campaign_of_one(&self, job: &Job) -> String {
        let run = RunCommands::new(&self.program, &job.scenario);
        let run = run.with_options(None, job.bug.as_deref(), &job.disabled_checks).of("run");
        format!("{run} --seeds {}..{}", job.seed, job.seed.saturating_add(1))
    }

    /// The commands on the page of the run.
    pub fn for_page(&self, run: &Timeline) -> Vec<(&'static str, String)> {
        let all = [
            ("Replay", "replay", " --trace"),
            ("Inspect", "debug", ""),
            ("Shrink", "shrink", ""),
            ("Explain", "explain", " --out run.html"),
        ];
        let has_failed = run.violation.as_ref().is_some_and(|it| !it.is_stop());
        let useful = all.into_iter().take(if has_failed { 4 } else { 2 });
        useful.map(|(purpose, command, more)| (purpose, self.of(command) + more)).collect()
    }
}

/// The shell command that starts this program in the current directory.
pub fn program_command() -> String {
    through_cargo().unwrap_or_else(|| quoted(std::env::args_os().next().unwrap_or_default()))
}

/// The command of Cargo that has built and started this program. It also compiles later edits.
fn through_cargo() -> Option<String> {
    std::env::var_os("CARGO")?;
    let package = PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR")?).canonicalize().ok()?;
    let (program, here) = (std::env::current_exe().ok()?, std::env::current_dir().ok()?);
    // An installed program can inherit the variables from a test or a task of another project.
    profile_directory(&program)?;
    let workspace_of = |dir: &Path| {
        dir.ancestors().find(|dir| dir.join("Cargo.lock").exists()).map(Path::to_owned)
    };
    if workspace_of(&here)? != workspace_of(&package)? {
        return None;
    }
    let mut command = cargo_run().to_owned();
    if here != package {
        command += &format!(" -p {}", std::env::var("CARGO_PKG_NAME").ok()?);
    }
    if program.parent()?.ends_with("examples") {
        command += &format!(" --example {}", quoted(program.file_stem()?));
    } else if package.join("src/bin").exists() {
        command += &format!(" --bin {}", quoted(program.file_stem()?));
    }
    Some(command + " --")
}

/// The directory of the profile with which Cargo has built a program, such as `target/release`. A
/// test is in `build/PACKAGE/HASH/out` below it.
fn profile_directory(program: &Path) -> Option<&Path> {
    program.ancestors().skip(1).take(5).find(|dir| dir.join(".cargo-lock").exists())
}

/// `cargo run` with the profile for simulations. In the directory of a course, that is the profile
/// `dev`, and `--release` would build everything a second time.
pub fn cargo_run() -> &'static str {
    let program = std::env::current_exe().unwrap_or_default();
    let is_dev = profile_directory(&program).is_some_and(|directory| directory.ends_with("debug"));
    if is_dev && !cfg!(debug_assertions) { "cargo run" } else { "cargo run --release" }
}
