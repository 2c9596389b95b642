//! A TCP port, behind the traits of axum and tonic too.

use super::TcpStream;
use super::address::{Address, SocketAddr, SocketAddrV4};
use super::errors::io_error;
use super::lookup::{first_success, streams};
use super::options::SocketOptions;
use crate::machine::{BootMachine, Waiters};
use sim_streams::StreamListener;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::{fmt, io};

/// A port that accepts connections. `axum::serve` takes it, and so does tonic's
/// `serve_with_incoming`.
pub struct TcpListener {
    machine: Arc<BootMachine>,
    port: StreamListener,
    waiters: Waiters,
    options: SocketOptions,
}

impl TcpListener {
    pub(super) fn new(
        machine: &Arc<BootMachine>,
        at: SocketAddrV4,
        options: SocketOptions,
    ) -> io::Result<TcpListener> {
        let port = streams(machine)?.listen(at).map_err(io_error)?;
        Ok(TcpListener { machine: machine.clone(), port, waiters: Waiters::new(machine), options })
    }

    /// Listens at an [address](super::ToSocketAddrs) such as `0.0.0.0:80`. Port 0 stands for a free
    /// one.
    ///
    /// # Errors
    /// If the address is invalid, in use, or that of another node.
    pub async fn bind<K>(address: impl Address<K>) -> io::Result<TcpListener> {
        let machine = &BootMachine::current();
        let texts = address.texts();
        let listen = |at| async move { TcpListener::new(machine, at, SocketOptions::default()) };
        first_success(machine, texts, |at| machine.run(listen(at))).await
    }

    // tidy: allow(pure): only the type appears, in the signature of tokio.
    from_std!(std::net::TcpListener);

    /// Waits for a connection, and returns it with the address of its other end. Never fails.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls for [`accept`](Self::accept).
    pub fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let wrap = |bytes| {
            let stream = TcpStream::new(&self.machine, bytes, self.options.inherited())?;
            stream.peer_addr().map(|peer| (stream, peer))
        };
        self.waiters.poll(context, |it| self.port.poll_accept(it).map(wrap))
    }

    /// The address, with the chosen port. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.port.address().into())
    }

    stored_options! {
        ttl, set_ttl: u32;
    }
}

impl fmt::Debug for TcpListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpListener").field("addr", &self.port.address()).finish()
    }
}

impl futures::Stream for TcpListener {
    type Item = io::Result<TcpStream>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_accept(context).map_ok(|(stream, _)| stream).map(Some)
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
