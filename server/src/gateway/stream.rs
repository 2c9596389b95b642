//! One type for connections with and without TLS, so that each protocol is compiled once. It costs
//! an indirect call for each read and write.

use tokio::io::{AsyncRead, AsyncWrite};

pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

pub fn erased(stream: impl ByteStream + 'static) -> Box<dyn ByteStream> {
    Box::new(stream)
}
