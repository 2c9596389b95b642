//! Byte streams between simulated nodes, as TCP provides them.
//!
//! The bytes travel in one-way messages, so each fault of the network applies. A lost message is a
//! delay, and a partition is silence. The machine of a killed process closes its connections. After
//! a power failure they stay half open, until a message reaches the next boot.
//!
//! Acknowledgements are no messages: a sender knows at once what has arrived. That halves the
//! events of a run. This package knows nothing of the programs that use the streams.

#![warn(missing_docs)]

mod connection;
mod host;
mod network;
mod segment;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::connection::StreamError;
    pub use crate::host::{ByteStream, StreamHost, StreamListener, StreamNetwork};
    pub use crate::network::address_of;
    pub use crate::segment::{Ipv4Addr, Segment, SegmentContent, SocketAddrV4};
}
