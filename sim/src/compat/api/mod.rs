//! The names of release 220e376, so that programs of that release compile.
//!
//! Enums, traits and tuple structs have re-exports, because a type alias offers no constructor and
//! no import of a variant. The compiler does not yet warn about a deprecated re-export.

// The old names refer to each other. Constants and functions stand in for renamed variants.
#![allow(deprecated, non_snake_case, non_upper_case_globals)]

mod checks;
pub mod items;
pub mod lab;
mod members;

pub use sim_model::compat::{kv, raft};
