//! Runs one plan: a cluster in a simulated world, a script, clients, faults, and checks at every
//! event.
//!
//! A run has two parts. The first executes the script, under load and with faults. The final phase
//! follows in every scenario, unless the plan omits parts of it: the faults end, and the system
//! must recover.
//!
//! Each folder imports only those before it:
//!
//! 1. `reports`: what clients and services tell the monitor;
//! 2. `recording`: the events of a run, and their texts;
//! 3. `monitor`: the path of each event to the checks;
//! 4. `execution`: the script, faults and clients, and the interface `Protocol`;
//! 5. `protocols`: its implementations for Raft, the ring and black boxes.
//!
//! [`replicated_log`] imports none of these. It is a checker that a black box can add to its runs.

#![warn(missing_docs)]
#![cfg_attr(not(feature = "labs"), allow(dead_code, unused_imports))]

mod comparison;
mod execution;
mod inspection;
mod monitor;
mod protocols;
mod recording;
pub mod replicated_log;
mod report;
mod reports;
mod run;

pub use inspection::inspect_failure;
pub use report::describe_waivers;
pub use run::{record_here_until, run_chosen_fork_here, run_fork_here, run_here, run_plan};

pub use recording::{Record, Recording, StateSample};
pub use report::{RunOutcome, RunReport, RunSummary};

pub use run::events_of_stopped_run;

use self::protocols::protocol_of;
use history::History;
use labrpc::sim::Fork;
use sim_model::system::System;

/// How a run leaves the run of its plan. The default changes nothing.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RunFork {
    /// The event, and the draws after it.
    pub fork: Fork,
    /// Whether new draws also change the rest of the plan. Its timed faults get new times, its
    /// selectors and triggers choose again, and its script ends after the current step.
    pub redraws_plan: bool,
}

/// What [`RunReport::commits`] counts for this system, as text. `None`: it counts nothing.
pub fn commit_unit(system: &System) -> Option<&'static str> {
    let unit = protocol_of(system).narrator().commit_unit();
    unit.filter(|unit| system.wording().is_none_or(|it| it.is_familiar(unit)))
}

/// Why a run of this system has no history that a checker could read. `None`: it has one.
pub fn missing_history(system: &System, history: &History) -> Option<&'static str> {
    protocol_of(system).narrator().missing_history(history)
}
