//! The checkers of sets and logs, which Maelstrom's nodes and Go servers share.
//!
//! An error is the detail of a violation.

pub(crate) mod logs;
pub(crate) mod set;
#[cfg(test)]
mod tests;
