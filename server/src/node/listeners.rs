//! Binds the ports that a node's configuration asks for, and refuses those that are unsafe.

use super::addresses::{AddressPlan, NodeAddresses};
use super::exposure::{PortCredential, PortExposure};
use super::shell::{NodeError, resolve};
use crate::cluster::config::{ClusterConfig, NodeConfig};
use crate::files::ConfigError;
use crate::gateway::Listeners;
use crate::gateway::http::{Access, ClientLimits, Listener};
use crate::gateway::tcp::{Port, Ports};
use labrpc::net::Tls;
use std::net::{Ipv4Addr, SocketAddr};

pub(super) fn plan(cluster: &ClusterConfig, node: &NodeConfig) -> AddressPlan {
    let addresses = |node: &NodeConfig| {
        let listen = node.listen.clone().map(|listen| ("listen", listen));
        let mut listeners = vec![listen.unwrap_or(("address", node.address.clone()))];
        listeners.extend(cluster.http_listen(node).map(|listen| ("http", listen.into())));
        listeners.extend(cluster.grpc_listen(node).map(|listen| ("grpc", listen.into())));
        listeners.extend(cluster.protocols_listen(node).iter().map(|(key, it)| (key, it.clone())));
        NodeAddresses { name: node.name.clone(), address: node.address.clone(), listeners }
    };
    AddressPlan {
        own: addresses(node),
        others: cluster.nodes.values().filter(|it| it.id != node.id).map(addresses).collect(),
        may_share_ports: node.joins || cluster.this_node.is_some(),
        remedy: "set `listen` to choose the address",
    }
}

/// The client ports of a node, and who may use each.
struct PortRules {
    http: Option<SocketAddr>,
    /// The dashboard needs it even without HTTP.
    access: Access,
    grpc: Option<(SocketAddr, Access)>,
    redis: Option<(SocketAddr, Access)>,
    memcached: Option<SocketAddr>,
    discovery: Option<SocketAddr>,
}

impl PortRules {
    /// Returns `None` if the node has no gateway. Fails if other machines could use the node
    /// without a token or certificate.
    fn of(cluster: &ClusterConfig, node: &NodeConfig) -> Result<Option<PortRules>, NodeError> {
        let listen = cluster.protocols_listen(node);
        let resolved = |address: Option<&str>| address.map(resolve).transpose();
        let http = resolved(cluster.http_listen(node))?;
        let redis = resolved(listen.redis.as_deref())?;
        let memcached = resolved(listen.memcached.as_deref())?;
        let discovery = resolved(listen.discovery.as_deref())?;
        let grpc_address = resolved(cluster.grpc_listen(node))?;
        if [http, redis, memcached, discovery, grpc_address].iter().all(Option::is_none) {
            return Ok(None);
        }
        let access = Access::new(&cluster.http, http.unwrap_or((Ipv4Addr::LOCALHOST, 0).into()))?;
        let grpc_access =
            grpc_address.map(|address| check_grpc(cluster, address, &access)).transpose()?;
        let strictest = grpc_access.as_ref().filter(|it| it.demands_token()).unwrap_or(&access);
        let redis_access =
            redis.map(|address| Access::for_redis(cluster, address, strictest)).transpose()?;
        let demands_token = redis_access.iter().chain([strictest]).any(Access::demands_token);
        for address in memcached.into_iter().chain(discovery) {
            check_memcached(cluster, address, demands_token)?;
        }
        let (grpc, redis) = (grpc_address.zip(grpc_access), redis.zip(redis_access));
        Ok(Some(PortRules { http, access, grpc, redis, memcached, discovery }))
    }
}

/// How each port of a node of a cluster is protected.
///
/// # Errors
/// If the node would refuse to start with these ports.
pub fn cluster_exposure(
    cluster: &ClusterConfig,
    node: &NodeConfig,
) -> Result<Vec<PortExposure>, NodeError> {
    let own = resolve(node.listen.as_ref().unwrap_or(&node.address))?;
    let (has_tls, has_secret) = (cluster.tls.is_some(), cluster.secret_file.is_some());
    let mut ports = vec![PortExposure::of_node_port(own, has_tls, has_secret)];
    let Some(rules) = PortRules::of(cluster, node)? else { return Ok(ports) };
    let of_memcached =
        if cluster.memcached.tls { PortCredential::Certificate } else { PortCredential::Nothing };
    let with_access = |(address, access): (SocketAddr, Access)| (address, access.credential());
    let clients = [
        ("HTTP", rules.http.map(|address| (address, rules.access.credential()))),
        ("gRPC", rules.grpc.map(with_access)),
        ("Redis", rules.redis.map(with_access)),
        ("memcached", rules.memcached.map(|address| (address, of_memcached))),
        ("memcached discovery", rules.discovery.map(|address| (address, of_memcached))),
    ];
    for (protocol, port) in clients {
        ports.extend(port.map(|(address, demands)| PortExposure { protocol, address, demands }));
    }
    Ok(ports)
}

