//! Limits and counters of a run, and the reasons why it can end early.

use super::duration::SimDuration;
use crate::id::NodeId;

/// Limits of a run. They count virtual quantities and never wall-clock time, so the same seed
/// reaches a limit at the same event on every machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RunLimits {
    /// Virtual time.
    pub time: SimDuration,
    /// Total number of events.
    pub events: u64,
    /// Events within one millisecond of virtual time.
    pub events_per_ms: u64,
    /// Total number of bytes sent.
    pub bytes: u64,
}

impl Default for RunLimits {
    /// These limits are far above the needs of a healthy run: no shipped scenario has 2,000 events
    /// in a millisecond. A task in an endless loop causes at least 10,000, because the executor
    /// advances time by 50 to 100 ns at each poll.
    fn default() -> RunLimits {
        RunLimits {
            time: SimDuration::secs(600),
            events: 20_000_000,
            events_per_ms: 5_000,
            bytes: 4 << 30,
        }
    }
}

/// Counters of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Events shown to the observer.
    pub events: u64,
    /// Messages sent, including lost ones but not duplicates.
    pub messages_sent: u64,
    /// Messages that reached a receive queue, including duplicates.
    pub messages_delivered: u64,
    /// Bytes of message bodies sent.
    pub bytes_sent: u64,
    /// Executed disk operations, including failed ones.
    pub disk_ops: u64,
    /// What the nodes [have counted](super::count_instructions). Only the final counters have it.
    pub instructions: u64,
}

/// Why a run ended before its main task completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The command [`End`](super::SimCommand::End) ended the run.
    Observer,
    /// A node panicked.
    Panic {
        /// The node; node 0 stands for a task of the driver.
        node: NodeId,
        /// The panic message and its source location.
        message: String,
        /// That location, as `FILE:LINE:COLUMN`.
        place: Option<String>,
    },
    /// The run exceeded one of its [`RunLimits`]. The text names the limit.
    Budget(String),
}
