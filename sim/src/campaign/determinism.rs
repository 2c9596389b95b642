//! The determinism check: repeats runs in other processes and in a different order, and finds the
//! first event at which two runs of the same plan differ.

use super::Job;
use super::finding::{Divergence, Finding};
use super::pool::silence_limit;
use super::process::Process;
use super::worker::{Task, TaskWatch, WorkerMessage};
use std::sync::mpsc::channel;
use std::thread::JoinHandle;
use std::time::Duration;

/// How many runs one fresh process repeats.
const BATCH: usize = 64;
/// How many lines are shown before the first difference, and how many from there on.
const CONTEXT: usize = 6;
/// The maximum number of runs in the search for two different traces.
const MAX_TRACES: usize = 10;

/// If this many runs are waiting to be repeated, the campaign starts no new ones.
const MOST_PENDING: usize = 8 * BATCH;

/// The divergences of a batch, with the numbers of their jobs.
type Findings = std::io::Result<Vec<(u64, Job, Finding)>>;

/// A run to repeat.
struct Pending {
    nth: u64,
    job: Job,
    digest: String,
}

/// Compares the digests of runs with those of a second execution.
pub(super) struct DeterminismCheck {
    pending: Vec<Pending>,
    /// A run that takes longer than this, in real time, has hung.
    timeout: Duration,
    /// The batch that is being repeated.
    busy: Option<JoinHandle<Findings>>,
}

impl DeterminismCheck {
    pub fn new(timeout: Duration) -> DeterminismCheck {
        DeterminismCheck { pending: Vec::new(), timeout, busy: None }
    }

    pub fn add(&mut self, nth: u64, job: Job, digest: String) {
        self.pending.push(Pending { nth, job, digest });
    }

    /// Whether too many runs are waiting to be repeated. The campaign then starts no new ones.
    pub fn is_full(&self) -> bool {
        self.pending.len() >= MOST_PENDING
    }

    /// Starts the next batch if the last one is done. With `all`, waits until every run has been
    /// repeated. Returns the divergences in the batches that are done.
    pub fn run(&mut self, all: bool) -> Findings {
        let mut found = Vec::new();
        loop {
            if self.busy.as_ref().is_some_and(|batch| all || batch.is_finished())
                && let Some(batch) = self.busy.take()
            {
                found.extend(batch.join().expect("the checker does not panic")?);
            }
            let due = self.pending.len() >= BATCH || (all && !self.pending.is_empty());
            if self.busy.is_some() || !due {
                return Ok(found);
            }
            let count = self.pending.len().min(BATCH);
            let batch: Vec<Pending> = self.pending.drain(..count).collect();
            let timeout = self.timeout;
            self.busy = Some(std::thread::spawn(move || check_batch(&batch, timeout)));
        }
    }
}

/// Repeats the runs of a batch in other processes, in reverse order.
fn check_batch(batch: &[Pending], timeout: Duration) -> Findings {
    let task = |Pending { nth, job, .. }: &Pending| Task {
        id: *nth,
        job: job.clone(),
        trace_file: None,
        watch: None,
    };
    let tasks: Vec<Task> = batch.iter().rev().map(task).collect();
    let digests = repeat(&tasks, |tasks| digests_from_fresh_process(tasks, timeout))?;
    let mut found = Vec::new();
    for (Pending { nth, job, digest }, repeated) in batch.iter().rev().zip(digests) {
        let divergence = match repeated {
            Some(repeated) if repeated == *digest => continue,
            Some(_) => find_divergence(job, timeout)?,
            None => Divergence {
                common: Vec::new(),
                one: vec!["the run ends".into()],
                other: vec![format!("the run does not end within {timeout:?}, or it dies")],
            },
        };
        found.push((*nth, job.clone(), Finding::Diverged(Box::new(divergence))));
    }
    Ok(found)
}

/// Repeats runs, and returns their digests. A run that hangs or dies has no digest. `execute`
/// executes runs in a fresh process, and returns the digests of those that end before one hangs or
/// dies.
fn repeat(
    tasks: &[Task],
    mut execute: impl FnMut(&[Task]) -> std::io::Result<Vec<String>>,
) -> std::io::Result<Vec<Option<String>>> {
    let mut digests = Vec::new();
    while digests.len() < tasks.len() {
        digests.extend(execute(&tasks[digests.len()..])?.into_iter().map(Some));
        if digests.len() < tasks.len() {
            digests.push(None);
        }
    }
    Ok(digests)
}

