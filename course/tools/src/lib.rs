//! Creates a course from the reference solution, and grades submissions.

// grader

// skeleton

// book

mod cli;

pub use cli::{ABOUT, command, main};
