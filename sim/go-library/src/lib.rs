//! What the adapters of Raft libraries in Go share. Each has a small Go program, its *node*, which
//! uses the library and exchanges frames with the adapter. This package builds the node against a
//! release or a checkout, and runs it. It knows no library and no frame.

#![warn(missing_docs)]

mod build;
mod command;
mod node;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::build::GoLibrary;
    pub use crate::node::LibraryNode;
}
