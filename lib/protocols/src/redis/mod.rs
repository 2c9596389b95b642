//! The Redis protocol, RESP2 and RESP3. The replies are those of Redis 7.0, byte for byte, except
//! for the differences in `docs/reference/redis.md`.
//!
//! * `request` and `reply`: the bytes on the wire;
//! * `table`: all commands; `unsupported`: the features of Redis that are missing;
//! * `routing`: the limits on keys, and redirects;
//! * `connection`: the checks that all commands pass, and the pipeline;
//! * the commands: `strings` and `extended` (those with keys), `multi`, `keyspace` (with `glob`),
//!   `session`, `info` and `cluster`.

mod cluster;
mod connection;
mod extended;
mod glob;
mod info;
mod keyspace;
mod multi;
mod reply;
mod request;
mod routing;
mod session;
mod strings;
mod table;
mod unsupported;

pub use connection::RedisConnection;
pub use reply::ErrorLine;
pub use request::{ParsedRequest, RequestParser, RequestWords};

use keyspace::ScanCursors;
use std::sync::atomic::AtomicU64;

/// Clients derive from this version which commands and reply formats they can use.
const REDIS_VERSION: &str = "7.0.0";

/// How a node presents itself to Redis clients.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RedisOptions {
    /// Act as a node of Redis Cluster: answer `MOVED` for the keys of other groups. Otherwise the
    /// node acts as a single server, and forwards those commands.
    pub redirects: bool,
}

/// The state that the connections of a node share.
#[derive(Debug, Default)]
pub struct RedisNode {
    options: RedisOptions,
    cursors: ScanCursors,
    /// Also the id of the latest client.
    connections_opened: AtomicU64,
    connections_open: AtomicU64,
}

impl RedisNode {
    pub fn new(options: RedisOptions) -> RedisNode {
        RedisNode { options, ..RedisNode::default() }
    }

    fn mode(&self) -> &'static str {
        if self.options.redirects { "cluster" } else { "standalone" }
    }
}
