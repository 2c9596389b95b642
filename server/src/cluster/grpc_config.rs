//! The part of the configuration file for gRPC. It stands beside [`ClusterConfig`], because
//! programs construct that type field by field.

use super::config::{ClusterConfig, NodeConfig, is_host_and_port};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Not;

/// How nodes serve gRPC. The token is that of [`crate::HttpConfig`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct GrpcConfig {
    /// Where nodes without their own address listen, as `host:port`.
    pub listen: Option<String>,
    /// Whether nodes use the certificates of the cluster. Clients then need a certificate, too.
    #[serde(skip_serializing_if = "Not::not")]
    pub tls: bool,
    /// The own addresses of nodes, by name. The file has each in its `[[node]]`.
    #[serde(skip)]
    pub nodes: BTreeMap<String, String>,
}

impl GrpcConfig {
    /// Returns where a node listens, as `host:port`; `None` if it does not.
    pub fn listen_of(&self, node: &NodeConfig) -> Option<&str> {
        self.nodes.get(&node.name).or(self.listen.as_ref()).map(String::as_str)
    }

    /// Returns where clients connect to a node.
    pub fn advertised(&self, node: &NodeConfig) -> Option<String> {
        node.advertised(self.listen_of(node)?)
    }

    pub(crate) fn check(&self, cluster: &ClusterConfig) -> Result<(), String> {
        let common = self.listen.iter().map(|address| ("`listen` of `[grpc]`".into(), address));
        let own = self.nodes.iter().map(|(name, it)| (format!("node `{name}`: `grpc`"), it));
        if let Some((key, address)) = own.chain(common).find(|(_, it)| !is_host_and_port(it)) {
            return Err(format!("{key} is `{address}`: use host:port, for example 127.0.0.1:7001"));
        }
        if self.tls && cluster.tls.is_none() {
            return Err("`tls` of `[grpc]` needs the certificates of `[tls]`: add them".into());
        }
        Ok(())
    }
}
