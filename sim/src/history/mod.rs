//! Histories of client operations, and operations as text.
//!
//! The types are in the package `history`, because clients of real clusters use them without the
//! simulator.

mod text;

pub use history::*;
pub use text::{describe, request_and_reply};

/// The position and time of an event of the simulator.
pub(crate) fn event_at(stamp: labrpc::sim::EventTime) -> At {
    At { nth: stamp.nth, nanos: stamp.at.nanos() }
}
