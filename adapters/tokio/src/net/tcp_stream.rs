//! A TCP connection.

use super::address::{Address, Ipv4Addr, SocketAddr, SocketAddrV4};
use super::connection::Connection;
use super::errors::{EINVAL, io_error, numbered};
use super::lookup::{first_success, streams};
use super::options::SocketOptions;
use crate::machine::BootMachine;
use labrpc::lock;
use sim_streams::{ByteStream, KeepAlive};
use std::fmt;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

/// Leaves the choice of an address and a port to the kernel.
pub(super) const ANY_ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::UNSPECIFIED, 0);

/// One end of a connection.
pub struct TcpStream {
    connection: Connection,
    /// Its own address, and that of the other end.
    addresses: [SocketAddrV4; 2],
    options: SocketOptions,
}

/// Connects, and waits for the outcome.
pub(super) async fn dial(
    machine: &Arc<BootMachine>,
    from: SocketAddrV4,
    to: SocketAddrV4,
) -> io::Result<ByteStream> {
    let dial = async {
        let bytes = streams(machine)?.connect_from(from, to).map_err(io_error)?;
        poll_fn(|context| bytes.poll_writable(context)).await.map_err(io_error)?;
        Ok(bytes)
    };
    machine.run(dial).await
}

impl TcpStream {
    pub(super) fn new(
        machine: &Arc<BootMachine>,
        bytes: ByteStream,
        options: SocketOptions,
    ) -> io::Result<TcpStream> {
        let addresses = bytes.addresses().map_err(io_error)?;
        if options.get().keepalive {
            bytes.set_keep_alive(|it| it.is_enabled = true);
        }
        bytes.set_reset_on_close(options.get().linger == Some(Duration::ZERO));
        Ok(TcpStream { connection: Connection::new(machine, bytes), addresses, options })
    }

    /// Connects to an [address](super::ToSocketAddrs) such as `s1:80`.
    ///
    /// # Errors
    /// If the address is invalid or outside the simulation, if the lookup of its name fails, if
    /// nothing listens at it, or if that machine does not answer for 127 seconds.
    pub async fn connect<K>(address: impl Address<K>) -> io::Result<TcpStream> {
        let machine = BootMachine::current();
        let texts = address.texts();
        let bytes = first_success(&machine, texts, |to| dial(&machine, ANY_ADDRESS, to)).await?;
        TcpStream::new(&machine, bytes, SocketOptions::default())
    }

    // tidy: allow(pure): only the type appears, in the signature of tokio.
    from_std!(std::net::TcpStream);

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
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
        self.connection.bytes.set_keep_alive(|it| *it = options);
        Ok(())
    }

    /// Makes a drop of the stream reset the connection. Never fails.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.set_linger(Some(Duration::ZERO))
    }

    /// Only a time of zero has an effect: see [`set_zero_linger`](Self::set_zero_linger).
    pub fn set_linger(&self, time: Option<Duration>) -> io::Result<()> {
        lock(&self.options.0).linger = time;
        self.connection.bytes.set_reset_on_close(time == Some(Duration::ZERO));
        Ok(())
    }

    /// The value of [`set_linger`](Self::set_linger).
    pub fn linger(&self) -> io::Result<Option<Duration>> {
        Ok(self.options.get().linger)
    }

    stored_options! {
        nodelay, set_nodelay: bool;
        quickack, set_quickack: bool;
        ttl, set_ttl: u32;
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

impl fmt::Debug for TcpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [own, peer] = &self.addresses;
        f.debug_struct("TcpStream").field("addr", own).field("peer", peer).finish()
    }
}

impl AsRef<TcpStream> for TcpStream {
    fn as_ref(&self) -> &TcpStream {
        self
    }
}

#[cfg(feature = "tonic")]
impl tonic::transport::server::Connected for TcpStream {
    type ConnectInfo = tonic::transport::server::TcpConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        Self::ConnectInfo { local_addr: self.local_addr().ok(), remote_addr: self.peer_addr().ok() }
    }
}
