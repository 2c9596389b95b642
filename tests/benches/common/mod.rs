//! Runs the course's scenarios repeatedly and times them. The benchmarks of the services share this
//! code, and each benchmark chooses the suites to run.
//!
//! The benchmarks print the numbers of operations and messages of each scenario. These numbers show
//! whether a faster run merely did less work. The benchmarks measure CPU time and not elapsed time,
//! since other programs may use the machine.

use rustix::time::{ClockId, clock_gettime};
use sim::history::Outcome;
use sim::lin;
use sim::plan::Plan;
use sim::runner::{Record, RunOutcome, RunReport, run_plan};
use sim::scenario::{Origin, Suite};
use std::time::Duration;

/// The allocator of the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The seed whose plans have the course's own settings and sizes.
const SEED: u64 = 0;
/// The default number of rounds. A round runs each scenario once.
const ROUNDS: usize = 9;

/// Measures the course scenarios of these suites. The first number among the program's arguments
/// sets the number of rounds.
pub fn measure(suites: &[Suite]) {
    let requested = std::env::args().find_map(|argument| argument.parse().ok());
    let rounds = requested.unwrap_or(ROUNDS).max(1);
    let mut lines: Vec<ScenarioLine<'_>> = suites.iter().flat_map(course).collect();
    println!("the {} course scenarios, seed {SEED}", lines.len());
    for _ in 0..rounds {
        lines.iter_mut().for_each(ScenarioLine::time);
    }
    lines.iter().for_each(ScenarioLine::print);
    Total::of(&lines).print(rounds);
}

fn course(suite: &Suite) -> impl Iterator<Item = ScenarioLine<'_>> {
    let course = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Course);
    course.map(|scenario| ScenarioLine::of(suite, suite.plan(scenario, SEED, None)))
}

/// The CPU time that this process has used.
fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().expect("CPU time is not negative")
}

fn timed<T>(work: impl FnOnce() -> T) -> (Duration, T) {
    let before = cpu_time();
    let outcome = work();
    (cpu_time() - before, outcome)
}

fn run(suite: &Suite, plan: &Plan) -> RunReport {
    let report = run_plan(&suite.system, plan, Record::Nothing);
    assert_eq!(report.outcome, RunOutcome::Ok, "{} {}", plan.scenario, plan.seed);
    report
}

/// The measurements of one scenario.
struct ScenarioLine<'a> {
    suite: &'a Suite,
    plan: Plan,
    messages: u64,
    events: u64,
    /// The number of operations that ended with `ok`.
    completed: usize,
    invoked: usize,
    seconds: f64,
    digest: u64,
    /// The CPU time of the whole run, for each round.
    whole: Vec<Duration>,
    /// The part of `whole` that the linearizability check takes, for each round.
    checking: Vec<Duration>,
}

impl ScenarioLine<'_> {
    fn of(suite: &Suite, plan: Plan) -> ScenarioLine<'_> {
        let report = run(suite, &plan);
        let operations = &report.history.operations;
        ScenarioLine {
            messages: report.messages,
            events: report.events,
            completed: operations
                .iter()
                .filter(|op| matches!(op.outcome, Outcome::Ok { .. }))
                .count(),
            invoked: operations.len(),
            seconds: report.virtual_nanos as f64 / 1e9,
            digest: report.digest,
            whole: Vec::new(),
            checking: Vec::new(),
            suite,
            plan,
        }
    }

    fn time(&mut self) {
        let (whole, report) = timed(|| run(self.suite, &self.plan));
        assert_eq!(report.digest, self.digest, "{}", self.plan.scenario);
        self.whole.push(whole);
        // Repeat the linearizability check, which is part of the run, to measure it alone.
        let (checking, verdict) =
            timed(|| lin::check(&report.history, &lin::Kv, lin::Limits::default()));
        assert!(verdict.is_ok());
        self.checking.push(checking);
    }

    fn print(&self) {
        let best = *self.whole.iter().min().expect("there is at least one round");
        println!(
            "  {:<54} {:>6} of {:>6} ops {:>7} messages {:>5.0} s {:>8.2} ms \
             {:>6.2} us/message {:>4.1} % checking",
            self.plan.scenario,
            self.completed,
            self.invoked,
            self.messages,
            self.seconds,
            millis(best),
            millis(best) * 1e3 / self.messages as f64,
            100.0 * share(&self.checking, &self.whole),
        );
    }
}

/// The measurements of all scenarios.
struct Total {
    messages: u64,
    events: u64,
    completed: usize,
    invoked: usize,
    seconds: f64,
    /// The CPU time of all scenarios together, for each round.
    whole: Vec<Duration>,
    /// The part of `whole` that the linearizability check takes, for each round.
    checking: Vec<Duration>,
}

impl Total {
    fn of(lines: &[ScenarioLine<'_>]) -> Total {
        let rounds = 0..lines.first().map_or(0, |line| line.whole.len());
        Total {
            messages: lines.iter().map(|line| line.messages).sum(),
            events: lines.iter().map(|line| line.events).sum(),
            completed: lines.iter().map(|line| line.completed).sum(),
            invoked: lines.iter().map(|line| line.invoked).sum(),
            seconds: lines.iter().map(|line| line.seconds).sum(),
            whole: rounds
                .clone()
                .map(|round| lines.iter().map(|line| line.whole[round]).sum())
                .collect(),
            checking: rounds
                .map(|round| lines.iter().map(|line| line.checking[round]).sum())
                .collect(),
        }
    }

    fn print(mut self, rounds: usize) {
        println!(
            "{} of {} operations completed, {} messages delivered, {:.0} virtual seconds, {} events",
            self.completed, self.invoked, self.messages, self.seconds, self.events,
        );
        let checking = 100.0 * share(&self.checking, &self.whole);
        self.whole.sort_unstable();
        let (best, median) = (millis(self.whole[0]), millis(self.whole[rounds / 2]));
        let by_message = |total: f64| total * 1e3 / self.messages as f64;
        println!("CPU, best of {rounds}: {best:.1} ms, {:.2} us/message", by_message(best));
        println!("CPU, median:    {median:.1} ms, {:.2} us/message", by_message(median));
        println!("linearizability checks: {checking:.1} %");
    }
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

fn share(part: &[Duration], whole: &[Duration]) -> f64 {
    part.iter().sum::<Duration>().as_secs_f64() / whole.iter().sum::<Duration>().as_secs_f64()
}
