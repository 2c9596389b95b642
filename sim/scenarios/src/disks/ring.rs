//! The disks of a ring fill. A seed draws the size of the ring, the workload and the way out of
//! full disks independently of each other.

use super::{Filling, LARGEST_VALUE, PATIENCE_MILLIS};
use crate::kv::{get, put};
use crate::ring::story::ring_plan;
use crate::shard::two_groups::{READER, WRITER};
use labrpc::sim::{DiskConditions, DurationRange, SimDuration};
use labrpc::{NodeId, Rng, settings};
use sim_model::kit::bounds::BoundSteps;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::kit::dsl::idle_client;
use sim_model::plan::{Action, KvOp, Plan, Selector};
use sim_model::system::ring::{RingKnobs, RingQuorums};
use sim_model::{Operator, OperatorCommand, Procedure, RingProcedure};
use std::ops::RangeInclusive;

/// The clients that write at the same time.
const BURST_CLIENTS: RangeInclusive<u32> = 4..=9;

pub(super) fn fill_ring(builder: &mut PlanBuilder) -> Plan {
    let rewrite_bytes = *builder.rng.pick(&[1_000, 8_000, 64 << 10]);
    let mut rng = builder.separate_rng("way out of full disks");
    let spares = u32::from(rng.chance(350_000));
    let members = if spares > 0 { *rng.pick(&[3, 4, 4, 4, 5]) } else { 3 };
    // A delete adds data to full replicas if its read has missed a value that stays as a sibling.
    let quorums = RingQuorums { r: 3, w: 2, sloppy: false };
    let knobs = RingKnobs { rewrite_bytes, quorums, spares, ..RingKnobs::default() };
    let mut plan = ring_plan(builder, members + spares, knobs);
    let spare = NodeId(plan.servers);
    let servers = if spares > 0 { Selector::Server(spare).not() } else { Selector::All };
    plan.clients = vec![idle_client(servers.clone()); 3];
    plan.sleep_millis(1_000);
    let mut filling = Filling::new(builder, &mut plan, servers);
    let mut bursts = builder.separate_rng("bursts of writes");
    if bursts.chance(400_000) {
        filling.write_in_bursts(&mut bursts, &mut plan);
    }
    if filling.rng.chance(400_000) {
        filling.churn(&mut plan);
    }
    if spares > 0 {
        let quorums = RingQuorums { r: 1, w: *rng.pick(&[2, 3]), sloppy: rng.chance(800_000) };
        plan.sampled.push(format!("{members} members, writes with {quorums}, and {spare} joins"));
        plan.invoke(WRITER, KvOp::UseQuorums(quorums));
        filling.fill(&mut plan, "");
        add_join(&mut plan, &mut rng, spare);
    } else {
        filling.fill(&mut plan, "");
        filling.make_room(&mut plan);
        filling.empty(&mut plan);
    }
    plan
}

/// Only the new server gets keys, and it has free space. So the command must succeed, however full
/// the others are by then. The retries outlast the faults.
fn add_join(plan: &mut Plan, rng: &mut Rng, server: NodeId) {
    if rng.chance(500_000) {
        plan.set(settings::RING_HANDOFF_BYTES.name, size_between(rng, 500, 2_000));
    }
    let run = RingProcedure::Join { server, virtual_nodes: *rng.pick(&[4, 16, 64]) };
    let after = SimDuration::millis(rng.in_range(10_000..=30_000));
    let join = OperatorCommand {
        timeout: SimDuration::secs(2),
        retries: 20,
        expect_success: true,
        ..OperatorCommand::new(after, Procedure::Ring(run))
    };
    plan.operators.push(Operator { commands: vec![join] });
}

impl Filling {
    /// Several clients write to slow disks, so that a server is usually in the middle of a log
    /// write and of a checkpoint when another program takes its free space.
    fn write_in_bursts(&mut self, rng: &mut Rng, plan: &mut Plan) {
        plan.sampled.push("other programs take the free space during bursts of writes".into());
        plan.clients.resize(*BURST_CLIENTS.end() as usize, idle_client(self.servers.clone()));
        let sync_millis = size_between(rng, 4, 40);
        let sync = DurationRange::millis(1, sync_millis);
        let slow = DiskConditions { sync, capacity: Some(self.capacity), ..plan.disk.clone() };
        let full = DiskConditions { capacity: Some(0), ..slow.clone() };
        let key_of = |client| format!("burst{client}");
        for _ in 0..4 {
            plan.act(Action::Disk { who: self.servers.clone(), conditions: slow.clone() });
            for client in BURST_CLIENTS.chain(BURST_CLIENTS) {
                let value = "v".repeat(rng.in_range(LARGEST_VALUE / 4..=LARGEST_VALUE) as usize);
                plan.invoke(client, get(&key_of(client)));
                plan.invoke(client, put(&key_of(client), &value));
            }
            plan.sleep_millis(rng.in_range(5..=10 + 3 * sync_millis));
            let who = self.servers.clone().any(rng.in_range(1..=3) as u32);
            plan.act(Action::Disk { who, conditions: full.clone() });
            plan.sleep_millis(rng.in_range(50..=500));
            self.resize(plan, self.servers.clone(), self.capacity);
            BURST_CLIENTS.for_each(|client| _ = plan.expect_done(client, PATIENCE_MILLIS));
        }
        for key in BURST_CLIENTS.map(key_of) {
            plan.invoke(READER, get(&key));
            plan.invoke(READER, KvOp::Delete { key });
        }
        plan.expect_done(READER, PATIENCE_MILLIS);
    }
}
