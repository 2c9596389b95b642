//! A function that release 0.1.2 has shared with its tests. It takes a plan.

use crate::explain::{ExplainOptions, shared_prefix};
use crate::plan::Plan;
use crate::runner::{RunFork, RunReport};
use crate::system::SystemUnderTest;
use std::sync::Arc;

#[doc(hidden)]
pub fn run_with_shared_prefix(
    system: Arc<dyn SystemUnderTest>,
    plan: Arc<Plan>,
    forks: &[RunFork],
    options: ExplainOptions,
    judge: impl FnOnce(&RunReport) -> u8 + Send + 'static,
) -> Vec<Option<u8>> {
    shared_prefix::run(&system, &(&*plan).into(), forks, options, judge)
}
