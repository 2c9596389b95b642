//! How the runs of a protocol are told to people: in traces, reports and pages.

use history::History;
use sim_model::plan::Plan;
use sim_model::system::System;
use timeline::text::TraceLevel;

/// The wording of one protocol. It has no state, so a recording can keep it.
pub trait Narrator: Send + Sync {
    /// Whether the history of the clients must be linearizable.
    fn promises_linearizability(&self, system: &System) -> bool;

    /// The number of the client that uses this process id in the history.
    fn client_of(&self, _plan: &Plan, process: u32) -> u32 {
        process
    }

    /// Describes a command in the log of a group. The text begins with a space, or is empty.
    fn command_text(&self, _system: &System, _group: u32, _command: &[u8]) -> String {
        String::new()
    }

    /// What the commits of a report count. `None`: the protocol counts nothing.
    fn commit_unit(&self) -> Option<&'static str> {
        None
    }

    /// Why a checker cannot read this history.
    fn missing_history(&self, history: &History) -> Option<&'static str> {
        history.operations.is_empty().then_some("the run has no clients of a key/value service")
    }

    /// The events that help to understand a violation of this check.
    fn trace_level(&self, _check: &str) -> TraceLevel {
        TraceLevel::Messages
    }
}
