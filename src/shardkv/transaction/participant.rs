//! How a group applies the steps of two-phase commit.
//!
//! A shard that has finished a transaction records its sequence number in the clerk's session, as
//! for any command. That keeps the results for a retry. It also stops a late `Prepare`, which would
//! otherwise lock the keys again, and could get the part executed twice.

use super::locks::{Record, Stage};
use super::message::{Part, PartReply, TxnCommand, TxnId, TxnPlan, TxnStep, Verdict};
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::KvReply;
use crate::kvraft::store::txn::{Stores, read_txn};
use crate::rsm::sessions::DedupResult;
use crate::shardkv::bugs::bug;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupReply, LogPosition};
use crate::shardkv::shard::{Executed, Shard};
use crate::shardmaster::types::ShardId;
use kvapi::{MAX_BATCH_BYTES, MAX_VALUE, OpKind, Txn, TxnReply};
use labrpc::{Event, Index, PartStage};
use std::collections::BTreeMap;

/// The most bytes of a counter.
const COUNTER_BYTES: usize = 20;

/// The log entry of a step.
#[derive(Clone, Copy)]
struct StepEntry {
    id: TxnId,
    index: Index,
    stamp: Option<u64>,
}

impl ShardKv {
    /// Applies a step to those of its shards that the group serves.
    pub(crate) fn apply_step(
        &mut self,
        index: Index,
        TxnCommand { id, shards, step, stamp }: &TxnCommand,
    ) -> GroupReply {
        let Some(&first) = shards.first() else { return GroupReply::Changed(false) };
        if let Some(refusal) = self.refusal(first) {
            return refusal;
        }
        let entry = StepEntry { id: *id, index, stamp: *stamp };
        let served = Vec::from_iter(shards.iter().copied().filter(|it| self.shard(*it).is_some()));
        let mut for_each = |step: &dyn Fn(&mut ShardKv, ShardId) -> PartReply| {
            served.iter().map(|shard| (*shard, step(self, *shard))).collect()
        };
        GroupReply::Parts(match step {
            TxnStep::Prepare { plan, parts, .. } => {
                let parts = shards.iter().copied().zip(parts);
                let parts = Vec::from_iter(parts.filter(|(shard, _)| served.contains(shard)));
                self.prepare(entry, plan, &parts)
            }
            TxnStep::Decide(verdict) => self.decide(entry, &served, *verdict),
            TxnStep::Finish(verdict) => for_each(&|it, shard| it.finish(entry, shard, *verdict)),
            TxnStep::Forget => for_each(&|it, shard| it.forget(entry, shard)),
            TxnStep::Fence { patience } => for_each(&|it, shard| {
                it.fence(entry, shard, TxnPlan { shards: vec![shard], patience: *patience })
            }),
        })
    }

    /// Phase one. Locks all parts or none, so that a waiting transaction holds no keys here.
    fn prepare(
        &mut self,
        entry: StepEntry,
        plan: &TxnPlan,
        parts: &[(ShardId, &Part)],
    ) -> Vec<(ShardId, PartReply)> {
        let veto = |&(shard, part)| Some((shard, self.veto(entry.id, shard, part)?));
        if let Some(veto) = parts.iter().find_map(veto) {
            return vec![veto];
        }
        let mut total_bytes = 0;
        let prepare = |&(shard, part): &(ShardId, &Part)| {
            let is_new = match self.record(shard, entry.id).map(|it| &it.stage) {
                Some(Stage::Prepared(known)) => known.is_provisional && !part.is_provisional,
                _ => true,
            };
            if is_new {
                self.keep(entry, shard, plan.clone(), Stage::Prepared(part.clone()));
                self.report(entry.id, shard, PartStage::Prepared);
            }
            let kv = &self.owned.rows()[&shard].kv;
            let reply_bytes =
                most_returned(kv, if part.is_provisional { &part.reads } else { &part.txn });
            total_bytes += reply_bytes;
            let fits = total_bytes <= MAX_BATCH_BYTES as u64;
            let reads = match fits.then(|| read_txn(&part.reads, |_| kv)) {
                Some(TxnReply::Committed(results)) => results,
                _ => Vec::new(),
            };
            (shard, PartReply::Prepared { reads, reply_bytes })
        };
        parts.iter().map(prepare).collect()
    }

    /// Why a shard does not vote to commit; `None` if it does.
    fn veto(&self, id: TxnId, shard: ShardId, part: &Part) -> Option<PartReply> {
        match self.record(shard, id).map(|it| &it.stage) {
            Some(Stage::Prepared(_)) => return None,
            Some(_) => return Some(PartReply::Forgotten),
            None => {}
        }
        let owned = &self.owned.rows()[&shard];
        if let Some(outcome) = owned.outcome(id)
            && !bug!(self, LatePrepareAccepted)
        {
            Some(outcome)
        } else if owned.blocks_part(part) && !bug!(self, PrepareIgnoresLocks) {
            Some(PartReply::Locked)
        } else {
            part.txn.guards.iter().any(|it| !owned.kv.holds(it)).then_some(PartReply::GuardFailed)
        }
    }