/// Executes runs in a fresh process until one hangs or dies. Returns the digests of the runs before
/// it.
fn digests_from_fresh_process(tasks: &[Task], timeout: Duration) -> std::io::Result<Vec<String>> {
    let (sender, messages) = channel();
    let mut process = Process::start(move |message| sender.send(message).is_ok())?;
    let watch = Some(TaskWatch { limit: timeout, width: 0, expects_crash: false });
    // If the process dies early, the remaining runs have no digests.
    let _ = tasks.iter().try_for_each(|task| process.send(&Task { watch, ..task.clone() }));
    process.close();
    let mut digests = Vec::new();
    while let Ok(Some(message)) = messages.recv_timeout(silence_limit(timeout)) {
        if let WorkerMessage::Finished(_, summary) = message {
            digests.push(summary.digest);
        }
    }
    Ok(digests)
}

/// Repeats a run in fresh processes that write their traces, and finds the first event that
/// differs.
///
/// # Errors
/// If a process cannot be started. A trace that cannot be read counts as empty.
fn find_divergence(job: &Job, timeout: Duration) -> std::io::Result<Divergence> {
    let path = std::env::temp_dir().join(format!("shardlab-{}.lines", std::process::id()));
    compare_traces(|| {
        let task = Task { id: 0, job: job.clone(), trace_file: Some(path.clone()), watch: None };
        digests_from_fresh_process(&[task], timeout)?;
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        let _ = std::fs::remove_file(&path);
        Ok(text.lines().map(String::from).collect())
    })
}

/// Records traces until one differs from the first. Two traces can be equal by chance.
fn compare_traces(
    mut record: impl FnMut() -> std::io::Result<Vec<String>>,
) -> std::io::Result<Divergence> {
    let first = record()?;
    for attempt in 1..MAX_TRACES {
        // Each run uses up the same number of process ids, so all could be even. On Linux, a thread
        // takes an id too.
        if attempt % 2 == 0 {
            _ = std::thread::spawn(|| ()).join();
        }
        let other = record()?;
        if other != first {
            return Ok(first_difference(&first, &other));
        }
    }
    Ok(first_difference(&first, &first))
}

fn first_difference(one: &[String], other: &[String]) -> Divergence {
    let same = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let after = |lines: &[String]| lines.iter().skip(same).take(CONTEXT).cloned().collect();
    Divergence {
        common: one[same.saturating_sub(CONTEXT)..same].to_vec(),
        one: after(one),
        other: after(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_run_that_hangs_does_not_affect_the_runs_after_it() {
        let task = |id| Task {
            id,
            job: Job {
                suite: "raft".into(),
                scenario: "chaos".into(),
                seed: id,
                bug: None,
                disabled_checks: Vec::new(),
            },
            trace_file: None,
            watch: None,
        };
        let tasks: Vec<Task> = (0..5).map(task).collect();
        let digests = repeat(&tasks, |tasks| {
            let ended = tasks.iter().take_while(|task| task.id != 2 && task.id != 4);
            Ok(ended.map(|task| task.id.to_string()).collect())
        });
        let expected = [Some("0"), Some("1"), None, Some("3"), None];
        assert_eq!(digests.expect("no process is needed"), expected.map(|id| id.map(String::from)));
    }

    #[test]
    fn a_run_is_repeated_until_its_trace_differs() {
        let mut traces = ["a", "a", "a", "b"].into_iter();
        let divergence = compare_traces(|| Ok(vec![traces.next().unwrap().into()])).unwrap();
        assert_eq!([divergence.one, divergence.other], [["a"], ["b"]]);
        assert!(compare_traces(|| Ok(vec!["a".into()])).unwrap().other.is_empty());
    }

    #[test]
    fn a_divergence_shows_the_lines_before_and_after_the_first_difference() {
        let lines = |text: &str| text.split(' ').map(String::from).collect::<Vec<_>>();
        let divergence = first_difference(&lines("a b c d"), &lines("a b x"));
        assert_eq!(
            (divergence.common, divergence.one, divergence.other),
            (lines("a b"), lines("c d"), lines("x"))
        );
    }
}
