//! Restarts a node with an empty disk.

use super::site::wait_until;
use super::{RingSite, RingStatuses, list, members_of, refuse};
use crate::bugs::bug;
use crate::procedure::ProcedureError;
use crate::ring::RingStatus;
use labrpc::NodeId;
use std::collections::BTreeSet;

/// Restarts a node with an empty disk, and waits until it has its keys again.
///
/// # Errors
/// [`ProcedureError`].
pub async fn replace(site: &mut impl RingSite, id: NodeId) -> Result<(), ProcedureError> {
    let ring = site.connect()?;
    let statuses = ring.statuses().await;
    let mut peers = peers_of(id, &statuses);
    let silent = peers.iter().copied().find(|peer| !statuses.contains_key(peer));
    if ring.config.n == 1 || !peers.iter().any(|peer| statuses.contains_key(peer)) {
        return refuse(format!("no running node has copies of the keys of {id}"));
    } else if let Some(peer) = silent.filter(|_| statuses.contains_key(&id)) {
        return refuse(format!(
            "{id} may have the only reachable copy of a key: first start or replace {peer}"
        ));
    } else if !site.stop(id).await? && statuses.contains_key(&id) {
        return refuse(format!("{id} runs on another machine: replace it there"));
    }
    site.set_files_aside(id).await?;
    site.start(id).await?;
    if let Some(peer) = silent {
        return Err(ProcedureError::Unfinished(format!(
            "{id} has started empty, and lacks the writes that only {peer} has: start {peer}, or \
             replace it too"
        )));
    }
    wait_until(site, &format!("{id} has its keys"), |statuses| {
        let (before, remaining) = (peers.len(), remaining_differences(statuses, id, &mut peers));
        Ok(remaining.filter(|_| {
            !(bug!(ring.env.tuning(), operations::REPLACE_ENDS_AT_FIRST_PEER)
                && peers.len() < before)
        }))
    })
    .await
}

/// The other members. The file can be outdated, for example if a node has left on another machine.
fn peers_of(id: NodeId, statuses: &RingStatuses) -> BTreeSet<NodeId> {
    let others = statuses.values().filter(|status| status.node != id);
    others.flat_map(members_of).filter(|peer| *peer != id).collect()
}

/// Drops the peers that equal the node now, and describes the others.
fn remaining_differences(
    statuses: &RingStatuses,
    id: NodeId,
    peers: &mut BTreeSet<NodeId>,
) -> Option<String> {
    let is_equal = |peer: &NodeId| {
        let (own, theirs) = (statuses.get(&id)?, statuses.get(peer)?);
        let root = |of: &RingStatus, with| of.members.get(with).map_or(0, |it| it.merkle_root);
        Some(own.table() == theirs.table() && root(own, peer) == root(theirs, &id))
    };
    peers.retain(|peer| is_equal(peer) != Some(true));
    (!peers.is_empty()).then(|| format!("{id} differs from {}", list(peers)))
}
