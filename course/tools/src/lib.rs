//! Creates a course from the reference solution, and grades submissions.

// grader
pub mod kit;

// skeleton
pub mod skeleton;

// book
pub mod book;
mod counterexample;

mod cli;

pub use cli::{ABOUT, command, main};
