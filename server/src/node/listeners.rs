//! Binds the ports that a node's configuration asks for, and refuses those that are unsafe.

use super::addresses::{AddressPlan, NodeAddresses};
use super::exposure::{PortCredential, PortExposure};
use super::shell::{NodeError, resolve};
use crate::cluster::config::{ClusterConfig, NodeConfig};
use crate::files::ConfigError;
use crate::gateway::Listeners;
use crate::gateway::http::{Access, ClientLimits, ClientPort, Listener};
use crate::gateway::tcp::{Port, Ports};
use labrpc::net::Tls;
use std::net::SocketAddr;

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
    /// Who may use HTTP.
    access: Access,
    grpc: Option<(SocketAddr, Access)>,
    redis: Option<(SocketAddr, Access)>,
    memcached: Option<(SocketAddr, PortCredential)>,
    discovery: Option<(SocketAddr, PortCredential)>,
}

impl PortRules {
    /// Returns `None` if the node has no gateway. Fails if a port lacks the credentials it needs.
    fn of(cluster: &ClusterConfig, node: &NodeConfig) -> Result<Option<PortRules>, NodeError> {
        let listen = cluster.protocols_listen(node);
        let is_protected = cluster.is_protected();
        let port = |address: Option<&str>, protocol, has_tls, remedy| {
            let at = |address| ClientPort { protocol, address, has_tls, is_protected, remedy };
            address.map(|address| resolve(address).map(at)).transpose()
        };
        let with_token = |port: Option<ClientPort>| {
            let token_file = cluster.http.token_file.as_deref();
            port.map(|it| Access::new(it, token_file).map(|access| (it.address, access)))
                .transpose()
        };
        let memcached_port = |address: Option<&str>| {
            let remedy = "the protocol has no passwords, so set `tls` or `unauthenticated` in \
                          `[memcached]`, or remove the address";
            let port = port(address, "memcached", cluster.memcached.tls, remedy)?;
            Ok::<_, NodeError>(port.map(|it| without_password(cluster, it)).transpose()?)
        };
        let remedy = "set `token_file` or `tls` in `[http]`";
        let http = with_token(port(cluster.http_listen(node), "HTTP", cluster.http.tls, remedy)?)?;
        let remedy = "set `token_file` in `[http]` or `tls` in `[grpc]`";
        let grpc = with_token(port(cluster.grpc_listen(node), "gRPC", cluster.grpc.tls, remedy)?)?;
        let remedy = "set `token_file` in `[http]` or `tls` in `[redis]`";
        let redis = with_token(port(listen.redis.as_deref(), "Redis", cluster.redis.tls, remedy)?)?;
        let memcached = memcached_port(listen.memcached.as_deref())?;
        let discovery = memcached_port(listen.discovery.as_deref())?;
        if http.is_none() && grpc.is_none() && listen.iter().next().is_none() {
            return Ok(None);
        }
        let (http, access) = http.unzip();
        let access = access.unwrap_or_else(Access::for_owner);
        Ok(Some(PortRules { http, access, grpc, redis, memcached, discovery }))
    }
}

/// A protocol without passwords cannot demand the token, so it needs the operator's consent.
fn without_password(
    cluster: &ClusterConfig,
    port: ClientPort,
) -> Result<(SocketAddr, PortCredential), ConfigError> {
    match port.credential() {
        PortCredential::Certificate => Ok((port.address, PortCredential::Certificate)),
        _ if cluster.memcached.unauthenticated => Ok((port.address, PortCredential::Nothing)),
        PortCredential::Token => Err(port.lacks_credentials()),
        credential => Ok((port.address, credential)),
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
    let with_access = |(address, access): (SocketAddr, Access)| (address, access.credential());
    let clients = [
        ("HTTP", rules.http.map(|address| (address, rules.access.credential()))),
        ("gRPC", rules.grpc.map(with_access)),
        ("Redis", rules.redis.map(with_access)),
        ("memcached", rules.memcached),
        ("memcached discovery", rules.discovery),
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
    let bind_memcached = |port: Option<(SocketAddr, PortCredential)>| {
        let (address, demands) = port.unzip();
        bind(address, cluster.memcached.tls).map(|port| port.zip(demands))
    };
    let ports = Ports {
        redis: bind(redis, cluster.redis.tls)?.zip(redis_access),
        memcached: bind_memcached(rules.memcached)?,
        discovery: bind_memcached(rules.discovery)?,
        redirects: cluster.redis.redirects,
        shards: cluster.shards,
        limits,
    };
    let listeners = Listeners { http: http.transpose()?, grpc, tcp: has_ports.then_some(ports) };
    Ok(Some((listeners, rules.access, limits)))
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
        let secret = format!("secret_file = {file:?}");
        let cases: [(&[&str], &str); 11] = [
            (&[&secret, "http.listen = \"127.0.0.1:1\""], "HTTP on 127.0.0.1:1 would bypass"),
            (&[&secret, "grpc.listen = \"127.0.0.1:1\""], "gRPC on 127.0.0.1:1 would bypass"),
            (&[&secret, "redis.listen = \"127.0.0.1:1\""], "Redis on 127.0.0.1:1 would bypass"),
            (&[&redis], "other machines could use Redis on 192.0.2.1:1"),
            (&[&redis, &token], ACCEPTED),
            (&[&memcached], "other machines could use memcached"),
            (&[&discovery], "other machines could use memcached"),
            (&[&memcached, &token], "other machines could use memcached"),
            (&[&memcached, consent], ACCEPTED),
            (&[&secret, &redis, &token, local], "memcached on 127.0.0.1:1 would bypass"),
            (&[&secret, &redis, &token, local, consent], ACCEPTED),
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
    }
}
