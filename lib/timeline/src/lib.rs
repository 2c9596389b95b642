//! The events of a run as data, and the ways to show them.
//!
//! A [`Timeline`] lists events in an order in which each cause precedes its effects. It comes from
//! the simulator, from the files of real nodes, or from another system. This package does not know
//! which, and runs nothing.
//!
//! * [`lines`]: the file format, and the merging of the files of several nodes;
//! * [`protocol`]: what the events of `labrpc` change in the state of a server;
//! * [`Causality`]: which event led to which; [`story()`]: the few events that explain a failure;
//! * [`threads`]: where the nodes wait at the end; [`replicas`]: how their states differ;
//! * [`page`]: one HTML file; [`text`]: columns for a terminal; [`export`]: Perfetto and ShiViz.
//!
//! The code refers to an event by its position in [`Timeline::events`]. People see its
//! [number](Timeline::number), as in `e4711`.

#![warn(missing_docs)]

mod calls;
mod causality;
mod evidence;
mod excerpt;
mod explanation;
pub mod export;
mod lesson;
pub mod lines;
mod model;
mod note;
pub mod page;
mod places;
pub mod protocol;
pub mod replicas;
mod state;
mod story;
#[cfg(test)]
mod tests;
pub mod text;
pub mod threads;

pub use causality::{CausalPast, Causality};
pub use explanation::{Counterfactual, Curve, CurvePoint, Explanation, Jump};
pub use model::{
    DeliveryOutcome, EventKind, FailedCheck, LogCopy, NodeLane, PRINTS, StateChange, Timeline,
    TimelineEvent,
};
pub use story::story;

pub use calls::{ANSWERS_A_GET, IN_REPLY_TO};
pub use excerpt::{Excerpt, shown_source};
pub use lesson::choose_lesson;
pub use note::SimulatorNote;
pub use story::{DELAYED, DISK_ERROR, FaultCounts, LOSES, MALFORMED, Story, key_sentence};
