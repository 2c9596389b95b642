//! The text protocol of memcached, with the limits and error lines of version 1.6.18.
//!
//! `docs/reference/memcached.md` lists the differences. The protocol has no authentication, so a
//! connection never asks for a [`crate::Permission`]: the node decides who can connect.

mod binary;
mod command;
mod connection;
mod discovery;
mod reader;
mod reply;
mod stats;

pub use command::Work;
pub use connection::MemcachedConnection;
pub use discovery::Discovery;
pub use reader::CommandReader;
pub use stats::{MemcachedNode, MemcachedOptions};

/// Maximum size of a command line with its line ending, in bytes. A `get` can name many keys.
pub const MAX_LINE: usize = 1 << 20;

/// The reply to `version`. Clients choose their behaviour by the number, and some reject a major
/// version of 0. So the number is that of the protocol, and not that of this package. Some also
/// fail on a suffix.
const VERSION: &str = "1.6.18";
