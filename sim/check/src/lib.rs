//! Checkers.

#![warn(missing_docs)]

mod compat;
pub mod levels;
pub mod lin;
pub mod serializability;

pub use history;
