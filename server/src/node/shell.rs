//! The life of a node: it locks its directory, listens, boots, serves and stops. The shell does not
//! know which store it hosts.

use super::addresses::AddressPlan;
use crate::client::ClientError;
use crate::files::{ConfigError, DISK, DataDirError};
use crate::gateway::Gateway;
use crate::hosts;
use crate::stop::StopSignal;
use futures::FutureExt;
use futures::future::{Either, select};
use labrpc::Env;
use labrpc::net::{Host, HostConfig, LocalPeer, StartError};
use shardlab::raft;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;

/// Why a node did not start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    #[error("cannot listen on `{address}`: {reason}; configure an address of this machine")]
    Listen { address: String, reason: String },
    /// The host could not start, for example because another process uses the port.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The data on the disk is damaged or incomplete.
    #[error(transparent)]
    Disk(#[from] raft::BootError),
    /// The client of the node's gateways could not start.
    #[error("cannot start the gateways: {0}")]
    Gateway(#[from] ClientError),
    /// The node could not continue, for example because its disk failed.
    #[error("the node has stopped: {0}")]
    Halted(String),
}

/// What the configuration of a store says about one node.
pub(crate) struct ShellConfig {
    /// The identity, the peers, the secret and the certificates.
    pub host: HostConfig,
    /// It names the planted bug, if there is one.
    pub tuning: labrpc::Tuning,
    pub addresses: AddressPlan,
    pub data_dir: PathBuf,
    /// The files with the secret, the token and the private key.
    pub credentials: Vec<PathBuf>,
    /// Where these settings are from, for errors.
    pub location: String,
    /// The settings that protect the address, for errors.
    pub protections: &'static str,
}

/// The part of a node that depends on its store. The shell calls the methods in this order.
pub(crate) trait NodeService {
    /// Holds the lock on the data directory.
    type Lock;
    type Prepared;
    type Server;

    /// Locks the data directory, if this node may use it.
    fn lock(&self, dir: &Path) -> Result<Self::Lock, DataDirError>;

    /// Binds the ports of the gateways, and does whatever else can fail before the host counts a
    /// start of the node.
    fn prepare(&self, host: &mut HostConfig) -> Result<Self::Prepared, NodeError>;

    /// Recovers from the disk. Starts the gateways as early as they can serve.
    async fn boot(
        &self,
        shell: &mut NodeShell,
        lock: &Self::Lock,
        prepared: Self::Prepared,
    ) -> Result<Self::Server, NodeError>;

    /// Runs beside the server. The node stops gracefully if this completes.
    async fn serve(&self, host: &Host);

    /// Hands over the duties of the node in a graceful stop, after the last request of a gateway.
    async fn leave(&self, _env: &Env, _server: &Self::Server) {}

    /// Runs after the host has stopped, if the server has booted.
    fn close(&self, _server: Self::Server) {}
}

/// The running parts of a node, which the shell stops at the end.
pub(crate) struct NodeShell {
    pub host: Arc<Host>,
    pub listen: SocketAddr,
    pub gateway: Option<Gateway>,
}

/// Runs a node until `stop` or the service ends it, or until it cannot continue.
pub(crate) async fn run(
    config: ShellConfig,
    service: impl NodeService,
    mut stop: StopSignal,
) -> Result<(), NodeError> {
    let listen = config.listen_address()?;
    let lock = service.lock(&config.data_dir)?;
    config.keep_others_out();
    let dir = Some(config.data_dir.join(DISK));
    let mut host = HostConfig { listen: Some(listen), dir, ..config.host };
    let prepared = service.prepare(&mut host)?;
    let host = Arc::new(Host::start_tuned(host, config.tuning)?);
    let (mut shell, mut booted) = (NodeShell { host: host.clone(), listen, gateway: None }, None);
    let life = async {
        let boot = service.boot(&mut shell, &lock, prepared);
        let server = match select(pin!(boot), &mut stop).await {
            Either::Left((server, _)) => booted.insert(server?),
            Either::Right(_) => return Ok(()),
        };
        select(stop, pin!(service.serve(&host))).await;
        // First, because requests in progress may need the server.
        if let Some(gateway) = shell.gateway.take() {
            gateway.stop().await;
        }
        service.leave(&host.env(), server).await;
        Ok(())
    };
    let outcome = match select(pin!(life), pin!(host.wait_until_halted())).await {
        // A stop must not hide a halt at the same moment.
        Either::Left((Ok(()), halted)) => {
            halted.now_or_never().map(NodeError::Halted).map_or(Ok(()), Err)
        }
        Either::Left((failed, _)) => failed,
        Either::Right((reason, _)) => Err(NodeError::Halted(reason)),
    };
    host.stop().await;
    if let Some(server) = booted {
        service.close(server);
    }
    outcome
}

impl ShellConfig {
    /// Withdraws the access that other users of the machine have to the node's files. Some file
    /// systems have no modes, and a mounted secret is read-only, so a failure does not stop the
    /// node.
    fn keep_others_out(&self) {
        let node = self.host.id;
        let report = |path: &Path, error| {
            let path = path.display();
            tracing::warn!(target: "shardlab::node", %node, "cannot make `{path}` private: {error}");
        };
        // `disk` may be a link to another file system.
        for dir in [self.data_dir.clone(), self.data_dir.join(DISK)].iter().filter(|it| it.exists())
        {
            userio::make_private(dir).unwrap_or_else(|error| report(dir, error));
        }
        for file in &self.credentials {
            match userio::hide_from_others(file) {
                Ok(false) => {}
                Ok(true) => {
                    let file = file.display();
                    tracing::warn!(target: "shardlab::node", %node, "every user could read `{file}`, which is now private");
                }
                Err(error) => report(file, error),
            }
        }
    }

    /// Fails if other machines could use the address without a secret or certificate, because every
    /// client can read all keys.
    fn listen_address(&self) -> Result<SocketAddr, NodeError> {
        let ShellConfig { host, addresses, location, protections, data_dir, .. } = self;
        let invalid = |problem| ConfigError { location: location.clone(), problem };
        let address = resolve(&addresses.own.listeners[0].1)?;
        let is_protected = host.secret.is_some() || host.tls.is_some();
        if !address.ip().is_loopback() && !is_protected {
            let problem = format!(
                "other machines could use {address} without a secret: set {protections}, or listen \
                 on 127.0.0.1"
            );
            return Err(invalid(problem).into());
        }
        if !is_protected && let Err(error) = LocalPeer::check_support() {
            let problem = format!(
                "this system does not tell which user has connected to {address} ({error}): set \
                 {protections}"
            );
            return Err(invalid(problem).into());
        }
        addresses.check(!data_dir.join(DISK).exists()).map_err(invalid)?;
        let Some((any, reason)) = addresses.widen(address) else { return Ok(address) };
        if !is_protected {
            let problem =
                format!("{reason}: set {protections}, so that the node may listen on {any}");
            return Err(invalid(problem).into());
        }
        let (name, remedy) = (&addresses.own.name, addresses.remedy);
        tracing::warn!(target: "shardlab::node", "{reason}, so {name} listens on {any}; {remedy}");
        Ok(any)
    }
}

pub(crate) fn resolve(address: &str) -> Result<SocketAddr, NodeError> {
    let failed = |reason: String| NodeError::Listen { address: address.into(), reason };
    let all = Vec::from_iter(address.to_socket_addrs().map_err(|error| failed(error.to_string()))?);
    let ip = hosts::listen_ip(&Vec::from_iter(all.iter().map(SocketAddr::ip)));
    let found = all.into_iter().find(|address| Some(address.ip()) == ip);
    found.ok_or_else(|| failed("the host name has no address".into()))
}