    /// The commit point. The home commits only a part that is still prepared, so of a clerk that
    /// commits and a leader that aborts, the one whose entry comes first wins.
    fn decide(
        &mut self,
        entry: StepEntry,
        shards: &[ShardId],
        proposed: Verdict,
    ) -> Vec<(ShardId, PartReply)> {
        let home = shards[0];
        let plan = self.record(home, entry.id).map(|record| record.plan.clone());
        let is_prepared = self.prepared_part(home, entry.id).is_some();
        let reply = match plan.is_some() {
            true => self.finish(entry, home, proposed),
            // Presumed abort: without a record, the transaction is over or has not begun.
            false => self.finish(entry, home, Verdict::Abort),
        };
        let verdict = match reply {
            PartReply::Committed(_) => Verdict::Commit,
            PartReply::Locked => return vec![(home, reply)],
            _ => Verdict::Abort,
        };
        if let Some(plan) = plan.filter(|_| is_prepared && verdict == Verdict::Commit) {
            self.keep(entry, home, plan, Stage::Committed);
            bug!(self, VerdictForgottenEarly => self.forget(entry, home));
        }
        let others = shards[1..].iter().map(|shard| (*shard, self.finish(entry, *shard, verdict)));
        [(home, reply)].into_iter().chain(others).collect()
    }

    /// Phase two. Executes or drops the part of a shard, and unlocks its keys.
    fn finish(&mut self, entry: StepEntry, shard: ShardId, verdict: Verdict) -> PartReply {
        let StepEntry { id, index, stamp } = entry;
        let owned = &self.owned.rows()[&shard];
        match self.record(shard, id).map(|it| &it.stage) {
            Some(Stage::Committed) => return owned.results(id),
            Some(_) if verdict == Verdict::Commit && owned.locks.is_fenced() => {
                return PartReply::Locked;
            }
            Some(_) => {}
            // A shard drops a prepared part only when it has executed it.
            None if verdict == Verdict::Commit => return owned.results(id),
            None => {
                if let Some(outcome) = owned.outcome(id) {
                    return outcome;
                }
            }
        }
        let position = LogPosition { group: self.config.group, index };
        let max_sessions = self.config.sessions;
        let reply = self.change_shard(shard, |owned| {
            let mut reply = TxnReply::Aborted;
            if let Some(Record { stage: Stage::Prepared(part), .. }) = owned.locks.remove(id) {
                if verdict == Verdict::Commit {
                    reply = owned.kv.execute_txn(&part.txn);
                }
                part.txn.keys().for_each(|key| owned.kv.expire_if_spared(key));
                owned.note_write(verdict == Verdict::Commit && part.txn.may_start_ttl(), stamp);
            }
            owned.remember(id, position, &reply, max_sessions);
            reply
        });
        match reply {
            TxnReply::Committed(results) => {
                self.report(id, shard, PartStage::Committed);
                PartReply::Committed(Some((position, results)))
            }
            TxnReply::Aborted => {
                self.report(id, shard, PartStage::Aborted);
                PartReply::Aborted
            }
        }
    }

    fn forget(&mut self, entry: StepEntry, shard: ShardId) -> PartReply {
        if let Some(Stage::Committed) = self.record(shard, entry.id).map(|it| &it.stage) {
            // The backup may have another shard in which the transaction is still prepared.
            if self.owned.rows()[&shard].locks.is_fenced() {
                return PartReply::Locked;
            }
            self.change_shard(shard, |owned| owned.locks.remove(entry.id));
            self.report(entry.id, shard, PartStage::Forgotten);
        }
        PartReply::Done
    }

    fn fence(&mut self, entry: StepEntry, shard: ShardId, plan: TxnPlan) -> PartReply {
        if let Some(Record { stage: Stage::Fence(position), .. }) = self.record(shard, entry.id) {
            return PartReply::Fenced(*position);
        }
        let position = LogPosition { group: self.config.group, index: entry.index };
        self.keep(entry, shard, plan, Stage::Fence(position));
        self.report(entry.id, shard, PartStage::Fenced);
        PartReply::Fenced(position)
    }

    /// Whether a leader should let a step wait, because the step would only meet a lock.
    pub(crate) fn is_step_blocked(&self, command: &TxnCommand) -> bool {
        let shards = command.shards.iter().map(|shard| self.shard(*shard));
        match &command.step {
            TxnStep::Prepare { parts, waits, .. } => shards.zip(parts).any(|(shard, part)| {
                let shard = shard.filter(|it| !it.locks.records().contains_key(&command.id));
                *waits && shard.is_some_and(|it| it.blocks_part(part))
            }),
            TxnStep::Decide(Verdict::Commit)
            | TxnStep::Finish(Verdict::Commit)
            | TxnStep::Forget => shards.flatten().any(|it| it.locks.is_fenced()),
            TxnStep::Decide(_) | TxnStep::Finish(_) | TxnStep::Fence { .. } => false,
        }
    }

