//! A command that can detect a mutant, and how it is executed.

use crate::Result;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

/// The seeds for tests that run scenarios. The stage [`Stage::Scenarios`] has run the earlier
/// seeds.
const SEEDS: &str = "3..5";

/// The outcome if the laboratory itself fails, for example because the disk is full.
pub const NO_RESULT: &str = "missing result";

/// The groups of detectors. A mutant runs through them in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Stage {
    /// The scenarios of the laboratory, with a few seeds each.
    Scenarios,
    /// The random scenarios of the laboratory, with more seeds.
    Hunt,
    /// The unit and integration tests.
    Tests,
}

impl Stage {
    /// The CPU time that one mutant gets in this stage, in seconds without a mutant.
    pub fn budget(self) -> f64 {
        match self {
            Stage::Scenarios => 5.0,
            Stage::Hunt => 2.0,
            Stage::Tests => f64::INFINITY,
        }
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Stage::Scenarios => "scenario",
            Stage::Hunt => "hunt",
            Stage::Tests => "test",
        })
    }
}

/// One scenario, one hunt or one test.
#[derive(Clone, Serialize, Deserialize)]
pub struct Detector {
    pub stage: Stage,
    pub name: String,
    pub program: PathBuf,
    pub directory: PathBuf,
    pub arguments: Vec<String>,
    /// The CPU time without a mutant.
    pub cpu_seconds: f64,
    /// The mutants whose code the command executes. The command cannot detect other mutants.
    pub reached: BTreeSet<u32>,
}

/// How a command ended.
pub struct Execution {
    /// How the command failed, if it did.
    pub failure: Option<&'static str>,
    pub cpu_seconds: f64,
}

impl Detector {
    /// The time limit in seconds for a program with a mutant. Other jobs may slow it down.
    pub fn limit(&self) -> u64 {
        // Some tests wait in real time.
        let least = if self.stage == Stage::Tests { 15 } else { 3 };
        least + (10.0 * self.cpu_seconds) as u64
    }

    /// Executes the command with a mutant, or with the original code if `mutant` is 0. With the
    /// original code, appends the numbers of the reached mutants to the file `reached`.
    ///
    /// `timeout` ends the command and all its processes after `limit` seconds. If this process ends
    /// early, for example by Ctrl-C, the kernel sends SIGTERM to `timeout`, because of `setpriv`.
    /// Then `timeout` ends the command too.
    pub fn execute(
        &self,
        mutant: u32,
        limit: u64,
        log: &Path,
        reached: Option<&Path>,
    ) -> io::Result<Execution> {
        // An earlier process may still write to the old file, and must not write to the new one.
        // There may be no old file.
        _ = fs::remove_file(log);
        let output = File::create(log)?;
        let mut command = Command::new("setpriv");
        command
            .args(["--pdeathsig", "TERM", "timeout", "--kill-after=5", &limit.to_string()])
            .arg(&self.program)
            .args(&self.arguments)
            .current_dir(&self.directory)
            .env("CARGO_MANIFEST_DIR", &self.directory)
            .env("MUTANT", mutant.to_string())
            .env("SHARDLAB_SEEDS", SEEDS)
            .env("INSTA_UPDATE", "no")
            .env("PROPTEST_RNG_SEED", "1")
            .env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1")
            .stdin(Stdio::null());
        if let Some(file) = reached {
            command.env("MUTANTS_REACHED", file);
        }
        let mut child = command.stdout(output.try_clone()?).stderr(output).spawn()?;
        let cpu_seconds = cpu_seconds(Pid::from_child(&child))?;
        let failure = match child.wait()?.code() {
            Some(0) => None,
            Some(124) => Some("time limit"),
            _ if self.stage != Stage::Tests && !has_finding(log)? => Some(NO_RESULT),
            _ => Some("failure"),
        };
        Ok(Execution { failure, cpu_seconds })
    }
}

/// Whether the laboratory reports a run that failed, hung or died.
fn has_finding(log: &Path) -> io::Result<bool> {
    Ok(String::from_utf8_lossy(&fs::read(log)?).lines().any(|line| line.starts_with("FOUND ")))
}

/// Waits for the end of a child process. Returns the CPU time of the child, and of the processes
/// for which the child has waited.
fn cpu_seconds(child: Pid) -> io::Result<f64> {
    // With `NOWAIT`, the child keeps its entry in `/proc`.
    waitid(WaitId::Pid(child), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)?;
    let status = fs::read_to_string(format!("/proc/{}/stat", child.as_raw_nonzero()))?;
    // The fields 14 to 17, in hundredths of a second. The name in field 2 may contain spaces.
    let fields = status.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks = fields.skip(11).take(4).filter_map(|field| field.parse::<u32>().ok());
    Ok(ticks.map(f64::from).sum::<f64>() / 100.0)
}

/// The number of cores.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Calls `work` for each item, with this number of threads. The first argument is the number of the
/// thread. After an error, starts no further item.
pub fn in_parallel<T: Sync>(
    jobs: usize,
    items: &[T],
    work: impl Fn(usize, &T) -> Result<()> + Sync,
) -> Result<()> {
    let next = AtomicUsize::new(0);
    let run = |job: usize| {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            if let Err(why) = work(job, item) {
                next.store(items.len(), Ordering::Relaxed);
                return Err(why);
            }
        }
        Ok(())
    };
    let run = &run;
    thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs).map(|job| scope.spawn(move || run(job))).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("no thread panics"))
    })
}
