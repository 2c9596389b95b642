//! Runs plans for the search, on several threads. The result does not depend on their number.
//!
//! The runs have an order, and the first run in this order that fails determines the result. Other
//! threads may already have finished runs that come after it. Their results are kept, and count
//! towards the budget only if the search uses them later.

use super::progress::ShrinkProgress;
use super::{FairnessGuard, Size, Tester};
use crate::hang::run_watched;
use crate::parallel::parallel_map;
use labrpc::sim::SimDuration;
use sim_model::checks::Violation;
use sim_model::checks::signature::Signature;
use sim_model::plan::Plan;
use sim_model::system::System;
use sim_runner::{Record, RunSummary};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use xxhash_rust::xxh3::xxh3_128;

/// The options of shrinking.
#[derive(Clone, Debug)]
pub struct Options {
    /// The number of threads.
    pub jobs: usize,
    /// The search stops after this many runs. It can exceed the number, because some plans need a
    /// second run without the planted bug.
    pub budget: u64,
    /// The maximum real time. If it is set, the result depends on the speed of the machine.
    pub time: Option<Duration>,
    /// Real time after which a run counts as hung. A smaller plan that hangs counts as one that
    /// passes.
    pub hang_after: Duration,
    /// Show no progress.
    pub quiet: bool,
}

/// Why a plan cannot be shrunk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ShrinkError {
    /// The plan passes.
    Passes,
    /// The run hung.
    Hung,
}

/// How a run failed. `None` if it did not violate the same check, or if the plan is unfair.
type Verdict = Option<Failed>;

#[derive(Clone, Copy)]
struct Failed {
    /// The virtual time at the end of the run.
    ended: SimDuration,
    /// The virtual time at which the violation was detected.
    seen: SimDuration,
}

impl Failed {
    fn of(report: &RunSummary) -> Failed {
        let seen = report.violation.as_ref().map_or(0, |violation| violation.at);
        let [ended, seen] =
            [report.virtual_nanos, seen].map(|nanos| SimDuration(Duration::from_nanos(nanos)));
        Failed { ended, seen: if seen == SimDuration::ZERO { ended } else { seen.min(ended) } }
    }
}

/// A hung run takes seconds, so the search stops after this many runs that hang or crash.
const MOST_HUNG: usize = 4;
/// A run may take a quarter longer than the failed run of the smallest plan so far, plus this time.
/// A run that passes would take much longer, and need not be completed.
const SLACK: SimDuration = SimDuration::millis(1_500);

/// Executes a run of a search. `None` if the run hangs or crashes.
pub type Executor = Box<dyn Fn(&Plan) -> Option<RunSummary> + Send + Sync>;

/// Executes runs on threads of this process, which a crash ends.
pub fn in_this_process(system: &System, hang_after: Duration) -> Executor {
    let system = system.clone();
    Box::new(move |plan| {
        run_watched(&system, plan, Record::Nothing, None, hang_after).map(|it| it.summary())
    })
}

/// Answers the search by running plans.
pub struct Runner {
    system: System,
    executor: Executor,
    options: Options,
    /// The violation of the original plan.
    violation: Violation,
    /// The guard for the plans that the search tries next.
    guard: FairnessGuard,
    /// How the smallest plan so far failed.
    failed: Failed,
    /// Results by hash of the plan, including runs that the budget does not count yet.
    known: BTreeMap<u128, (Verdict, u64)>,
    /// The runs that the budget counts, by hash of the plan.
    paid: BTreeSet<u128>,
    /// The number of runs that the budget counts.
    runs: u64,
    hung: AtomicUsize,
    started: Instant,
    progress: ShrinkProgress,
    /// Whether a limit ended the search.
    is_spent: bool,
}

impl Runner {
    /// Runs the plan to find out what it violates.
    ///
    /// # Errors
    /// [`ShrinkError`] if the plan passes or its run hangs.
    pub fn new(system: &System, plan: &Plan, options: Options) -> Result<Runner, ShrinkError> {
        Runner::with(system, in_this_process(system, options.hang_after), plan, options)
    }

    /// Like [`Runner::new`], with another way to execute runs.
    pub fn with(
        system: &System,
        executor: Executor,
        plan: &Plan,
        options: Options,
    ) -> Result<Runner, ShrinkError> {
        let report = executor(plan).ok_or(ShrinkError::Hung)?;
        let violation = *report.violation.clone().ok_or(ShrinkError::Passes)?;
        let is_fair = plan.bug.is_some()
            && executor(&without_bug(plan)).is_some_and(|report| report.violation.is_none());
        Ok(Runner {
            system: system.clone(),
            executor,
            guard: FairnessGuard::of(plan, &violation.check, is_fair),
            violation,
            failed: Failed::of(&report),
            known: BTreeMap::new(),
            paid: BTreeSet::new(),
            runs: if plan.bug.is_some() { 2 } else { 1 },
            hung: AtomicUsize::new(0),
            started: Instant::now(),
            progress: ShrinkProgress::new(options.quiet),
            is_spent: false,
            options,
        })
    }

    /// The violation of the original plan.
    pub fn violation(&self) -> &Violation {
        &self.violation
    }

    /// The number of runs that count towards the budget.
    pub fn runs(&self) -> u64 {
        self.runs
    }

