//! A UDP socket. The network can lose, duplicate and reorder its datagrams.

use super::address::{Address, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV4};
use super::errors::{EDESTADDRREQ, ENOTCONN, io_error, numbered, unsupported};
use super::lookup::{first_success, in_simulation, streams};
use super::options::SocketOptions;
use crate::machine::{BootMachine, Waiters};
use bytes::{BufMut, Bytes};
use labrpc::lock;
use sim_streams::DatagramSocket;
use std::fmt;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::io::{Interest, ReadBuf, Ready};

type Datagram = (SocketAddrV4, Bytes);
type Received = io::Result<(usize, SocketAddr)>;

/// A UDP port. Sending never waits, and a buffer that is too short cuts a datagram off.
pub struct UdpSocket {
    machine: Arc<BootMachine>,
    port: DatagramSocket,
    /// Connecting replaces `0.0.0.0` with the address that the peer sees.
    address: Mutex<SocketAddrV4>,
    waiters: Waiters,
    options: SocketOptions,
}

/// Copies as much of a datagram as fits.
fn deliver((from, payload): Datagram, mut into: impl BufMut) -> (usize, SocketAddr) {
    let len = payload.len().min(into.chunk_mut().len());
    into.put_slice(&payload[..len]);
    (len, from.into())
}

impl UdpSocket {
    /// Opens a port at an [address](super::ToSocketAddrs) such as `0.0.0.0:53`. Port 0 stands for a
    /// free one.
    ///
    /// # Errors
    /// If the address is invalid, in use, or that of another node.
    pub async fn bind<K>(address: impl Address<K>) -> io::Result<UdpSocket> {
        let machine = &BootMachine::current();
        let texts = address.texts();
        let bind = |at| async move { streams(machine)?.bind_datagrams(at, None).map_err(io_error) };
        let port = first_success(machine, texts, |at| machine.run(bind(at))).await?;
        Ok(UdpSocket {
            machine: machine.clone(),
            address: Mutex::new(port.address()),
            port,
            waiters: Waiters::new(machine),
            options: SocketOptions::default(),
        })
    }

    // tidy: allow(pure): only the type appears, in the signature of tokio.
    from_std!(std::net::UdpSocket);

    /// Chooses the peer for `send`, and receives only from there. Fails if it cannot be reached.
    pub async fn connect<K>(&self, peer: impl Address<K>) -> io::Result<()> {
        let texts = peer.texts();
        let connect = |to| self.machine.run(async move { self.port.connect(to).map_err(io_error) });
        let own = first_success(&self.machine, texts, connect).await?;
        *lock(&self.address) = own;
        Ok(())
    }

