//! One type for connections with and without TLS, so that each protocol is compiled once. It costs
//! an indirect call for each read and write.

use labrpc::net::LocalPeer;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

pub fn erased(stream: impl ByteStream + 'static) -> Box<dyn ByteStream> {
    Box::new(stream)
}

/// Whether a client on a loopback address may be another user than that of the node. Ask right
/// after accepting, because the kernel forgets the user when the client closes its socket.
pub fn is_from_other_user(stream: &TcpStream) -> bool {
    let is_loopback = stream.local_addr().map_or(true, |own| own.ip().is_loopback());
    is_loopback && LocalPeer::of(stream) != LocalPeer::Owner
}
