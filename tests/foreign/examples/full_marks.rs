//! Tells whether a solution of the course earns full marks in a part, and stops at the first run
//! that costs a point. `cargo xtask mutants course` links this program with mutated solutions.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};
use sim::runner::{Record, run_plan};
use std::io::{Write, stderr, stdout};
use std::process::ExitCode;

/// The grader allows a run 5 s. The limit here is rounded down, and mutants are less optimized.
const CPU_SECONDS_PER_RUN: u64 = 10;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let Some(outcome) = grade(&arguments) else {
        _ = writeln!(stderr(), "usage: full_marks reference|second PART FIRST_SEED..END");
        return ExitCode::from(2);
    };
    let (Ok(line) | Err(line)) = &outcome;
    _ = writeln!(stdout(), "{line}");
    ExitCode::from(u8::from(outcome.is_err()))
}

/// The digest of all runs, or the first failure. `None` if an argument is wrong.
fn grade(arguments: &[String]) -> Option<Result<String, String>> {
    let [solution, part, seeds] = arguments else { return None };
    let submission = match solution.as_str() {
        "reference" => solution::submission(),
        "second" => foreign_submission::submission(),
        _ => return None,
    };
    let suite = tester::PARTS.iter().find(|it| it.name == part)?.suite(submission);
    let (first, end) = seeds.split_once("..")?;
    limit(Resource::Core, 0);
    limit(Resource::Data, tester::worker::MEMORY_LIMIT);
    let mut digest = 0_u64;
    for seed in first.parse().ok()?..end.parse().ok()? {
        for scenario in &suite.scenarios {
            let used = clock_gettime(ClockId::ProcessCPUTime).tv_sec as u64;
            limit(Resource::Cpu, used + CPU_SECONDS_PER_RUN);
            let run = run_plan(&suite.system, &suite.plan(scenario, seed, None), Record::Nothing);
            if let Some(violation) = run.violation() {
                return Some(Err(format!("{} in {}, seed {seed}", violation.check, scenario.name)));
            }
            digest = digest.rotate_left(1) ^ run.digest;
        }
    }
    Some(Ok(format!("{digest:016x}")))
}

fn limit(resource: Resource, value: u64) {
    let limit = Rlimit { current: Some(value), ..getrlimit(resource) };
    setrlimit(resource, limit).expect("the hard limit is higher");
}
