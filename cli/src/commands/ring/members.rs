//! Changes the members of a ring and their weights. The nodes do the work: if a command is
//! interrupted, a move that has begun continues.

use super::nodes::{DEFAULT_VIRTUAL_NODES, save};
use super::{LocalRing, node_id, virtual_nodes};
use crate::commands::local::{LocalPorts, POLL_INTERVAL};
use crate::commands::progress::{WaitLines, note};
use crate::commands::{CliError, CliResult, print};
use clap::Args;
use labrpc::NodeId;
use rustix::fs::{FlockOperation, flock};
use rustix::process::Signal;
use server::hosts;
use server::internal::RingDocument;
use server::ring::{RING_FILE, RingConnection, RingFile, RingNodeEntry, RingStatuses};
use shardlab::ring::{MemberStatus, MoveTarget, RANGES, RingError, RingStatus};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The time in which some member must begin a removal.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args)]
pub struct JoinArgs {
    /// Let this node join, which the file of the ring already lists [default: a new node]
    #[arg(value_parser = node_id)]
    node: Option<NodeId>,
    /// Put the new node into this zone [default: the zone with the fewest nodes]
    #[arg(long, conflicts_with = "node")]
    zone: Option<u32>,
    /// Give the node this many virtual nodes. Its share of the keys is proportional to them.
    #[arg(long, value_name = "COUNT", default_value_t = DEFAULT_VIRTUAL_NODES, value_parser = virtual_nodes())]
    virtual_nodes: u32,
}

#[derive(Args)]
pub struct SpreadArgs {
    /// Relieve this range [default: the hottest]
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..i64::from(RANGES)))]
    range: Option<u32>,
    /// Give the virtual nodes to this node [default: the one with the fewest requests]
    #[arg(long, value_name = "NODE", value_parser = node_id)]
    to: Option<NodeId>,
    /// Add this many virtual nodes.
    #[arg(long, value_name = "COUNT", default_value_t = 8, value_parser = virtual_nodes())]
    virtual_nodes: u32,
}

pub async fn join(mut ring: LocalRing, args: &JoinArgs) -> CliResult {
    ring.require_all_up().await?;
    let id = args.node.map_or_else(|| ring.edit(|it| add_node(it, args.zone)), Ok)?;
    let is_spread = ring.document.file.members().any(|node| !hosts::is_local(&node.address));
    if let Some(RingNodeEntry { address, .. }) = ring.document.file.find(id)
        && is_spread
        && hosts::is_loopback_everywhere(address)
    {
        return Err(CliError::failed(format!(
            "{id} has the loopback address {address}, but the ring spans several machines: use an \
             `address` that they can reach"
        )));
    }
    if ring.connect(Some(id))?.status().await.is_err() {
        ring.start(id).await?;
    }
    ring.move_to(id, MoveTarget { virtual_nodes: args.virtual_nodes, range: None }).await?;
    print(format!("{id} has joined\n"))
}

fn add_node(
    RingDocument { file, settings }: &mut RingDocument,
    zone: Option<u32>,
) -> Result<NodeId, CliError> {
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
    settings.sign_node(file, id).map_err(CliError::failed)?;
    Ok(id)
}

pub async fn leave(mut ring: LocalRing, id: NodeId) -> CliResult {
    ring.require_member(id)?;
    ring.require_all_up().await?;
    ring.move_to(id, MoveTarget { virtual_nodes: 0, range: None }).await?;
    ring.mark_as_left(&[id])?;
    let has_stopped = ring.signal(id, Signal::TERM).await?;
    let advice = if has_stopped { "" } else { "it still runs, and is safe to switch off\n" };
    print(format!("{id} has left\n{advice}"))
}

