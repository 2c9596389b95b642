//! The part of the cluster configuration for gRPC.

use super::config::{ClusterConfig, NodeConfig, is_host_and_port};
use serde::{Deserialize, Serialize};
use std::ops::Not;

/// How nodes serve gRPC. The token is that of [`crate::HttpConfig`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct GrpcConfig {
    /// Where nodes listen, as `host:port`. A node can have its own [`NodeConfig::grpc`].
    pub listen: Option<String>,
    /// Whether nodes use the certificates of the cluster. Clients then need a certificate, too.
    #[serde(skip_serializing_if = "Not::not")]
    pub tls: bool,
}

impl ClusterConfig {
    /// Returns where a node listens for gRPC, as `host:port`; `None` if it does not.
    pub fn grpc_listen<'a>(&'a self, node: &'a NodeConfig) -> Option<&'a str> {
        node.grpc.as_deref().or(self.grpc.listen.as_deref())
    }

    /// Returns where gRPC clients connect to a node.
    pub fn grpc_advertised(&self, node: &NodeConfig) -> Option<String> {
        node.advertised(self.grpc_listen(node)?)
    }

    pub(crate) fn check_grpc(&self) -> Result<(), String> {
        if let Some(address) = self.grpc.listen.as_ref().filter(|it| !is_host_and_port(it)) {
            return Err(format!(
                "`listen` of `[grpc]` is `{address}`: use host:port, for example 127.0.0.1:7001"
            ));
        }
        if self.grpc.tls && self.tls.is_none() {
            return Err("`tls` of `[grpc]` needs the certificates of `[tls]`: add them".into());
        }
        Ok(())
    }
}
