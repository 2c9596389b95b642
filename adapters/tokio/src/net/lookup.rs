//! Turns `HOST:PORT` into an address.

use super::address::{Address, IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4};
use super::errors::{EAFNOSUPPORT, lookup_error, numbered};
use crate::machine::{BootMachine, ServiceHost};
use labrpc::{NodeId, lock};
use sim_streams::{StreamHost, host_name};
use std::io::{self, ErrorKind};

/// Resolves an address such as `s1:80`. A server may have another address after it restarts.
///
/// # Errors
/// If the address is invalid, if no server has the name, or if a fault makes the lookup fail.
pub async fn lookup_host<K>(host: impl Address<K>) -> io::Result<impl Iterator<Item = SocketAddr>> {
    let mut found = Vec::new();
    for text in host.texts() {
        if let Ok(address) = text.parse::<SocketAddr>() {
            found.push(address);
            continue;
        }
        let machine = BootMachine::current();
        // tokio resolves a name on another thread, so other tasks run meanwhile.
        tokio::task::yield_now().await;
        found.push(resolve(&machine, &text).await?.into());
    }
    Ok(found.into_iter())
}

fn service(machine: &BootMachine) -> io::Result<&ServiceHost> {
    let why = "only the nodes of a `TokioService` have sockets";
    machine.service.as_ref().ok_or_else(|| io::Error::other(why))
}

pub(super) fn streams(machine: &BootMachine) -> io::Result<&StreamHost> {
    Ok(&service(machine)?.streams)
}

/// Tries each candidate until one succeeds, as tokio does.
pub(super) async fn first_success<T, F: Future<Output = io::Result<T>>>(
    machine: &BootMachine,
    texts: Vec<String>,
    attempt: impl Fn(SocketAddrV4) -> F,
) -> io::Result<T> {
    let mut error = io::Error::new(ErrorKind::InvalidInput, "could not resolve to any address");
    for text in texts {
        error = match resolve(machine, &text).await {
            Ok(address) => match attempt(address).await {
                Ok(result) => return Ok(result),
                Err(why) => why,
            },
            Err(why) => why,
        };
    }
    Err(error)
}

async fn resolve(machine: &BootMachine, text: &str) -> io::Result<SocketAddrV4> {
    let found = look_up(service(machine)?, text);
    if found.is_err() {
        // Otherwise a caller that retries at once would keep time from passing.
        tokio::task::yield_now().await;
    }
    found
}

/// The IPv4 address that takes the place of this one.
pub(super) fn in_simulation(address: SocketAddr) -> io::Result<SocketAddrV4> {
    let ip = match address.ip().to_canonical() {
        IpAddr::V4(ip) => ip,
        ip if ip.is_unspecified() => Ipv4Addr::UNSPECIFIED,
        ip if ip.is_loopback() => Ipv4Addr::LOCALHOST,
        _ => return Err(numbered(EAFNOSUPPORT, ErrorKind::Unsupported)),
    };
    Ok(SocketAddrV4::new(ip, address.port()))
}

fn look_up(service: &ServiceHost, text: &str) -> io::Result<SocketAddrV4> {
    if let Ok(address) = text.parse() {
        return in_simulation(address);
    }
    let invalid = |why: &str| io::Error::new(ErrorKind::InvalidInput, why);
    let (host, port) = text.rsplit_once(':').ok_or_else(|| invalid("invalid socket address"))?;
    let port = port.parse::<u16>().map_err(|_| invalid("invalid port value"))?;
    let ip = address_of_host(service, host).map_err(|failure| match failure {
        LookupFailure::Temporary => lookup_error("Temporary failure in name resolution"),
        LookupFailure::Unknown => lookup_error("Name or service not known"),
    })?;
    Ok(SocketAddrV4::new(ip, port))
}

pub(crate) enum LookupFailure {
    Temporary,
    Unknown,
}

pub(crate) fn address_of_host(
    service: &ServiceHost,
    host: &str,
) -> Result<Ipv4Addr, LookupFailure> {
    match (1..=service.servers).map(NodeId).find(|it| host_name(*it) == host) {
        Some(server) => service.streams.look_up(server).ok_or_else(|| {
            lock(&service.counts).add_fault("failed lookup");
            LookupFailure::Temporary
        }),
        None if host == "localhost" => Ok(Ipv4Addr::LOCALHOST),
        None => host.parse().or(Err(LookupFailure::Unknown)),
    }
}
