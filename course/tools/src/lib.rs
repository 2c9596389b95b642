//! Creates a course from the reference solution, and grades submissions.

pub mod book;
mod bug_costs;
mod cache;
mod carried;
mod cli;
mod counterexample;
pub mod grader;
mod handout;
mod kills;
pub mod kit;
mod limits;
mod output;
mod planted;
mod quiz;
mod selection;
pub mod skeleton;

pub use cli::{add_commands, execute};

/// The suite of each part, for the reference solution.
pub fn reference_suites() -> Vec<sim::scenario::Suite> {
    tester::suites(solution::submission())
}
