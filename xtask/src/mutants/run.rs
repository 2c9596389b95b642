//! Tests each mutant: first in the laboratory, then with the unit and integration tests.

use super::build::Build;
use super::detector::{Detector, Execution, NO_RESULT, Stage, cores, in_parallel};
use super::rewrite::Mutant;
use super::{directory, lock};
use crate::Result;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The result of a mutant, as a line of JSON.
#[derive(Serialize, Deserialize)]
pub struct Tested {
    pub commit: String,
    pub mutant: u32,
    /// The stage of the detector that killed the mutant. `None` if the mutant survived.
    pub stage: Option<Stage>,
    /// What happened to the mutant, for people: how it was killed, `SURVIVED` or `NOT REACHED`.
    pub killed_by: String,
    /// Whether a scenario or a test executes the code of the mutant.
    pub is_reached: bool,
    pub cpu_seconds: f64,
}

impl Tested {
    pub fn is_killed_by_laboratory(&self) -> bool {
        matches!(self.stage, Some(Stage::Scenarios | Stage::Hunt))
    }
}

/// Which mutants to test.
pub struct Choice {
    /// Only this many mutants, chosen at random.
    pub sample: usize,
    /// Only the part `.0` of `.1` parts.
    pub shard: (usize, usize),
    /// How many mutants to test at the same time.
    pub jobs: usize,
}

impl Choice {
    pub fn parse(arguments: &[&str]) -> Result<Choice> {
        let mut choice = Choice { sample: usize::MAX, shard: (1, 1), jobs: cores() };
        let number = |text: &str| text.parse::<usize>().ok().filter(|number| *number > 0);
        for option in arguments.chunks(2) {
            let value = option.get(1).copied().unwrap_or_default();
            let shard = value.split_once('/').map(|(part, of)| (number(part), number(of)));
            match (option[0], number(value), shard) {
                ("--sample", Some(sample), _) => choice.sample = sample,
                ("--jobs", Some(jobs), _) => choice.jobs = jobs,
                ("--shard", _, Some((Some(part), Some(of)))) if part <= of => {
                    choice.shard = (part, of);
                }
                _ => {
                    let given = option.join(" ");
                    return Err(format!("`{given}`: use --sample N, --shard i/n or --jobs N"));
                }
            }
        }
        Ok(choice)
    }

    /// The chosen mutants in a random order that is always the same. So a larger sample contains
    /// the smaller ones, and an interrupted measurement is a random sample too.
    pub fn of<'a>(&self, mutants: &'a [Mutant]) -> Vec<&'a Mutant> {
        let mut mutants: Vec<&Mutant> = mutants.iter().collect();
        mutants.sort_by_key(|mutant| random(mutant.number));
        mutants.truncate(self.sample);
        let (part, of) = self.shard;
        mutants.into_iter().skip(part - 1).step_by(of).collect()
    }
}

/// Returns a pseudorandom number for each number, with the function SplitMix64.
fn random(number: u32) -> u64 {
    let bits = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Tests the chosen mutants that have no result yet.
pub fn all(root: &Path, arguments: &[&str]) -> Result<()> {
    let choice = Choice::parse(arguments)?;
    let directory = directory(root);
    let build = Build::load(&directory)?;
    let _lock = lock(&directory)?;
    let tested = results(&directory, &build);
    let mut left = choice.of(&build.mutants);
    left.retain(|mutant| !tested.contains_key(&mutant.number));
    eprintln!("{} mutants to test", left.len());
    in_parallel(choice.jobs, &left, |job, mutant| {
        let log = directory.join(format!("output-{job}.txt"));
        let result = test(&build, mutant.number, &log)?;
        let line = serde_json::to_string(&result).expect("a result can be written as JSON") + "\n";
        let file = OpenOptions::new().create(true).append(true).open(results_file(&directory));
        file.and_then(|mut file| file.write_all(line.as_bytes())).map_err(failed)?;
        let Mutant { file, line, change, .. } = mutant;
        let (outcome, seconds) = (&result.killed_by, result.cpu_seconds);
        eprintln!("{outcome} ({seconds:.1} s): {file}:{line}: {change}");
        Ok(())
    })
}

fn failed(why: io::Error) -> String {
    format!("cannot test the mutants: {why}")
}

pub fn results_file(directory: &Path) -> PathBuf {
    directory.join("results.jsonl")
}

/// The results of this build, by the numbers of the mutants. There is no file before the first
/// result. Ignores the results of other commits, and the incomplete line that a power failure may
/// leave.
pub fn results(directory: &Path, build: &Build) -> BTreeMap<u32, Tested> {
    let text = fs::read_to_string(results_file(directory)).unwrap_or_default();
    let results = text.lines().filter_map(|line| serde_json::from_str::<Tested>(line).ok());
    let results = results.filter(|result| result.commit == build.commit);
    results.map(|result| (result.mutant, result)).collect()
}

/// Executes the detectors that reach the mutant, until one of them kills it.
fn test(build: &Build, mutant: u32, log: &Path) -> Result<Tested> {
    let mut tested = Tested {
        commit: build.commit.clone(),
        mutant,
        stage: None,
        killed_by: "NOT REACHED".into(),
        is_reached: false,
        cpu_seconds: 0.0,
    };
    for detector in build.detectors.iter().filter(|one| one.reached.contains(&mutant)) {
        tested.is_reached = true;
        let execute = |mutant| detector.execute(mutant, detector.limit(), log, None);
        if let Some(how) = judge(detector, mutant, execute, &mut tested.cpu_seconds)? {
            tested.stage = Some(detector.stage);
            tested.killed_by = format!("killed by {} `{}`: {how}", detector.stage, detector.name);
            return Ok(tested);
        }
    }
    if tested.is_reached {
        tested.killed_by = "SURVIVED".into();
    }
    Ok(tested)
}

/// Returns how the detector fails with the mutant, if it does. A failure counts only if the
/// detector passes without the mutant, and then fails again with it. A missing result never counts.
///
/// # Errors
/// If the detector fails twice without a mutant, for example because the disk is full.
pub fn judge(
    detector: &Detector,
    mutant: u32,
    execute: impl Fn(u32) -> io::Result<Execution>,
    cpu_seconds: &mut f64,
) -> Result<Option<&'static str>> {
    let mut failure = |mutant| {
        let execution = execute(mutant).map_err(failed)?;
        *cpu_seconds += execution.cpu_seconds;
        Ok::<_, String>(execution.failure)
    };
    let Some(first) = failure(mutant)? else { return Ok(None) };
    let is_clean = failure(0)?.is_none();
    // An unstable test may fail once.
    if !is_clean && let Some(how) = failure(0)? {
        return Err(format!("`{}` fails without a mutant: {how}", detector.name));
    }
    let again = if is_clean && first != NO_RESULT { failure(mutant)? } else { None };
    let again = again.filter(|how| *how != NO_RESULT);
    if again.is_none() {
        eprintln!("not counted, mutant {mutant}: {first} of `{}`", detector.name);
    }
    Ok(again)
}
