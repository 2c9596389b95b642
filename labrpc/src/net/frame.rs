//! Messages on a byte stream: a [`labgob`] frame around a short header and the body.
//!
//! ```text
//! labgob frame ( direction (1)  call, LE (8)  hash of the kind, LE (8)  body )
//! ```
//!
//! A kind is transmitted as its hash, which the receiver compares with the hashes of its own kinds.
//!
//! The codec does no I/O. Its input is untrusted: the codec checks a claimed length against the
//! limit before it allocates, and allocates only a small buffer for data that has not arrived.

use crate::message::{Direction, Kind};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use labgob::frame::{self, FrameError, HEADER};
use std::io;
use std::time::Duration;
use tokio_util::codec::{Decoder, Encoder};

/// Size of the header in bytes: direction (1), call (8) and kind (8).
const HEAD: usize = 17;
/// Maximum allocation for data that has not arrived.
const AHEAD: usize = 64 << 10;

/// A message on a connection. The connection determines the sender and the receiver.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FramedMessage {
    /// The direction of the message.
    pub direction: Direction,
    /// The call that the message belongs to. For a one-way message, a number that only recordings
    /// use.
    pub call: u64,
    /// The kind of message.
    pub kind: Kind,
    /// The payload, as the sender passed it.
    pub body: Bytes,
}

/// Why a stream of messages failed.
#[derive(Debug, thiserror::Error)]
pub enum WireError {
    /// The bytes are not a valid frame.
    #[error(transparent)]
    Frame(FrameError),
    /// The frame is too short for the header.
    #[error("a frame of {0} bytes is too short for a message")]
    Short(usize),
    /// The direction byte has an unknown value.
    #[error("unknown message direction {0}")]
    Direction(u8),
    /// The message has the wrong direction for this end of the connection.
    #[error("unexpected message direction {0:?} on this connection")]
    Unexpected(Direction),
    /// A message arrives too slowly.
    #[error("a message stalled: less than {} KiB arrived in {timeout:?}", .least >> 10)]
    Stalled {
        /// The expected number of bytes.
        least: usize,
        /// The time in which they should have arrived.
        timeout: Duration,
    },
    /// The stream failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The connection belongs to an earlier boot of the peer.
    #[error("a later boot of the peer has connected")]
    Superseded,
}

/// Encodes and decodes messages.
#[derive(Clone, Copy, Debug)]
pub struct MessageCodec {
    /// The largest accepted body, in bytes.
    limit: usize,
}

impl MessageCodec {
    /// A codec for bodies of up to `limit` bytes, capped at labgob's limit.
    pub fn new(limit: usize) -> MessageCodec {
        MessageCodec { limit: limit.min(labgob::LIMIT as usize) }
    }
}

impl Encoder<FramedMessage> for MessageCodec {
    type Error = WireError;

    fn encode(&mut self, message: FramedMessage, out: &mut BytesMut) -> Result<(), WireError> {
        let (claimed, limit) = (message.body.len(), self.limit);
        if claimed > limit {
            return Err(WireError::Frame(FrameError::TooLong { claimed, limit }));
        }
        let mut head = [0; HEAD];
        head[0] = match message.direction {
            Direction::OneWay => 0,
            Direction::Request => 1,
            Direction::Reply => 2,
        };
        head[1..9].copy_from_slice(&message.call.to_le_bytes());
        head[9..].copy_from_slice(&message.kind.hash().to_le_bytes());
        out.reserve(HEADER + HEAD + message.body.len());
        out.put_slice(&frame::header(&[&head, &message.body]));
        out.put_slice(&head);
        out.put_slice(&message.body);
        Ok(())
    }
}

impl Decoder for MessageCodec {
    type Item = FramedMessage;
    type Error = WireError;

    fn decode(&mut self, bytes: &mut BytesMut) -> Result<Option<FramedMessage>, WireError> {
        let size = match frame::parse(bytes, self.limit + HEAD) {
            Ok(frame) if frame.payload.len() < HEAD => {
                return Err(WireError::Short(frame.payload.len()));
            }
            Ok(frame) => frame.size,
            Err(FrameError::Incomplete { missing }) => {
                // The reserved space lets a large frame arrive in large reads. A false length costs
                // at most this allocation.
                bytes.reserve(missing.min(AHEAD));
                return Ok(None);
            }
            Err(why) => return Err(WireError::Frame(why)),
        };
        let mut payload = bytes.split_to(size).freeze();
        payload.advance(HEADER);
        let direction = match payload.get_u8() {
            0 => Direction::OneWay,
            1 => Direction::Request,
            2 => Direction::Reply,
            other => return Err(WireError::Direction(other)),
        };
        let (call, kind) = (payload.get_u64_le(), Kind::of_hash(payload.get_u64_le()));
        Ok(Some(FramedMessage { direction, call, kind, body: payload }))
    }

    /// A stream may end between two messages, but not within one.
    fn decode_eof(&mut self, bytes: &mut BytesMut) -> Result<Option<FramedMessage>, WireError> {
        match self.decode(bytes)? {
            None if !bytes.is_empty() => Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            message => Ok(message),
        }
    }
}
