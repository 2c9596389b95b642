//! Transactions and watchers in the swarms: they replace a share of the other operations.
//!
//! A transaction uses the key `k` of the operation that it replaces, and the keys `{k}.text` and
//! `{k}.count`, which are in the same shard. So transactions meet the other operations.

use crate::feature::{Aspect, Feature, STORES};
use crate::nemesis::NemesisSteps;
use labrpc::Rng;
use labrpc::sim::{DurationRange, SimDuration};
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{
    Action, ClientProtocol, KvOp, Op, Plan, PlannedCondition, PlannedOp, PlannedTtl, PlannedTxn,
    Selector, Verb,
};

pub(crate) const FEATURE: Feature = Feature {
    name: "transactions",
    about: "transactions, keys with a time to live, and watchers replace some of the operations",
    needs: |it| it.abilities.transactions,
    percent: 60,
    install: |builder, plan, _| add_transactions(builder, plan),
    ..Feature::WORKLOAD
};

/// The jumps among the random faults are too short and too rare to expire a key early.
pub(crate) const LONG_CLOCK_JUMPS: Feature = Feature {
    name: "long-clock-jumps",
    about: "the clocks of leaders jump by more than most keys have left to live",
    labs: STORES,
    needs: |it| it.abilities.transactions,
    percent: 25,
    changes: &[Aspect::Faults, Aspect::ClockJumps],
    install: |builder, plan, duration| {
        let ttl = PlannedTtl::millis(2_000);
        let set = |nth| KvOp::txn([PlannedOp::set(&format!("jump{nth}"), "v", ttl)]);
        super::add_steady_client(plan, duration, (0..8).map(set).collect());
        for at in builder.times(duration, DurationRange::millis(500, 4_000)) {
            let by = SimDuration::millis(builder.rng.in_range(1_000..=4_000));
            plan.at(at, Action::ClockJump { who: Selector::Leader, by });
        }
    },
    ..Feature::FAULT
};

/// The choices of one seed, and the random numbers of one client.
pub(crate) struct TxnLoad {
    rng: Rng,
    /// The share of the operations that are replaced, in parts per million.
    share: u32,
    /// The share of the writes that give a time to live, in parts per million.
    expiring: u32,
    /// Half of the new operations use this key, so that clients contend even among many keys.
    hot_key: String,
    via: Option<ClientProtocol>,
    /// Unless this is empty, each operation of a transaction uses the shard of one of these keys.
    spread: Vec<String>,
}

fn add_transactions(builder: &PlanBuilder, plan: &mut Plan) {
    let mut rng = builder.separate_rng("transactions");
    let Some(hot_key) = plan.service_ops().into_iter().find_map(key_of) else { return };
    let share = *rng.pick(&[200_000, 500_000, 900_000]);
    let expiring = *rng.pick(&[0, 200_000, 600_000, 600_000]);
    let kept = *rng.pick(&[0, 100, 500, 2_000, 2_000]);
    plan.knobs.change_log_bytes = kept;
    for (client, number) in plan.clients.iter_mut().zip(1..) {
        let mut rng = builder.separate_rng(&format!("transactions of client {number}"));
        let via =
            *rng.pick(&[None, None, Some(ClientProtocol::Redis), Some(ClientProtocol::Memcached)]);
        let mut load =
            TxnLoad { rng, share, expiring, hot_key: hot_key.clone(), via, spread: Vec::new() };
        load.replace(&mut client.ops, number);
    }
    plan.sampled.push(format!(
        "{} % of the operations, {} % of their writes with a time to live, {kept} bytes of changes",
        share / 10_000,
        expiring / 10_000
    ));
}

/// A key, and a text and a counter in the same shard.
pub(crate) fn keys_beside(key: &str) -> [String; 3] {
    [key.into(), format!("{{{key}}}.text"), format!("{{{key}}}.count")]
}

pub(super) fn key_of(op: &KvOp) -> Option<String> {
    match op {
        KvOp::Get { key }
        | KvOp::GetAnywhere { key, .. }
        | KvOp::Put { key, .. }
        | KvOp::Append { key, .. }
        | KvOp::Cas { key, .. } => Some(key.clone()),
        _ => None,
    }
}

/// The keys that a transaction compares with what its client saw last.
fn compared_keys(txn: &PlannedTxn) -> Vec<&str> {
    let compares = |op: &&PlannedOp| {
        matches!(op.condition, Some(PlannedCondition::SameVersion | PlannedCondition::SameValue))
    };
    let keys = txn.ops.iter().filter(compares).map(|op| &op.key);
    keys.chain(&txn.guards).map(String::as_str).collect()
}

impl TxnLoad {
    /// A load that only draws single operations for a protocol.
    pub(super) fn of_commands(rng: Rng, expiring: u32, via: ClientProtocol) -> TxnLoad {
        TxnLoad {
            rng,
            share: 0,
            expiring,
            hot_key: String::new(),
            via: Some(via),
            spread: Vec::new(),
        }
    }

    /// A load whose transactions use the shards of all these keys.
    pub(crate) fn across(
        rng: Rng,
        keys: &[String],
        expiring: u32,
        via: Option<ClientProtocol>,
    ) -> TxnLoad {
        TxnLoad {
            rng,
            share: 800_000,
            expiring,
            hot_key: keys[0].clone(),
            via,
            spread: keys.into(),
        }
    }

