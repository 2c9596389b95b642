//! Load of key/value clients: a few shared keys, unique values, and pauses between operations.

use labrpc::Rng;
use labrpc::sim::SimDuration;
use sim_model::kit::builder::PlanBuilder;
use sim_model::plan::{Client, KvOp, Op, Selector};

/// For half of the seeds, any server may answer this share of the reads of one key. In parts per
/// million.
const REPLICA_READS: u32 = 300_000;
/// The share of those reads that accept an outdated value, in parts per million.
const STALE_READS: u32 = 300_000;

/// Operations by type, in thousandths. The remaining operations read one key.
#[derive(Clone, Copy, Debug)]
pub struct Mix {
    pub append: u64,
    pub put: u64,
    /// Compare-and-sets. Every fifth one only requires that the key exists.
    pub cas: u64,
    pub delete: u64,
    pub scan: u64,
}

impl Mix {
    /// The load of the course: appends, reads, and a few puts.
    pub const COURSE: Mix = Mix { append: 500, put: 20, cas: 0, delete: 0, scan: 0 };
    /// All types of operations.
    pub const ALL: Mix = Mix { append: 300, put: 60, cas: 150, delete: 60, scan: 30 };
    /// Mostly reads, with a few concurrent writes.
    pub const READS: Mix = Mix { append: 150, put: 50, cas: 0, delete: 0, scan: 20 };
}

/// A group of clients with the same load.
#[derive(Clone, Debug)]
pub struct Load {
    pub clients: u32,
    /// Number of operations of each client.
    pub ops: u32,
    /// Number of keys. All clients share them.
    pub keys: u64,
    /// Whether some keys are edge cases for scans with a prefix.
    pub edge_keys: bool,
    pub mix: Mix,
    /// Maximum pause before a wave.
    pub pause: SimDuration,
    /// Number of operations in a wave. The operations of a wave follow one another without a pause.
    /// If this number is greater than 1, all clients pause equally long before a wave, so that
    /// faults hit the cluster either under load or idle.
    pub wave: u32,
    /// The share of the reads of one key that any server may answer, in parts per million. `None`:
    /// half of the seeds have [`REPLICA_READS`], the others none.
    pub replica_reads: Option<u32>,
    /// The share of the appends that a client sends through two clerks, in parts per million.
    pub repeated_appends: u32,
    pub talks_to: Selector,
}

impl Load {
    /// Returns the load of the course.
    pub fn of(clients: u32, ops: u32) -> Load {
        let pause = SimDuration::millis(40);
        Load {
            clients,
            ops,
            keys: 3,
            edge_keys: false,
            mix: Mix::COURSE,
            pause,
            wave: 1,
            replica_reads: None,
            repeated_appends: 0,
            talks_to: Selector::All,
        }
    }

    /// Samples the clients. `first` is the number of the first one. Each value starts with the
    /// number of its client, so that all values are unique.
    pub fn clients(&self, builder: &mut PlanBuilder, first: usize) -> Vec<Client> {
        let mut clients = Vec::new();
        let waves = if self.wave > 1 { self.ops.div_ceil(self.wave) } else { 0 };
        let pauses: Vec<SimDuration> = (0..waves).map(|_| self.pause(builder)).collect();
        let replica_reads = self.replica_reads.unwrap_or_else(|| {
            let has_some = builder.separate_rng("replica reads").chance(500_000);
            if has_some { REPLICA_READS } else { 0 }
        });
        for client in first..first + self.clients as usize {
            let after = |builder: &mut PlanBuilder, nth: u32| match pauses
                .get((nth / self.wave) as usize)
            {
                None => self.pause(builder),
                Some(pause) if nth.is_multiple_of(self.wave) => *pause,
                Some(_) => SimDuration::ZERO,
            };
            let mut scans = builder.separate_rng(&format!("scans of client {client}"));
            let mut replicas = builder.separate_rng(&format!("replica reads of client {client}"));
            let mut repeats = builder.separate_rng(&format!("repeated appends of client {client}"));
            let op = |nth| {
                let after = after(builder, nth);
                let op = self.op(builder, &mut scans, client, nth);
                let op = at_replica(op, &mut replicas, replica_reads);
                Op::Kv { after, op: repeated(op, &mut repeats, self.repeated_appends) }
            };
            let ops = (0..self.ops).map(op).collect();
            clients.push(Client { talks_to: self.talks_to.clone(), from: SimDuration::ZERO, ops });
        }
        clients
    }

    fn pause(&self, builder: &mut PlanBuilder) -> SimDuration {
        SimDuration::micros(builder.rng.below(self.pause.0.as_micros() as u64 + 1))
    }

    /// The name of a key. With `edge_keys`, the first key is `k`, the prefix of the numbered keys.
    /// Of several keys, the last one is the highest byte alone. Of more than three keys, the one
    /// before it is `k` with the highest byte.
    fn key(&self, number: u64) -> String {
        match self.keys - number {
            _ if self.edge_keys && number == 0 => "k".into(),
            1 if self.edge_keys => "\u{ff}".into(),
            2 if self.edge_keys && number > 1 => "k\u{ff}".into(),
            _ => format!("k{number}"),
        }
    }

    fn op(&self, builder: &mut PlanBuilder, scans: &mut Rng, client: usize, nth: u32) -> KvOp {
        let key = self.key(builder.rng.below(self.keys));
        let value = format!("{client}.{nth};");
        let Mix { append, put, cas, delete, scan } = self.mix;
        let dice = builder.rng.below(1_000);
        match dice {
            _ if dice < append => KvOp::Append { key, value },
            _ if dice < append + put => KvOp::Put { key, value },
            _ if dice < append + put + cas && dice.is_multiple_of(5) => KvOp::Update { key, value },
            _ if dice < append + put + cas => {
                KvOp::Cas { key, by_version: dice.is_multiple_of(2), value }
            }
            _ if dice < append + put + cas + delete => KvOp::Delete { key },
            _ if dice < append + put + cas + delete + scan => scan_op(scans),
            _ => KvOp::Get { key },
        }
    }
}

/// Lets any server answer a share of the reads of one key.
fn at_replica(op: KvOp, rng: &mut Rng, share: u32) -> KvOp {
    match op {
        KvOp::Get { key } if rng.chance(share) => {
            KvOp::GetAnywhere { key, stale: rng.chance(STALE_READS) }
        }
        op => op,
    }
}

/// Sends a share of the appends twice.
fn repeated(op: KvOp, rng: &mut Rng, share: u32) -> KvOp {
    match op {
        KvOp::Append { key, value } if rng.chance(share) => KvOp::AppendTwice { key, value },
        op => op,
    }
}

/// A new scan, or the next page of the last one. Most limits are so small that a scan needs several
/// pages. A prefix matches all keys, some keys, one key or none.
fn scan_op(rng: &mut Rng) -> KvOp {
    let limit = *rng.pick(&[1, 2, 3, 100]);
    if rng.chance(500_000) {
        return KvOp::NextPage { limit };
    }
    let prefix = *rng.pick(&["", "k", "k", "k1", "k\u{ff}", "\u{ff}", "x"]);
    KvOp::Scan { prefix: prefix.into(), limit }
}