    /// The shards in which a step may give a key a new TTL.
    pub(crate) fn shards_with_new_ttls(&self, command: &TxnCommand) -> Vec<ShardId> {
        let (TxnStep::Decide(Verdict::Commit) | TxnStep::Finish(Verdict::Commit)) = command.step
        else {
            return Vec::new();
        };
        let starts_ttl = |shard: &ShardId| {
            self.prepared_part(*shard, command.id).is_some_and(|it| it.txn.may_start_ttl())
        };
        command.shards.iter().copied().filter(starts_ttl).collect()
    }

    fn record(&self, shard: ShardId, id: TxnId) -> Option<&Record> {
        self.shard(shard)?.locks.records().get(&id)
    }

    fn prepared_part(&self, shard: ShardId, id: TxnId) -> Option<&Part> {
        if let Stage::Prepared(part) = &self.record(shard, id)?.stage { Some(part) } else { None }
    }

    fn keep(&mut self, entry: StepEntry, shard: ShardId, plan: TxnPlan, stage: Stage) {
        self.change_shard(shard, |owned| owned.locks.insert(entry.id, plan, stage, entry.index));
    }

    #[track_caller]
    fn report(&mut self, TxnId { session, seq }: TxnId, shard: ShardId, stage: PartStage) {
        self.add_event(Event::TransactionPart { id: [session.0, seq], shard: shard.0, stage });
    }
}

impl Shard {
    fn blocks_part(&self, part: &Part) -> bool {
        part.txn.keys().any(|key| self.locks.blocks_txn(&part.txn, key))
    }

    /// What the clerk's session says about a transaction; `None` if the transaction is new.
    pub(super) fn outcome(&self, id: TxnId) -> Option<PartReply> {
        match self.sessions.check(Index(0), id.session, id.seq) {
            DedupResult::Fresh | DedupResult::Unregistered => None,
            DedupResult::Duplicate(
                index,
                Executed { group, reply: KvReply::Batch(mut replies) },
            ) => {
                let Some(TxnReply::Committed(results)) = replies.pop() else {
                    return Some(PartReply::Aborted);
                };
                Some(PartReply::Committed(Some((LogPosition { group, index }, results))))
            }
            _ => Some(PartReply::Forgotten),
        }
    }

    /// The reply for a part that is known to be executed.
    fn results(&self, id: TxnId) -> PartReply {
        let known = self.outcome(id).filter(|it| matches!(it, PartReply::Committed(_)));
        known.unwrap_or(PartReply::Committed(None))
    }

    /// Records the end of a transaction in its session, unless the clerk has moved on.
    fn remember(&mut self, id: TxnId, at: LogPosition, reply: &TxnReply, max_sessions: u64) {
        if self.begin_once(at.index, (id.session, id.seq), max_sessions).is_ok() {
            let executed = Executed { group: at.group, reply: KvReply::Batch(vec![reply.clone()]) };
            self.sessions.record(at.index, id.session, id.seq, executed);
        }
    }
}

/// The most bytes of values that a part can return. A part cannot stop when the reply of the whole
/// transaction is full, so the clerk must know this before it commits.
fn most_returned(kv: &Kv, txn: &Txn) -> u64 {
    let Some(last) = txn.ops.iter().rposition(|op| op.returns_value) else { return 0 };
    let mut lengths = BTreeMap::new();
    let mut total = 0;
    let mut previous = 0;
    for op in &txn.ops[..=last] {
        let stored = || kv.slot(&op.key).map_or(0, |slot| slot.value().len());
        let length = lengths.entry(&op.key).or_insert_with(stored);
        total += if op.returns_value { *length as u64 } else { 0 };
        let after = match &op.kind {
            OpKind::Set { value, .. } => value.len(),
            OpKind::Append(more) | OpKind::Prepend(more) => *length + more.len(),
            OpKind::SetRange { offset, bytes } => *offset as usize + bytes.len(),
            OpKind::Incr(_) | OpKind::IncrUnsigned(_) | OpKind::DecrUnsigned(_) => COUNTER_BYTES,
            OpKind::AddDecimal(_) => kvapi::MAX_DECIMAL,
            OpKind::CopyPrevious => previous,
            OpKind::Read | OpKind::Delete | OpKind::Touch(_) => 0,
            OpKind::Require { .. } | OpKind::Clear { .. } => 0,
        };
        *length = after.min(MAX_VALUE).max(*length);
        previous = *length;
    }
    total
}
