//! Lets a node join, leave or take a part of a hot range, and waits until all members know it.

use super::site::wait_until;
use super::{RingSite, RingStatuses, list, members_of, refuse, unfinished};
use crate::procedure::ProcedureError;
use crate::ring::{
    Member, MemberStatus, MemberTable, MoveTarget, RingConfig, RingError, RingStatus, RingView,
};
use bytesize::ByteSize;
use labrpc::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The positions on the circle from which the sizes of a move are estimated.
const SAMPLES: u64 = 512;

/// Adds a node, and waits until it has its keys. `choose` returns the node, and may add it to the
/// file, so it is called only if the ring is ready. With `force`, the node may lack room for them.
///
/// # Errors
/// [`ProcedureError`].
pub async fn join<S: RingSite>(
    site: &mut S,
    (virtual_nodes, force): (u32, bool),
    choose: impl FnOnce(&mut S) -> Result<NodeId, ProcedureError>,
) -> Result<NodeId, ProcedureError> {
    let status = require_all_up(site).await?;
    let id = choose(site)?;
    let clerk = site.connect()?.clerk();
    if clerk.status(id).await.is_none() {
        site.start(id).await?;
    }
    if !force {
        require_room(site, &status, (id, virtual_nodes)).await?;
    }
    move_to(site, id, MoveTarget { virtual_nodes, range: None }).await.map(|()| id)
}

/// Waits until a node has handed off its keys, and stops it. Returns false if it runs elsewhere.
/// With `force`, the others may lack room for the keys.
///
/// # Errors
/// [`ProcedureError`].
pub async fn leave(
    site: &mut impl RingSite,
    id: NodeId,
    force: bool,
) -> Result<bool, ProcedureError> {
    site.check_file_can_change()?;
    let status = require_all_up(site).await?;
    if !force {
        require_room(site, &status, (id, 0)).await?;
    }
    move_to(site, id, MoveTarget { virtual_nodes: 0, range: None }).await?;
    site.mark_as_left(&[id]).map_err(unfinished)?;
    site.stop(id).await.map_err(unfinished)
}

/// The arguments of [`spread`].
#[derive(Clone, Copy)]
pub struct SpreadRequest {
    /// `None`: the hottest range.
    pub range: Option<u32>,
    /// `None`: the node with the fewest requests.
    pub to: Option<NodeId>,
    pub virtual_nodes: u32,
}

/// Adds virtual nodes in one range to a node. Returns the node and the range.
///
/// # Errors
/// [`ProcedureError`].
pub async fn spread(
    site: &mut impl RingSite,
    request: SpreadRequest,
) -> Result<(NodeId, u32), ProcedureError> {
    let status = require_all_up(site).await?;
    let Some(range) = request.range.or(status.hot_ranges().first().map(|(range, _)| *range)) else {
        return refuse("no range is hot: choose one with --range");
    };
    let (id, present) = least_busy(&status, request.to).ok_or_else(|| {
        let why = "this node cannot take virtual nodes now: use one that `ring status` shows as up";
        ProcedureError::Invalid(why.into())
    })?;
    let virtual_nodes = present + request.virtual_nodes;
    move_to(site, id, MoveTarget { virtual_nodes, range: Some(range) }).await?;
    Ok((id, range))
}

/// A member that is up, with its number of virtual nodes.
fn least_busy(status: &RingStatus, only: Option<NodeId>) -> Option<(NodeId, u32)> {
    let owners = status.members.iter().filter(|(_, member)| member.state() == "up");
    let requests = |member: &MemberStatus| member.load.as_ref().map_or(0, |it| it.total().requests);
    let chosen = owners.filter(|(id, _)| only.is_none_or(|only| only == **id));
    chosen.min_by_key(|(_, member)| requests(member)).map(|(id, member)| (*id, member.row.target))
}

/// A move ends only when all members have seen it. Returns the status of one of them.
async fn require_all_up(site: &mut impl RingSite) -> Result<RingStatus, ProcedureError> {
    let ring = site.connect()?;
    let statuses = ring.statuses().await;
    let status = statuses.values().next().ok_or_else(|| site.unreachable())?;
    match members_of(status).find(|id| !statuses.contains_key(id)) {
        Some(id) if !ring.nodes.contains(&id) => refuse(format!(
            "{id} is a member, but this `ring.toml` lacks it: copy the current file here"
        )),
        Some(id) => refuse(format!(
            "{id} does not reply, but a move needs all members: use `ring start {id}`, \
             `ring replace {id}` or `ring remove {id}`"
        )),
        None => Ok(status.clone()),
    }
}

