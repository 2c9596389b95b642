//! A transaction across groups takes effect in all its shards or in none, and no other operation
//! comes between its parts.
//!
//! The shards report each step that they take. This file follows their locks, and knows no keys'
//! values: `reply_matches_log` executes each committed part in its reference map.

use super::reference_map::StorePoint;
use crate::ghost::CheckResult;
use history::{Call, Key, charged_bytes, cleared_store, keys_of, quoted};
use kvapi::{OpKind, Txn};
use labrpc::{PartStage, Time};
use sim_model::checks::{CheckInfo, Needs, When};
use sim_model::system::kv::LoggedPart;
use std::collections::BTreeMap;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "atomic-commit",
    property: "A shard executes its part of a transaction once, and only if all shards have \
               prepared theirs and none has aborted. Until then, no other operation writes its \
               keys, and after the commit point, none reads their old values",
    source: "Gray and Lamport, Consensus on Transaction Commit, §2 and §3",
    lesson: "A shard that has voted to commit gives up its right to decide. It must keep its locks \
             until it learns the one verdict in the log of the home. Find the step that the shards \
             disagree about, and who sent it.",
    watches: &[],
    when: When::Before,
    needs: Needs::Log,
};

/// Bytes that an open transaction takes in a shard, and each of its operations besides its content.
const PER_RECORD: u64 = 80;
const PER_OP: u64 = 16;

/// The session of a coordinator, and a sequence number.
pub(crate) type TransactionId = [u64; 2];

/// A part that a shard has prepared, or a fence.
#[derive(Debug)]
pub(crate) struct Lock {
    pub id: TransactionId,
    /// `None` for a fence.
    pub txn: Option<Txn>,
    pub prepared_at: Time,
    from: StorePoint,
    /// Where it was released, and the number of that event.
    to: Option<(StorePoint, u64)>,
}

impl Lock {
    fn is_held_at(&self, at: StorePoint) -> bool {
        self.from <= at && self.to.is_none_or(|(to, _)| at < to)
    }

    fn covers(&self, key: &Key) -> bool {
        let covers = |txn: &Txn| cleared_store(txn).is_some() || keys_of(txn).any(|it| it == key);
        self.txn.as_ref().is_some_and(covers)
    }

    fn blocks_write(&self, call: &Call) -> bool {
        let clears = call.txn().is_some_and(|txn| cleared_store(txn).is_some());
        self.txn.is_none() || clears || call.keys().any(|key| self.covers(key))
    }
}

#[derive(Debug, Default)]
struct Transaction {
    /// The home first. Empty if no shard has prepared the transaction.
    shards: Vec<u32>,
    stages: BTreeMap<u32, PartStage>,
    /// The number of the event at which the first shard committed.
    committed_at: Option<u64>,
}

/// The steps that the shards have taken.
#[derive(Debug, Default)]
pub(crate) struct AtomicCommit {
    transactions: BTreeMap<TransactionId, Transaction>,
    /// All locks that each shard has ever had.
    locks: BTreeMap<u32, Vec<Lock>>,
    /// The positions of those that it has now.
    held: BTreeMap<(u32, TransactionId), usize>,
    /// The number of the latest event at which a transaction committed.
    pub last_commit: u64,
}

/// A step of a shard, when the first server applies it.
pub(crate) struct PartStep<'a> {
    pub id: TransactionId,
    pub shard: u32,
    pub stage: PartStage,
    /// The part, if the entry asks the shard to prepare one.
    pub logged: Option<&'a LoggedPart>,
}

impl AtomicCommit {
    /// Records a step at the event with this number and time. Returns the lock that it releases.
    pub(crate) fn step(
        &mut self,
        (event, now): (u64, Time),
        at: StorePoint,
        step: &PartStep<'_>,
    ) -> Result<Option<&Lock>, String> {
        let PartStep { id, shard, stage, logged } = *step;
        self.check(step).map_err(|why| format!("shard {shard} {why}"))?;
        let locks = self.locks.entry(shard).or_default();
        let held = self.held.get(&(shard, id)).copied();
        let is_fence = stage == PartStage::Fenced || held.is_some_and(|it| locks[it].txn.is_none());
        if !is_fence {
            let transaction = self.transactions.entry(id).or_default();
            transaction.stages.insert(shard, stage);
            logged.into_iter().for_each(|part| transaction.shards.clone_from(&part.shards));
            if stage == PartStage::Committed {
                self.last_commit =
                    self.last_commit.max(*transaction.committed_at.get_or_insert(event));
            }
        }
        let txn = logged.map(|part| part.txn.clone());
        match (stage, held) {
            (PartStage::Prepared, Some(nth)) => locks[nth].txn = txn,
            (PartStage::Prepared | PartStage::Fenced, _) => {
                self.held.insert((shard, id), locks.len());
                locks.push(Lock { id, txn, prepared_at: now, from: at, to: None });
            }
            (PartStage::Committed | PartStage::Aborted, Some(nth)) => {
                self.held.remove(&(shard, id));
                locks[nth].to = Some((at, event));
                return Ok(Some(&locks[nth]));
            }
            _ => {}
        }
        Ok(None)
    }

