//! Describes the groups in the terms of Redis Cluster, so that its clients can route commands.
//!
//! The preferred node of a group appears as a master, and its other nodes as replicas.

use super::reply::{ErrorLine, ReplyWriter};
use super::session::{LocalCall, LocalResult};
use crate::Endpoint;
use kvapi::{SLOTS, slot_of, slots_of_shard};
use std::collections::BTreeMap;
use std::ops::Range;

/// A group that owns shards.
struct SlotOwner {
    nodes: Vec<Endpoint>,
    /// In order. Adjacent shards form one range.
    slots: Vec<Range<u32>>,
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
        let new = SlotOwner { nodes: owner.nodes, slots: Vec::new() };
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
    let slots: usize = owners.iter().flat_map(|owner| &owner.slots).map(Range::len).sum();
    let nodes: usize = owners.iter().map(|owner| owner.nodes.len()).sum();
    let (state, groups) = (if slots == SLOTS as usize { "ok" } else { "fail" }, owners.len());
    call.out.text(&format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{slots}\r\ncluster_slots_ok:{slots}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:0\r\ncluster_known_nodes:{nodes}\r\n\
         cluster_size:{groups}\r\n"
    ));
    Ok(())
}

pub fn slots(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let owners = slot_owners(call)?;
    let mut ranges = Vec::new();
    for owner in &owners {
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
    let owners = slot_owners(call)?;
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
            out.field("replication-offset").integer(0);
            out.field("health").bulk("online");
        }
    }
    Ok(())
}

pub fn nodes(_: &[&[u8]], call: &mut LocalCall<'_, '_>) -> LocalResult {
    let mut text = String::new();
    for owner in slot_owners(call)? {
        for (rank, node) in owner.nodes.iter().enumerate() {
            let myself = if node.is_own { "myself," } else { "" };
            let (role, slots) = match rank {
                0 => ("master -".into(), &owner.slots[..]),
                _ => (format!("slave {}", node_id(&owner.nodes[0])), &[][..]),
            };
            // The zeros are the port of the cluster bus, two times of pings, and an epoch.
            let (id, host, port) = (node_id(node), &node.host, node.port);
            text += &format!("{id} {host}:{port}@0 {myself}{role} 0 0 0 connected");
            text.extend(slots.iter().map(|slots| format!(" {}-{}", slots.start, slots.end - 1)));
            text.push('\n');
        }
    }
    call.out.text(&text);
    Ok(())
}
