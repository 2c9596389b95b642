//! The messages that carry streams.

use bytes::Bytes;
use labrpc::{Kind, NodeId};
use serde::{Deserialize, Serialize};

// tidy: allow(pure): addresses are plain values, which reach no network.
pub use std::net::{Ipv4Addr, SocketAddrV4};

/// One end of a connection. No run uses an id twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct EndId {
    pub(crate) node: NodeId,
    pub(crate) peer: NodeId,
    /// Counts the connections that one of both nodes has dialled.
    pub(crate) number: u32,
    pub(crate) has_dialled: bool,
}

impl EndId {
    pub(crate) fn other(self) -> EndId {
        EndId { node: self.peer, peer: self.node, has_dialled: !self.has_dialled, ..self }
    }
}

/// What a [`Segment`] says.
#[derive(Clone, Serialize, Deserialize)]
pub enum SegmentContent {
    /// Asks for a connection from the first address to the second.
    Connect(SocketAddrV4, SocketAddrV4),
    /// The connection exists.
    Accept,
    /// A part of the stream.
    Data(Bytes),
    /// The sender writes no more.
    Close,
    /// The sender does not know the connection, or has left bytes unread.
    Reset,
    /// Asks whether the receiver still knows the connection.
    KeepAlive,
    /// A reset that comes from the network, as from a proxy or a firewall.
    Broken,
}

/// A message of a connection.
#[derive(Clone, Serialize, Deserialize)]
pub struct Segment {
    pub(crate) to: EndId,
    /// Its place in the stream. `None`: it takes effect when it arrives, and is sent once.
    pub(crate) place: Option<u64>,
    /// What it says.
    pub content: SegmentContent,
}

impl Segment {
    /// `None` for the body of any other message.
    pub fn decode(body: &[u8]) -> Option<Segment> {
        labgob::decode(body).ok()
    }

    pub(crate) fn kind(&self) -> Kind {
        Kind::new(match self.content {
            SegmentContent::Connect(..) => "connect",
            SegmentContent::Accept => "accept",
            SegmentContent::Data(_) => "data",
            SegmentContent::Close => "close",
            SegmentContent::Reset | SegmentContent::Broken => "reset",
            SegmentContent::KeepAlive => "keep-alive",
        })
    }
}
