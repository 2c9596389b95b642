//! Transactions on any keys of one group. Each is part of one log entry, and needs no locks.
//!
//! A group runs the transactions of a batch until one has a key that it does not serve, or that a
//! transaction across groups has locked. The session of the first key's shard records the reply,
//! even if it is empty. So the clerk knows that no late copy will execute the rest.

use super::bugs::bug;
use super::machine::ShardKv;
use super::operation::{GroupAnswer, GroupCommand, GroupQuery, PartRead};
use super::shard::{Executed, Shard};
use super::transaction::locks::{Locks, Record};
use super::transaction::message::TxnId;
use crate::kvraft::machine::Kv;
use crate::kvraft::operation::{KvAnswer, KvCommand, KvReply};
use crate::kvraft::store::limits::{check_batch, first_key};
use crate::kvraft::store::txn::{Stores, read_txn, run_batch};
use crate::rsm::machine::LockedQuery;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::shardmaster::types::{ShardId, shard_of};
use bytes::Bytes;
use kvapi::{Txn, TxnOp, TxnReply};
use labrpc::Index;
use std::collections::{BTreeMap, BTreeSet};

/// The shards that a group serves, and the number of all shards.
struct ServedShards<'a>(&'a mut BTreeMap<ShardId, Shard>, u32);

impl Stores for ServedShards<'_> {
    fn store_of(&mut self, key: &[u8]) -> &mut Kv {
        &mut self.0.get_mut(&shard_of(key, self.1)).expect("the group serves the key").kv
    }

    fn copy(&mut self, from: &Bytes, to: &Bytes) -> Option<()> {
        if shard_of(from, self.1) == shard_of(to, self.1) {
            return self.store_of(to).copy(from, to);
        }
        // Each shard has a clock of its own.
        let write = self.store_of(from).stored_key(from)?.into_write();
        self.store_of(to).execute_txn(&TxnOp::new(to.clone(), write).into());
        Some(())
    }
}

impl ShardKv {
    /// Executes as many transactions as it can. The group serves the first key.
    pub(super) fn execute_prefix(
        &mut self,
        index: Index,
        (session, seq): (SessionId, u64),
        batch: &[Txn],
        stamp: Option<u64>,
    ) -> ApplyOutcome<Executed> {
        let first = self.shard_of(first_key(batch));
        let max_sessions = self.config.sessions;
        let begun =
            self.change_shard(first, |it| it.begin_once(index, (session, seq), max_sessions));
        if let Err(outcome) = begun {
            return outcome;
        }
        let served = batch.iter().take_while(|txn| self.serves(txn)).count();
        let free = batch[..served].iter().take_while(|txn| !self.blocks_txn(txn)).count();
        let batch = &batch[..free];

        let shards = self.preload(batch);
        let ttl_ops = batch.iter().flat_map(|txn| &txn.ops).filter(|op| op.kind.may_start_ttl());
        let with_new_ttls = BTreeSet::from_iter(ttl_ops.map(|op| self.shard_of(&op.key)));
        let count = self.shard_count();
        let replies = self.owned.change_all(&shards, |owned| {
            let mut stores = ServedShards(owned, count);
            let replies = run_batch(batch, |txn| stores.execute_txn(txn));
            for (id, shard) in owned.iter_mut().filter(|(id, _)| shards.contains(id)) {
                shard.note_write(with_new_ttls.contains(id), stamp);
            }
            replies
        });
        shards.into_iter().for_each(|shard| self.track(shard));

        let reply = if served == 0 { KvReply::NotServed } else { KvReply::Batch(replies) };
        let executed = Executed { group: self.config.group, reply };
        self.change_shard(first, |it| it.sessions.record(index, session, seq, executed.clone()));
        ApplyOutcome::Executed(index, executed)
    }

    /// Returns the shards of the keys, and loads their rows into the processor's cache.
    fn preload(&self, batch: &[Txn]) -> Vec<ShardId> {
        let keys = batch.iter().flat_map(Txn::keys);
        let mut keys = Vec::from_iter(keys.map(|key| (self.shard_of(key), key)));
        keys.sort_unstable_by_key(|(shard, _)| *shard);
        let load = |keys: &[(ShardId, &Bytes)]| {
            self.owned.rows()[&keys[0].0].kv.preload(keys.iter().map(|(_, key)| *key));
            keys[0].0
        };
        keys.chunk_by(|one, next| one.0 == next.0).map(load).collect()
    }

    /// Runs as many transactions as it can. For the first one, the server has checked the locks,
    /// unless the answer may be stale.
    pub(super) fn read_batch(&self, batch: &[Txn]) -> GroupAnswer {
        let first = self.shard_of(first_key(batch));
        let spans_shards = !self.is_within(first, batch);
        let owned = match (self.refusal(first), self.shard(first)) {
            _ if spans_shards && !self.is_upgraded => return GroupAnswer::CrossShard,
            (None, Some(owned)) => owned,
            (refusal, _) => return self.refused_read(refusal),
        };
        if !spans_shards && !self.locking.contains(&first) || check_batch(batch).is_err() {
            return GroupAnswer::Found(KvAnswer::Batch(owned.kv.read_batch(batch)));
        }
        let is_free = |txn: &Txn| !txn.keys().any(|key| self.blocks_read(key));
        let runs = |(nth, txn): &(usize, &Txn)| self.serves(txn) && (*nth == 0 || is_free(txn));
        let count = batch.iter().enumerate().take_while(runs).count();
        if count == 0 && !batch.is_empty() {
            return GroupAnswer::NotServed;
        }
        self.preload(&batch[..count]);
        let replies = run_batch(&batch[..count], |txn| read_txn(txn, |key| self.store_of(key)));
        GroupAnswer::Found(KvAnswer::Batch(replies))
    }

