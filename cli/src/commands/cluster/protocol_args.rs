//! The options of `cluster up` for gRPC, Redis and memcached.

use crate::commands::local::LocalPorts;
use crate::commands::{CliError, CliResult};
use server::ClusterConfig;

/// The usual ports of Redis and memcached. Nodes use the ports after them, so that they can run
/// beside these programs.
const REDIS_PORT: u16 = 6_379;
const MEMCACHED_PORT: u16 = 11_211;
/// The first node serves gRPC on the port after this one.
const GRPC_PORT: u16 = 7_000;
/// The distance from the memcached port of a node to its discovery port.
const DISCOVERY_OFFSET: u32 = 1_000;

#[derive(clap::Args)]
pub struct ProtocolArgs {
    /// Serve gRPC to local clients. The first node listens on PORT+1, the second on PORT+2, and so
    /// on, starting at 7001 if you omit PORT. An existing cluster keeps its ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1)]
    grpc: Option<Option<u16>>,
    /// Serve local Redis clients. The first node listens on PORT+1, the second on PORT+2, and so
    /// on. This is on by default, starting at port 6380, for a new cluster that uses neither a
    /// secret nor TLS. An existing cluster keeps its ports.
    #[arg(long, value_name = "PORT", num_args = 0..=1)]
    redis: Option<Option<u16>>,
    /// Like --redis, but for memcached clients, with default ports starting at 11212. For clients
    /// that discover nodes automatically, each node also listens on its memcached port plus 1000.
    #[arg(long, value_name = "PORT", num_args = 0..=1)]
    memcached: Option<Option<u16>>,
    /// Redirect Redis clients with MOVED when a key belongs to another group, instead of forwarding
    /// the command. This setting is saved with the cluster.
    #[arg(long)]
    redis_redirects: bool,
    /// Use any free ports instead of the default ports for gRPC, Redis and memcached.
    #[arg(long, env = "SHARDLAB_ANY_PORTS", hide_env_values = true)]
    any_ports: bool,
}

impl ProtocolArgs {
    pub fn is_given(&self) -> bool {
        self.grpc.or(self.redis).or(self.memcached).is_some() || self.redis_redirects
    }

    /// Refuses a port that would bypass the secret or the certificates of the cluster.
    pub fn check_memcached(&self, is_protected: bool, is_allowed: bool) -> CliResult {
        if self.memcached.is_some() && is_protected && !is_allowed {
            return Err(CliError::usage(
                "memcached has no passwords, so a cluster with a secret or TLS needs --tls-all to \
                 serve it",
            ));
        }
        Ok(())
    }

    /// Gives each node the ports that it lacks.
    pub fn apply(&self, config: &mut ClusterConfig, is_new: bool) -> CliResult {
        let before = &config.clone();
        let is_protected = before.is_protected();
        self.check_memcached(
            is_protected,
            before.memcached.tls || before.memcached.unauthenticated,
        )?;
        let default = (is_new && !is_protected).then_some(None);
        let redis = self.redis.or(default);
        let memcached = self.memcached.or(default);
        let mut ports = LocalPorts::of(before);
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
        for (node, nth) in config.nodes.values_mut().zip(1..) {
            if let (Some(given), None) = (self.grpc, before.grpc_listen(node)) {
                node.grpc = Some(choose(given, GRPC_PORT, nth)?);
            }
            let listen = before.protocols_listen(node);
            let own = &mut node.protocols;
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
        config.redis.redirects |= self.redis_redirects;
        Ok(())
    }
}

/// Returns lines that tell the user how the clients of gRPC, Redis and memcached connect.
pub fn connection_hints(config: &ClusterConfig) -> String {
    let Some(first) = config.nodes.values().next() else { return String::new() };
    let addresses = config.protocols_advertised(first);
    let mut hints = String::new();
    let endpoints =
        Vec::from_iter(config.nodes.values().filter_map(|node| config.grpc_advertised(node)));
    if !endpoints.is_empty() {
        hints += &format!("gRPC clients: {}\n", endpoints.join(","));
    }
    if let Some((host, port)) = addresses.redis.as_ref().and_then(|it| it.rsplit_once(':')) {
        let follow = if config.redis.redirects { " -c" } else { "" };
        let tls = config.client_tls_files().filter(|_| config.redis.tls).map(|files| {
            let [ca, cert, key] = [files.ca, files.cert, files.key].map(userio::path::quoted);
            format!(" --tls --cacert {ca} --cert {cert} --key {key}")
        });
        let tls = tls.unwrap_or_default();
        let password =
            config.http.token_file.as_ref().filter(|_| tls.is_empty() && config.is_protected());
        let password = password.map_or(String::new(), |file| {
            format!("REDISCLI_AUTH=$(cat {}) ", userio::path::quoted(file))
        });
        hints += &format!("Redis clients: {password}redis-cli{follow} -h {host} -p {port}{tls}\n");
    }
    if let Some(address) = addresses.memcached {
        let discovery = addresses.discovery.map(|address| format!(", discovery at {address}"));
        hints += &format!("memcached clients: {address}{}\n", discovery.unwrap_or_default());
    }
    hints
}
