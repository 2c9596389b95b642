//! Pipelines of Redis and memcached in the swarms: they replace a share of the operations, and use
//! the same keys as the other clients.

use super::transaction_load::{TxnLoad, key_of, keys_beside};
use crate::feature::{Aspect, Feature};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::history::MAX_TTL_MILLIS;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{ClientProtocol, Op, Plan, PlannedOp, PlannedTtl, Verb};
use sim_model::{Pipeline, PipelineStep, PlannedCall};
use std::collections::BTreeSet;

pub(crate) const FEATURE: Feature = Feature {
    name: "pipelines",
    about: "pipelines of Redis and memcached replace some of the operations",
    needs: |it| it.has_extended_ops,
    percent: 40,
    changes: &[Aspect::Cluster, Aspect::EdgeCases],
    install: |builder, plan, _| add_pipelines(builder, plan),
    ..Feature::WORKLOAD
};

/// Keys at the edges of the rule for hash tags.
const TAGGED: [&str; 5] = ["k{}{k1}", "k{{k1}}", "k{k1}{k2}", "k}{k2}", "k{k1"];
/// Amounts at the edges of the syntax, of the rounding, and of carries.
const AMOUNTS: [&str; 12] = [
    "1",
    "-1",
    "+.5",
    "-2.25",
    "9.",
    "1E2",
    "-1e+2",
    "5e-18",
    "-4.9e-18",
    "0.999999999999999999",
    "inf",
    "1e",
];

fn add_pipelines(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("pipelines");
    let keys: BTreeSet<String> = plan.service_ops().into_iter().filter_map(key_of).collect();
    let (share, expiring) = (*rng.pick(&[50_000, 150_000]), *rng.pick(&[0, 300_000]));
    let (keys, mut count) = (Vec::from_iter(keys), 0);
    for op in plan.clients.iter_mut().flat_map(|client| &mut client.ops) {
        let Op::Kv { op, .. } = op else { continue };
        let Some(key) = key_of(op).filter(|_| rng.chance(share)) else { continue };
        count += 1;
        let via =
            if rng.chance(800_000) { ClientProtocol::Redis } else { ClientProtocol::Memcached };
        let own = builder.separate_rng(&format!("pipeline {count}"));
        let home = if rng.chance(500_000) { keys[0].clone() } else { key };
        let ops = TxnLoad::of_commands(own, expiring, via);
        let mut load = PipelineLoad { rng: &mut rng, ops, keys: &keys, home, count, values: 0 };
        *op = PlannedCall::Pipeline(Pipeline { via, steps: load.steps(via) }).to_op();
    }
}

/// Draws one pipeline.
struct PipelineLoad<'a> {
    rng: &'a mut Rng,
    ops: TxnLoad,
    keys: &'a [String],
    /// Many commands use the shard of this key, so that they meet those of other pipelines.
    home: String,
    /// The number of the pipeline and that of its values so far, which make each value unique.
    count: u32,
    values: u32,
}

