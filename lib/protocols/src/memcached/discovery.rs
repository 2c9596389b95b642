//! The discovery port, where a client asks any node for the addresses of some live nodes.

use crate::Flow;
use bytes::{Buf, BytesMut};
use std::sync::atomic::{AtomicUsize, Ordering};

/// A reply names at most this many nodes, so that the clients of a large cluster spread out.
const MAX_SERVERS: usize = 3;
/// A longer line cannot be a command of this port.
const MAX_REQUEST: usize = 64;

/// Answers `get-servers`. All connections of a node share one instance.
#[derive(Default, Debug)]
pub struct Discovery {
    /// The number of replies so far. Each reply starts one node later than the previous one.
    replies: AtomicUsize,
}

impl Discovery {
    /// Answers the first line of `input`, like [`crate::Connection::serve`]. `live` holds the
    /// `ip:port` of the live nodes, in an order that does not change between calls.
    pub fn reply(&self, input: &mut BytesMut, live: &[String], output: &mut Vec<u8>) -> Flow {
        let Some(end) = input.iter().take(MAX_REQUEST).position(|byte| *byte == b'\n') else {
            return if input.len() < MAX_REQUEST { Flow::NeedInput } else { Flow::Close };
        };
        match input[..end].trim_ascii() {
            b"get-servers" => {
                let first = self.replies.fetch_add(1, Ordering::Relaxed) % live.len().max(1);
                for address in live[first..].iter().chain(&live[..first]).take(MAX_SERVERS) {
                    output.extend_from_slice(address.as_bytes());
                    output.extend_from_slice(b"\r\n");
                }
                output.extend_from_slice(b"end\r\n");
            }
            b"quit" => return Flow::Close,
            _ => output.extend_from_slice(b"ERROR\r\n"),
        }
        input.advance(end + 1);
        if input.is_empty() { Flow::NeedInput } else { Flow::Continue }
    }
}
