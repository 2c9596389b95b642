//! Restarts a node with an empty disk, without giving up the last copy of a write.
//!
//! No lock spans the machines of two operators. Instead, each stops its node first, and then
//! confirms that no peer has stopped since its checks. So at least one of them sees the other.

use super::last_copies::RingSurvey;
use super::site::{full_nodes, wait_until};
use super::{RingAccess, RingSite, RingStatuses, list, members_of, refuse, unfinished};
use crate::bugs::bug;
use crate::procedure::ProcedureError;
use crate::ring::RingStatus;
use labrpc::NodeId;
use std::collections::BTreeSet;

/// Restarts a node with an empty disk, and waits until it has its keys again.
///
/// # Errors
/// [`ProcedureError`].
pub async fn replace(
    site: &mut impl RingSite,
    id: NodeId,
    accept_loss: bool,
) -> Result<(), ProcedureError> {
    let ring = site.connect()?;
    let survey = RingSurvey::of(&ring, &ring.nodes).await;
    let mut peers = peers_of(id, &survey.statuses);
    let silent = peers.iter().copied().find(|peer| !survey.replies(*peer));
    if ring.config.n == 1 || !peers.iter().any(|peer| survey.replies(*peer)) {
        return refuse(format!("no running node has copies of the keys of {id}"));
    } else if !bug!(in ring.env.tuning(), ReplaceStopsBeforeCheck) {
        site.check_files_can_move(id)?;
    }
    let keeps_writes = !accept_loss && (survey.replies(id) || site.has_files(id));
    if keeps_writes {
        check_other_copies(&ring, &survey, id, silent)?;
        if survey.replies(id) && !bug!(in ring.env.tuning(), ReplaceBeforePeersEqual) {
            pass_keys_on(site, id, peers.clone()).await?;
        }
    }
    let was_running = site.stop(id).await?;
    if !was_running && survey.replies(id) {
        return refuse(format!(
            "{id} has replied, but has no process on this machine: replace it where it runs"
        ));
    }
    let emptied = match keeps_writes && was_running {
        true => confirm_peers(&ring, &survey, &peers).await,
        false => Ok(()),
    };
    let emptied = if emptied.is_ok() { site.set_files_aside(id).await } else { emptied };
    if emptied.is_ok() || was_running {
        site.start(id).await.map_err(unfinished)?;
    }
    emptied.map_err(|why| ProcedureError::Unfinished(format!("{id} keeps its files: {why}")))?;
    if let Some(peer) = silent {
        return Err(ProcedureError::Unfinished(format!(
            "{id} has started empty, and lacks the writes that only {peer} has: start {peer}"
        )));
    }
    wait_until(site, &format!("{id} has its keys"), |statuses| {
        let remaining = remaining_differences(statuses, id, &mut peers);
        if bug!(in ring.env.tuning(), ReplaceEndsAtFirstPeer)
            && peers != peers_of(id, &survey.statuses)
        {
            return Ok(None);
        }
        Ok(remaining)
    })
    .await
}

/// Refuses if the files of a node may have a write that no running node has.
fn check_other_copies(
    ring: &RingAccess,
    survey: &RingSurvey,
    id: NodeId,
    silent: Option<NodeId>,
) -> Result<(), ProcedureError> {
    let risk = if bug!(in ring.env.tuning(), ReplaceDropsLastCopies) {
        None
    } else {
        survey.risk_without(ring, &[id].into())
    };
    let (risk, advice) = match (risk, silent) {
        (Some(risk), Some(peer)) => (risk, format!("first start {peer}")),
        (Some(risk), None) if survey.replies(id) => (risk, format!("use `ring leave {id}`")),
        (Some(risk), None) => (risk, format!("first start {id}")),
        (None, Some(peer)) if survey.replies(id) => (
            format!("{id} may have the only reachable copy of a key"),
            format!("first start {peer}"),
        ),
        (None, _) => return Ok(()),
    };
    refuse(format!("{risk}: {advice}, or give up these writes with --accept-loss"))
}

/// Waits until the peers have all that a running node has. An earlier loss of a disk can leave a
/// write with fewer than W copies.
async fn pass_keys_on(
    site: &mut impl RingSite,
    id: NodeId,
    mut peers: BTreeSet<NodeId>,
) -> Result<(), ProcedureError> {
    let what = format!("the others have the keys of {id}");
    let members = peers.iter().copied().chain([id]).collect();
    let passed = wait_until(site, &what, |statuses| match statuses.get(&id) {
        Some(own) if own.hints > 0 => Ok(Some(format!("keys to hand off: {}", own.hints))),
        _ => Ok(remaining_differences(statuses, id, &mut peers)),
    });
    if passed.await.is_ok() {
        return Ok(());
    }
    let full = full_nodes(site, members).await;
    let advice = match full.is_empty() {
        true => "repeat the command with fewer writes or a longer --timeout".into(),
        false => format!("free up disk space on {} and repeat the command", list(&full)),
    };
    refuse(format!(
        "timed out waiting until {what}, so it keeps its files: {advice}, or give up what only \
         {id} has with --accept-loss"
    ))
}

/// Fails if a peer that has replied to the first survey has stopped since.
async fn confirm_peers(
    ring: &RingAccess,
    first: &RingSurvey,
    peers: &BTreeSet<NodeId>,
) -> Result<(), ProcedureError> {
    let peers = Vec::from_iter(peers.iter().copied().filter(|peer| first.replies(*peer)));
    let second = RingSurvey::of(ring, &peers).await;
    match peers.iter().find(|peer| !second.has_stayed(**peer, first)) {
        Some(peer) if !bug!(in ring.env.tuning(), ReplaceIgnoresOtherReplace) => refuse(format!(
            "{peer} has stopped or restarted meanwhile; replace one node at a time, and repeat \
                 the command"
        )),
        _ => Ok(()),
    }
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
        let own = statuses.get(&id)?;
        let theirs = statuses.get(peer)?;
        let root = |of: &RingStatus, with| of.members.get(with).map_or(0, |it| it.merkle_root);
        Some(own.table() == theirs.table() && root(own, peer) == root(theirs, &id))
    };
    peers.retain(|peer| is_equal(peer) != Some(true));
    (!peers.is_empty()).then(|| format!("{id} differs from {}", list(peers)))
}
