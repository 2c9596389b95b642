//! Transactions across shards in the swarms: further clients that contend for a few keys.

use crate::feature::{Feature, Lab};
use crate::kv::load::{Load, Mix};
use crate::kv::transaction_load::{TxnLoad, keys_beside};
use crate::messages::every;
use crate::nemesis::NemesisSteps;
use labrpc::sim::{DurationRange, SimDuration};
use labrpc::{Rng, settings};
use sim_model::PlannedCall;
use sim_model::kit::builder::{PlanBuilder, size_between};
use sim_model::plan::{ClientProtocol, KvOp, MessageClass, Op, Plan, PlannedCommand};

pub(crate) const FEATURE: Feature = Feature {
    name: "spanning-transactions",
    about: "further clients contend for a few keys with transactions across shards",
    labs: &[Lab::Shards],
    needs: |it| it.has_transactions_across_shards,
    percent: 60,
    install: |builder, plan, duration| {
        add_transactions_across_shards(builder, plan, duration, Mix::ALL);
    },
    ..Feature::WORKLOAD
};

/// The operations of a wave follow each other without a pause.
const WAVE: u32 = 5;

/// Adds clients that are active for about this long.
pub(crate) fn add_transactions_across_shards(
    builder: &mut PlanBuilder,
    plan: &mut Plan,
    duration: SimDuration,
    mix: Mix,
) {
    let mut rng = builder.separate_rng("transactions across shards");
    let ops = 6 * duration.0.as_secs().min(10) as u32;
    // These keys are also those of the other clients.
    let keys = Vec::from_iter((0..rng.in_range(2..=4)).map(|nth| format!("k{nth}")));
    let expiring = *rng.pick(&[0, 0, 200_000, 600_000]);
    let pause = SimDuration(duration.0 * 2 * WAVE / ops);
    let load = Load {
        keys: keys.len() as u64,
        mix,
        pause,
        wave: WAVE,
        ..Load::of(rng.in_range(2..=3) as u32, ops)
    };
    let mut clients = load.clients(builder, plan.clients.len() + 1);
    for (client, number) in clients.iter_mut().zip(plan.clients.len() as u32 + 1..) {
        let via = *rng.pick(&[None, None, Some(ClientProtocol::Redis)]);
        let own = builder.separate_rng(&format!("transactions of client {number}"));
        TxnLoad::across(own, &keys, expiring, via).replace(&mut client.ops, number);
        for (nth, op) in client.ops.iter_mut().enumerate() {
            if let Op::Kv { op: op @ KvOp::Txn(_), .. } = op
                && rng.chance(120_000)
            {
                *op = dependent(&mut rng, &keys, format!("d{number}.{nth};")).to_op();
            }
        }
    }
    plan.clients.extend(clients);
    if rng.chance(600_000) {
        // Otherwise the steps of a transaction reach all groups at almost the same time.
        let requests = every(MessageClass::ClientRequest).share(300_000);
        plan.at(SimDuration::micros(1), requests.delay("skew", DurationRange::millis(5, 100)));
    }
    if rng.chance(400_000) {
        plan.set(settings::STALLED_COORDINATORS.name, size_between(&mut rng, 10_000, 100_000));
    }
}

/// Commands in which one key depends on another.
fn dependent(rng: &mut Rng, keys: &[String], value: String) -> PlannedCall {
    let mut key = || {
        let beside = keys_beside(rng.pick(keys));
        rng.pick(&beside[..2]).clone()
    };
    let [one, other, third] = [key(), key(), key()];
    let rename = |from, to, nx| PlannedCommand::Rename { from, to, nx };
    PlannedCall::Redis(match rng.below(4) {
        0 => vec![PlannedCommand::MsetNx { keys: [one, other], value }],
        1 => vec![rename(one, other.clone(), false), rename(other, third, rng.chance(500_000))],
        2 => vec![
            PlannedCommand::Set { key: one.clone(), value, equal: true },
            rename(one, other, true),
        ],
        _ => vec![rename(one, other, false)],
    })
}
