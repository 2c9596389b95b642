//! Lists the commands that can detect a mutant, and executes each command without a mutant.

use super::detector::{Detector, NO_RESULT, Stage, cores, in_parallel};
use crate::{Result, strip};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;

/// The seeds of each scenario. Raft's scenarios are short, so they get more.
const SCENARIO_SEEDS: &str = "0..1";
const RAFT_SEEDS: &str = "0..3";
/// The seeds of the hunts in each suite. Each range is one hunt.
const HUNT_SEEDS: [&str; 5] = ["3..8", "8..13", "13..18", "18..23", "23..28"];
/// Options of the laboratory. Each detector uses one core, so that several can run in parallel.
const OPTIONS: &str = "--jobs 1 --max-failures 1 --hang-after 20 --quiet --no-save";
/// The time limit for a detector without a mutant, in seconds. Slower detectors are not used,
/// because they would cost more time than they are worth.
const LONGEST: u64 = 30;

/// The beginnings of the names of tests that only run scenarios, as the earlier stages do.
const SCENARIO_TESTS: [&str; 9] = [
    "commands::",
    "determinism::",
    "efficiency::the_efficiency_scenarios_pass",
    "kvraft_scenarios::",
    "nemeses::",
    "raft_course::",
    "raft_faults::",
    "ring_scenarios::",
    "shard_scenarios::",
];

/// The beginnings of the names of tests that assert coverage marks, or that a plan reaches its
/// situation. A correct mutant can make these tests fail.
const COVERAGE_TESTS: [&str; 5] =
    ["coverage::", "independent_groups::", "report::", "swarms::", "triggers::"];

/// A compiled program with tests.
pub struct TestProgram {
    pub file: PathBuf,
    /// The directory of its package, in which cargo would start the program.
    pub package: PathBuf,
}

/// Executes all detectors without a mutant. Returns the detectors that pass and reach a mutant, the
/// fastest of each stage first.
pub fn measure(
    directory: &Path,
    laboratory: &Path,
    tests: &[TestProgram],
) -> Result<Vec<Detector>> {
    let mut all = scenarios(directory, laboratory)?;
    for program in tests {
        all.extend(tests_of(program)?);
    }
    for start in SCENARIO_TESTS.into_iter().chain(COVERAGE_TESTS) {
        let before = all.len();
        all.retain(|one| one.stage != Stage::Tests || !one.name.starts_with(start));
        if all.len() == before {
            return Err(format!("no test name begins with `{start}`: correct `baseline.rs`"));
        }
    }
    userio::errln!("{} scenarios, hunts and tests run without a mutant", all.len());
    let useful = Mutex::new(Vec::new());
    in_parallel(cores(), &all, |job, detector| {
        if let Some(detector) = measured(directory, job, detector)? {
            useful.lock().expect("no thread panics").push(detector);
        }
        Ok(())
    })?;
    let mut useful = useful.into_inner().expect("no thread panics");
    useful.sort_by(|a, b| {
        a.stage
            .cmp(&b.stage)
            .then(a.cpu_seconds.total_cmp(&b.cpu_seconds))
            .then(a.name.cmp(&b.name))
    });
    Ok(useful)
}

/// The detector with its CPU time and the mutants that it reaches. `None` if the detector fails or
/// reaches no mutant.
fn measured(directory: &Path, job: usize, detector: &Detector) -> Result<Option<Detector>> {
    let log = directory.join(format!("output-{job}.txt"));
    let numbers = directory.join(format!("reached-{job}.txt"));
    strip::write(&numbers, "")?;
    let name = &detector.name;
    let run = detector
        .execute(0, LONGEST, &log, Some(&numbers))
        .map_err(|why| format!("cannot run `{name}`: {why}"))?;
    match run.failure {
        None => {
            let reached: BTreeSet<u32> =
                strip::read(&numbers)?.lines().filter_map(|number| number.parse().ok()).collect();
            let cpu_seconds = run.cpu_seconds;
            let is_useful = !reached.is_empty();
            Ok(is_useful.then(|| Detector { cpu_seconds, reached, ..detector.clone() }))
        }
        Some(NO_RESULT) => Err(format!("`{name}` has no result: see `{}`", log.display())),
        // For example, some tests need cargo.
        Some(how) => {
            userio::errln!("not used ({how} without a mutant): {name}");
            Ok(None)
        }
    }
}

/// The detectors of the laboratory: each scenario, and hunts in each suite.
fn scenarios(directory: &Path, laboratory: &Path) -> Result<Vec<Detector>> {
    let list = output(Command::new(laboratory).args(["list", "scenarios"]))?;
    let suites = listed(&list);
    let detector = |stage, command: &str, target: &str, seeds: &str| {
        let name = format!("{command} {target} --seeds {seeds}");
        let arguments = format!("{name} {OPTIONS}").split(' ').map(String::from).collect();
        let (program, directory) = (laboratory.into(), directory.into());
        let (cpu_seconds, reached) = (0.0, BTreeSet::new());
        Detector { stage, name, program, directory, arguments, cpu_seconds, reached }
    };
    let mut all = Vec::new();
    // The parts of the course do not run the labs.
    let is_lab = |(suite, _): &(&str, Vec<&str>)| !suite.starts_with(char::is_numeric);
    for (suite, scenarios) in suites.into_iter().filter(is_lab) {
        let seeds = if suite == "raft" { RAFT_SEEDS } else { SCENARIO_SEEDS };
        all.extend(scenarios.iter().map(|name| detector(Stage::Scenarios, "run", name, seeds)));
        all.extend(HUNT_SEEDS.map(|seeds| detector(Stage::Hunt, "hunt", suite, seeds)));
    }
    Ok(all)
}

/// The suites with their scenarios, in the output of `shardlab list scenarios`. The line of a suite
/// is not indented. Scenarios that a suite cannot run are marked with `SKIPPED`.
pub fn listed(list: &str) -> Vec<(&str, Vec<&str>)> {
    let mut suites: Vec<(&str, Vec<&str>)> = Vec::new();
    for line in list.lines() {
        let mut words = line.split_whitespace();
        if !line.starts_with(' ') {
            suites.extend(line.split_once(':').map(|(suite, _)| (suite, Vec::new())));
        } else if let Some((_, scenarios)) = suites.last_mut() {
            scenarios.extend(words.next().filter(|_| words.next() != Some("SKIPPED")));
        }
    }
    suites
}

/// The tests of a program.
fn tests_of(program: &TestProgram) -> Result<Vec<Detector>> {
    let list = output(Command::new(&program.file).args(["--list", "--format", "terse"]))?;
    let names = list.lines().filter_map(|line| line.strip_suffix(": test"));
    let detector = |name: &str| Detector {
        stage: Stage::Tests,
        name: name.into(),
        program: program.file.clone(),
        directory: program.package.clone(),
        arguments: [name, "--exact", "--test-threads", "1"].map(String::from).into(),
        cpu_seconds: 0.0,
        reached: BTreeSet::new(),
    };
    Ok(names.map(detector).collect())
}

/// The standard output of a command that must succeed.
pub fn output(command: &mut Command) -> Result<String> {
    let output = command.stderr(Stdio::inherit()).output();
    match output.map_err(|why| format!("cannot run {command:?}: {why}"))? {
        output if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
        output => Err(format!("{command:?} failed: {}", output.status)),
    }
}
