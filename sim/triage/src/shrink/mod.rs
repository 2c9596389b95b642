//! Shrinking: reduces a plan that violates a check to a minimal counterexample. `sim::shrink`
//! describes the method.

mod chunks;
mod fairness;
mod groups;
mod lists;
mod operators;
mod progress;
mod repair;
mod reset;
mod runner;
mod search;
mod times;

pub use fairness::FairnessGuard;
pub use runner::{Executor, Options, Runner, ShrinkError, in_this_process};
pub use search::{Tester, shrink};

use sim_model::plan::{Plan, Step};
use std::fmt;

/// The size of a plan.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Size {
    /// Faults at fixed times.
    pub faults: usize,
    /// Responses of all triggers.
    pub reactions: usize,
    /// Clients.
    pub clients: usize,
    /// Operations of all clients.
    pub ops: usize,
    /// Steps of the script. Repeated steps count once.
    pub steps: usize,
    /// Servers in all groups.
    pub servers: usize,
}

impl Size {
    /// The size of a plan.
    pub fn of(plan: &Plan) -> Size {
        fn steps(of: &[Step]) -> usize {
            let inner = |step: &Step| {
                if let Step::Repeat { steps: inner, .. } = step { steps(inner) } else { 0 }
            };
            of.iter().map(|step| 1 + inner(step)).sum()
        }
        Size {
            faults: plan.faults.len(),
            reactions: plan.triggers.iter().map(|trigger| trigger.then.len()).sum(),
            clients: plan.clients.len(),
            ops: plan.clients.iter().map(|client| client.ops.len()).sum(),
            steps: steps(&plan.script),
            servers: plan.server_count() as usize,
        }
    }

    /// The number of faults, responses, clients and operations.
    pub fn entries(&self) -> usize {
        self.faults + self.reactions + self.clients + self.ops
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = |count: usize, what: &str| {
            format!("{count} {what}{}", if count == 1 { "" } else { "s" })
        };
        let (faults, reactions) =
            (count(self.faults, "fault"), count(self.reactions, "trigger response"));
        let (clients, ops) = (count(self.clients, "client"), count(self.ops, "operation"));
        let (steps, servers) = (count(self.steps, "step"), count(self.servers, "server"));
        write!(f, "{faults}, {reactions}, {clients} with {ops}, {steps}, {servers}")
    }
}