impl PipelineLoad<'_> {
    fn steps(&mut self, via: ClientProtocol) -> Vec<PipelineStep> {
        let count = self.rng.in_range(2..=6);
        match (via, self.rng.below(10)) {
            (ClientProtocol::Memcached, _) => {
                (0..count).map(|_| self.memcached_command()).collect()
            }
            (_, 0) => self.read_back(count),
            (_, 1..4) => (0..count).map(|_| self.command()).collect(),
            (_, 4..8) => (0..count / 2).flat_map(|_| self.transaction()).collect(),
            _ => vec![self.command(), self.scan(), self.command()],
        }
    }

    fn value(&mut self) -> String {
        self.values += 1;
        format!("p{}.{};", self.count, self.values)
    }

    /// A key in the shard of the home key, or with the chance `elsewhere` any key.
    fn key(&mut self, elsewhere: u32) -> String {
        if !self.rng.chance(elsewhere) {
            self.rng.pick(&keys_beside(&self.home)).clone()
        } else if self.rng.chance(300_000) {
            (*self.rng.pick(&TAGGED)).into()
        } else {
            self.rng.pick(self.keys).clone()
        }
    }

    fn some_keys(&mut self, elsewhere: u32) -> Vec<String> {
        (0..self.rng.in_range(1..=3)).map(|_| self.key(elsewhere)).collect()
    }

    fn op(&mut self, elsewhere: u32) -> PlannedOp {
        let is_elsewhere = self.rng.chance(elsewhere);
        let key = if is_elsewhere { self.rng.pick(self.keys) } else { &self.home };
        let (keys, value) = (keys_beside(key), self.value());
        self.ops.op(&keys, value)
    }

    fn single(&mut self, elsewhere: u32) -> PipelineStep {
        PipelineStep::Op(self.op(elsewhere))
    }

    /// Changes keys of one shard and then reads them, so that the order within a batch matters.
    fn read_back(&mut self, count: u64) -> Vec<PipelineStep> {
        let read = PipelineStep::Mget(keys_beside(&self.home).into());
        (0..count).map(|_| self.single(0)).chain([read]).collect()
    }

    fn memcached_command(&mut self) -> PipelineStep {
        match self.rng.chance(200_000) {
            true => PipelineStep::Mget(self.some_keys(700_000)),
            false => self.single(500_000),
        }
    }

    fn command(&mut self) -> PipelineStep {
        match self.rng.below(100) {
            0..45 => self.single(400_000),
            45..60 => PipelineStep::Mget(self.some_keys(700_000)),
            60..70 => PipelineStep::Mset { keys: self.some_keys(700_000), value: self.value() },
            70..75 => PipelineStep::Del(self.some_keys(700_000)),
            75..77 => self.longest_ttl(),
            77..90 => {
                let key = format!("{{{}}}.sum", self.home);
                PipelineStep::IncrByFloat { key, amount: (*self.rng.pick(&AMOUNTS)).into() }
            }
            _ => PipelineStep::Echo(self.value()),
        }
    }

    /// Between `WATCH` and `EXEC`, this client or another one may change the keys.
    fn transaction(&mut self) -> Vec<PipelineStep> {
        let elsewhere = *self.rng.pick(&[0, 500_000, 500_000]);
        let mut steps = Vec::new();
        for _ in 0..*self.rng.pick(&[0, 1, 1, 2, 2]) {
            steps.push(PipelineStep::Watch(self.some_keys(elsewhere)));
            match self.rng.below(10) {
                0..3 => steps.push(PipelineStep::Wait(SimDuration::millis(self.rng.below(300)))),
                3..6 => steps.push(self.single(elsewhere)),
                6 => steps.push(PipelineStep::Unwatch),
                _ => {}
            }
        }
        let ops = (0..self.rng.in_range(1..=3)).map(|_| self.op(elsewhere)).collect();
        let discards = self.rng.chance(200_000);
        steps.push(if discards { PipelineStep::Discard(ops) } else { PipelineStep::Exec(ops) });
        steps
    }

    /// Sets the longest time to live, reads it, and removes it again.
    fn longest_ttl(&mut self) -> PipelineStep {
        let (key, value) = (self.key(0), self.value());
        PipelineStep::Exec(vec![
            PlannedOp::set(&key, &value, PlannedTtl::millis(MAX_TTL_MILLIS)),
            PlannedOp::new(&key, Verb::Read),
            PlannedOp::new(&key, Verb::Touch(PlannedTtl::Never)),
        ])
    }

    fn scan(&mut self) -> PipelineStep {
        let prefix = (*self.rng.pick(&["", "", "k", "k1", "{"])).into();
        let suffix = (*self.rng.pick(&["", "", "1", ".text"])).into();
        PipelineStep::Scan { prefix, suffix, count: *self.rng.pick(&[2, 5, 10, 100]) }
    }
}
