//! Turns `HOST:PORT` into an address.

use super::errors::{EAFNOSUPPORT, follows_linux, lookup_error, numbered};
use crate::machine::BootMachine;
use labrpc::NodeId;
use sim_streams::internal::{Ipv4Addr, SocketAddrV4, StreamHost, host_name};
use std::io::{self, ErrorKind};
// tidy: allow(pure): addresses are plain values, which reach no network.
use std::net::SocketAddr;

/// Resolves an address such as `s1:80`. A server may have another address after it restarts.
///
/// # Errors
/// If the address is invalid, if no server has the name, or if a fault makes the lookup fail.
pub async fn lookup_host(host: impl ToString) -> io::Result<impl Iterator<Item = SocketAddr>> {
    let text = host.to_string();
    if let Ok(address) = text.parse::<SocketAddr>() {
        return Ok(std::iter::once(address));
    }
    let machine = BootMachine::current();
    // tokio resolves a name on another thread, so other tasks run meanwhile.
    tokio::task::yield_now().await;
    let (_, address) = resolve(&machine, text).await?;
    Ok(std::iter::once(address.into()))
}

pub(super) async fn resolve(
    machine: &BootMachine,
    text: String,
) -> io::Result<(&StreamHost, SocketAddrV4)> {
    let Some((streams, servers)) = &machine.network else {
        return Err(io::Error::other("only the nodes of a `TokioService` have sockets"));
    };
    match look_up(streams, *servers, &text) {
        Ok(address) => Ok((streams, address)),
        Err(why) if follows_linux() => {
            // Otherwise a caller that retries at once would keep time from passing.
            tokio::task::yield_now().await;
            Err(why)
        }
        Err(_) => {
            let why = format!("cannot resolve `{text}`; use s1 to s{servers} or IPv4, with a port");
            Err(io::Error::new(ErrorKind::InvalidInput, why))
        }
    }
}

fn look_up(streams: &StreamHost, servers: u32, text: &str) -> io::Result<SocketAddrV4> {
    if text.parse::<SocketAddr>().is_ok_and(|it| it.is_ipv6()) {
        return Err(numbered(EAFNOSUPPORT, ErrorKind::Unsupported));
    }
    let invalid = |why: &str| io::Error::new(ErrorKind::InvalidInput, why);
    let (host, port) = text.rsplit_once(':').ok_or_else(|| invalid("invalid socket address"))?;
    let port = port.parse::<u16>().map_err(|_| invalid("invalid port value"))?;
    let ip = match (1..=servers).map(NodeId).find(|it| host_name(*it) == host) {
        Some(server) => streams.look_up(server).ok_or("Temporary failure in name resolution"),
        None if host == "localhost" => Ok(Ipv4Addr::LOCALHOST),
        None => host.parse::<Ipv4Addr>().or(Err("Name or service not known")),
    };
    Ok(SocketAddrV4::new(ip.map_err(lookup_error)?, port))
}
