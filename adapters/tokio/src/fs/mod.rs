//! The disk of a simulated node, with the names of `tokio::fs`.
//!
//! The disk promises what POSIX does. A power failure keeps, loses or tears each write until its
//! file is synced. A new, changed or removed name is durable once its own directory is synced:
//! `File::open(directory).await?.sync_all().await`. The same goes for a new directory, which can
//! vanish with all its files until its parent is synced.
//!
//! The working directory is `/`. Errors have Linux's kinds, numbers and texts, and each operation
//! fails if the disk does. The functions panic outside the tasks of a simulated node.

mod directory;
mod errors;
mod file;
mod names;

pub use directory::{
    DirEntry, ReadDir, create_dir_all, metadata, read_dir, remove_file, rename, try_exists,
};
pub use file::{File, OpenOptions, read, read_to_string, write};
pub use names::Metadata;