pub async fn remove(mut ring: LocalRing, lost: &[NodeId]) -> CliResult {
    // An interrupted command may have changed the file already.
    let mut unknown = lost.iter().filter(|id| ring.document.file.find(**id).is_none());
    unknown.try_for_each(|id| ring.require_member(*id))?;
    let connection = ring.connect(None)?;
    let statuses = connection.statuses().await;
    if statuses.is_empty() {
        return Err(connection.unreachable().into());
    }
    let members = BTreeSet::from_iter(statuses.values().flat_map(members_of));
    for id in &members {
        let problem = match (lost.contains(id), statuses.contains_key(id)) {
            (true, true) => {
                format!("{id} still replies: use `ring leave {id}`, which keeps its writes")
            }
            (false, false) => format!("{id} does not reply either: start it, or remove it too"),
            _ => continue,
        };
        return Err(CliError::failed(problem));
    }
    let in_ring = Vec::from_iter(lost.iter().copied().filter(|id| members.contains(id)));
    let deadline = connection.deadline().min(connection.env().now() + REMOVAL_TIMEOUT);
    if !in_ring.is_empty() {
        let begun = connection.clerk().start_removal(&in_ring, deadline).await;
        begun.map_err(|error| describe_removal_error(error, ring.document.file.n))?;
    }
    ring.mark_as_left(lost)?;
    let names = list(&lost.iter().copied().collect());
    ring.wait_until(&format!("the keys of {names} are copied"), |statuses| {
        let has_ended = |status: &RingStatus| {
            let mut rows = lost.iter().filter_map(|id| status.members.get(id));
            rows.all(|it| it.row.has_left && it.row.virtual_nodes == 0)
                && members_of(status).all(|id| statuses.contains_key(&id))
        };
        let keys = statuses.values().map(|status| status.hints).sum::<u64>();
        let is_over = !statuses.is_empty() && statuses.values().all(has_ended);
        Ok((!is_over).then(|| format!("copies to send: {keys}")))
    })
    .await?;
    if in_ring.len() >= ring.document.file.w {
        note(&format!("W is {}, so writes that no other node had are lost", ring.document.file.w));
    }
    print(format!("removed {names}: the keys have {} copies again\n", ring.document.file.n))
}

fn describe_removal_error(error: RingError, n: usize) -> CliError {
    match error {
        RingError::InvalidMove => CliError::failed(format!(
            "fewer than N = {n} nodes would remain: use `ring replace` with an empty disk instead"
        )),
        RingError::Unknown => CliError::unknown("the removal may have begun: repeat the command"),
        _ => CliError::failed("no node begins the removal: let all members run this release"),
    }
}

pub async fn spread(ring: &LocalRing, args: &SpreadArgs) -> CliResult {
    let status = ring.require_all_up().await?;
    let range = args.range.or(status.hot_ranges().first().map(|(range, _)| *range));
    let range =
        range.ok_or_else(|| CliError::failed("no range is hot: choose one with --range"))?;
    let owners = status.members.iter().filter(|(_, member)| member.state() == "up");
    let requests = |member: &MemberStatus| member.load.as_ref().map_or(0, |it| it.total().requests);
    let chosen = owners.filter(|(id, _)| args.to.is_none_or(|to| to == **id));
    let (&id, member) = chosen.min_by_key(|(_, member)| requests(member)).ok_or_else(|| {
        CliError::usage(
            "this node cannot take virtual nodes now: use one that `ring status` shows as up",
        )
    })?;
    let virtual_nodes = member.row.target + args.virtual_nodes;
    ring.move_to(id, MoveTarget { virtual_nodes, range: Some(range) }).await?;
    print(format!("{id} has {} more virtual nodes in range {range}\n", args.virtual_nodes))
}

pub async fn replace(ring: &LocalRing, id: NodeId) -> CliResult {
    ring.require_here(id, "ring replace")?;
    let (dir, statuses) = (ring.document.file.data_dir(id), ring.connect(None)?.statuses().await);
    // The file can be outdated, for example if a node has left on another machine.
    let rows = statuses.values().filter(|status| status.node != id).flat_map(|it| &it.members);
    let members = rows.filter(|(peer, member)| **peer != id && !member.row.has_left);
    let mut peers = BTreeSet::from_iter(members.map(|(peer, _)| *peer));
    let silent = peers.iter().copied().find(|peer| !statuses.contains_key(peer));
    if ring.document.file.n == 1 || !peers.iter().any(|peer| statuses.contains_key(peer)) {
        return Err(CliError::failed(format!("no running node has copies of the keys of {id}")));
    } else if let Some(peer) = silent.filter(|_| statuses.contains_key(&id)) {
        return Err(CliError::failed(format!(
            "{id} may have the only reachable copy of a key: first start or replace {peer}"
        )));
    } else if !ring.signal(id, Signal::TERM).await? && statuses.contains_key(&id) {
        return Err(CliError::failed(format!("{id} runs on another machine: replace it there")));
    }
    let mut names = (1..).map(|nth| dir.with_extension(format!("old-{nth}")));
    if let Some(old) = names.find(|name| !name.exists()).filter(|_| dir.exists()) {
        std::fs::rename(&dir, &old).map_err(CliError::failed)?;
        print(format!("the old files are in `{}`\n", old.display()))?;
    }
    ring.start(id).await?;
    if let Some(peer) = silent {
        return Err(CliError::unknown(format!(
            "{id} has started empty, and lacks the writes that only {peer} has: start {peer}, or \
             replace it too"
        )));
    }
    ring.wait_until(&format!("{id} has its keys"), |statuses| {
        let is_equal = |peer: &NodeId| {
            let (own, theirs) = (statuses.get(&id)?, statuses.get(peer)?);
            let root = |of: &RingStatus, with| of.members.get(with).map_or(0, |it| it.merkle_root);
            Some(own.table() == theirs.table() && root(own, peer) == root(theirs, &id))
        };
        peers.retain(|peer| is_equal(peer) != Some(true));
        Ok((!peers.is_empty()).then(|| format!("{id} differs from {}", list(&peers))))
    })
    .await?;
    print(format!("{id} has its keys again\n"))
}

