//! Converts the files that earlier releases of the simulator wrote.
//!
//! This package works on text and JSON, and knows none of today's types. A reader passes its input
//! through the module for its kind of file, so it only has to understand the current format.

#![warn(missing_docs)]

mod checks;
pub mod history;
pub mod plan;
pub mod results;
pub mod signature;
