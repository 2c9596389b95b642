//! Checks that a system adds to those of the laboratory.

use crate::checks::CheckInfo;
use bytes::Bytes;
use labrpc::sim::{Observed, View};
use labrpc::{Index, Time};
use std::fmt;

/// The checks that have failed, each with a description of what happened. The first one that the
/// plan does not disable ends the run.
pub type CheckFailures = Vec<(&'static CheckInfo, String)>;

/// Follows one run, and makes checks of its own. It sees each event after the laboratory's checks.
///
/// The simulated world is locked while a checker runs, so the checker must not use an
/// [`Env`](labrpc::Env) or a [`Referee`](super::black_box::Referee).
pub trait RunChecker: Send {
    /// All checks that it can report, whatever the plan.
    fn checks(&self) -> Vec<&'static CheckInfo>;

    /// Checks an event. `world` shows the disks and the links after the event.
    fn observe(
        &mut self,
        now: Time,
        seen: &Observed<'_>,
        world: &View<'_>,
        failures: &mut CheckFailures,
    );

    /// Checks a run that has reached its end, and has passed all other checks.
    fn at_end(&mut self, failures: &mut CheckFailures) {
        let _ = failures;
    }

    /// The checks for which the system has reported too little in this run.
    fn not_checked(&self) -> Vec<&'static CheckInfo> {
        Vec::new()
    }
}

/// A step of a server that applies a replicated log. Slots count from 1.
///
/// A checker receives the step as [`Observed::Reported`].
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
#[non_exhaustive]
pub enum LogStep {
    /// The server applies the value of a slot, even if the value is a no-op.
    Applied {
        /// The position in the log.
        slot: Index,
        /// Any encoding in which equal values have equal bytes.
        value: Bytes,
    },
    /// A snapshot replaces the state of the server.
    Restored {
        /// The last slot that the snapshot covers.
        slot: Index,
    },
}

impl LogStep {
    /// The last slot that the state of the server includes after this step.
    pub fn slot(&self) -> Index {
        let (LogStep::Applied { slot, .. } | LogStep::Restored { slot }) = self;
        *slot
    }
}

impl fmt::Display for LogStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogStep::Applied { slot, value } => {
                write!(f, "applies {slot} = {}", history::quoted(value))
            }
            LogStep::Restored { slot } => write!(f, "restores the snapshot of {slot}"),
        }
    }
}
