//! A larger state for the swarms of the stores, and slow transfers of it.
//!
//! The few keys of the usual load fit into one page of an engine, and a follower receives them in
//! one commit. So no fault could hit a snapshot of which only some rows are durable.

use crate::feature::{Feature, STORES};
use crate::kv::settings::ENGINES;
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::plan::{Action, Client, Engines, Fault, KvOp, Op, Plan, Selector};

pub(crate) const FEATURE: Feature = Feature {
    name: "large-state",
    about: "a client writes and deletes larger values on the disk engine, and transfers are slow",
    needs: |it| it.abilities.engines,
    percent: 10,
    install: |builder, plan, duration| {
        if plan.knobs.engines == Engines::Memory {
            (ENGINES.install)(builder, plan, duration);
        }
        add_large_state(&mut builder.rng, plan, duration);
    },
    ..Feature::WORKLOAD
};

pub(crate) const BRIEF_RETURNS: Feature = Feature {
    name: "brief-returns",
    about: "a follower is away several times, and returns only for about the time of a transfer",
    labs: STORES,
    needs: |it| it.abilities.engines,
    percent: 40,
    install: |builder, plan, duration| {
        // Other transfers are over too soon to be interrupted.
        if plan.knobs.engines != Engines::Memory {
            interrupt_transfers(&mut builder.rng, plan, duration.0.as_micros() as u64);
        }
    },
    ..Feature::FAULT
};

const OPS: u32 = 75;
/// The size of a value in bytes.
const VALUE: usize = 200;

/// Adds a client that alternately writes many keys and deletes them again, for about `duration`.
fn add_large_state(rng: &mut Rng, plan: &mut Plan, duration: SimDuration) {
    let (keys, end) = (*rng.pick(&[12, 25]), duration.0.as_micros() as u64);
    let op = |nth: u32| {
        let (key, value) = (format!("large{:02}", nth % keys), format!("{nth:VALUE$}"));
        let is_filling = (nth / keys).is_multiple_of(2);
        let op = if is_filling { KvOp::Put { key, value } } else { KvOp::Delete { key } };
        Op::Kv { after: SimDuration::micros(rng.below(2 * end / u64::from(OPS))), op }
    };
    let ops = (0..OPS).map(op).collect();
    plan.clients.push(Client { talks_to: Selector::All, from: SimDuration::ZERO, ops });
    // Replaces the swarm's choice: only with a small buffer does a transfer take several commits.
    plan.knobs.buffer_bytes = 3_000;
    plan.knobs.transfer_rate = Some(*rng.pick(&[8_000, 16_000]));
}

/// The follower is away for so long that the leader then sends a later snapshot. `end` is in
/// microseconds.
fn interrupt_transfers(rng: &mut Rng, plan: &mut Plan, end: u64) {
    let follower = || Selector::bound("absent");
    let mut push = |at, action| plan.faults.push(Fault { at: SimDuration::micros(at), action });
    let mut at = rng.in_range(1_000_000..=3_000_000);
    push(at, Action::Bind { name: "absent".into(), who: Selector::Followers.any(1) });
    while at < end {
        push(at, Action::DisconnectFromServers(follower()));
        at += rng.in_range(2_000_000..=3_000_000);
        push(at, Action::Connect(follower()));
        at += rng.in_range(200_000..=1_000_000);
    }
}
