//! TCP between simulated nodes, with the names of `tokio::net`.
//!
//! An address is `HOST:PORT`. The servers are `s1`, `s2` and so on, or `10.0.0.1`, `10.0.0.2`.
//! `bind`, `connect` and `lookup_host` panic outside the tasks of a simulated node.

#[cfg(feature = "hyper")]
mod connector;
mod errors;
mod lookup;
mod tcp;

#[cfg(feature = "hyper")]
pub use connector::Connector;
pub use lookup::lookup_host;
pub use tcp::{TcpListener, TcpStream};