impl LocalRing {
    /// Changes the file. The lock keeps concurrent commands from undoing each other's changes.
    fn edit<T>(
        &mut self,
        change: impl FnOnce(&mut RingDocument) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let lock = std::fs::File::open(&self.document.file.dir).map_err(CliError::failed)?;
        flock(&lock, FlockOperation::LockExclusive).map_err(CliError::failed)?;
        self.document = RingDocument::load(&self.document.file.dir).map_err(CliError::usage)?;
        let result = change(&mut self.document)?;
        save(&self.document).map(|()| result)
    }

    fn mark_as_left(&mut self, ids: &[NodeId]) -> CliResult {
        self.edit(|RingDocument { file, .. }| {
            file.nodes.iter_mut().for_each(|node| node.has_left |= ids.contains(&node.id));
            Ok(())
        })?;
        if self.document.file.members().any(|node| !hosts::is_local(&node.address)) {
            note(&format!("`{RING_FILE}` has changed: copy it to the other machines"));
        }
        Ok(())
    }

    /// A move ends only when all members have seen it. Returns the status of one of them.
    async fn require_all_up(&self) -> Result<RingStatus, CliError> {
        let connection = self.connect(None)?;
        let statuses = connection.statuses().await;
        let status = statuses.values().next().ok_or_else(|| connection.unreachable())?;
        let mut members = status.members.iter().filter(|(_, member)| !member.row.has_left);
        match members.find(|(id, _)| !statuses.contains_key(id)) {
            Some((id, _)) if self.document.file.find(*id).is_none() => {
                Err(CliError::failed(format!(
                    "{id} is a member, but this `{RING_FILE}` lacks it: copy the current file here"
                )))
            }
            Some((id, _)) => Err(CliError::failed(format!(
                "{id} does not reply, but a move needs all members: use `ring start {id}`, \
                 `ring replace {id}` or `ring remove {id}`"
            ))),
            None => Ok(status.clone()),
        }
    }

    /// Begins a move, and waits until all members know that it has ended.
    async fn move_to(&self, id: NodeId, target: MoveTarget) -> CliResult {
        let connection = self.connect(Some(id))?;
        let (clerk, deadline) = (connection.clerk(), connection.deadline());
        let mut begun = Err(RingError::Unknown);
        while begun == Err(RingError::Unknown) && connection.env().now() < deadline {
            begun = clerk.start_move(id, target, deadline).await;
        }
        begun?;
        let count = target.virtual_nodes;
        self.wait_until(&format!("the move of {id} ends"), |statuses| {
            let own = statuses.get(&id).and_then(|own| own.members.get(&id));
            if own.is_some_and(|own| own.row.target != count) {
                return Err(CliError::failed(format!(
                    "another change has cancelled the move of {id}: keep the node, and see \
                     `ring status`"
                )));
            }
            Ok(remaining_move(statuses, id, count))
        })
        .await
    }

    /// Waits until `remaining` describes no more work.
    async fn wait_until(
        &self,
        what: &str,
        mut remaining: impl FnMut(&RingStatuses) -> Result<Option<String>, CliError>,
    ) -> CliResult {
        let (mut file, mut connection) = (self.document.file.clone(), self.connect(None)?);
        let deadline = Instant::now() + self.timeout;
        let mut lines = WaitLines::start();
        loop {
            let statuses = connection.statuses().await;
            let Some(mut state) = remaining(&statuses)? else { return Ok(()) };
            let members = statuses.values().flat_map(members_of);
            let silent = BTreeSet::from_iter(members.filter(|id| !statuses.contains_key(id)));
            if !silent.is_empty() {
                state += &format!("; this cannot finish without a reply from {}", list(&silent));
            }
            lines.show(&state);
            if Instant::now() >= deadline {
                return Err(CliError::unknown(format!(
                    "timed out waiting until {what}: {state}; the nodes continue, so keep them all \
                     running (see `ring status`)"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            // Another command may have added a member.
            if let Some(changed) = RingFile::load(&file.dir).ok().filter(|it| *it != file) {
                (connection, file) = (RingConnection::new(&changed, None, self.timeout)?, changed);
            }
        }
    }
}

fn members_of(status: &RingStatus) -> impl Iterator<Item = NodeId> {
    status.members.iter().filter(|(_, member)| !member.row.has_left).map(|(id, _)| *id)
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

fn list(nodes: &BTreeSet<NodeId>) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(", ")
}
