//! Tests each mutant: first in the laboratory, then with the unit and integration tests.

use super::build::{Build, NET_SOURCES, SOURCES};
use super::detector::{Detector, Execution, NO_RESULT, Stage, cores, in_parallel};
use super::rewrite::Mutant;
use super::{directory, lock};
use crate::Result;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// The result of a mutant, as a line of JSON. A later line replaces an earlier one.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Tested {
    /// The file and the change identify the mutant in every build. Its number does not.
    pub file: String,
    pub change: String,
    /// `None` if the mutant survived.
    pub kill: Option<Kill>,
    /// The names of the detectors that passed with the mutant, or that exceeded its budget.
    pub done: BTreeSet<String>,
    pub cpu_seconds: f64,
}

/// What killed a mutant.
#[derive(Clone, Serialize, Deserialize)]
pub struct Kill {
    pub commit: String,
    pub stage: Stage,
    pub detector: String,
    /// How the detector failed.
    pub how: String,
}

impl fmt::Display for Kill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "killed by {} `{}`: {}", self.stage, self.detector, self.how)
    }
}

impl Tested {
    pub fn is_killed_by_laboratory(&self) -> bool {
        self.kill.as_ref().is_some_and(|kill| kill.stage != Stage::Tests)
    }
}

/// Which mutants to test.
pub struct Choice {
    /// Only the mutants in files whose paths begin like this.
    pub source: String,
    /// Only this many mutants, chosen at random.
    pub sample: usize,
    /// Only the part `.0` of `.1` parts.
    pub shard: (usize, usize),
    /// How many mutants to test at the same time.
    pub jobs: usize,
}

impl Choice {
    pub fn parse(arguments: &[&str]) -> Result<Choice> {
        let mut choice =
            Choice { source: String::new(), sample: usize::MAX, shard: (1, 1), jobs: cores() };
        let number = |text: &str| text.parse::<usize>().ok().filter(|number| *number > 0);
        for option in arguments.chunks(2) {
            let value = option.get(1).copied().unwrap_or_default();
            let shard = value.split_once('/').map(|(part, of)| (number(part), number(of)));
            match (option[0], number(value), shard) {
                ("--sample", Some(sample), _) => choice.sample = sample,
                ("--source", ..) if has_mutants(value) => choice.source = value.into(),
                ("--jobs", Some(jobs), _) => choice.jobs = jobs,
                ("--shard", _, Some((Some(part), Some(of)))) if part <= of => {
                    choice.shard = (part, of);
                }
                _ => {
                    let given = option.join(" ");
                    return Err(format!(
                        "`{given}`: use --source PATH, --sample N, --shard i/n or --jobs N"
                    ));
                }
            }
        }
        Ok(choice)
    }

    /// The chosen mutants in a random order that is always the same. So a larger sample contains
    /// the smaller ones, and an interrupted measurement is a random sample too.
    pub fn of<'a>(&self, mutants: &'a [Mutant]) -> Vec<&'a Mutant> {
        let mut mutants: Vec<&Mutant> = mutants.iter().collect();
        mutants.retain(|mutant| mutant.file.starts_with(&self.source));
        mutants.sort_by_key(|mutant| random(mutant.number));
        mutants.truncate(self.sample);
        let (part, of) = self.shard;
        mutants.into_iter().skip(part - 1).step_by(of).collect()
    }
}

fn has_mutants(path: &str) -> bool {
    SOURCES.iter().chain(&NET_SOURCES).any(|source| path.starts_with(source))
}

