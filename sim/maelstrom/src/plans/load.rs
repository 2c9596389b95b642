//! Draws the operations of the clients, in about the mix of Maelstrom's generators.

use super::TimedOp;
use crate::plans::options::RunShape;
use crate::workload::{KEYS, PlannedAccess, RegisterOp, Workload, WorkloadOp};
use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim::plan::{Client, KvOp, Op, Selector};
use sim::scenario::dsl::idle_client;
use std::collections::BTreeSet;

/// Each client contacts only one server.
pub fn clients(rng: &mut Rng, workload: Workload, shape: &RunShape, millis: u64) -> Vec<Client> {
    let server = |client| Selector::s(client % shape.servers() + 1);
    let mut clients = Vec::from_iter((0..shape.clients()).map(|it| idle_client(server(it))));
    let keys = Vec::from_iter((0..shape.key_count.unwrap_or(10)).map(|key| (key, 0)));
    let (mut source, mut micros) = (OpSource { rng, shape, keys }, 0);
    let mut has_polled = BTreeSet::new();
    while micros < millis * 1_000 && shape.rate() > 0.0 {
        let client = source.rng.below(clients.len() as u64) as u32;
        // At a server of `lin-kv` that is cut off, the writers mostly wait for their timeouts. So
        // only a client that never writes sees its stale values.
        let mut op = source.draw(workload, client / shape.servers() % 3 < 2);
        // Maelstrom's client polls no log until it has been assigned some.
        if matches!(op, WorkloadOp::Poll(_)) && has_polled.insert(client) {
            op = WorkloadOp::Poll(Vec::new());
        }
        let op = KvOp::Custom(serde_json::json!(TimedOp { at: SimDuration::micros(micros), op }));
        clients[client as usize].ops.push(Op::Kv { after: SimDuration::ZERO, op });
        micros += source.rng.in_range(0..=(2e6 / shape.rate()) as u64);
    }
    clients
}

struct OpSource<'a> {
    rng: &'a mut Rng,
    shape: &'a RunShape,
    /// The keys in use, each with the number of its writes.
    keys: Vec<(u64, u64)>,
}

impl OpSource<'_> {
    fn draw(&mut self, workload: Workload, writes: bool) -> WorkloadOp {
        use {Workload::*, WorkloadOp as Op};
        match (workload, self.rng.below(24)) {
            (Echo, _) => Op::Echo,
            (UniqueIds, _) => Op::Generate,
            (LinKv, 0..6) if writes => Op::Kv(RegisterOp::Write, self.rng.below(KEYS)),
            (LinKv, 6..12) if writes => Op::Kv(RegisterOp::Cas, self.rng.below(KEYS)),
            (LinKv, 12..15) if writes => Op::Kv(RegisterOp::CasFromUnused, self.rng.below(KEYS)),
            (LinKv, _) => Op::Kv(RegisterOp::Read, self.rng.below(KEYS)),
            (Broadcast | GSet, 0..12) => Op::AddElement,
            (Broadcast | GSet, _) => Op::ReadSet,
            (GCounter, 0..8) => Op::Add(self.rng.below(5) as i8),
            (PnCounter, 0..12) => Op::Add(self.rng.below(10) as i8 - 5),
            (GCounter | PnCounter, _) => Op::ReadCounter,
            (Kafka, 0..11) => Op::Send(self.key(true)),
            (Kafka, 11..22) => Op::Poll(self.some_keys()),
            (Kafka, _) => Op::ListOffsets(self.some_keys()),
            (TxnRwRegister | TxnListAppend, _) => {
                let length = self.rng.in_range(1..=self.shape.max_txn_length.unwrap_or(4));
                let step = |_| match self.rng.below(2) {
                    0 => PlannedAccess::Read(self.key(false)),
                    _ => PlannedAccess::Write(self.key(true)),
                };
                Op::Txn((0..length).map(step).collect())
            }
        }
    }

    /// Each key is half as likely as the one before it, so that operations conflict.
    fn key(&mut self, is_write: bool) -> u64 {
        let count = self.keys.len();
        let nth = (0..count).find(|_| self.rng.chance(500_000)).unwrap_or(0);
        let (key, writes) = &mut self.keys[nth];
        if is_write && *writes == self.shape.max_writes_per_key.unwrap_or(16) {
            (*key, *writes) = (*key + count as u64, 0);
        }
        *writes += u64::from(is_write);
        *key
    }

    fn some_keys(&mut self) -> Vec<u64> {
        let count = self.rng.in_range(1..=3);
        Vec::from_iter(BTreeSet::from_iter((0..count).map(|_| self.key(false))))
    }
}
