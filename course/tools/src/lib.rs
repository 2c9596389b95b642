//! Creates a course from the reference solution, and grades submissions.

// grader
pub mod grader;
pub mod kit;

// skeleton
mod bug_costs;
mod handout;
mod kills;
mod output;
mod planted;
mod quiz;
mod selection;
pub mod skeleton;

// book
pub mod book;
mod counterexample;

mod cli;

pub use cli::{ABOUT, command, main};

/// The suites of all parts, for the reference solution.
pub fn reference_suites() -> Vec<sim::scenario::Suite> {
    tester::suites(solution::submission())
}
