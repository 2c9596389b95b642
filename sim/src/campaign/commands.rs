//! The shell commands that reports and pages offer for a run.

use super::Job;
use timeline::Timeline;

/// The program, and the arguments that name one run.
#[derive(Clone, Debug)]
pub struct RunCommands {
    program: String,
    arguments: String,
}

impl RunCommands {
    /// `what` is a scenario, a plan or the directory of a failure.
    pub fn new(program: &str, what: &str) -> RunCommands {
        let arguments = shlex::try_quote(what).unwrap_or(what.into()).into();
        RunCommands { program: program.into(), arguments }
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
        self.arguments.extend(bug.map(|bug| format!(" --bug {bug}")));
        self.arguments.extend(disabled.iter().map(|check| format!(" --disable {check}")));
        self
    }

    /// A whole command, such as that for `replay`.
    pub fn of(&self, command: &str) -> String {
        format!("{} {command} {}", self.program, self.arguments)
    }

    /// The commands on the page of the run. They name the program without its path, so that the
    /// page is the same on every machine.
    pub fn for_page(&self, run: &Timeline) -> Vec<(&'static str, String)> {
        let path = std::env::current_exe().unwrap_or_default();
        let program = path.file_stem().unwrap_or_default().to_string_lossy();
        let all = [
            ("Replay", "replay", " --trace"),
            ("Shrink", "shrink", ""),
            ("Explain", "explain", " --out run.html"),
        ];
        let has_failed = run.violation.as_ref().is_some_and(|it| !it.is_stop());
        let useful = all.into_iter().take(if has_failed { 3 } else { 1 });
        useful
            .map(|(purpose, command, more)| {
                (purpose, format!("{program} {command} {}{more}", self.arguments))
            })
            .collect()
    }
}

/// `cargo run` with the profile for simulations. In the directory of a course, that is the profile
/// `dev`, and `--release` would build everything a second time.
pub(crate) fn cargo_run() -> &'static str {
    let program = std::env::current_exe().unwrap_or_default();
    // A test is one directory deeper than a program.
    let is_dev = program.ancestors().skip(1).take(2).any(|directory| directory.ends_with("debug"));
    if is_dev && !cfg!(debug_assertions) { "cargo run" } else { "cargo run --release" }
}
