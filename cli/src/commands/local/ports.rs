//! Chooses the ports of nodes on this machine.

use super::variable;
use crate::commands::{CliError, CliResult};
use server::{ClusterConfig, NodeConfig, hosts, processes};
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::ops::RangeInclusive;

/// The environment variable that limits the ports that a command chooses by itself.
const PORT_RANGE: &str = "SHARDLAB_PORT_RANGE";

fn port_range() -> Result<RangeInclusive<u16>, CliError> {
    let Some(value) = variable(PORT_RANGE) else { return Ok(processes::PORTS) };
    let parse = |(first, last): (&str, &str)| Some(first.parse().ok()?..=last.parse().ok()?);
    let range = value.to_str().and_then(|text| text.split_once('-')).and_then(parse);
    range.filter(|range| !range.is_empty() && !range.contains(&0)).ok_or_else(|| {
        CliError::usage(format!("set {PORT_RANGE} to a range of ports, such as 20000-20099"))
    })
}

/// Hands out addresses that no node of a cluster has, whether the node is running or not.
pub struct LocalPorts {
    taken: BTreeSet<u16>,
}

impl LocalPorts {
    pub fn of(config: &ClusterConfig) -> LocalPorts {
        let addresses = config.nodes.values().flat_map(|node| {
            let protocols = node.protocols.iter().map(|(_, address)| address);
            protocols.chain([&node.address]).chain(&node.listen).chain(&node.http).chain(&node.grpc)
        });
        let (redis, memcached) = (&config.redis, &config.memcached);
        let common = [&config.http.listen, &redis.listen, &memcached.listen, &memcached.discovery];
        let addresses = addresses.chain(&config.grpc.listen);
        LocalPorts::besides(addresses.chain(common.into_iter().flatten()))
    }

    /// Hands out any addresses but these.
    pub fn besides<'a>(addresses: impl IntoIterator<Item = &'a String>) -> LocalPorts {
        let ports =
            addresses.into_iter().filter_map(|address| address.rsplit_once(':')?.1.parse().ok());
        LocalPorts { taken: ports.collect() }
    }

    pub fn is_free(&self, port: u16) -> bool {
        !self.taken.contains(&port) && TcpListener::bind(("127.0.0.1", port)).is_ok()
    }

    pub fn exactly(&mut self, port: u16) -> Result<String, CliError> {
        match self.taken.insert(port) {
            true => Ok(format!("127.0.0.1:{port}")),
            false => Err(CliError::usage(format!(
                "the cluster would use port {port} twice: choose another PORT"
            ))),
        }
    }

    pub fn any(&mut self) -> Result<String, CliError> {
        self.any_on(hosts::LOOPBACK)
    }

    /// A free port with this host, which is one of this machine.
    pub fn any_on(&mut self, host: &str) -> Result<String, CliError> {
        let is_free = |port: &u16| {
            host == hosts::LOOPBACK || TcpListener::bind(format!("{host}:{port}")).is_ok()
        };
        let range = port_range()?;
        let mut free = processes::free_ports_in(range.clone()).map_err(CliError::failed)?;
        let port = free.find(|port| !self.taken.contains(port) && is_free(port)).ok_or_else(|| {
            let (first, last) = range.into_inner();
            CliError::failed(format!(
                "too few of the ports {first}-{last} are free: set {PORT_RANGE} to a larger range"
            ))
        })?;
        self.taken.insert(port);
        Ok(format!("{host}:{port}"))
    }

    /// Gives a new node a port for each protocol for which another node has its own port.
    pub fn serve_like_the_others(&mut self, config: &mut ClusterConfig, name: &str) -> CliResult {
        let fields: [fn(&mut NodeConfig) -> &mut Option<String>; 5] = [
            |node| &mut node.http,
            |node| &mut node.grpc,
            |node| &mut node.protocols.redis,
            |node| &mut node.protocols.memcached,
            |node| &mut node.protocols.discovery,
        ];
        for field in fields {
            if config.nodes.values_mut().any(|node| field(node).is_some())
                && let Some(new) = config.nodes.values_mut().find(|node| node.name == name)
            {
                *field(new) = Some(self.any()?);
            }
        }
        Ok(())
    }
}
