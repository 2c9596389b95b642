//! The commands that change the members of a ring and their weights: their arguments, their output,
//! and the changes to the file of the ring.

use super::nodes::{DEFAULT_VIRTUAL_NODES, save};
use super::site::LocalSite;
use super::{LocalRing, node_id, virtual_nodes};
use crate::commands::local::LocalPorts;
use crate::commands::progress::note;
use crate::commands::{CliError, CliResult, print};
use clap::Args;
use labrpc::NodeId;
use rustix::fs::{FlockOperation, flock};
use server::hosts;
use server::ring::RingFile;
use server::ring::{RING_FILE, RingNodeEntry};
use shardlab::ring::RANGES;
use shardlab::ring::operations::{self as procedures, SpreadRequest};
use std::collections::BTreeSet;

#[derive(Args)]
pub struct JoinArgs {
    /// Add this node, which must already be in the ring's configuration file [default: a new node]
    #[arg(value_parser = node_id)]
    node: Option<NodeId>,
    /// Put the new node into this zone [default: the zone with the fewest nodes]
    #[arg(long, conflicts_with = "node")]
    zone: Option<u32>,
    /// Number of virtual nodes to assign, which determines the node's share of the keys.
    #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_VIRTUAL_NODES, value_parser = virtual_nodes())]
    virtual_nodes: u32,
    /// Join even if the node's disk seems too small for its keys.
    #[arg(long)]
    force: bool,
}

#[derive(Args)]
pub struct SpreadArgs {
    /// Key range whose load you want to spread [default: the busiest range]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..i64::from(RANGES)))]
    range: Option<u32>,
    /// Give the virtual nodes to this node [default: the one with the fewest requests]
    #[arg(long, value_name = "NODE", value_parser = node_id)]
    to: Option<NodeId>,
    /// Add this many virtual nodes.
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = virtual_nodes())]
    virtual_nodes: u32,
}

pub async fn join(ring: LocalRing, args: &JoinArgs) -> CliResult {
    let choose = |site: &mut LocalSite| Ok(choose_node(&mut site.ring, args)?);
    let id = procedures::join(&mut LocalSite::new(ring), (args.virtual_nodes, args.force), choose)
        .await?;
    print(format!("{id} has joined\n"))
}

fn choose_node(ring: &mut LocalRing, args: &JoinArgs) -> Result<NodeId, CliError> {
    let id = args.node.map_or_else(|| ring.edit(|it| add_node(it, args.zone)), Ok)?;
    let is_spread = ring.file.members().any(|node| !hosts::is_local(&node.address));
    if let Some(RingNodeEntry { address, .. }) = ring.file.find(id)
        && is_spread
        && hosts::is_loopback_everywhere(address)
    {
        return Err(CliError::failed(format!(
            "{id} has the loopback address {address}, but the ring spans several machines: use an \
             `address` that they can reach"
        )));
    }
    ring.require_member(id).map(|()| id)
}

fn add_node(file: &mut RingFile, zone: Option<u32>) -> Result<NodeId, CliError> {
    let host = hosts::common_host(file.members().map(|node| &node.address)).ok_or_else(|| {
        CliError::failed(format!(
            "the ring is not on this machine alone: list the new node in each copy of \
             `{RING_FILE}`, use `ring run NODE` on its machine, and then `ring join NODE`"
        ))
    })?;
    let addresses = file.nodes.iter().flat_map(|node| node.http.iter().chain([&node.address]));
    let mut ports = LocalPorts::besides(addresses);
    let zones = || file.members().map(|node| node.zone);
    let smallest = zones().min_by_key(|zone| zones().filter(|other| other == zone).count());
    let id = NodeId(file.nodes.iter().map(|node| node.id.0).max().unwrap_or(0) + 1);
    let has_http = file.nodes.iter().any(|node| node.http.is_some());
    let address = ports.any_on(host)?;
    file.nodes.push(RingNodeEntry {
        id,
        zone: zone.or(smallest).unwrap_or(1),
        address,
        http: has_http.then(|| ports.any()).transpose()?,
        initial_virtual_nodes: None,
        has_left: false,
    });
    file.sign_node(id).map_err(CliError::failed)?;
    Ok(id)
}

pub async fn leave(ring: LocalRing, id: NodeId, force: bool) -> CliResult {
    ring.require_member(id)?;
    let has_stopped = procedures::leave(&mut LocalSite::new(ring), id, force).await?;
    let advice = if has_stopped { "" } else { "it still runs, and is safe to switch off\n" };
    print(format!("{id} has left\n{advice}"))
}

pub async fn remove(ring: LocalRing, lost: &[NodeId], accept_loss: bool) -> CliResult {
    // An interrupted command may have changed the file already.
    let mut unknown = lost.iter().filter(|id| ring.file.find(**id).is_none());
    unknown.try_for_each(|id| ring.require_member(*id))?;
    let n = ring.file.n;
    if let Some(risk) = procedures::remove(&mut LocalSite::new(ring), lost, accept_loss).await? {
        note(&format!("{risk}: these are lost"));
    }
    let names = Vec::from_iter(BTreeSet::from_iter(lost).into_iter().map(NodeId::to_string));
    print(format!("removed {}: the keys have {n} copies again\n", names.join(", ")))
}

pub async fn spread(ring: LocalRing, args: &SpreadArgs) -> CliResult {
    let SpreadArgs { range, to, virtual_nodes } = *args;
    let request = SpreadRequest { range, to, virtual_nodes };
    let (id, range) = procedures::spread(&mut LocalSite::new(ring), request).await?;
    print(format!("{id} has {virtual_nodes} more virtual nodes in range {range}\n"))
}

pub async fn replace(ring: LocalRing, id: NodeId, accept_loss: bool) -> CliResult {
    ring.require_here(id, "ring replace")?;
    procedures::replace(&mut LocalSite::new(ring), id, accept_loss).await?;
    print(format!("{id} has its keys again\n"))
}

impl LocalRing {
    /// Changes the file. The lock keeps concurrent commands from undoing each other's changes.
    fn edit<T>(
        &mut self,
        change: impl FnOnce(&mut RingFile) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let lock = std::fs::File::open(&self.file.dir).map_err(CliError::failed)?;
        flock(&lock, FlockOperation::LockExclusive).map_err(CliError::failed)?;
        self.file = RingFile::load(&self.file.dir).map_err(CliError::usage)?;
        let result = change(&mut self.file)?;
        save(&self.file).map(|()| result)
    }

    pub(super) fn mark_as_left(&mut self, ids: &[NodeId]) -> CliResult {
        self.edit(|file| {
            file.nodes.iter_mut().for_each(|node| node.has_left |= ids.contains(&node.id));
            Ok(())
        })?;
        if self.file.members().any(|node| !hosts::is_local(&node.address)) {
            note(&format!("`{RING_FILE}` has changed: copy it to the other machines"));
        }
        Ok(())
    }
}
