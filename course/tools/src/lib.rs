//! Creates a course from the reference solution, and grades submissions.

// grader

// skeleton
pub mod skeleton;

// book

mod cli;

pub use cli::{ABOUT, command, main};
