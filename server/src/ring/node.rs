//! Runs one node of a ring in this process. The node can be killed at any moment, so a graceful
//! stop only finishes the HTTP requests in progress.

use super::file::{RING_FILE, RingFile};
use crate::cluster_config::ConfigError;
use crate::cluster_file::write_atomically;
use crate::data_dir::{DISK, DataDirError, lock_pid};
use crate::format::{FORMAT, describe_newer, format_of};
use crate::gateway::Gateway;
use crate::gateway::http::{Access, ClientLimits, Listener, RingContext};
use crate::node::{NodeError, resolve};
use futures::future::{Either, select};
use labrpc::NodeId;
use labrpc::net::{Host, HostConfig, create_dir_durably};
use shardlab::ring::{RingConfig, RingEvent, RingServer};
use std::fs::{self, File};
use std::path::Path;
use std::pin::pin;
use std::time::{Duration, SystemTime};

/// The file with the format of a data directory. A directory without it has format 2.
const FORMAT_FILE: &str = "format";
/// How often a node reads the file again, for the addresses of nodes that join or move.
const RELOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Runs a node on the current tokio runtime until `stop` completes.
///
/// # Errors
/// [`NodeError`] if the node did not start or could not continue.
pub async fn run(
    file: &RingFile,
    id: NodeId,
    stop: impl Future<Output = ()>,
) -> Result<(), NodeError> {
    let location = file.dir.join(RING_FILE).display().to_string();
    let invalid = |problem| ConfigError { location: location.clone(), problem };
    let node = file.find(id).ok_or_else(|| invalid(format!("there is no node {id}")))?;
    let (config, listen, dir) = (file.host_config(id)?, resolve(&node.address)?, file.data_dir(id));
    if !listen.ip().is_loopback() && config.secret.is_none() {
        let advice = "set `secret_file`, or listen on 127.0.0.1";
        Err(invalid(format!("other machines could use {listen} without a secret: {advice}")))?;
    }
    let _lock = lock_dir(&dir)?;
    let http = node.http.as_deref().map(|address| bind_http(file, address)).transpose()?;
    let host =
        Host::start(HostConfig { listen: Some(listen), dir: Some(dir.join(DISK)), ..config })?;
    let serving = async {
        let server = boot(file, &host).await?;
        let gateway = http.map(|(listener, access)| {
            let (env, config) = (host.env(), file.ring_config(id).into());
            Gateway::start_for_ring(listener, RingContext { env, server, config, access })
        });
        tracing::info!(target: "shardlab::node", node = %id, "{id} is serving at {listen}");
        select(pin!(stop), pin!(follow_addresses(file.clone(), &host))).await;
        if let Some(gateway) = gateway {
            gateway.stop().await;
        }
        Ok(())
    };
    let outcome = match select(pin!(serving), pin!(host.wait_until_halted())).await {
        Either::Left((outcome, _)) => outcome,
        Either::Right((reason, _)) => Err(NodeError::Halted(reason)),
    };
    host.stop().await;
    outcome
}

/// Creates and locks the data directory of a node. Fails if a newer release has used it.
fn lock_dir(dir: &Path) -> Result<File, DataDirError> {
    let failed = |error| DataDirError::Io { path: dir.into(), error };
    create_dir_durably(dir).map_err(failed)?;
    let (lock, file) = (lock_pid(dir)?, dir.join(FORMAT_FILE));
    match fs::read_to_string(&file).ok().and_then(|text| format_of(&text)) {
        Some(found) if found > FORMAT => {
            let difference = describe_newer(found, FORMAT);
            return Err(DataDirError::WrongIdentity { path: dir.into(), difference });
        }
        Some(_) => {}
        None => write_atomically(&file, &format!("format = {FORMAT}\n")).map_err(failed)?,
    }
    Ok(lock)
}

fn bind_http(file: &RingFile, address: &str) -> Result<(Listener, Access), NodeError> {
    let token_file = file.token_file.as_ref().map(|token| file.dir.join(token));
    let address = resolve(address)?;
    let access = Access::for_ring(token_file.as_deref(), address)?;
    Ok((Listener::bind(address, None, ClientLimits::default())?, access))
}

async fn boot(file: &RingFile, host: &Host) -> Result<RingServer, NodeError> {
    let (env, id) = (host.env(), host.env().id());
    let wall_clock = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let clock_offset = wall_clock.saturating_sub(Duration::from_nanos(env.now().nanos()));
    let config = RingConfig { clock_offset, ..file.ring_config(id) };
    if let Some(bug) = config.bug.map(|bug| bug.name()) {
        tracing::warn!(target: "shardlab::node", node = %id, "this node runs with the planted bug {bug}");
    }
    let observer = Box::new(move |event| {
        if let RingEvent::Moved { virtual_nodes } = event {
            tracing::info!(target: "shardlab::node", node = %id, "has {virtual_nodes} virtual nodes");
        }
    });
    let started = RingServer::start(env, &format!("ring {}", file.ring), config, observer).await;
    started.map_err(|why| NodeError::Halted(format!("{why} (see `ring replace`)")))
}

/// Never completes. An invalid file changes nothing: an operator may be editing it.
async fn follow_addresses(mut known: RingFile, host: &Host) {
    loop {
        host.env().sleep(RELOAD_INTERVAL).await;
        let Ok(current) = RingFile::load(&known.dir) else { continue };
        for node in &current.nodes {
            if known.find(node.id).is_none_or(|old| old.address != node.address) {
                host.set_peer(node.id, &node.address);
            }
        }
        known = current;
    }
}
