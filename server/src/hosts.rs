//! Which machine an address belongs to. Nodes and commands of both stores decide with this module
//! what may run here. It imports no other one, and its functions may wait for DNS.

use std::net::{IpAddr, Ipv6Addr, ToSocketAddrs, UdpSocket};

/// The host of nodes that only this machine uses.
pub const LOOPBACK: &str = "127.0.0.1";

/// The host in `host:port`.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Empty if the name is unknown.
pub(crate) fn ips_of(address: &str) -> Vec<IpAddr> {
    address.to_socket_addrs().into_iter().flatten().map(|address| address.ip()).collect()
}

/// With `ip_nonlocal_bind`, a socket binds to any address. So this also asks for a route from the
/// address to itself, which sends no packet.
fn is_local_ip(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    if stays_here(ip) {
        return UdpSocket::bind((ip, 0)).is_ok();
    }
    // Linux refuses a foreign IPv4 source, but never chooses a secondary address as the source.
    let source = if ip.is_ipv4() { ip } else { Ipv6Addr::UNSPECIFIED.into() };
    UdpSocket::bind((source, 0)).is_ok_and(|socket| {
        socket.connect((ip, 9)).is_ok() && socket.local_addr().is_ok_and(|it| it.ip() == ip)
    })
}

/// The address of a name on which a node listens: the first one that this machine has.
pub(crate) fn listen_ip(ips: &[IpAddr]) -> Option<IpAddr> {
    ips.iter().find(|ip| is_local_ip(**ip)).or(ips.first()).copied()
}

/// Whether this machine has the address.
pub fn is_local(address: &str) -> bool {
    ips_of(address).into_iter().any(is_local_ip)
}

/// A connection to the unspecified address stays on its machine, too.
fn stays_here(ip: IpAddr) -> bool {
    ip.to_canonical().is_loopback() || ip.is_unspecified()
}

/// Whether every machine takes the address for one of its own.
pub fn is_loopback_everywhere(address: &str) -> bool {
    let host = host_of(address).trim_matches(['[', ']', '.']).to_ascii_lowercase();
    let is_localhost = host.split('.').any(|it| it == "localhost" || it == "ip6-localhost");
    host.parse().map_or(is_localhost, stays_here)
}

/// Whether the address is a loopback address here. Other machines may resolve a name differently.
pub(crate) fn is_loopback_here(address: &str) -> bool {
    ips_of(address).into_iter().any(stays_here)
}

/// The host for a new node beside nodes with these addresses, so that their clients also
/// reach the new one. `None` unless they all have one host, which is this machine.
pub fn common_host<'a>(addresses: impl IntoIterator<Item = &'a String>) -> Option<&'a str> {
    let named = Vec::from_iter(addresses.into_iter().filter(|it| !is_loopback_everywhere(it)));
    match named.first() {
        Some(first) if named.iter().all(|address| host_of(address) == host_of(first)) => {
            is_local(first).then(|| host_of(first))
        }
        _ => named.iter().all(|address| is_loopback_here(address)).then_some(LOOPBACK),
    }
}
