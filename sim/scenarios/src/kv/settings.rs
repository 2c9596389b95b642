//! The features that configure a service.

use crate::feature::{Aspect, Feature, Lab};
use labrpc::settings::{DISK_ROOM_LEFT, RECEIPTS, ROOM_MARGIN_BYTES};
use labrpc::sim::SimDuration;
use sim_model::kit::builder::size_between;
use sim_model::plan::{Engines, Knobs, KvOp, Op};
use sim_model::{ClusterProcedure, Operator, OperatorCommand, Procedure};
use std::time::Duration;

/// A client loses its session while it pauses, because other clients evict the session. Without
/// bursts, each client would lose its session every few operations.
pub(crate) const FEW_SESSIONS: Feature = Feature {
    name: "few-sessions",
    about: "the service keeps fewer sessions than there are clients, which work in bursts",
    labs: &[Lab::Store, Lab::Controller, Lab::Shards],
    percent: 25,
    install: |builder, plan, length| {
        plan.knobs.max_sessions = builder.rng.in_range(2..=4) as u32;
        let burst = length.0.as_secs().max(8) as usize;
        for client in plan.clients.iter_mut().filter(|client| !client.ops.is_empty()) {
            // In some plans, clients pause equally long. Their bursts must not coincide.
            client.from = SimDuration::millis(builder.rng.below(150 * burst as u64));
            for burst in client.ops.chunks_mut(burst) {
                let mut pauses = burst.iter_mut().map(|op| {
                    let (Op::Write { after, .. } | Op::Read { after } | Op::Kv { after, .. }) = op;
                    after
                });
                let Some(first) = pauses.next() else { continue };
                first.0 += pauses.map(|pause| std::mem::take(pause).0).sum::<Duration>();
            }
        }
    },
    ..Feature::WORKLOAD
};

pub(crate) const FEW_RECEIPTS: Feature = Feature {
    name: "few-receipts",
    about: "clients repeat their appends, and evict each other's receipts in between",
    labs: &[Lab::Shards],
    needs: |it| it.supports(RECEIPTS.name),
    percent: 20,
    changes: &[Aspect::Cluster, Aspect::EdgeCases],
    install: |builder, plan, _| {
        plan.set(RECEIPTS.name, builder.rng.in_range(1..=3));
        for op in plan.clients.iter_mut().flat_map(|client| &mut client.ops) {
            if let Op::Kv { op, .. } = op
                && let KvOp::Append { key, value } = op.clone()
            {
                *op = KvOp::AppendTwice { key, value };
            }
        }
    },
    ..Feature::WORKLOAD
};

pub(crate) const ENGINES: Feature = Feature {
    name: "disk-engine",
    about: "servers keep their state in files, and send snapshots in small chunks",
    labs: FEW_SESSIONS.labs,
    needs: |it| it.abilities.engines,
    percent: 12,
    install: |builder, plan, _| {
        let rng = &mut builder.rng;
        let knobs = &mut plan.knobs;
        knobs.engines = *rng.pick(&[Engines::Disk, Engines::Disk, Engines::Alternating]);
        // A commit to a file costs the simulator as much time as a hundred messages.
        knobs.snapshot_bytes = Some(*rng.pick(&[1_000, 4_000]));
        knobs.cache_bytes = *rng.pick(&[0, 16 << 10, 1 << 20]);
        knobs.buffer_bytes = *rng.pick(&[3_000, 20_000, 1 << 20]);
        knobs.chunk = *rng.pick(&[4 << 10, 512, 512, 128]);
        knobs.retained_log_bytes = *rng.pick(&[0, 0, 0, 2_000]);
        let Knobs { engines, cache_bytes, chunk, .. } = *knobs;
        let engines = if engines == Engines::Disk { "disk" } else { "memory and disk, in turns" };
        plan.sampled.push(format!("{engines}; cache of {cache_bytes} bytes, chunks of {chunk}"));
    },
    ..Feature::WORKLOAD
};

pub(crate) const RETAINED_LOG: Feature = Feature {
    name: "retained-log",
    about: "leaders keep old entries, and archive them for a follower that catches up",
    needs: |it| it.has_extended_ops,
    percent: 30,
    changes: &[Aspect::RareDecisions],
    install: |builder, plan, _| {
        if plan.knobs.retained_log_bytes == 0 {
            plan.knobs.retained_log_bytes = size_between(&mut builder.rng, 16, 1_000) as u32;
        }
    },
    ..Feature::WORKLOAD
};

/// The free space that a server keeps, in bytes. It is large beside the data of a run.
const MARGIN: u64 = 256 << 10;

pub(crate) const LITTLE_SPACE: Feature = Feature {
    name: "little-space",
    about: "servers watch their free space, and other programs take it in the end",
    needs: |it| it.has_extended_ops,
    percent: 30,
    changes: &[Aspect::FreeSpace],
    install: |builder, plan, _| {
        // A server that converts its files when it starts needs free space for a second copy.
        if plan.knobs.engines == Engines::Alternating {
            plan.knobs.engines = Engines::Disk;
        }
        plan.set(ROOM_MARGIN_BYTES.name, MARGIN);
        plan.set(DISK_ROOM_LEFT.name, builder.rng.in_range(MARGIN / 10..=MARGIN / 5));
    },
    ..Feature::WORKLOAD
};

pub(crate) const BACKUPS: Feature = Feature {
    name: "backups",
    about: "an operator takes backups throughout the run",
    labs: &[Lab::Shards],
    needs: |it| it.has_extended_ops,
    percent: 35,
    changes: &[Aspect::Operators],
    install: |builder, plan, length| {
        let backup = |_| {
            let after = SimDuration::millis(builder.rng.in_range(1_000..=4_000));
            let run = ClusterProcedure::Backup { partial: builder.rng.chance(300_000) };
            let timeout = SimDuration::secs(2);
            OperatorCommand { timeout, ..OperatorCommand::new(after, Procedure::Cluster(run)) }
        };
        let commands = (0..=length.0.as_secs() / 4).map(backup).collect();
        plan.operators.push(Operator { commands });
    },
    ..Feature::WORKLOAD
};
