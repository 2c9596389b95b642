//! Functions that release 0.1.2 has shared with the package `sim`. They take a plan.

use crate::{RunFork, RunReport, run};
use labrpc::sim::ForkChoice;
use sim_model::plan::Plan;
use sim_model::system::SystemUnderTest;
use std::sync::Arc;

#[doc(hidden)]
pub fn run_chosen_fork_here(
    system: &Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    fork: RunFork,
    choice: ForkChoice,
) -> RunReport {
    run::run_chosen_fork_here(system, &(&*plan).into(), fork, choice)
}

#[doc(hidden)]
pub fn record_here_until(
    system: &Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    event: u64,
) -> RunReport {
    run::record_here_until(system, &(&*plan).into(), event)
}
