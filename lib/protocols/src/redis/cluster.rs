//! Describes the groups in the terms of Redis Cluster, so that its clients can route commands.
//!
//! The preferred node of a group appears as a master, and its other nodes as replicas. A group
//! without a majority appears as a master that has failed, and that no replica can replace.

use super::reply::{ErrorLine, ReplyWriter};
use super::session::{LocalCall, LocalResult};
use crate::{Availability, ClusterHealth, Endpoint};
use kvapi::{SLOTS, slot_of, slots_of_shard};
use std::collections::BTreeMap;
use std::ops::Range;

/// A group that owns shards.
struct SlotOwner {
    group: u64,
    nodes: Vec<Endpoint>,
    /// In order. Adjacent shards form one range.
    slots: Vec<Range<u32>>,
}

impl SlotOwner {
    /// The state of the node at this position. The master stands for the whole group.
    fn state(&self, rank: usize, health: &ClusterHealth) -> Availability {
        match rank {
            _ if health.failed.contains(&self.nodes[rank].node) => Availability::Down,
            0 => health.of_group(self.group),
            _ => Availability::Available,
        }
    }
}

fn require_cluster_mode(call: &LocalCall<'_, '_>) -> LocalResult {
    if call.node.options.redirects {
        Ok(())
    } else {
        Err("ERR This instance has cluster support disabled".into())
    }
}

fn slot_owners(call: &LocalCall<'_, '_>) -> Result<Vec<SlotOwner>, ErrorLine> {
    require_cluster_mode(call)?;
    let owners = call.backend.owners();
    let shards = owners.len() as u32;
    let mut groups = BTreeMap::new();
    for (shard, owner) in (0..).zip(owners) {
        let slots = slots_of_shard(shard, shards);
        let Some(owner) = owner.filter(|_| !slots.is_empty()) else { continue };
        let new = SlotOwner { group: owner.group, nodes: owner.nodes, slots: Vec::new() };
        let ranges = &mut groups.entry(owner.group).or_insert(new).slots;
        match ranges.last_mut() {
            Some(last) if last.end == slots.start => last.end = slots.end,
            _ => ranges.push(slots),
        }
    }
    Ok(groups.into_values().collect())
}

/// Clients expect 40 hexadecimal digits.
fn node_id(node: &Endpoint) -> String {
    format!("{:040x}", node.node)
}

fn write_bounds(slots: &Range<u32>, out: &mut ReplyWriter<'_>) {
    out.integer(slots.start.into());
    out.integer((slots.end - 1).into());
}

/// `READONLY`, `READWRITE` and `ASKING` change nothing: each node of a group accepts all commands.
pub fn accept(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    require_cluster_mode(call)?;
    call.out.ok();
    Ok(())
}

pub fn keyslot(words: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    require_cluster_mode(call)?;
    call.out.integer(slot_of(words[2]).into());
    Ok(())
}

pub fn myid(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let owners = slot_owners(call)?;
    let own = owners.iter().flat_map(|owner| &owner.nodes).find(|node| node.is_own);
    call.out.bulk(node_id(own.ok_or("ERR this node has no id: its group owns no shard")?));
    Ok(())
}

pub fn info(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let owners = slot_owners(call)?;
    let health = call.backend.health();
    let count = |state| {
        let owners = owners.iter().filter(|owner| owner.state(0, &health) == state);
        owners.flat_map(|owner| &owner.slots).map(Range::len).sum::<usize>()
    };
    let [ok, pfail, fail] =
        [Availability::Available, Availability::Doubtful, Availability::Down].map(count);
    let nodes: usize = owners.iter().map(|owner| owner.nodes.len()).sum();
    let (slots, groups, epoch) = (ok + pfail + fail, owners.len(), health.epoch);
    let word = |is_ok| if is_ok { "ok" } else { "fail" };
    let state = word(ok + pfail == SLOTS as usize);
    let controller = word(health.controller == Availability::Available);
    call.out.text(&format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{slots}\r\ncluster_slots_ok:{ok}\r\n\
         cluster_slots_pfail:{pfail}\r\ncluster_slots_fail:{fail}\r\n\
         cluster_known_nodes:{nodes}\r\ncluster_size:{groups}\r\n\
         cluster_current_epoch:{epoch}\r\ncluster_my_epoch:{epoch}\r\n\
         shardlab_controller_state:{controller}\r\n"
    ));
    Ok(())
}

pub fn slots(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let (mut owners, health) = (slot_owners(call)?, call.backend.health());
    let mut ranges = Vec::new();
    for owner in &mut owners {
        // Redis omits failed replicas, but names a failed master.
        let master = owner.nodes[0].node;
        owner.nodes.retain(|it| it.node == master || !health.failed.contains(&it.node));
        ranges.extend(owner.slots.iter().map(|slots| (slots, &owner.nodes)));
    }
    ranges.sort_by_key(|(slots, _)| slots.start);
    let out = &mut *call.out;
    out.array(ranges.len());
    for (slots, nodes) in ranges {
        out.array(2 + nodes.len());
        write_bounds(slots, out);
        for node in nodes {
            out.array(4);
            out.bulk(&node.host);
            out.integer(node.port.into());
            out.bulk(node_id(node));
            out.map(0);
        }
    }
    Ok(())
}

pub fn shards(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let (owners, health) = (slot_owners(call)?, call.backend.health());
    let out = &mut *call.out;
    out.array(owners.len());
    for owner in owners {
        out.map(2);
        out.field("slots").array(2 * owner.slots.len());
        owner.slots.iter().for_each(|slots| write_bounds(slots, out));
        out.field("nodes").array(owner.nodes.len());
        for (rank, node) in owner.nodes.iter().enumerate() {
            out.map(7);
            out.field("id").bulk(node_id(node));
            out.field("port").integer(node.port.into());
            out.field("ip").bulk(&node.host);
            out.field("endpoint").bulk(&node.host);
            out.field("role").bulk(if rank == 0 { "master" } else { "replica" });
            let offset = health.offsets.get(&node.node).map_or(0, |offset| *offset as i64);
            out.field("replication-offset").integer(offset);
            let has_failed = owner.state(rank, &health) == Availability::Down;
            out.field("health").bulk(if has_failed { "fail" } else { "online" });
        }
    }
    Ok(())
}

pub fn nodes(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let (mut text, health) = (String::new(), call.backend.health());
    for owner in slot_owners(call)? {
        for (rank, node) in owner.nodes.iter().enumerate() {
            let myself = if node.is_own { "myself," } else { "" };
            let flag = match owner.state(rank, &health) {
                Availability::Available => "",
                Availability::Doubtful => ",fail?",
                Availability::Down => ",fail",
            };
            let (role, slots) = match rank {
                0 => (format!("master{flag} -"), &owner.slots[..]),
                _ => (format!("slave{flag} {}", node_id(&owner.nodes[0])), &[][..]),
            };
            let is_silent = health.disconnected.contains(&node.node);
            let link = if is_silent { "disconnected" } else { "connected" };
            // The zeros are the port of the cluster bus, and two times of pings.
            let (id, host, port, epoch) = (node_id(node), &node.host, node.port, health.epoch);
            text += &format!("{id} {host}:{port}@0 {myself}{role} 0 0 {epoch} {link}");
            text.extend(slots.iter().map(|slots| format!(" {}-{}", slots.start, slots.end - 1)));
            text.push('\n');
        }
    }
    call.out.text(&text);
    Ok(())
}