    /// The address, with the chosen port. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok((*lock(&self.address)).into())
    }

    /// The address of the peer. Fails unless the socket is connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.port.peer().map(Into::into).ok_or_else(|| numbered(ENOTCONN, ErrorKind::NotConnected))
    }

    fn send_now(&self, payload: &[u8], to: Option<SocketAddr>) -> Poll<io::Result<usize>> {
        let to = to.map(in_simulation).transpose()?.or(self.port.peer());
        let to = to.ok_or_else(|| numbered(EDESTADDRREQ, ErrorKind::NotConnected))?;
        Poll::Ready(self.port.send_to(to, payload).map(|()| payload.len()).map_err(io_error))
    }

    /// Sends a datagram.
    ///
    /// # Errors
    /// If it is too long, if there is no route, or if the peer has refused an earlier one.
    pub async fn send_to<K>(&self, payload: &[u8], to: impl Address<K>) -> io::Result<usize> {
        let texts = to.texts().into_iter().take(1).collect();
        let send = |to: SocketAddrV4| poll_fn(move |it| self.poll_send_to(it, payload, to.into()));
        first_success(&self.machine, texts, send).await
    }

    /// Polls for [`send_to`](Self::send_to).
    pub fn poll_send_to(
        &self,
        context: &mut Context<'_>,
        payload: &[u8],
        to: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        self.waiters.poll(context, |_| self.send_now(payload, Some(to)))
    }

    /// The same as [`send_to`](Self::send_to).
    pub fn try_send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        self.waiters.attempt(|_| self.send_now(payload, Some(to)))
    }

    /// Like [`send_to`](Self::send_to), to the peer.
    pub async fn send(&self, payload: &[u8]) -> io::Result<usize> {
        poll_fn(|context| self.poll_send(context, payload)).await
    }

    /// Polls for [`send`](Self::send).
    pub fn poll_send(&self, context: &mut Context<'_>, payload: &[u8]) -> Poll<io::Result<usize>> {
        self.waiters.poll(context, |_| self.send_now(payload, None))
    }

    /// The same as [`send`](Self::send).
    pub fn try_send(&self, payload: &[u8]) -> io::Result<usize> {
        self.waiters.attempt(|_| self.send_now(payload, None))
    }

    fn poll_datagram(&self, context: &mut Context<'_>) -> Poll<io::Result<Datagram>> {
        self.waiters.poll(context, |it| self.port.poll_receive(it).map_err(io_error))
    }

    fn poll_next_datagram(&self, context: &mut Context<'_>) -> Poll<io::Result<Datagram>> {
        self.waiters.poll(context, |it| self.port.poll_peek(it).map_err(io_error))
    }

    /// Waits for a datagram, and returns its length and its source. Fails if the peer has refused
    /// a datagram.
    pub async fn recv_from(&self, mut into: &mut [u8]) -> Received {
        self.recv_buf_from(&mut into).await
    }

    /// Like [`recv_from`](Self::recv_from), and advances the buffer.
    pub async fn recv_buf_from<B: BufMut>(&self, into: &mut B) -> Received {
        Ok(deliver(poll_fn(|context| self.poll_datagram(context)).await?, into))
    }

    /// Polls for [`recv_from`](Self::recv_from).
    pub fn poll_recv_from(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        self.poll_datagram(context).map_ok(|it| deliver(it, into).1)
    }

    /// Like [`recv_from`](Self::recv_from), or fails with `WouldBlock`.
    pub fn try_recv_from(&self, mut into: &mut [u8]) -> Received {
        self.try_recv_buf_from(&mut into)
    }

    /// Like [`recv_buf_from`](Self::recv_buf_from), or fails with `WouldBlock`.
    pub fn try_recv_buf_from<B: BufMut>(&self, into: &mut B) -> Received {
        Ok(deliver(self.waiters.attempt(|it| self.port.poll_receive(it).map_err(io_error))?, into))
    }

    /// Like [`recv_from`](Self::recv_from), without the source.
    pub async fn recv(&self, into: &mut [u8]) -> io::Result<usize> {
        Ok(self.recv_from(into).await?.0)
    }

    /// Like [`recv_buf_from`](Self::recv_buf_from), without the source.
    pub async fn recv_buf<B: BufMut>(&self, into: &mut B) -> io::Result<usize> {
        Ok(self.recv_buf_from(into).await?.0)
    }

    /// Polls for [`recv`](Self::recv).
    pub fn poll_recv(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll_recv_from(context, into).map_ok(drop)
    }

    /// Like [`recv`](Self::recv), or fails with `WouldBlock`.
    pub fn try_recv(&self, into: &mut [u8]) -> io::Result<usize> {
        Ok(self.try_recv_from(into)?.0)
    }

    /// Like [`recv_buf`](Self::recv_buf), or fails with `WouldBlock`.
    pub fn try_recv_buf<B: BufMut>(&self, into: &mut B) -> io::Result<usize> {
        Ok(self.try_recv_buf_from(into)?.0)
    }

    /// Like [`recv_from`](Self::recv_from), but leaves the datagram unread.
    pub async fn peek_from(&self, into: &mut [u8]) -> Received {
        Ok(deliver(poll_fn(|context| self.poll_next_datagram(context)).await?, into))
    }

    /// Polls for [`peek_from`](Self::peek_from).
    pub fn poll_peek_from(
        &self,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        self.poll_next_datagram(context).map_ok(|it| deliver(it, into).1)
    }

    /// Like [`peek_from`](Self::peek_from), without the source.
    pub async fn peek(&self, into: &mut [u8]) -> io::Result<usize> {
        Ok(self.peek_from(into).await?.0)
    }

    /// Like [`peek_from`](Self::peek_from), without the data.
    pub async fn peek_sender(&self) -> io::Result<SocketAddr> {
        Ok(self.peek_from(&mut []).await?.1)
    }

    /// Waits until receiving would not wait.
    pub async fn readable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_recv_ready(context)).await
    }

    /// Polls for [`readable`](Self::readable).
    pub fn poll_recv_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.waiters.poll(context, |it| self.port.poll_readable(it).map(Ok))
    }

    /// Waits only to give other tasks their turn.
    pub async fn writable(&self) -> io::Result<()> {
        poll_fn(|context| self.poll_send_ready(context)).await
    }

    /// Polls for [`writable`](Self::writable).
    pub fn poll_send_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.waiters.poll(context, |_| Poll::Ready(Ok(())))
    }

    /// Waits until the socket is ready in one of these ways.
    pub async fn ready(&self, interest: Interest) -> io::Result<Ready> {
        if !interest.is_writable() {
            return self.readable().await.map(|()| Ready::READABLE);
        }
        self.writable().await?;
        let has_datagram = self.waiters.attempt(|it| self.port.poll_readable(it).map(Ok)).is_ok();
        let is_readable = has_datagram && interest.is_readable();
        Ok(if is_readable { Ready::READABLE | Ready::WRITABLE } else { Ready::WRITABLE })
    }

    stored_options! {
        broadcast, set_broadcast: bool;
        multicast_loop_v4, set_multicast_loop_v4: bool;
        multicast_ttl_v4, set_multicast_ttl_v4: u32;
        ttl, set_ttl: u32;
    }

    /// Fails, because the network has no multicast.
    pub fn join_multicast_v4(&self, _group: Ipv4Addr, _interface: Ipv4Addr) -> io::Result<()> {
        Err(unsupported("has no multicast"))
    }

    /// Fails, because the network has no multicast.
    pub fn join_multicast_v6(&self, _group: &Ipv6Addr, _interface: u32) -> io::Result<()> {
        Err(unsupported("has no multicast"))
    }

    /// Always `None`, because sending and receiving report all errors.
    pub fn take_error(&self) -> io::Result<Option<io::Error>> {
        Ok(None)
    }
}

impl fmt::Debug for UdpSocket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UdpSocket").field("addr", &*lock(&self.address)).finish()
    }
}