/// A move that fills a node cannot end, and holds up all later ones.
async fn require_room(
    site: &mut impl RingSite,
    status: &RingStatus,
    (id, count): (NodeId, u32),
) -> Result<(), ProcedureError> {
    let loads = status.members.values().filter_map(|member| member.load.as_ref());
    let config = site.connect()?.config;
    let stored = loads.map(|load| load.total().bytes).sum();
    let added = added_bytes(&config, status.table(), (id, site.zone_of(id), count), stored);
    for (node, room) in site.rooms(added.keys().copied().collect()).await {
        if added[&node] > room {
            let [bytes, room] = [added[&node], room].map(ByteSize);
            let command = if count == 0 { "leave" } else { "join" };
            return refuse(format!(
                "no key has moved: {node} would get about {bytes} of data, but has room for \
                 {room}; make room and run `ring {command} {id}`, or add --force to that"
            ));
        }
    }
    Ok(())
}

/// Estimates what each node gets if one has `count` virtual nodes. `stored` is the size of all
/// copies, which are taken to be spread evenly.
fn added_bytes(
    config: &Arc<RingConfig>,
    mut table: MemberTable,
    (id, zone, count): (NodeId, u32, u32),
    stored: u64,
) -> BTreeMap<NodeId, u64> {
    let before = RingView::new(config, table.clone());
    let mut added = BTreeMap::new();
    let row = table.entry(id).or_insert_with(|| Member::seed(zone, 0));
    // A repetition only waits.
    if row.target == count {
        return added;
    }
    row.virtual_nodes = count;
    row.target = count;
    row.has_left = count == 0;
    let after = RingView::new(config, table);
    for position in (0..SAMPLES).map(|nth| nth * (u64::MAX / SAMPLES)) {
        let old = before.homes_at(position);
        let new = after.homes_at(position);
        for home in new.all().iter().filter(|home| !old.contains(**home)) {
            *added.entry(*home).or_default() += stored / config.n as u64 / SAMPLES;
        }
    }
    added
}

/// Begins a move, and waits until all members know that it has ended.
async fn move_to(
    site: &mut impl RingSite,
    id: NodeId,
    target: MoveTarget,
) -> Result<(), ProcedureError> {
    let ring = site.connect()?;
    let clerk = ring.clerk();
    let deadline = ring.deadline();
    let mut begun = Err(RingError::Unknown);
    while begun == Err(RingError::Unknown) && ring.env.now() < deadline {
        begun = clerk.start_move(id, target, deadline).await;
    }
    begun?;
    let count = target.virtual_nodes;
    wait_until(site, &format!("the move of {id} ends"), |statuses| {
        let own = statuses.get(&id).and_then(|own| own.members.get(&id));
        if own.is_some_and(|own| own.row.target != count) {
            return refuse(format!(
                "another change has cancelled the move of {id}: keep the node, and see \
                 `ring status`"
            ));
        }
        Ok(remaining_move(statuses, id, count))
    })
    .await
}

/// Describes what remains of a move to `count` virtual nodes. `None` if all members know its end.
fn remaining_move(statuses: &RingStatuses, id: NodeId, count: u32) -> Option<String> {
    let has_ended = |status: &RingStatus| match status.members.get(&id).map(|it| &it.row) {
        Some(row) => (row.virtual_nodes, row.target, row.has_left) == (count, count, count == 0),
        None => count == 0,
    };
    let Some(own) = statuses.get(&id).filter(|own| has_ended(own)) else {
        return Some(match statuses.values().map(|status| status.hints).sum::<u64>() {
            0 => format!("not all members have confirmed the move of {id}"),
            1 => "1 key waits for its handoff".into(),
            keys => format!("{keys} keys wait for their handoff"),
        });
    };
    let unaware = members_of(own).filter(|it| !statuses.get(it).is_some_and(has_ended));
    let unaware = BTreeSet::from_iter(unaware);
    (!unaware.is_empty()).then(|| format!("the end of the move has not reached {}", list(&unaware)))
}

/// Whether a former member has handed off its last key, and all members know that.
pub fn is_drained(statuses: &RingStatuses, id: NodeId) -> bool {
    statuses.get(&id).is_some_and(|own| own.members.contains_key(&id))
        && remaining_move(statuses, id, 0).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_gets_or_gives_its_share_of_all_copies() {
        for zones in [1, 3] {
            let table = MemberTable::from_iter(
                (1..=9).map(|id| (NodeId(id), Member::seed(id % zones, 64))),
            );
            let config = Arc::new(RingConfig::new(NodeId(1), table.clone()));
            let megabytes = |mover| added_bytes(&config, table.clone(), mover, 900 << 20);
            let joined = megabytes((NodeId(10), 0, 64));
            assert_eq!(Vec::from_iter(joined.keys()), [&NodeId(10)]);
            assert!((60..120).contains(&(joined[&NodeId(10)] >> 20)), "{joined:?}");
            let left = megabytes((NodeId(9), 0, 0));
            assert!((70..130).contains(&(left.values().sum::<u64>() >> 20)), "{left:?}");
            assert!(megabytes((NodeId(9), 0, 64)).is_empty());
        }
    }
}
