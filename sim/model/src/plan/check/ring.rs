//! Validates the settings and operations of a ring.

use super::bounds::within;
use super::{MAX_NODES, PlanError, reject};
use crate::plan::operator::RingProcedure;
use crate::plan::ring::{RANGES, RingQuorums};
use crate::plan::{KvOp, Plan};

const MAX_VIRTUAL_NODES: u32 = 4_096;

pub(super) fn knobs(plan: &Plan) -> Result<(), PlanError> {
    let ring = &plan.knobs.ring;
    // The defaults are in every plan, also in those for other systems.
    if ring.is_default() {
        return Ok(());
    }
    within("knobs.ring.spares", ring.spares, 0, plan.servers - 1)?;
    within("knobs.ring.n", ring.n, 1, plan.servers - ring.spares)?;
    within("knobs.ring.zones", ring.zones, 1, MAX_NODES)?;
    within("knobs.ring.virtual_nodes", ring.virtual_nodes, 1, MAX_VIRTUAL_NODES)?;
    within("knobs.ring.round_bytes", ring.round_bytes, 100, u32::MAX)?;
    quorums(plan, "knobs.ring.quorums", ring.quorums)
}

pub(super) fn operation(plan: &Plan, place: &str, op: &KvOp) -> Result<(), PlanError> {
    match *op {
        KvOp::UseQuorums(chosen) => quorums(plan, &format!("{place}.use-quorums"), chosen),
        KvOp::SetVirtualNodes { server, .. } if !(1..=plan.servers).contains(&server) => {
            reject(place, format!("unknown server {server}; the plan has {}", plan.servers))
        }
        KvOp::SetVirtualNodes { count, range, .. } => {
            within(&format!("{place}.set-virtual-nodes.range"), range.unwrap_or(0), 0, RANGES - 1)?;
            within(&format!("{place}.set-virtual-nodes.count"), count, 0, MAX_VIRTUAL_NODES)
        }
        _ => Ok(()),
    }
}

pub(super) fn procedure(plan: &Plan, place: &str, run: &RingProcedure) -> Result<(), PlanError> {
    super::operators::servers(plan, place, run.servers())?;
    let count = |count| within(&format!("{place}.virtual_nodes"), count, 1, MAX_VIRTUAL_NODES);
    match *run {
        RingProcedure::Join { virtual_nodes, .. } => count(virtual_nodes),
        RingProcedure::Spread { range, virtual_nodes, .. } => {
            within(&format!("{place}.range"), range.unwrap_or(0), 0, RANGES - 1)?;
            count(virtual_nodes)
        }
        RingProcedure::Remove { ref servers, .. } if servers.is_empty() => {
            reject(place, "names no server".into())
        }
        RingProcedure::Scan { r: Some(r), .. } | RingProcedure::Backup { r: Some(r) } => {
            within(&format!("{place}.r"), r, 1, plan.knobs.ring.n)
        }
        _ => Ok(()),
    }
}

fn quorums(plan: &Plan, place: &str, quorums: RingQuorums) -> Result<(), PlanError> {
    within(&format!("{place}.r"), quorums.r, 1, plan.knobs.ring.n)?;
    within(&format!("{place}.w"), quorums.w, 1, plan.knobs.ring.n)
}
