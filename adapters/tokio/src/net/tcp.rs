//! The streams of the simulator behind the traits of tokio, axum and tonic.

use super::errors::{EINVAL, io_error, numbered};
use super::lookup::resolve;
use crate::machine::BootMachine;
use sim_streams::internal::{ByteStream, KeepAlive, SocketAddrV4, StreamListener};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
// tidy: allow(pure): addresses are plain values, which reach no network.
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A port that accepts connections. `axum::serve` takes it, and so does tonic's
/// `serve_with_incoming`.
pub struct TcpListener {
    machine: Arc<BootMachine>,
    port: StreamListener,
}

impl TcpListener {
    /// Listens at an address such as `0.0.0.0:80`. Port 0 stands for a free one.
    ///
    /// # Errors
    /// If the address is invalid, in use, or that of another node.
    pub async fn bind(address: impl ToString) -> io::Result<TcpListener> {
        let machine = BootMachine::current();
        let (streams, at) = resolve(&machine, address.to_string()).await?;
        let port = machine.run(async { streams.listen(at).map_err(io_error) }).await?;
        Ok(TcpListener { machine, port })
    }

    /// Waits for a connection, and returns it with the address of its other end. Never fails.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        let stream = poll_fn(|context| self.poll_stream(context)).await?;
        stream.peer_addr().map(|peer| (stream, peer))
    }

    /// The address, with the chosen port. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.port.address().into())
    }

    fn poll_stream(&self, context: &mut Context<'_>) -> Poll<io::Result<TcpStream>> {
        let wrap = |bytes| TcpStream::new(&self.machine, bytes);
        self.machine.poll(context, |it| self.port.poll_accept(it).map(wrap))
    }
}

impl futures::Stream for TcpListener {
    type Item = io::Result<TcpStream>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_stream(context).map(Some)
    }
}

#[cfg(feature = "axum")]
impl axum::serve::Listener for TcpListener {
    type Io = TcpStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        TcpListener::accept(self).await.expect("a simulated node has no limit of descriptors")
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        TcpListener::local_addr(self)
    }
}

/// One end of a connection. `tokio::io::split` gives its halves.
pub struct TcpStream {
    machine: Arc<BootMachine>,
    bytes: ByteStream,
    /// Its own address, and that of the other end.
    addresses: [SocketAddrV4; 2],
}

impl TcpStream {
    fn new(machine: &Arc<BootMachine>, bytes: ByteStream) -> io::Result<TcpStream> {
        let addresses = bytes.addresses().map_err(io_error)?;
        Ok(TcpStream { machine: machine.clone(), bytes, addresses })
    }

    /// Connects to an address such as `s1:80`.
    ///
    /// # Errors
    /// If the address is invalid or outside the simulation, if the lookup of its name fails, if
    /// nothing listens at it, or if that machine does not answer for 127 seconds.
    pub async fn connect(address: impl ToString) -> io::Result<TcpStream> {
        let machine = BootMachine::current();
        let (streams, to) = resolve(&machine, address.to_string()).await?;
        let dial = async {
            let bytes = streams.connect(to).map_err(io_error)?;
            poll_fn(|context| bytes.poll_writable(context)).await.map_err(io_error)?;
            TcpStream::new(&machine, bytes)
        };
        machine.run(dial).await
    }

    /// Turns on TCP keep-alive, which a real service does through `socket2`. After `idle` without
    /// traffic, the stream probes its peer every `interval`, and fails if `probes` go unanswered.
    ///
    /// # Errors
    /// If a time is not between 1 and 32,767 seconds, or `probes` not between 1 and 127.
    pub fn set_keepalive(&self, idle: Duration, interval: Duration, probes: u32) -> io::Result<()> {
        let is_valid = |time: Duration| (1..=32_767).contains(&time.as_secs());
        if !(is_valid(idle) && is_valid(interval) && (1..=127).contains(&probes)) {
            return Err(numbered(EINVAL, ErrorKind::InvalidInput));
        }
        let options = KeepAlive { is_enabled: true, idle, interval, probes };
        self.bytes.set_keep_alive(|it| *it = options);
        Ok(())
    }

    /// Makes a drop of the stream reset the connection. Never fails.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.bytes.set_reset_on_close(true);
        Ok(())
    }

    /// The address of this end. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addresses[0].into())
    }

    /// The address of the other end. Never fails.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addresses[1].into())
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.machine.poll(context, |context| {
            let read = self.bytes.poll_read(context, into.initialize_unfilled());
            read.map_ok(|len| into.advance(len)).map_err(io_error)
        })
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.machine.poll(context, |it| self.bytes.poll_write(it, bytes).map_err(io_error))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.bytes.shut_down_writing();
        Poll::Ready(Ok(()))
    }
}

#[cfg(feature = "tonic")]
impl tonic::transport::server::Connected for TcpStream {
    type ConnectInfo = tonic::transport::server::TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        Self::ConnectInfo { local_addr: self.local_addr().ok(), remote_addr: self.peer_addr().ok() }
    }
}
