//! Histories of client operations, and operations as text.
//!
//! The types are in the package `history`, because clients of real clusters use them without the
//! simulator.

pub use history::*;
pub use sim_histories::to_timeline;