    /// The error completes a sentence about the shard.
    fn check(&self, &PartStep { id, shard, stage, logged }: &PartStep<'_>) -> CheckResult {
        use PartStage::{Aborted, Committed, Fenced, Forgotten, Prepared};
        let name = describe(id);
        let known = self.transactions.get(&id);
        let stage_of = |shard: &u32| known.and_then(|it| it.stages.get(shard).copied());
        let find = |test: fn(Option<PartStage>) -> bool| {
            known.into_iter().flat_map(|it| &it.shards).find(|other| test(stage_of(other)))
        };
        let why = match (stage, stage_of(&shard)) {
            (Prepared | Committed, Some(Committed | Aborted | Forgotten)) => {
                Some(format!("takes up {name} again, although it has finished it"))
            }
            (Prepared, _) => {
                let part = logged.ok_or(format!("prepares {name}, but its entry has no part"))?;
                let call = Call::Txn(part.txn.clone());
                let other = self.held_in(shard).find(|it| it.id != id && it.blocks_write(&call));
                let other = other.filter(|_| stage_of(&shard).is_none());
                other.map(|it| format!("prepares {name}, although {} has a lock", describe(it.id)))
            }
            (Committed, _) => match (find(|it| it.is_none()), find(|it| it == Some(Aborted))) {
                (Some(other), _) => {
                    Some(format!("commits {name}, but shard {other} has not voted"))
                }
                (_, Some(other)) => {
                    Some(format!("commits {name}, but shard {other} has aborted it"))
                }
                _ => known.is_none().then(|| format!("commits {name} without preparing it")),
            },
            (Aborted, _) => find(|it| matches!(it, Some(Committed | Forgotten)))
                .map(|other| format!("aborts {name}, but shard {other} has committed it")),
            (Forgotten, _) => find(|it| it == Some(Prepared)).map(|other| {
                format!("forgets the verdict of {name}, which shard {other} still needs")
            }),
            (Fenced, _) => None,
        };
        why.map_or(Ok(()), Err)
    }

    fn held_in(&self, shard: u32) -> impl Iterator<Item = &Lock> {
        let held = self.held.range((shard, [0; 2])..=(shard, [u64::MAX; 2]));
        held.map(move |(_, nth)| &self.locks[&shard][*nth])
    }

    /// The holder of a lock that a write must wait for now.
    pub(crate) fn blocks_write(&self, shard: u32, call: &Call) -> Option<TransactionId> {
        self.held_in(shard).find(|lock| lock.blocks_write(call)).map(|lock| lock.id)
    }

    /// Whether an operation had to wait at a point in the past.
    pub(crate) fn was_blocked(&self, shard: u32, at: StorePoint, call: &Call) -> bool {
        let blocks =
            |lock: &Lock| lock.blocks_write(call) && (lock.txn.is_some() || !call.is_read());
        self.ever_in(shard).any(|lock| lock.is_held_at(at) && blocks(lock))
    }

    /// Fails if a read shows a key before a write that was committed up to the event `began`.
    pub(crate) fn check_read(
        &self,
        (shard, at): (u32, StorePoint),
        key: &Key,
        began: u64,
    ) -> CheckResult {
        let writes = |lock: &&Lock| {
            let mut ops = lock.txn.iter().flat_map(|txn| &txn.ops);
            ops.any(|op| op.key == key && op.kind != OpKind::Read)
        };
        let mut pending = self.ever_in(shard).filter(|lock| lock.is_held_at(at)).filter(writes);
        match pending.find(|lock| self.committed_at(lock.id).is_some_and(|it| it <= began)) {
            Some(lock) => Err(format!(
                "read {} without {}, which had committed before the read began",
                quoted(key),
                describe(lock.id)
            )),
            None => Ok(()),
        }
    }

    fn ever_in(&self, shard: u32) -> impl Iterator<Item = &Lock> {
        self.locks.get(&shard).into_iter().flatten()
    }

    fn committed_at(&self, id: TransactionId) -> Option<u64> {
        self.transactions.get(&id)?.committed_at
    }

    /// The parts of committed transactions in a shard, each with the events at which the
    /// transaction committed and at which the shard finished it, and with the home.
    pub(crate) fn committed_parts(
        &self,
        shard: u32,
    ) -> impl Iterator<Item = (&Txn, [u64; 2], u32)> {
        self.ever_in(shard).filter_map(|lock| {
            let home = *self.transactions.get(&lock.id)?.shards.first()?;
            let end = lock.to.map_or(u64::MAX, |(_, event)| event);
            Some((lock.txn.as_ref()?, [self.committed_at(lock.id)?, end], home))
        })
    }

    /// The most bytes that a shard needs for the transactions that it has not finished.
    pub(crate) fn held_bytes(&self, shard: u32) -> u64 {
        let size = |txn: &Txn| charged_bytes(txn) as u64 + PER_OP * keys_of(txn).count() as u64;
        self.held_in(shard).map(|lock| PER_RECORD + lock.txn.as_ref().map_or(0, size)).sum()
    }

    /// Whether a shard keeps the verdict of this transaction once it has committed it.
    pub(crate) fn is_home(&self, id: TransactionId, shard: u32) -> bool {
        self.transactions.get(&id).is_some_and(|it| it.shards.first() == Some(&shard))
    }
}

pub(super) fn describe([session, seq]: TransactionId) -> String {
    format!("transaction {session}.{seq}")
}
