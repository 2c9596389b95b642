//! The rarer commands of Redis in the swarms: they replace a share of the transactions, and use
//! the same keys.

use crate::feature::{Aspect, Feature};
use labrpc::Rng;
use sim_model::PlannedCall;
use sim_model::history::MAX_KEY;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{ExpireOption, KvOp, Op, Plan, PlannedCommand};

pub(crate) const FEATURE: Feature = Feature {
    name: "redis-commands",
    about: "the rarer commands of Redis replace some of the transactions",
    needs: |it| it.has_extended_ops,
    changes: &[Aspect::Cluster, Aspect::EdgeCases],
    install: |builder, plan, _| add_extended_calls(builder, plan),
    ..Feature::WORKLOAD
};

/// The share of the transactions, in parts per million.
const SHARE: u32 = 400_000;

fn add_extended_calls(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("extended calls");
    let (clears, mut count) = (*rng.pick(&[0, 30_000, 100_000]), 0);
    let mut edges = builder.separate_rng("extended calls at the edges");
    let mut spans = builder.separate_rng("extended calls across shards");
    let mut previous = None;
    for op in plan.clients.iter_mut().flat_map(|client| &mut client.ops) {
        let Op::Kv { op, .. } = op else { continue };
        let KvOp::Txn(txn) = op else { continue };
        if !rng.chance(SHARE) {
            continue;
        }
        count += 1;
        let key = txn.ops[0].key.as_bytes();
        let key = String::from_utf8_lossy(kvapi::hash_tag(key).unwrap_or(key)).into_owned();
        let call = if rng.chance(clears) {
            PlannedCall::Clear { store_of: key.clone(), listed: *rng.pick(&[0, 2, 1_024]) }
        } else {
            let mut keys = super::transaction_load::keys_beside(&key);
            // Then `RENAME`, `MSETNX` and `MULTI` often have keys of two shards.
            if let Some(other) = previous.replace(keys[1].clone())
                && spans.chance(300_000)
            {
                keys[1] = other;
            }
            let commands = 0..*rng.pick(&[1, 1, 1, 2, 3]);
            let draw = |nth| command(&mut rng, &keys, format!("x{count}.{nth};"));
            PlannedCall::Redis(commands.map(draw).collect())
        };
        *op = at_an_edge(&mut edges, &key).unwrap_or(call).to_op();
    }
}

/// Sometimes, a call just within or just beyond a rule of the store.
fn at_an_edge(rng: &mut Rng, key: &str) -> Option<PlannedCall> {
    let beyond = rng.below(2) as usize;
    Some(match rng.below(100) {
        0..3 => {
            PlannedCall::MixedClear { store_of: format!("{{{key}}}.none"), guarded: beyond > 0 }
        }
        3 => {
            let key = "z".repeat(MAX_KEY + beyond);
            PlannedCall::Redis(vec![PlannedCommand::Delex { key, equal: true }])
        }
        // Each copy counts as 64 KiB, so 64 copies with their keys are too large.
        4 => {
            let (from, to) = (format!("{{{key}}}.none"), key.into());
            PlannedCall::Redis(vec![PlannedCommand::Rename { from, to, nx: false }; 63 + beyond])
        }
        _ => return None,
    })
}

fn command(rng: &mut Rng, keys: &[String; 3], value: String) -> PlannedCommand {
    let (key, other) = (rng.pick(&keys[..2]).clone(), rng.pick(keys).clone());
    let (equal, offset) = (rng.chance(700_000), rng.below(12) as u16);
    match rng.below(100) {
        0..15 => PlannedCommand::Set { key, value, equal },
        15..25 => PlannedCommand::Delex { key: other, equal },
        25..45 => {
            let options = [ExpireOption::Nx, ExpireOption::Xx, ExpireOption::Gt, ExpireOption::Lt];
            let (millis, option) = (100 * rng.below(30) as u32, *rng.pick(&options));
            PlannedCommand::Pexpire { key: other, millis, option }
        }
        45..50 => PlannedCommand::PexpireTime { key: other },
        50..60 => PlannedCommand::GetRange { key, start: offset, end: rng.below(20) as u16 },
        60..68 => PlannedCommand::SetRange { key, offset, value },
        68..78 => {
            let hundredths = *rng.pick(&[50, 50, -50, 200, -1]);
            PlannedCommand::IncrByFloat { key: keys[2].clone(), hundredths }
        }
        78..86 => PlannedCommand::MsetNx { keys: [key, other], value },
        _ => PlannedCommand::Rename { from: other, to: key, nx: rng.chance(300_000) },
    }
}
