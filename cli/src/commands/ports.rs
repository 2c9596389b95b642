//! Chooses the ports of a cluster on this machine, and those for Redis and memcached in particular.

use super::target::{LocalCluster, variable};
use super::{CliError, CliResult};
use server::{ClusterConfig, NodeConfig, processes};
use std::collections::BTreeSet;
use std::net::TcpListener;
use std::ops::RangeInclusive;

/// The usual ports of Redis and memcached. Nodes use the ports after them, so that they can run
/// beside these programs.
const REDIS_PORT: u16 = 6_379;
const MEMCACHED_PORT: u16 = 11_211;
/// The distance from the memcached port of a node to its discovery port.
const DISCOVERY_OFFSET: u32 = 1_000;
/// The environment variable that limits the ports that a command chooses by itself.
const PORT_RANGE: &str = "SHARDLAB_PORT_RANGE";

#[derive(clap::Args)]
pub struct ProtocolArgs {
    /// Serve Redis clients on this machine: the first node on port PORT+1, the second on PORT+2,
    /// and so on. A new cluster without a secret or TLS does so by default, from port 6380. An
    /// existing cluster keeps its ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1)]
    redis: Option<Option<u16>>,
    /// Serve memcached clients in the same way, by default from port 11212. The discovery port of a
    /// node is 1000 higher.
    #[arg(long, value_name = "PORT", num_args = 0..=1)]
    memcached: Option<Option<u16>>,
    /// Answer Redis clients with MOVED for the keys of other groups, instead of forwarding their
    /// commands. The cluster keeps this setting.
    #[arg(long)]
    redis_redirects: bool,
    /// Use any free ports instead of the default ports for Redis and memcached.
    #[arg(long, env = "SHARDLAB_ANY_PORTS", hide_env_values = true)]
    any_ports: bool,
}

impl ProtocolArgs {
    /// Gives each node the ports that it lacks, and saves the configuration if it has changed.
    pub fn apply(&self, local: &mut LocalCluster, is_new: bool) -> CliResult {
        let before = local.config.clone();
        // These ports are open to all users of the machine, in contrast to such a cluster.
        let is_protected = before.secret_file.is_some() || before.tls.is_some();
        let default = (is_new && !is_protected).then_some(None);
        let (redis, memcached) = (self.redis.or(default), self.memcached.or(default));
        let mut ports = LocalPorts::of(&before);
        let mut choose = |given: Option<u16>, usual: u16, offset: u32| {
            let port = u16::try_from(u32::from(given.unwrap_or(usual)) + offset).map_err(|_| {
                CliError::usage("there are too few ports after PORT: use a lower number")
            })?;
            match given {
                Some(_) => ports.exactly(port),
                None if !self.any_ports && ports.is_free(port) => ports.exactly(port),
                None => ports.any(),
            }
        };
        for (node, nth) in local.config.nodes.values_mut().zip(1..) {
            let (listen, own) = (before.protocols_listen(node), &mut node.protocols);
            if let (Some(given), None) = (redis, listen.redis) {
                own.redis = Some(choose(given, REDIS_PORT, nth)?);
            }
            if let (Some(given), None) = (memcached, listen.memcached) {
                own.memcached = Some(choose(given, MEMCACHED_PORT, nth)?);
            }
            if let (Some(given), None) = (memcached, listen.discovery) {
                own.discovery = Some(choose(given, MEMCACHED_PORT, DISCOVERY_OFFSET + nth)?);
            }
        }
        local.config.redis.redirects |= self.redis_redirects;
        if local.config == before { Ok(()) } else { local.save() }
    }
}

/// Returns lines that tell the user how the clients of Redis and memcached connect.
pub fn connection_hints(config: &ClusterConfig) -> String {
    let Some(first) = config.nodes.values().next() else { return String::new() };
    let addresses = config.protocols_advertised(first);
    let mut hints = String::new();
    if let Some((host, port)) = addresses.redis.as_ref().and_then(|it| it.rsplit_once(':')) {
        let follow = if config.redis.redirects { " -c" } else { "" };
        hints += &format!("Redis clients: redis-cli{follow} -h {host} -p {port}\n");
    }
    if let Some(address) = addresses.memcached {
        let discovery = addresses.discovery.map(|address| format!(", discovery at {address}"));
        hints += &format!("memcached clients: {address}{}\n", discovery.unwrap_or_default());
    }
    hints
}

fn port_range() -> Result<RangeInclusive<u16>, CliError> {
    let Some(value) = variable(PORT_RANGE) else { return Ok(processes::PORTS) };
    let parse = |(first, last): (&str, &str)| Some(first.parse().ok()?..=last.parse().ok()?);
    let range = value.to_str().and_then(|text| text.split_once('-')).and_then(parse);
    range.filter(|range| !range.is_empty() && !range.contains(&0)).ok_or_else(|| {
        CliError::usage(format!("set {PORT_RANGE} to a range of ports, such as 20000-20099"))
    })
}

/// Hands out loopback addresses that no node of a cluster has, whether the node is running or not.
pub struct LocalPorts {
    taken: BTreeSet<u16>,
}

impl LocalPorts {
    pub fn of(config: &ClusterConfig) -> LocalPorts {
        let addresses = config.nodes.values().flat_map(|node| {
            let protocols = node.protocols.iter().map(|(_, address)| address);
            protocols.chain([&node.address]).chain(&node.listen).chain(&node.http)
        });
        LocalPorts::besides(addresses)
    }

    /// Hands out any addresses but these.
    pub fn besides<'a>(addresses: impl IntoIterator<Item = &'a String>) -> LocalPorts {
        let ports =
            addresses.into_iter().filter_map(|address| address.rsplit_once(':')?.1.parse().ok());
        LocalPorts { taken: ports.collect() }
    }

    fn is_free(&self, port: u16) -> bool {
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
        let range = port_range()?;
        let mut free = processes::free_ports_in(range.clone()).map_err(CliError::failed)?;
        let port = free.find(|port| !self.taken.contains(port)).ok_or_else(|| {
            let (first, last) = range.into_inner();
            CliError::failed(format!(
                "too few of the ports {first}-{last} are free: set {PORT_RANGE} to a larger range"
            ))
        })?;
        self.exactly(port)
    }

    /// Gives a new node a port for each protocol for which another node has its own port.
    pub fn serve_like_the_others(&mut self, config: &mut ClusterConfig, name: &str) -> CliResult {
        let fields: [fn(&mut NodeConfig) -> &mut Option<String>; 4] = [
            |node| &mut node.http,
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