    /// Reads the parts that the group serves. They share the limit of one reply.
    pub(super) fn read_parts(&self, parts: &[(ShardId, Txn)]) -> GroupAnswer {
        let first = parts.first().map_or(ShardId(u32::MAX), |(shard, _)| *shard);
        if let refusal @ Some(_) = self.refusal(first) {
            return self.refused_read(refusal);
        }
        let mut reads = Vec::new();
        let mut size = 0;
        for (shard, txn) in parts {
            let Some(Shard { kv, .. }) = self.shard(*shard) else { continue };
            // The clerk asks again for the other parts.
            if size >= kvapi::MAX_BATCH_BYTES {
                break;
            }
            let reply = read_txn(txn, |_| kv);
            if let TxnReply::Committed(results) = &reply {
                size += results.iter().flat_map(|it| &it.value).map(Bytes::len).sum::<usize>();
            }
            let revisions = txn.keys().map(|key| kv.unchanged_since(key)).collect();
            reads.push((*shard, PartRead { reply, revisions }));
        }
        GroupAnswer::Parts(reads)
    }

    /// See [`StateMachine::meets_lock`](crate::rsm::machine::StateMachine::meets_lock).
    pub(super) fn is_command_blocked(&self, command: &GroupCommand) -> bool {
        match (command, command.of_client()) {
            (GroupCommand::Txn(step), _) => self.is_step_blocked(step),
            // A longer batch may have the transactions of other clients, which must not wait. But
            // a fence stops them all.
            (_, Some((KvCommand::Batch(batch), None))) if batch.len() > 1 => {
                self.locks_of(first_key(batch)).is_some_and(Locks::is_fenced)
            }
            (_, Some((command, _))) => self.is_write_blocked(command),
            (_, None) => false,
        }
    }

    /// Whether a client's command has a key that is locked.
    pub(super) fn is_write_blocked(&self, command: &KvCommand) -> bool {
        bug!(self, WriteIgnoresLocks => return false);
        match command {
            KvCommand::Batch(batch) => batch.iter().any(|txn| self.blocks_txn(txn)),
            KvCommand::Cancel { .. } | KvCommand::Tick(_) => false,
            _ => self.locks_of(command.key()).is_some_and(|it| it.blocks_write(command.key())),
        }
    }

    /// See [`StateMachine::query_meets_lock`](crate::rsm::machine::StateMachine::query_meets_lock).
    pub(super) fn blocked_query(
        &self,
        query: &GroupQuery,
        began: Index,
    ) -> Option<LockedQuery<GroupAnswer>> {
        bug!(self, ReadIgnoresLocks => return None);
        let is_locked = |txn: &Txn| txn.keys().any(|key| self.blocks_read(key));
        // A clerk repeats the query after this answer, whichever release it belongs to.
        let not_ready = GroupAnswer::NotReady { config: self.current.num };
        let (is_blocked, answer, waits) = match query {
            GroupQuery::Get { key } => (self.blocks_read(key), not_ready, true),
            GroupQuery::Scan { shard, prefix, .. }
            | GroupQuery::ScanAfter { shard, prefix, .. } => {
                (self.blocks_scan(*shard, prefix, began), not_ready, true)
            }
            GroupQuery::List { shards, query } => {
                let blocks = |shard: &ShardId| self.blocks_scan(*shard, &query.prefix, began);
                (shards.iter().any(blocks), not_ready, true)
            }
            GroupQuery::Batch(batch) => {
                (batch.first().is_some_and(is_locked), GroupAnswer::Locked, batch.len() == 1)
            }
            GroupQuery::Parts(parts) => {
                (parts.iter().any(|(_, txn)| is_locked(txn)), GroupAnswer::Locked, true)
            }
            GroupQuery::Status | GroupQuery::Pull { .. } | GroupQuery::Changes { .. } => {
                return None;
            }
        };
        is_blocked.then_some(LockedQuery { waits, answer })
    }

    /// The records of all shards that the group serves.
    pub(super) fn open_transactions(&self) -> impl Iterator<Item = (TxnId, &Record)> {
        let records = self.locking.iter().flat_map(|it| self.owned.rows()[it].locks.records());
        records.map(|(id, record)| (*id, record))
    }

    pub(super) fn shards_with_record(&self, id: TxnId) -> Vec<ShardId> {
        let has_record = |it: &ShardId| self.owned.rows()[it].locks.records().contains_key(&id);
        self.locking.iter().copied().filter(has_record).collect()
    }

    fn blocks_scan(&self, shard: ShardId, prefix: &[u8], began: Index) -> bool {
        self.shard(shard).is_some_and(|it| it.locks.blocks_scan(prefix, began))
    }

    fn blocks_read(&self, key: &[u8]) -> bool {
        self.locks_of(key).is_some_and(|locks| locks.blocks_read(key))
    }

    fn blocks_txn(&self, txn: &Txn) -> bool {
        txn.keys().any(|key| self.locks_of(key).is_some_and(|locks| locks.blocks_txn(txn, key)))
    }

    fn locks_of(&self, key: &[u8]) -> Option<&Locks> {
        if self.locking.is_empty() { None } else { Some(&self.shard(self.shard_of(key))?.locks) }
    }

    fn serves(&self, txn: &Txn) -> bool {
        txn.keys().all(|key| self.shard(self.shard_of(key)).is_some())
    }

    fn store_of(&self, key: &[u8]) -> &Kv {
        &self.owned.rows()[&self.shard_of(key)].kv
    }
}
