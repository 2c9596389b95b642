//! Histories of client operations, and operations as text.
//!
//! The types are in the package `history`, because clients of real clusters use them without the
//! simulator.

mod page;

pub use history::*;
pub use page::to_timeline;
pub(crate) use page::txn_timeline;