/// Returns a pseudorandom number for each number, with the function SplitMix64.
pub fn random(number: u32) -> u64 {
    let bits = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Tests the chosen mutants with the detectors that they have not met yet.
pub fn all(root: &Path, arguments: &[&str]) -> Result<()> {
    let choice = Choice::parse(arguments)?;
    let directory = directory(root);
    let build = Build::load(&directory)?;
    let _lock = lock(&directory)?;
    let tested = results(&directory, &build);
    let mut left = choice.of(&build.mutants);
    left.retain(|mutant| {
        let earlier = tested.get(&mutant.number);
        earlier.is_none_or(|earlier| !due(&build, mutant.number, earlier).is_empty())
    });
    userio::errln!("{} mutants to test", left.len());
    in_parallel(choice.jobs, &left, |job, mutant| {
        let Mutant { number, file, line, change, .. } = mutant;
        let new = || Tested { file: file.clone(), change: change.clone(), ..Tested::default() };
        let mut result = tested.get(number).cloned().unwrap_or_else(new);
        test(&build, *number, &mut result, &directory.join(format!("output-{job}.txt")))?;
        let text = serde_json::to_string(&result).expect("a result can be written as JSON") + "\n";
        let results = OpenOptions::new().create(true).append(true).open(results_file(&directory));
        results.and_then(|mut results| results.write_all(text.as_bytes())).map_err(failed)?;
        let outcome = match &result.kill {
            Some(kill) => kill.to_string(),
            None if build.reaches(*number) => "SURVIVED".into(),
            None => "NOT REACHED".into(),
        };
        userio::errln!("{outcome} ({:.1} s): {file}:{line}: {change}", result.cpu_seconds);
        Ok(())
    })
}

fn failed(why: io::Error) -> String {
    format!("cannot test the mutants: {why}")
}

pub fn results_file(directory: &Path) -> PathBuf {
    directory.join("results.jsonl")
}

/// The results for the mutants of this build, by their numbers. There is no file before the first
/// result.
pub fn results(directory: &Path, build: &Build) -> BTreeMap<u32, Tested> {
    parse_results(&fs::read_to_string(results_file(directory)).unwrap_or_default(), build)
}

/// Ignores the incomplete line that a power failure may leave, and the results of earlier builds
/// whose mutant or whose successful detector no longer exists.
pub fn parse_results(text: &str, build: &Build) -> BTreeMap<u32, Tested> {
    let numbers: BTreeMap<(&str, &str), u32> =
        build.mutants.iter().map(|it| ((&*it.file, &*it.change), it.number)).collect();
    let exists = |kill: &Kill| build.detectors.iter().any(|it| it.name == kill.detector);
    let results = text.lines().filter_map(|line| serde_json::from_str::<Tested>(line).ok());
    results
        .filter(|result| result.kill.as_ref().is_none_or(exists))
        .filter_map(|result| Some((*numbers.get(&(&*result.file, &*result.change))?, result)))
        .collect()
}

/// The detectors that can still improve the result of a mutant, in the order of their execution.
pub fn due<'a>(build: &'a Build, mutant: u32, tested: &Tested) -> Vec<&'a Detector> {
    if tested.is_killed_by_laboratory() {
        return Vec::new();
    }
    let mut spent = BTreeMap::<Stage, f64>::new();
    let is_within_budget = |detector: &&Detector| {
        let spent = spent.entry(detector.stage).or_default();
        *spent += detector.cpu_seconds;
        *spent <= detector.stage.budget()
    };
    let reaching = build.detectors.iter().filter(|it| it.reached.contains(&mutant));
    reaching
        .filter(|it| !tested.done.contains(&it.name))
        .filter(is_within_budget)
        .filter(|it| it.stage != Stage::Tests || tested.kill.is_none())
        .collect()
}

/// Executes the detectors that are due, until one of them kills the mutant.
fn test(build: &Build, mutant: u32, tested: &mut Tested, log: &Path) -> Result<()> {
    for detector in due(build, mutant, tested) {
        let execute = |mutant| detector.execute(mutant, detector.limit(), log, None);
        if let Some(how) = judge(detector, mutant, execute, &mut tested.cpu_seconds)? {
            let (commit, stage, name) = (build.commit.clone(), detector.stage, &detector.name);
            tested.kill = Some(Kill { commit, stage, detector: name.clone(), how: how.into() });
            break;
        }
        tested.done.insert(detector.name.clone());
    }
    // The next budget is only for the scenarios that a later commit adds.
    if !tested.is_killed_by_laboratory() {
        let scenarios = build.detectors.iter().filter(|it| it.stage != Stage::Tests);
        tested.done.extend(scenarios.map(|it| it.name.clone()));
    }
    Ok(())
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
        userio::errln!("not counted, mutant {mutant}: {first} of `{}`", detector.name);
    }
    Ok(again)
}
