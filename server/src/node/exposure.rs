//! Tells the operator whether a port is encrypted, and who may use it.

use labrpc::NodeId;
use std::fmt;
use std::net::SocketAddr;

/// What a port demands of a client.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PortCredential {
    Nothing,
    /// The client runs on this machine, as the user of the node or as root.
    Owner,
    Token,
    Secret,
    /// Only a port with TLS demands a certificate, and each such port does.
    Certificate,
    CertificateAndSecret,
}

/// How one port of a node is protected.
#[derive(Clone, Copy, Debug)]
pub struct PortExposure {
    pub(crate) protocol: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) demands: PortCredential,
}

impl PortExposure {
    pub(crate) fn of_node_port(
        address: SocketAddr,
        has_tls: bool,
        has_secret: bool,
    ) -> PortExposure {
        let demands = match (has_tls, has_secret) {
            (true, true) => PortCredential::CertificateAndSecret,
            (true, false) => PortCredential::Certificate,
            (false, true) => PortCredential::Secret,
            (false, false) => PortCredential::Owner,
        };
        PortExposure { protocol: "node port", address, demands }
    }

    fn protection(&self) -> &'static str {
        match self.demands {
            PortCredential::Nothing if self.address.ip().is_loopback() => {
                "no TLS, open to every user of this machine"
            }
            PortCredential::Nothing => "no TLS, open to everyone who can reach it",
            PortCredential::Owner => "no TLS, only for this user of this machine",
            PortCredential::Token => "no TLS, needs the token",
            PortCredential::Secret => "no TLS, needs the shared secret",
            PortCredential::Certificate => "TLS, needs a certificate",
            PortCredential::CertificateAndSecret => {
                "TLS, needs a certificate and the shared secret"
            }
        }
    }

    pub(crate) fn log(&self, node: NodeId) {
        tracing::info!(target: "shardlab::node", node = %node, "{self}");
    }

    /// One line for all ports that have the same protocol and protection.
    pub fn summarize(ports: impl IntoIterator<Item = PortExposure>) -> String {
        let mut kinds: Vec<(PortExposure, usize)> = Vec::new();
        for port in ports {
            let kind = |it: &PortExposure| (it.protocol, it.protection());
            match kinds.iter_mut().find(|(first, _)| kind(first) == kind(&port)) {
                Some((_, more)) => *more += 1,
                None => kinds.push((port, 0)),
            }
        }
        let line = |(first, more): &(PortExposure, usize)| match more {
            0 => format!("{first}\n"),
            _ => {
                let PortExposure { protocol, address, .. } = first;
                format!("{protocol} at {address} and {more} more: {}\n", first.protection())
            }
        };
        kinds.iter().map(line).collect()
    }
}

impl fmt::Display for PortExposure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}: {}", self.protocol, self.address, self.protection())
    }
}
