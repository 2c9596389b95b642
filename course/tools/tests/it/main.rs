//! Tests of the commands for teachers.

// grader
#[cfg(target_os = "linux")]
mod grader;

// skeleton
mod bug_costs;
mod handout;
mod kills;
mod markers;
mod program;
mod quiz;
mod staircase;

// book