/// Also returns who may use HTTP, and the limits of clients. Returns `None` if the node has no
/// gateway.
pub(super) fn bind(
    cluster: &ClusterConfig,
    node: &NodeConfig,
    tls: Option<&Tls>,
) -> Result<Option<(Listeners, Access, ClientLimits)>, NodeError> {
    let Some(rules) = PortRules::of(cluster, node)? else { return Ok(None) };
    let has_ports = cluster.protocols_listen(node).iter().next().is_some();
    let kinds = [rules.http.is_some(), rules.grpc.is_some(), has_ports].map(u64::from).iter().sum();
    let limits = ClientLimits::for_cluster(cluster.nodes.len()).for_one_of(kinds);
    let of_http = limits.with_watchers(kinds);
    let tls_if = |is_wanted: bool| tls.filter(|_| is_wanted).cloned();
    let bind = |address: Option<SocketAddr>, has_tls| {
        address.map(|address| Port::bind(address, tls_if(has_tls))).transpose()
    };
    let http = rules.http.map(|address| Listener::bind(address, tls_if(cluster.http.tls), of_http));
    let grpc_tls = tls_if(cluster.grpc.tls).map(|tls| tls.with_application_protocol("h2"));
    let ((grpc, grpc_access), (redis, redis_access)) = (rules.grpc.unzip(), rules.redis.unzip());
    let grpc = grpc.map(|address| Listener::bind(address, grpc_tls, of_http));
    let grpc = grpc.transpose()?.zip(grpc_access);
    let ports = Ports {
        redis: bind(redis, cluster.redis.tls)?.zip(redis_access),
        memcached: bind(rules.memcached, cluster.memcached.tls)?,
        discovery: bind(rules.discovery, cluster.memcached.tls)?,
        redirects: cluster.redis.redirects,
        shards: cluster.shards,
        limits,
    };
    let listeners = Listeners { http: http.transpose()?, grpc, tcp: has_ports.then_some(ports) };
    Ok(Some((listeners, rules.access, limits)))
}

/// Returns who may use gRPC.
fn check_grpc(
    cluster: &ClusterConfig,
    address: SocketAddr,
    http: &Access,
) -> Result<Access, ConfigError> {
    let invalid = |problem| ConfigError { location: "the cluster configuration".into(), problem };
    cluster.check_grpc().map_err(invalid)?;
    Access::for_grpc(cluster, cluster.grpc.tls, address, http)
}

/// memcached has no passwords. So a port needs the operator's consent if other machines can reach
/// it, or if the node demands the token on another port, even from programs on this machine.
fn check_memcached(
    cluster: &ClusterConfig,
    address: SocketAddr,
    demands_token: bool,
) -> Result<(), ConfigError> {
    let is_local = address.ip().is_loopback();
    if cluster.memcached.tls || cluster.memcached.unauthenticated || (is_local && !demands_token) {
        return Ok(());
    }
    let who = if is_local { "programs on this machine" } else { "other machines" };
    Err(ConfigError {
        location: "the cluster configuration".into(),
        problem: format!(
            "{who} could use memcached on {address} without a token, because the protocol has no \
             passwords: set `tls` or `unauthenticated` in `[memcached]`, or remove the address"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;
    use tokio::runtime::Builder;

    /// An address for documentation, which no machine has. So a node that passes all checks fails
    /// to listen, and the test needs no port.
    const PUBLIC: &str = "\"192.0.2.1:1\"";
    const ACCEPTED: &str = "this machine does not have this address";

    #[test]
    fn a_port_that_would_bypass_the_token_or_lack_one_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        let file = temporary.path().join("ports");
        std::fs::write(&file, "0123456789abcdef").unwrap();
        let token = format!("http.token_file = {file:?}");
        let redis = format!("redis.listen = {PUBLIC}");
        let memcached = format!("memcached.listen = {PUBLIC}");
        let discovery = format!("memcached.discovery = {PUBLIC}");
        let (local, consent) =
            ("memcached.listen = \"127.0.0.1:1\"", "memcached.unauthenticated = true");
        let cases: [(&[&str], &str); 8] = [
            (&[&redis], "other machines could use Redis on 192.0.2.1:1"),
            (&[&redis, &token], ACCEPTED),
            (&[&memcached], "other machines could use memcached"),
            (&[&discovery], "other machines could use memcached"),
            (&[&memcached, &token], "other machines could use memcached"),
            (&[&memcached, consent], ACCEPTED),
            (&[&redis, &token, local], "programs on this machine could use memcached"),
            (&[&redis, &token, local, consent], ACCEPTED),
        ];
        let runtime = Builder::new_current_thread().enable_all().build().unwrap();
        let _entered = runtime.enter();
        for (lines, expected) in cases {
            let node = "[[node]]\nname = \"m1\"\naddress = \"127.0.0.1:1\"";
            let text = format!("cluster = 7\n{}\n{node}", lines.join("\n"));
            let config = ClusterConfig::parse(&text, Path::new("")).unwrap();
            let bound = bind(&config, config.find("m1").unwrap(), None);
            let error = bound.err().expect("the node must not listen").to_string();
            assert!(error.contains(expected), "{lines:?}: {error}");
        }
        let text = format!("cluster = 7\n{token}\n[[node]]\nname = \"m1\"\naddress = \"[::1]:1\"");
        let config = ClusterConfig::parse(&text, Path::new("")).unwrap();
        for (http, is_open) in [("127.0.0.1:1", true), ("192.0.2.1:1", false)] {
            let http = Access::new(&config.http, http.parse().unwrap()).unwrap();
            let redis = Access::for_redis(&config, (Ipv4Addr::LOCALHOST, 1).into(), &http).unwrap();
            assert_eq!(redis.admits(None), is_open);
        }
    }
}
