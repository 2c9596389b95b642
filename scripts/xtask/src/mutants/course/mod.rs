//! Measures the tests of the course: does a mutant of a correct solution lose points in the part
//! that writes its line?

mod notes;
mod program;
pub mod report;
#[cfg(test)]
mod tests;

use super::detector::{cores, in_parallel};
use super::rewrite::Mutant;
use super::run::random;
use crate::{Result, strip};
use notes::MutantNotes;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

/// Ends a deadlock, which uses no CPU time. A part takes seconds.
const LONGEST: &str = "600";

#[derive(Clone, Serialize, Deserialize)]
struct CourseMutant {
    mutant: Mutant,
    part: String,
}

impl CourseMutant {
    fn name(&self) -> String {
        format!("{}: {}", self.mutant.file, self.mutant.change)
    }

    fn solution(&self) -> &str {
        self.mutant.file.split('/').next().unwrap_or_default()
    }

    /// Whether the name contains the pattern. `$` is the end of the name.
    fn matches(&self, pattern: &str) -> bool {
        (self.name() + "$").contains(pattern)
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
enum Marks {
    /// Holds the first failure.
    Lost(String),
    FullWithSameRuns,
    FullWithOtherRuns,
}

/// The results of a part, as they are kept for the report.
#[derive(Serialize, Deserialize)]
struct PartResults {
    part: String,
    seeds: String,
    /// The number of mutants, of which a sample may be graded.
    mutants: usize,
    graded: Vec<(CourseMutant, Marks)>,
}

struct CourseChoice<'a> {
    part: &'a str,
    only: &'a str,
    unexplained: bool,
    sample: usize,
    seeds: &'a str,
    jobs: usize,
}

impl<'a> CourseChoice<'a> {
    fn parse(arguments: &[&'a str]) -> Result<CourseChoice<'a>> {
        let (sample, seeds, jobs) = (usize::MAX, "0..50", cores());
        let unexplained = arguments.contains(&"--unexplained");
        let mut choice = CourseChoice { part: "", only: "", unexplained, sample, seeds, jobs };
        let mut words = arguments.iter().copied().filter(|it| *it != "--unexplained");
        while let Some(option) = words.next() {
            let value = words.next();
            match (option, value, value.and_then(|it| it.parse().ok())) {
                ("--part", Some(part), _) => choice.part = part,
                ("--only", Some(text), _) => choice.only = text,
                ("--seeds", Some(seeds), _) => choice.seeds = seeds,
                ("--sample", _, Some(sample @ 1..)) => choice.sample = sample,
                ("--jobs", _, Some(jobs @ 1..)) => choice.jobs = jobs,
                _ => return Err(format!("wrong option `{option}`: see `cargo xtask help`")),
            }
        }
        Ok(choice)
    }
}

fn directory(root: &Path) -> PathBuf {
    super::directory(root).join("course")
}

/// Grades the chosen mutants. Keeps the results of a part, unless they omit particular mutants.
pub fn measure(root: &Path, arguments: &[&str]) -> Result<()> {
    let (choice, notes) = (CourseChoice::parse(arguments)?, MutantNotes::load(root)?);
    let directory = directory(root);
    strip::write(&directory.join("lock"), "")?;
    let _lock = super::lock(&directory)?;
    let (program, mut mutants) = program::build(root, &directory)?;
    notes.assign_parts(&mut mutants)?;
    mutants.retain(|it| it.part.starts_with(choice.part) && it.matches(choice.only));
    if mutants.is_empty() {
        return Err("no mutant has this part and this text".into());
    }
    mutants.retain(|it| !choice.unexplained || notes.survivor(it).is_none());
    mutants.sort_by_key(|it| random(it.mutant.number));
    for part in mutants.iter().map(|it| &it.part).collect::<BTreeSet<_>>() {
        let own: Vec<_> = mutants.iter().filter(|it| it.part == *part).collect();
        let graded = grade_all(&program, part, &own[..own.len().min(choice.sample)], &choice)?;
        let (seeds, mutants) = (choice.seeds.into(), own.len());
        let results = PartResults { part: part.clone(), seeds, mutants, graded };
        userio::errln!("{}{}", report::HEADER, report::row(&results, &notes));
        if choice.only.is_empty() && !choice.unexplained {
            let text = serde_json::to_string(&results).expect("results can be written as JSON");
            strip::write(&directory.join(format!("results/{part}.json")), &text)?;
        }
    }
    Ok(())
}

fn grade_all(
    program: &Path,
    part: &str,
    mutants: &[&CourseMutant],
    choice: &CourseChoice<'_>,
) -> Result<Vec<(CourseMutant, Marks)>> {
    let mut digests = BTreeMap::new();
    // A solution without mutants may lack the part: the second one has no lab 1.
    for solution in mutants.iter().map(|it| it.solution()).collect::<BTreeSet<_>>() {
        let digest = grade(program, [solution, part, choice.seeds], 0)?
            .map_err(|how| format!("the {solution} solution fails without a mutant: {how}"))?;
        digests.insert(solution, digest);
    }
    let graded = Mutex::new(Vec::new());
    in_parallel(choice.jobs, mutants, |_, &it| {
        let solution = it.solution();
        let marks = match grade(program, [solution, part, choice.seeds], it.mutant.number)? {
            Ok(digest) if digest == digests[solution] => Marks::FullWithSameRuns,
            Ok(_) => Marks::FullWithOtherRuns,
            Err(how) => Marks::Lost(how),
        };
        userio::errln!("{part} {marks:?}, line {}: {}", it.mutant.line, it.name());
        graded.lock().expect("no thread panics").push((it.clone(), marks));
        Ok(())
    })?;
    let mut graded = graded.into_inner().expect("no thread panics");
    graded.sort_by_key(|(it, _)| (it.mutant.file.clone(), it.mutant.number));
    Ok(graded)
}

/// The digest of all runs, or how the mutant loses points. The outer error is the machine's fault.
fn grade(program: &Path, arguments: [&str; 3], mutant: u32) -> Result<Result<String>> {
    let mut command = Command::new("timeout");
    command.args(["--foreground", LONGEST]).arg(program).args(arguments);
    let output = command.env("MUTANT", mutant.to_string()).output();
    let output = output.map_err(|why| format!("cannot run `timeout`: {why}"))?;
    let line = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match (output.status.code(), output.status.signal().and_then(Signal::from_named_raw)) {
        (Some(0), _) => Ok(Ok(line)),
        (Some(1), _) => Ok(Err(line)),
        (Some(124), _) | (_, Some(Signal::XCPU)) => Ok(Err("hung".into())),
        (_, Some(Signal::ABORT)) => Ok(Err("aborted".into())),
        _ => {
            let why = String::from_utf8_lossy(&output.stderr);
            Err(format!("{command:?} has no result ({}): {why}", output.status))
        }
    }
}
