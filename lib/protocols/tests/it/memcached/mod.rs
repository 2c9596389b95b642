//! The text protocol of memcached.

mod clients;
mod connection;
mod differential;
mod discovery;
mod hostile;
mod scripts;

use bytes::BytesMut;
use futures::FutureExt;
use protocols::memcached::{MemcachedConnection, MemcachedNode, MemcachedOptions};
use protocols::{Backend, Connection, Flow};
use std::sync::Arc;
use std::time::Duration;

/// Timeout for each reply of another process. Long, because the machine can be busy.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A connection without a socket.
struct LocalClient<'a> {
    backend: &'a dyn Backend,
    connection: MemcachedConnection,
    input: BytesMut,
    is_closed: bool,
    /// The most bytes that one call has appended.
    largest_output: usize,
}

impl LocalClient<'_> {
    fn new(backend: &dyn Backend) -> LocalClient<'_> {
        let node = MemcachedNode::new(MemcachedOptions { pid: 7, started_unix_millis: 0 });
        let connection = MemcachedConnection::new(Arc::new(node));
        let input = BytesMut::new();
        LocalClient { backend, connection, input, is_closed: false, largest_output: 0 }
    }

    /// Returns the replies that these bytes cause.
    fn send(&mut self, bytes: &[u8]) -> Vec<u8> {
        self.input.extend_from_slice(bytes);
        let mut output = Vec::new();
        while !self.is_closed {
            let before = output.len();
            let flow = self.connection.serve(self.backend, &mut self.input, &mut output);
            let flow = flow.now_or_never().expect("the backend replies at once");
            self.largest_output = self.largest_output.max(output.len() - before);
            match flow {
                Flow::Continue => {}
                Flow::NeedInput => break,
                Flow::Close => self.is_closed = true,
            }
        }
        output
    }

    fn say(&mut self, text: &str) -> String {
        String::from_utf8(self.send(text.as_bytes())).unwrap()
    }
}
