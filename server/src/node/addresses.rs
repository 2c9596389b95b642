//! Checks the addresses of a node against those of the others, and chooses where the node listens.
//! This module does not know which store the node belongs to.
//!
//! A mistake prevents the first start of a node. A node that has data only warns if it can run: the
//! operator may need it to move that data away.

use crate::hosts::{self, host_of};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

/// What a configuration says about the ports of one node.
pub(crate) struct NodeAddresses {
    pub name: String,
    /// Where the other nodes connect.
    pub address: String,
    /// Each key of the configuration with its `host:port`. The port for other nodes is the first.
    pub listeners: Vec<(&'static str, String)>,
}

/// One node among the others.
pub(crate) struct AddressPlan {
    pub own: NodeAddresses,
    pub others: Vec<NodeAddresses>,
    /// Whether the ports of a listed node may be free: this node replaces it, or each node has its
    /// own file, whose defaults do not apply to the others.
    pub may_share_ports: bool,
    /// How the operator chooses the address for other nodes, for messages.
    pub remedy: &'static str,
}

impl AddressPlan {
    /// Returns the mistake that prevents a start, and logs the others.
    pub fn check(&self, is_new: bool) -> Result<(), String> {
        let report = |problem: String, is_fatal: bool| {
            if is_fatal {
                return Err(problem);
            }
            tracing::warn!(target: "shardlab::node", "{problem}");
            Ok(())
        };
        let NodeAddresses { name, address, listeners } = &self.own;
        for (nth, (key, listen)) in listeners.iter().enumerate() {
            let collision = |other: &str, others: &[(&str, String)]| {
                let (other_key, at) = others.iter().find(|(_, at)| overlap(listen, at))?;
                Some(format!(
                    "`{key}` of {name} ({listen}) and `{other_key}` of {other} ({at}) use the same \
                     port of one machine: give each its own port in its `[[node]]`"
                ))
            };
            collision(name, &listeners[..nth]).map_or(Ok(()), Err)?;
            for other in &self.others {
                if let Some(problem) = collision(&other.name, &other.listeners)
                    && hosts::is_local(&other.address)
                {
                    report(
                        problem,
                        is_new && !self.may_share_ports || TcpListener::bind(listen).is_err(),
                    )?;
                }
            }
            if let Some(problem) = self.hidden_name(listen).filter(|_| nth > 0) {
                report(format!("{problem}: use 0.0.0.0 or an IP address in `{key}`"), false)?;
            }
        }
        let (key, listen) = &listeners[0];
        let remote = || self.others.iter().find(|other| !hosts::is_local(&other.address));
        let unreachable = |key: &str, value: &str, other: &NodeAddresses| {
            format!(
                "`{key}` of {name} is {value}, but {} at {} cannot reach a loopback address: use \
                 an address of this machine that the others can reach",
                other.name, other.address
            )
        };
        if hosts::is_loopback_everywhere(address) {
            remote().map_or(Ok(()), |other| report(unreachable("address", address, other), is_new))
        } else if hosts::is_loopback_everywhere(listen) && loopback_ip(listen).is_some() {
            // A proxy may forward `address` to this port.
            remote().map_or(Ok(()), |other| report(unreachable(key, listen, other), false))
        } else {
            Ok(())
        }
    }

    /// Debian and Ubuntu map the name of a machine to 127.0.1.1 on that machine. Then programs here
    /// connect to that address, and other machines to a real one. Returns the address that serves
    /// both, and the reason. `None` if the node can listen on `resolved`.
    pub fn widen(&self, resolved: SocketAddr) -> Option<(SocketAddr, String)> {
        let reason = self.hidden_name(&self.own.listeners[0].1)?;
        let needs_v6 = |other: &NodeAddresses| {
            let ips = hosts::ips_of(&other.address);
            !ips.is_empty() && ips.iter().all(IpAddr::is_ipv6)
        };
        let any: IpAddr = match resolved.is_ipv6() || self.others.iter().any(needs_v6) {
            true => Ipv6Addr::UNSPECIFIED.into(),
            false => Ipv4Addr::UNSPECIFIED.into(),
        };
        Some(((any, resolved.port()).into(), reason))
    }

    /// Describes a host name that is a loopback address only here, if other nodes have real ones.
    fn hidden_name(&self, listen: &str) -> Option<String> {
        let ip = loopback_ip(listen).filter(|_| !hosts::is_loopback_everywhere(listen))?;
        let is_public = |other: &NodeAddresses| {
            !hosts::is_loopback_here(&other.address) || loopback_ip(&other.listeners[0].1).is_none()
        };
        self.others.iter().any(is_public).then(|| {
            let host = host_of(listen);
            format!("`{host}` is the loopback address {ip} here, which other machines cannot reach")
        })
    }
}

fn loopback_ip(address: &str) -> Option<IpAddr> {
    hosts::ips_of(address).into_iter().find(IpAddr::is_loopback)
}

/// Whether one machine cannot listen on both addresses.
fn overlap(one: &str, other: &str) -> bool {
    let port = |it: &str| it.rsplit_once(':')?.1.parse::<u16>().ok().filter(|port| *port > 0);
    if port(one).is_none() || port(one) != port(other) {
        return false;
    }
    let covers = |a: IpAddr, b: IpAddr| a.is_unspecified() && (a.is_ipv6() || b.is_ipv4());
    let [one, other] = [one, other].map(|address| hosts::listen_ip(&hosts::ips_of(address)));
    one.zip(other).is_some_and(|(a, b)| a == b || covers(a, b) || covers(b, a))
}