    pub(crate) fn replace(&mut self, ops: &mut [Op], client: u32) {
        // A transaction that waits for the read of the keys that it compares.
        let mut next = None;
        for (nth, op) in ops.iter_mut().enumerate() {
            let Op::Kv { op, .. } = op else { continue };
            if let Some(txn) = next.take() {
                *op = KvOp::Txn(txn);
                continue;
            }
            let Some(key) = key_of(op).filter(|_| self.rng.chance(self.share)) else { continue };
            let key = if self.rng.chance(500_000) { self.hot_key.clone() } else { key };
            if self.rng.chance(200_000) {
                *op = self.watch(key);
                continue;
            }
            let txn = self.txn(&key, &format!("{client}.{nth}"));
            let reads: Vec<_> = compared_keys(&txn).into_iter().map(PlannedOp::get).collect();
            *op = if !reads.is_empty() && self.rng.chance(800_000) {
                next = Some(txn);
                KvOp::Txn(PlannedTxn { guards: Vec::new(), ops: reads, via: self.via })
            } else {
                KvOp::Txn(txn)
            };
        }
    }

    fn watch(&mut self, key: String) -> KvOp {
        let prefix = (*self.rng.pick(&["", "", "", "k", "{"])).into();
        KvOp::Watch { prefix, store_of: Some(key), from_now: self.rng.chance(50_000) }
    }

    /// `label` makes the values unique.
    fn txn(&mut self, key: &str, label: &str) -> PlannedTxn {
        if !self.spread.is_empty() {
            return self.txn_across(label);
        }
        let keys = keys_beside(key);
        let count = *self.rng.pick(&[1, 1, 1, 1, 1, 1, 2, 2, 3]);
        let ops = (0..count).map(|nth| self.op(&keys, format!("{label}.{nth};"))).collect();
        let is_guarded = self.rng.chance(if count > 1 { 500_000 } else { 30_000 });
        let guards = keys.into_iter().filter(|_| is_guarded && self.rng.chance(500_000)).collect();
        PlannedTxn { guards, ops, via: self.via }
    }

    fn txn_across(&mut self, label: &str) -> PlannedTxn {
        let mut txn = PlannedTxn { guards: Vec::new(), ops: Vec::new(), via: self.via };
        let only_reads = self.rng.chance(300_000);
        let guarded = if self.rng.chance(300_000) { 600_000 } else { 0 };
        for nth in 0..self.rng.in_range(2..=4) {
            let keys = keys_beside(self.rng.pick(&self.spread));
            let op = self.op(&keys, format!("{label}.{nth};"));
            txn.guards.extend(self.rng.chance(guarded).then(|| op.key.clone()));
            txn.ops.push(if only_reads { PlannedOp::get(&op.key) } else { op });
        }
        txn.guards.sort();
        txn.guards.dedup();
        txn
    }

    pub(super) fn op(&mut self, keys: &[String; 3], value: String) -> PlannedOp {
        use PlannedCondition::{Absent, Present, SameValue, SameVersion};
        let is_memcached = self.via == Some(ClientProtocol::Memcached);
        let by = self.rng.in_range(1..=9);
        let verb = match self.rng.below(100) {
            0..25 => {
                let has_flags = self.via != Some(ClientProtocol::Redis) && self.rng.chance(600_000);
                let flags = if has_flags { self.rng.below(1 << 32) as u32 } else { 0 };
                Verb::Set { value, flags, expire: self.ttl() }
            }
            25..35 => Verb::Touch(self.ttl()),
            35..45 => Verb::Append(value),
            45..48 => Verb::Prepend(value),
            48..52 => Verb::Delete,
            52..56 => Verb::IncrUnsigned(by),
            56..59 => Verb::DecrUnsigned(by),
            59..75 => Verb::Incr(*self.rng.pick(&[1, 1, 1, 1, by as i64, -2, -2, i64::MAX])),
            _ => Verb::Read,
        };
        let (usual_keys, conditions): (_, &[_]) = match verb {
            Verb::Set { .. } => (
                &keys[..2],
                &[None, None, Some(Absent), Some(Present), Some(SameVersion), Some(SameValue)],
            ),
            Verb::Append(_) | Verb::Prepend(_) if is_memcached => (&keys[..2], &[Some(Present)]),
            Verb::Append(_) | Verb::Prepend(_) => (&keys[..2], &[None, None, None, Some(Present)]),
            Verb::IncrUnsigned(_) | Verb::DecrUnsigned(_) => (&keys[2..], &[None, Some(Present)]),
            Verb::Incr(_) => (&keys[2..], &[None]),
            Verb::Read | Verb::Touch(_) | Verb::Delete => (&keys[..], &[None]),
        };
        let keys = if self.rng.chance(50_000) { &keys[..] } else { usual_keys };
        let get = self.rng.chance(if verb == Verb::Read { 800_000 } else { 200_000 });
        let (key, condition) = (self.rng.pick(keys).clone(), *self.rng.pick(conditions));
        PlannedOp { key, verb, condition, get }
    }

    /// Times to live are short, so that keys expire during the faults.
    fn ttl(&mut self) -> PlannedTtl {
        if !self.rng.chance(self.expiring) {
            *self.rng.pick(&[PlannedTtl::Never, PlannedTtl::Never, PlannedTtl::AsBefore])
        } else if self.via == Some(ClientProtocol::Memcached) {
            PlannedTtl::millis(*self.rng.pick(&[0, 1_000, 1_000, 1_000, 2_000]))
        } else {
            let longest = *self.rng.pick(&[20, 500, 1_500, 3_000]);
            PlannedTtl::millis(self.rng.in_range(0..=longest))
        }
    }
}
