//! Unix sockets, which connect the tasks of one node. Each has a file on the simulated disk.

use super::connection::Connection;
use super::errors::io_error;
use super::lookup::streams;
use super::tcp_stream::{ANY_ADDRESS, dial};
use super::unix::SocketAddr;
use crate::machine::{BootMachine, Waiters};
use crate::std_fs;
use sim_streams::{StreamError, StreamListener};
use std::fmt;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::os::unix::net;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};

/// An empty path gives the address of a socket without a name.
fn address(path: impl AsRef<Path>) -> io::Result<SocketAddr> {
    net::SocketAddr::from_pathname(path).map(Into::into)
}

/// The name by which the network knows the socket at this path.
fn name_of(path: &Path) -> String {
    String::from_iter(Path::new("/").join(path).components().map(|it| format!("{it:?}")))
}

/// A socket that accepts connections. Its file stays when it is dropped.
pub struct UnixListener {
    machine: Arc<BootMachine>,
    port: StreamListener,
    waiters: Waiters,
    address: SocketAddr,
}

impl UnixListener {
    /// Creates the file, and listens. Fails if the file exists, or if its directory does not.
    pub fn bind<P: AsRef<Path>>(path: P) -> io::Result<UnixListener> {
        let machine = BootMachine::current();
        let address = address(&path)?;
        std_fs::File::create_new(&path).map_err(|why| match why.kind() {
            ErrorKind::AlreadyExists => io_error(StreamError::AddressInUse),
            _ => why,
        })?;
        let streams = streams(&machine)?;
        let at = streams.bind_name(&name_of(path.as_ref()));
        let port = at.and_then(|at| streams.listen(at)).map_err(io_error)?;
        Ok(UnixListener { port, waiters: Waiters::new(&machine), machine, address })
    }

    from_std!(net::UnixListener);

    /// Waits for a connection. Never fails.
    pub async fn accept(&self) -> io::Result<(UnixStream, SocketAddr)> {
        poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls for [`accept`](Self::accept).
    pub fn poll_accept(
        &self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<(UnixStream, SocketAddr)>> {
        let wrap = |bytes| {
            let connection = Connection::new(&self.machine, bytes);
            let addresses = [self.address.clone(), address("")?];
            Ok((UnixStream { connection, addresses }, address("")?))
        };
        self.waiters.poll(context, |it| self.port.poll_accept(it).map(wrap))
    }

    /// The path of the socket. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address.clone())
    }
}

impl fmt::Debug for UnixListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UnixListener").field("local", &self.address).finish()
    }
}

/// One end of a connection.
pub struct UnixStream {
    connection: Connection,
    /// Its own address, and that of the other end.
    addresses: [SocketAddr; 2],
}

impl UnixStream {
    /// Connects to a socket. Fails if there is no such file, or if nothing listens at it.
    pub async fn connect<P: AsRef<Path>>(path: P) -> io::Result<UnixStream> {
        let machine = BootMachine::current();
        let path = path.as_ref().to_owned();
        let find = async {
            let found = streams(&machine)?.look_up_name(&name_of(&path)).map_err(io_error);
            // If the nodes share `localhost`, the file may be on the disk of another one.
            match found.is_ok() && streams(&machine)?.shares_localhost() {
                true => found,
                false => std_fs::metadata(&path).and(found),
            }
        };
        let bytes = dial(&machine, ANY_ADDRESS, machine.run(find).await?).await?;
        let addresses = [address("")?, address(path)?];
        Ok(UnixStream { connection: Connection::new(&machine, bytes), addresses })
    }

    from_std!(net::UnixStream);

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// The address of this end. Never fails.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addresses[0].clone())
    }

    /// The address of the other end. Never fails.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addresses[1].clone())
    }
}

impl fmt::Debug for UnixStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [own, peer] = &self.addresses;
        f.debug_struct("UnixStream").field("local", own).field("peer", peer).finish()
    }
}
