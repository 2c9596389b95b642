//! What the adapters of Raft libraries in Go share. Each has a small Go program, its *node*, which
//! uses the library and exchanges frames with the adapter. This module builds the node against a
//! release or a checkout, and runs it. It knows no library and no frame.

mod build;
mod command;
mod node;

pub use build::GoLibrary;
pub use node::LibraryNode;
