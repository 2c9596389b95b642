//! TCP between simulated nodes, with the names of `tokio::net`.
//!
//! An address is `HOST:PORT`. The servers are `s1`, `s2` and so on, or `10.0.0.1`, `10.0.0.2`.
//! `bind` and `connect` panic outside the tasks of a simulated node.

#[cfg(feature = "hyper")]
mod connector;
mod tcp;

#[cfg(feature = "hyper")]
pub use connector::Connector;
pub use tcp::{TcpListener, TcpStream};
