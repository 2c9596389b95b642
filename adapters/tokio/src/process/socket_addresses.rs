//! The structures in which a process gives and gets the address of a socket. The network has only
//! IPv4, so an address of IPv6 must stand for one of those.

use super::errors::Answer;
use crate::os::Address;
use libc::{AF_INET, AF_INET6, AF_UNIX, c_int, sa_family_t, socklen_t};
use sim_streams::{Ipv4Addr, SocketAddrV4};

// tidy: allow(pure): an address is a plain value, which reaches no network.
type Ipv6Addr = std::net::Ipv6Addr;

pub(super) enum SocketName {
    Ip(SocketAddrV4),
    /// A path, an abstract name after a zero, or nothing.
    Unix(Vec<u8>),
}

pub(super) fn ip_address(at: Address, len: usize) -> Answer<SocketAddrV4> {
    match SocketName::read(at, len)? {
        SocketName::Ip(address) => Ok(address),
        SocketName::Unix(_) => Err(libc::EAFNOSUPPORT.into()),
    }
}

impl SocketName {
    pub(super) fn read(at: Address, len: usize) -> Answer<SocketName> {
        let ip = match at.read::<sa_family_t>()?.into() {
            AF_INET => Ipv4Addr::from_octets(at.plus(4).read()?),
            AF_INET6 => match Ipv6Addr::from_octets(at.plus(8).read()?) {
                Ipv6Addr::UNSPECIFIED => Ipv4Addr::UNSPECIFIED,
                Ipv6Addr::LOCALHOST => Ipv4Addr::LOCALHOST,
                other => other.to_ipv4_mapped().ok_or(libc::ENETUNREACH)?,
            },
            AF_UNIX => {
                let name = at.plus(2).bytes(len.saturating_sub(2))?;
                let end = name.iter().position(|it| *it == 0).filter(|it| *it > 0);
                return Ok(SocketName::Unix(name[..end.unwrap_or(name.len())].into()));
            }
            _ => return Err(libc::EAFNOSUPPORT.into()),
        };
        Ok(SocketName::Ip(SocketAddrV4::new(ip, u16::from_be(at.plus(2).read()?))))
    }

    /// Writes as much as fits, and the whole length. Does nothing if the address is null.
    pub(super) fn write(&self, domain: c_int, to: Address, len_at: Address) -> Answer<()> {
        if to.is_null() {
            return Ok(());
        }
        let mut bytes = Vec::from((domain as sa_family_t).to_ne_bytes());
        match self {
            SocketName::Ip(address) if domain == AF_INET6 => {
                let ip = match *address.ip() {
                    Ipv4Addr::UNSPECIFIED => Ipv6Addr::UNSPECIFIED,
                    Ipv4Addr::LOCALHOST => Ipv6Addr::LOCALHOST,
                    other => other.to_ipv6_mapped(),
                };
                bytes.extend(
                    [&address.port().to_be_bytes()[..], &[0; 4], &ip.octets(), &[0; 4]].concat(),
                );
            }
            SocketName::Ip(address) if domain == AF_INET => {
                bytes.extend(
                    [&address.port().to_be_bytes()[..], &address.ip().octets(), &[0; 8]].concat(),
                );
            }
            SocketName::Ip(_) => {}
            SocketName::Unix(name) => {
                bytes.extend(name);
                bytes.extend(name.first().filter(|it| **it != 0).map(|_| 0));
            }
        }
        write_sized(&bytes, to, len_at).and(Ok(len_at.write(bytes.len() as socklen_t)?))
    }
}

/// Writes as many bytes as the length at `len_at` allows, and stores their number there.
pub(super) fn write_sized(bytes: &[u8], to: Address, len_at: Address) -> Answer<()> {
    let len = bytes.len().min(len_at.read::<socklen_t>()? as usize);
    to.buffer(len)?.copy_from_slice(&bytes[..len]);
    Ok(len_at.write(len as socklen_t)?)
}
