//! The determinism check: repeats runs in other processes and in a different order, and
//! compares their digests.

use super::Job;
use super::diagnosis::{ComparedTrace, Diagnosis, Repetition, diagnose, undiagnosed};
use super::finding::{Divergence, Finding};
use super::pool::silence_limit;
use super::worker::{Task, TaskWatch, WorkerMessage, start_worker};
use std::sync::mpsc::channel;
use std::thread::JoinHandle;
use std::time::Duration;

/// How many runs one fresh process repeats.
const BATCH: usize = 64;

/// If this many runs are waiting to be repeated, the campaign starts no new ones.
const MOST_PENDING: usize = 8 * BATCH;

/// The divergences of a batch, with the numbers of their jobs.
type Findings = std::io::Result<Vec<(u64, Job, Finding, Option<Diagnosis>)>>;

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
    /// The campaign reports at most this many findings.
    max_failures: usize,
    /// The batch that is being repeated, with the lowest number of its jobs.
    busy: Option<(u64, JoinHandle<Findings>)>,
}

impl DeterminismCheck {
    pub fn new(timeout: Duration, max_failures: usize) -> DeterminismCheck {
        DeterminismCheck { pending: Vec::new(), timeout, max_failures, busy: None }
    }

    pub fn add(&mut self, nth: u64, job: Job, digest: String) {
        self.pending.push(Pending { nth, job, digest });
    }

    /// Whether too many runs are waiting to be repeated. The campaign then starts no new ones.
    pub fn is_full(&self) -> bool {
        self.pending.len() >= MOST_PENDING
    }

    /// The lowest number of a job whose comparison is still to come.
    pub fn first_unchecked(&self) -> Option<u64> {
        self.pending.iter().map(|it| it.nth).chain(self.busy.as_ref().map(|it| it.0)).min()
    }

    /// Starts the next batch if the last one is done. With `all`, waits until every run has been
    /// repeated. Returns the divergences in the batches that are done.
    pub fn run(&mut self, all: bool) -> Findings {
        let mut found = Vec::new();
        loop {
            if self.busy.as_ref().is_some_and(|(_, batch)| all || batch.is_finished())
                && let Some((_, batch)) = self.busy.take()
            {
                found.extend(batch.join().expect("the checker does not panic")?);
            }
            let due = self.pending.len() >= BATCH || (all && !self.pending.is_empty());
            if self.busy.is_some() || !due {
                return Ok(found);
            }
            let count = self.pending.len().min(BATCH);
            let mut batch: Vec<Pending> = self.pending.drain(..count).collect();
            batch.sort_by_key(|it| it.nth);
            let (first, timeout, most) = (batch[0].nth, self.timeout, self.max_failures);
            self.busy =
                Some((first, std::thread::spawn(move || check_batch(&batch, timeout, most))));
        }
    }
}

/// Repeats the runs of a batch in other processes, in reverse order. Diagnoses only the first
/// `most` divergences, because no report shows the others.
fn check_batch(batch: &[Pending], timeout: Duration, most: usize) -> Findings {
    let task = |Pending { nth, job, .. }: &Pending| Task {
        id: *nth,
        job: job.clone(),
        plan: None,
        trace_file: None,
        watch: None,
    };
    // A lone run may be the first of both processes, where state that outlives a run cannot show.
    let times = if batch.len() == 1 { 2 } else { 1 };
    let tasks = Vec::from_iter(batch.iter().rev().flat_map(|it| vec![task(it); times]));
    let digests = repeat(&tasks, |tasks| digests_from_fresh_process(tasks, timeout))?;
    let mut found = Vec::new();
    for (Pending { nth, job, digest }, repeated) in batch.iter().zip(digests.rchunks(times)) {
        let (divergence, diagnosis) = match repeated.iter().find(|it| it.as_ref() != Some(digest)) {
            None => continue,
            Some(_) if found.len() >= most => (undiagnosed().0, None),
            Some(Some(_)) => {
                let (divergence, diagnosis) = diagnose(|how| record(job, how, &tasks, timeout))?;
                (divergence, Some(diagnosis))
            }
            Some(None) => {
                let one = vec!["the run ends".into()];
                let other = vec![format!("the run does not end within {timeout:?}, or it dies")];
                (Divergence { common: Vec::new(), one, other }, None)
            }
        };
        found.push((*nth, job.clone(), Finding::Diverged(Box::new(divergence)), diagnosis));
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
    let mut process = start_worker(move |message| sender.send(message).is_ok())?;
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

/// Repeats a run of a batch in one fresh process. Returns its first two distinct traces.
///
/// # Errors
/// If the process cannot be started. A trace that cannot be read is left out.
fn record(
    job: &Job,
    how: Repetition,
    batch: &[Task],
    timeout: Duration,
) -> std::io::Result<Vec<ComparedTrace>> {
    let (mut tasks, times) = match how {
        Repetition::Times(times) => (Vec::new(), times),
        Repetition::AfterOthers => (batch.iter().filter(|it| it.job != *job).cloned().collect(), 1),
    };
    let directory = tempfile::tempdir()?;
    for nth in 0..times {
        let path = directory.path().join(format!("{nth}.trace"));
        tasks.push(Task {
            id: 0,
            job: job.clone(),
            plan: None,
            trace_file: Some(path),
            watch: None,
        });
    }
    digests_from_fresh_process(&tasks, timeout)?;
    let mut traces = Vec::new();
    for path in tasks.iter().filter_map(|task| task.trace_file.as_ref()) {
        let text = std::fs::read_to_string(path).unwrap_or_default();
        if traces.len() < 2 && !traces.contains(&text) {
            traces.push(text);
        }
    }
    Ok(traces.iter().filter_map(|text| serde_json::from_str(text).ok()).collect())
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
            plan: None,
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
}