    /// Ends the progress display.
    pub fn finish_progress(&self) {
        self.progress.finish();
    }

    fn has_same_cause(&self, violation: Option<&Violation>) -> bool {
        violation.is_some_and(|it| Signature::has_same_cause(&self.violation, it))
    }

    /// Whether so many runs have hung or crashed that the search ends.
    pub fn has_lost_many_runs(&self) -> bool {
        self.hung.load(Ordering::Relaxed) >= MOST_HUNG
    }

    fn is_late(&self) -> bool {
        let late = self.options.time.is_some_and(|time| self.started.elapsed() >= time);
        late || self.has_lost_many_runs()
    }

    /// Runs a plan. Returns how it failed, and the cost in runs.
    fn judge(&self, plan: &Plan) -> (Verdict, u64) {
        if self.system.check_plan(plan).is_err() {
            return (None, 1);
        }
        let run = |plan: &Plan| {
            let report = (self.executor)(plan);
            if report.is_none() {
                self.hung.fetch_add(1, Ordering::Relaxed);
            }
            report
        };
        let Some(report) = run(plan).filter(|it| self.has_same_cause(it.violation.as_deref()))
        else {
            return (None, 1);
        };
        let failed = Failed::of(&report);
        if self.guard != FairnessGuard::ControlRun {
            return (Some(failed), 1);
        }
        let is_fair = run(&without_bug(plan)).is_some_and(|report| report.violation.is_none());
        (is_fair.then_some(failed), 2)
    }

    /// The runs to make: each candidate with several schedules, starting with its own. Omits runs
    /// that the budget already counts, and runs beyond the budget.
    fn attempts(&self, candidates: &[Plan], tries: u32) -> Vec<Attempt> {
        let mut attempts = Vec::new();
        for (nth, plan) in candidates.iter().enumerate() {
            let others = (0..u64::from(tries)).filter(|schedule| *schedule != plan.schedule);
            for schedule in std::iter::once(plan.schedule).chain(others).take(tries as usize) {
                let mut plan = plan.clone();
                plan.schedule = schedule;
                let key = xxh3_128(format!("{:?} {}", self.longest(), plan.to_json()).as_bytes());
                if !self.paid.contains(&key) {
                    attempts.push(Attempt { nth, plan, key });
                }
            }
        }
        attempts.truncate(
            usize::try_from(self.options.budget.saturating_sub(self.runs)).unwrap_or(usize::MAX),
        );
        attempts
    }

    /// Returns how long a run may take, in virtual time. With a shorter limit, any run could
    /// violate `budget-exceeded`. So if the original plan violates this check, each plan keeps its
    /// own limit.
    fn longest(&self) -> SimDuration {
        if self.violation.check == "budget-exceeded" {
            return SimDuration(Duration::MAX);
        }
        SimDuration(self.failed.ended.0 * 5 / 4 + SLACK.0)
    }

    /// Executes runs in order until one fails. Returns their results, and `None` for a run that
    /// came too late.
    fn make(&self, attempts: &[Attempt]) -> Vec<Option<(Verdict, u64)>> {
        let make = |attempt: &Attempt| {
            self.known.get(&attempt.key).copied().unwrap_or_else(|| {
                let mut plan = attempt.plan.clone();
                plan.limits.time = plan.limits.time.min(self.longest());
                self.judge(&plan)
            })
        };
        let in_time = |attempt: &Attempt| (!self.is_late()).then(|| make(attempt));
        parallel_map(attempts, self.options.jobs, in_time, |made| {
            made.is_none_or(|(verdict, _)| verdict.is_some())
        })
    }
}

/// A run to make.
struct Attempt {
    /// The index of the candidate.
    nth: usize,
    plan: Plan,
    key: u128,
}

/// The plan without its planted bug, and with at least the default time limit.
fn without_bug(plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    plan.bug = None;
    plan.limits.time = plan.limits.time.max(labrpc::sim::RunLimits::default().time);
    plan
}

impl Tester for Runner {
    fn first(&mut self, what: &str, candidates: &[Plan], tries: u32) -> Option<(usize, Plan)> {
        let attempts = self.attempts(candidates, tries);
        let made = self.make(&attempts);
        for (attempt, made) in attempts.iter().zip(&made) {
            if let Some(made) = made {
                self.known.insert(attempt.key, *made);
            }
        }
        for (attempt, made) in attempts.into_iter().zip(made) {
            let Some((verdict, cost)) = made else {
                // The time is up, or too many runs hung.
                self.is_spent = true;
                break;
            };
            self.runs += cost;
            self.paid.insert(attempt.key);
            if let Some(failed) = verdict {
                self.failed = failed;
                self.guard = self.guard.of_smaller(&attempt.plan, &self.violation.check);
                let size = Size::of(&attempt.plan);
                self.progress.tick(self.runs, self.options.budget, &size, what);
                return Some((attempt.nth, attempt.plan));
            }
        }
        let size = candidates.first().map(Size::of).unwrap_or_default();
        self.progress.tick(self.runs, self.options.budget, &size, what);
        None
    }

    fn violation_time(&self) -> SimDuration {
        self.failed.seen
    }

    fn guard(&self) -> FairnessGuard {
        self.guard
    }

    fn is_spent(&self) -> bool {
        self.is_spent || self.runs >= self.options.budget
    }
}
