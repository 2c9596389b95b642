//! The part of the cluster configuration for the clients of Redis and memcached.

use super::config::{ClusterConfig, NodeConfig, is_host_and_port};
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// How nodes serve the Redis protocol. The password is the token of [`crate::HttpConfig`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RedisConfig {
    /// Where nodes without their own address listen, as `host:port`.
    pub listen: Option<String>,
    /// Whether nodes answer `MOVED` for the keys of other groups, instead of forwarding commands.
    #[serde(skip_serializing_if = "Not::not")]
    pub redirects: bool,
    /// Whether nodes use the certificates of the cluster. Clients then need a certificate, too.
    #[serde(skip_serializing_if = "Not::not")]
    pub tls: bool,
}

/// How nodes serve the protocol of memcached, and the discovery of nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MemcachedConfig {
    /// Where nodes without their own address listen, as `host:port`.
    pub listen: Option<String>,
    /// Likewise for the discovery port.
    pub discovery: Option<String>,
    /// The protocol has no passwords. This setting accepts that every client that can connect may
    /// read and write all keys.
    #[serde(skip_serializing_if = "Not::not")]
    pub unauthenticated: bool,
    /// Whether nodes use the certificates of the cluster. Clients then need a certificate, too.
    #[serde(skip_serializing_if = "Not::not")]
    pub tls: bool,
}

/// The addresses of one node for the clients of Redis and memcached, each as `host:port`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ProtocolAddresses {
    pub redis: Option<String>,
    pub memcached: Option<String>,
    /// Where memcached's clients ask for the live nodes.
    pub discovery: Option<String>,
}

impl ProtocolAddresses {
    /// The existing addresses, each with its key in the configuration file.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let ProtocolAddresses { redis, memcached, discovery } = self;
        let all = [("redis", redis), ("memcached", memcached), ("discovery", discovery)];
        all.into_iter().filter_map(|(key, address)| Some((key, address.as_ref()?)))
    }
}

impl ClusterConfig {
    /// Returns where a node listens for the clients of Redis and memcached.
    pub fn protocols_listen(&self, node: &NodeConfig) -> ProtocolAddresses {
        let ProtocolAddresses { redis, memcached, discovery } = node.protocols.clone();
        ProtocolAddresses {
            redis: redis.or_else(|| self.redis.listen.clone()),
            memcached: memcached.or_else(|| self.memcached.listen.clone()),
            discovery: discovery.or_else(|| self.memcached.discovery.clone()),
        }
    }

    /// Returns where the clients of Redis and memcached connect to a node.
    pub fn protocols_advertised(&self, node: &NodeConfig) -> ProtocolAddresses {
        let ProtocolAddresses { redis, memcached, discovery } = self.protocols_listen(node);
        let [redis, memcached, discovery] =
            [redis, memcached, discovery].map(|listen| node.advertised(&listen?));
        ProtocolAddresses { redis, memcached, discovery }
    }

    pub(crate) fn check_protocols(&self) -> Result<(), String> {
        let addresses = [
            ("`listen` of `[redis]`", &self.redis.listen),
            ("`listen` of `[memcached]`", &self.memcached.listen),
            ("`discovery` of `[memcached]`", &self.memcached.discovery),
        ];
        for (key, address) in addresses {
            if let Some(address) = address.as_ref().filter(|address| !is_host_and_port(address)) {
                return Err(format!(
                    "{key} is `{address}`: use host:port, for example 127.0.0.1:6380"
                ));
            }
        }
        for (table, tls) in [("redis", self.redis.tls), ("memcached", self.memcached.tls)] {
            if tls && self.tls.is_none() {
                return Err(format!(
                    "`tls` of `[{table}]` needs the certificates of `[tls]`: add them"
                ));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn parse(tables: &str, node: &str) -> Result<ClusterConfig, String> {
        let first = "[[node]]\nname = \"m1\"\naddress = \"10.0.0.1:7001\"";
        ClusterConfig::parse(&format!("cluster = 7\n{tables}\n{first}\n{node}"), Path::new(""))
    }

    #[test]
    fn a_node_advertises_its_own_address_or_the_common_one_with_its_public_host() {
        let tables = "[redis]\nlisten = \"0.0.0.0:1\"\n[memcached]\nlisten = \"0.0.0.0:2\"";
        let config = parse(tables, "memcached = \"127.0.0.1:3\"").unwrap();
        let expected = ProtocolAddresses {
            redis: Some("10.0.0.1:1".into()),
            memcached: Some("127.0.0.1:3".into()),
            discovery: None,
        };
        assert_eq!(config.protocols_advertised(config.find("m1").unwrap()), expected);
    }

    #[test]
    fn invalid_settings_are_refused_with_their_key() {
        for (tables, node, expected) in [
            ("[redis]\nlisten = \"6379\"", "", "`listen` of `[redis]` is `6379`"),
            ("[memcached]\ndiscovery = \"a:0\"", "", "`discovery` of `[memcached]` is `a:0`"),
            ("[memcached]\ntls = true", "", "`tls` of `[memcached]` needs"),
            ("[redis]\npassword = \"a\"", "", "unknown field `password`"),
            ("", "redis = \"a\"", "node `m1`: `redis` is `a`"),
        ] {
            let error = parse(tables, node).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
