//! What the clients of a comparison observe. All figures come from their histories.

use crate::history::{Call, History, Operation, Outcome, Reply};
use crate::levels::{ConsistencyLevel, LevelVerdict, check_levels};
use crate::lin::Limits;
use crate::scenario::comparison::{OUTAGE_START, STALENESS_DELAY};
use sim_check::check_store;
use std::ops::Range;

/// The results of one store under one fault.
#[derive(Default)]
pub struct Observations {
    operations: usize,
    /// Of the operations with a reply, in nanoseconds.
    latencies: Vec<u64>,
    reads: usize,
    stale_reads: usize,
    runs: usize,
    linearizable: usize,
    causal: usize,
}

fn share(part: usize, whole: usize) -> f64 {
    part as f64 / whole.max(1) as f64
}

fn is_answered(operation: &&Operation) -> bool {
    matches!(operation.outcome, Outcome::Ok { .. })
}

/// The writes of its key that were acknowledged before a read began.
fn writes_before<'h>(history: &'h History, read: &Operation) -> Vec<&'h Operation> {
    let writes = history.operations.iter().filter(is_answered).filter(|it| !it.call.is_read());
    writes
        .filter(|it| it.call.key() == read.call.key() && it.returned() < Some(read.invoked))
        .collect()
}

/// Whether a read misses an acknowledged write that began after the returned one had ended.
fn is_stale(history: &History, read: &Operation) -> bool {
    let Outcome::Ok { reply: Reply::Value { value, .. }, .. } = &read.outcome else { return false };
    let has_value = |it: &&Operation| matches!(&it.call, Call::Put { value: put, .. } if Some(put) == value.as_ref());
    let source = history.operations.iter().find(has_value);
    writes_before(history, read).iter().any(|write| {
        source.is_none_or(|source| source.returned().is_some_and(|end| end < write.invoked))
    })
}

impl Observations {
    pub const HEADER: [&str; 6] =
        ["available", "p50 (ms)", "p99 (ms)", "stale reads", "linearizable runs", "causal runs"];

    pub fn add(&mut self, history: &History) {
        for operation in
            history.operations.iter().filter(|it| it.invoked.nanos >= OUTAGE_START.nanos())
        {
            self.operations += 1;
            if let Outcome::Ok { at, .. } = operation.outcome {
                self.latencies.push(at.nanos - operation.invoked.nanos);
                self.reads += usize::from(operation.call.is_read());
                self.stale_reads += usize::from(is_stale(history, operation));
            }
        }
        let verdict = check_store(history, Limits::default());
        // A small limit, because the table has no column for the search for a sequential order.
        let levels = check_levels(history, &verdict, Limits { memory: 1 << 20 });
        self.runs += 1;
        self.linearizable += usize::from(verdict.is_ok());
        self.causal += usize::from(levels[&ConsistencyLevel::Causal] == LevelVerdict::Holds);
    }

    /// The share of the operations that have succeeded.
    pub fn availability(&self) -> f64 {
        share(self.latencies.len(), self.operations)
    }

    /// The cells under [`Observations::HEADER`].
    pub fn cells(&mut self) -> [String; 6] {
        self.latencies.sort_unstable();
        let percent = |share: f64| format!("{:.1} %", 100.0 * share);
        let millis = |rank: usize| self.latencies[self.latencies.len() * rank / 100] / 1_000_000;
        std::array::from_fn(|column| match column {
            0 => percent(self.availability()),
            _ if self.latencies.is_empty() => "-".into(),
            1 => millis(50).to_string(),
            2 => millis(99).to_string(),
            3 => percent(share(self.stale_reads, self.reads)),
            4 => format!("{} of {}", self.linearizable, self.runs),
            _ => format!("{} of {}", self.causal, self.runs),
        })
    }
}

/// The width of an interval of [`StalenessCurve`], in milliseconds.
const STEP: u64 = 10;

/// The reads and the stale reads, by the time since the latest acknowledgement of a write.
#[derive(Default)]
pub struct StalenessCurve([(usize, usize); 6]);

/// One interval of the curve. The shares are from 0 to 1.
pub struct StalenessPoint {
    pub millis: Range<u64>,
    pub reads: usize,
    pub stale: f64,
    pub predicted: f64,
}

impl StalenessCurve {
    pub fn add(&mut self, history: &History) {
        for read in history.operations.iter().filter(is_answered).filter(|it| it.call.is_read()) {
            let acknowledged = writes_before(history, read).last().and_then(|it| it.returned());
            let interval =
                acknowledged.map(|at| (read.invoked.nanos - at.nanos) / 1_000_000 / STEP);
            if let Some((reads, stale)) = interval.and_then(|nth| self.0.get_mut(nth as usize)) {
                *reads += 1;
                *stale += usize::from(is_stale(history, read));
            }
        }
    }

    pub fn points(&self) -> Vec<StalenessPoint> {
        let point = |(nth, &(reads, stale)): (u64, &(usize, usize))| {
            let millis = nth * STEP..(nth + 1) * STEP;
            let sum: f64 = millis.clone().map(|at| predicted_staleness(at as f64 + 0.5)).sum();
            StalenessPoint {
                millis,
                reads,
                stale: share(stale, reads),
                predicted: sum / STEP as f64,
            }
        };
        (0..).zip(&self.0).map(point).collect()
    }
}

/// The WARS model of Bailis et al. (2012), for R = W = 1 and coordinators that are replicas. A read
/// that begins `millis` after an acknowledgement is stale if the write needs longer to the reader's
/// replica than the acknowledgement, that time and the read request together. For three uniform
/// delays, the probability is the volume of a corner of their cube.
fn predicted_staleness(millis: f64) -> f64 {
    let [min, max] = [STALENESS_DELAY.min, STALENESS_DELAY.max].map(|it| it.0.as_secs_f64() * 1e3);
    ((max - 2.0 * min - millis) / (max - min)).max(0.0).powi(3) / 6.0
}
