//! Which user has the other end of a connection within this machine.
//!
//! Every user can connect to a loopback address. So a port without other credentials asks the
//! kernel who has done so, as PostgreSQL's peer authentication does.

use rustix::process::geteuid;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::net::TcpStream;

/// Root can read the files of every node, so refusing it would protect nothing.
const ROOT: u32 = 0;

/// The other end of a loopback connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LocalPeer {
    /// The user of this process, or root.
    Owner,
    /// Another user, with this id.
    Other(u32),
    /// The kernel does not say, usually because the peer has already closed its socket.
    Unknown,
}

impl LocalPeer {
    /// Asks the kernel. A peer that listens is known once it has accepted the connection.
    pub fn of(stream: &TcpStream) -> LocalPeer {
        let user = stream.peer_addr().and_then(|peer| user_of_socket(peer, stream.local_addr()?));
        match user {
            Ok(Some(user)) if user == ROOT || user == geteuid().as_raw() => LocalPeer::Owner,
            Ok(Some(user)) => LocalPeer::Other(user),
            Ok(None) | Err(_) => LocalPeer::Unknown,
        }
    }

    /// Checks that this system can tell the users of its connections.
    ///
    /// # Errors
    /// On other systems than Linux, and in a sandbox that forbids netlink sockets.
    pub fn check_support() -> io::Result<()> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let stream = std::net::TcpStream::connect(listener.local_addr()?)?;
        let user = user_of_socket(stream.local_addr()?, stream.peer_addr()?)?;
        user.map(drop).ok_or_else(|| io::ErrorKind::Unsupported.into())
    }
}

/// The owner of the TCP socket with these two addresses. See `sock_diag(7)` for the messages.
#[cfg(target_os = "linux")]
fn user_of_socket(own: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};
    use std::net::IpAddr;

    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const IPPROTO_TCP: u8 = 6;
    const REQUEST_BYTES: u32 = 72;
    const REPLY_BYTES: usize = 88;

    let encode = |address: SocketAddr| match address.ip().to_canonical() {
        IpAddr::V4(ip) => (AddressFamily::INET, (u128::from(ip.to_bits()) << 96).to_be_bytes()),
        IpAddr::V6(ip) => (AddressFamily::INET6, ip.octets()),
    };
    let (family, own_ip) = encode(own);
    let ports = [own.port().to_be_bytes(), remote.port().to_be_bytes()].concat();
    let request = [
        // `nlmsghdr`
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &[0; 8],
        // `inet_diag_req_v2`, for any state, interface and cookie
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &[0xff; 4],
        &ports,
        &own_ip,
        &encode(remote).1,
        &[0; 4],
        &[0xff; 8],
    ];
    let socket = rustix::net::socket_with(
        AddressFamily::NETLINK,
        SocketType::DGRAM,
        SocketFlags::CLOEXEC | SocketFlags::NONBLOCK,
        Some(netlink::SOCK_DIAG),
    )?;
    // The kernel queues its reply before `send` returns.
    rustix::net::send(&socket, &request.concat(), SendFlags::empty())?;
    let mut reply = [0; REPLY_BYTES];
    let (length, _) = rustix::net::recv(&socket, &mut reply, RecvFlags::empty())?;
    // Without such a connection, the kernel describes a listener on the port, or sends an error.
    let is_found = length == REPLY_BYTES
        && reply[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes()
        && reply[20..24] == ports[..];
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|nth| reply[at + nth]));
    let user = number(80);
    // A closed socket has no inode, and the kernel may then report root in place of its user.
    let is_open = number(84) != 0;
    Ok((is_found && (is_open || user != ROOT)).then_some(user))
}

#[cfg(not(target_os = "linux"))]
fn user_of_socket(_: SocketAddr, _: SocketAddr) -> io::Result<Option<u32>> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn only_an_existing_connection_has_a_user() {
        LocalPeer::check_support().unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let stream = TcpStream::connect(server).unwrap();
        let client = stream.local_addr().unwrap();
        assert_eq!(user_of_socket(client, server).unwrap(), Some(geteuid().as_raw()));
        let nobody = SocketAddr::new(client.ip(), 1);
        assert_eq!(user_of_socket(client, nobody).unwrap(), None);
        assert_eq!(user_of_socket(server, nobody).unwrap(), None, "a listener is no peer");
    }

    #[test]
    fn a_closed_socket_does_not_pass_for_one_of_root() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = listener.local_addr().unwrap();
        let client = TcpStream::connect(server).unwrap().local_addr().unwrap();
        assert_ne!(user_of_socket(client, server).unwrap(), Some(ROOT));
    }
}
