//! The rules of Linux for the files and sockets of a process, on a simulated disk and network.
//!
//! The process is the *guest*. `sim-wasm` passes on the calls of a Go program, and `sim-tokio`
//! those of a Rust service. Constants and structures have the form that WASI gives them.

mod errors;
mod files;
mod mappings;
mod memory;
mod metadata;
mod output;
mod paths;
mod sharing;
mod sockets;

pub use errors::{CallResult, Errno};
pub use files::{DEVICE, DIRECTORY, GuestFiles, ROOT, WriteMode, file_type, is_negative};
pub use mappings::LongMapping;
pub use memory::GuestMemory;
pub use metadata::{EPOCH, FileMetadata, Inode};
pub use output::without_colours;
pub use paths::{
    APPEND, CREATE, DirectoryEntry, EXCLUSIVE, MAY_READ, MAY_WRITE, ONLY_DIRECTORY, SYNC, TRUNCATE,
};
pub use sharing::DiskSharing;
pub use sockets::{GuestSockets, Pollable, SOCKET, SOCKETS};
