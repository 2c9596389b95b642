//! Planted bugs in a group's state machine. This code is wrong on purpose.

use crate::kvraft::operation::{KvCommand, KvQuery};
use crate::rsm::machine::StateMachine;
use crate::rsm::sessions::{ApplyOutcome, SessionId};
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupAnswer, GroupReply};
use crate::shardkv::shard::Shard;
use crate::shardkv::store::moving::Frozen;
use crate::shardmaster::types::ShardId;
use bytes::Bytes;
use kvapi::{OpKind, Ttl, TxnOp};
use labrpc::Index;

impl ShardKv {
    /// `StopTheWorld`: refuses every shard while any shard is incoming.
    pub(crate) fn refusal_during_migration(&self) -> Option<GroupReply> {
        let is_migrating = !self.incoming.rows().is_empty();
        is_migrating.then_some(GroupReply::NotReady { config: self.current.num })
    }

    /// `WriteRevivesDeletedShard`: creates an empty shard if the group does not have it.
    pub(crate) fn revive(&mut self, shard: ShardId) {
        if !self.owned.rows().contains_key(&shard) {
            self.own(shard, Shard::new(shard, self.current.num));
        }
    }

    /// `ServeAfterHandoff`: acknowledges a write to a shard that the group does not serve.
    pub(crate) fn execute_anyway(
        &self,
        index: Index,
        by: (SessionId, u64),
        command: &KvCommand,
        token: Option<&Bytes>,
    ) -> ApplyOutcome<GroupReply> {
        let at = (self.config.group, index);
        let outcome =
            Shard::empty().apply_once(at, by, (self.config.sessions, false), command, token);
        outcome.map(GroupReply::Done)
    }

    /// `TtlLostInMove`: makes every key of a shard permanent.
    pub(crate) fn drop_ttls(&mut self, shard: ShardId) {
        self.owned.change(&shard, |owned| {
            let keys = owned.kv.iter().map(|(key, ..)| key);
            let batch = keys.map(|key| TxnOp::new(key, OpKind::Touch(Ttl::Never)).into()).collect();
            owned.kv.apply(Index(0), &KvCommand::Batch(batch))
        });
    }

    /// `WatchDuplicateAfterMove`: writes every key again, which watchers see as new changes.
    pub(crate) fn rewrite_keys(&mut self, shard: ShardId) {
        self.owned.change(&shard, |owned| {
            for (key, value, _) in owned.kv.clone().iter() {
                owned.kv.apply(Index(0), &KvCommand::Put { key, value });
            }
        });
    }

    /// `StaleDelete`: empties a shard that has since returned to the group.
    pub(crate) fn wipe_owned(&mut self, shard: ShardId) {
        self.owned.change(&shard, |owned| *owned = Shard::new(shard, self.current.num));
    }

    /// `PullFromUnreadySource`: hands out a shard that the group is still serving.
    pub(crate) fn pull_owned(&self, shard: ShardId, offset: u64, max_bytes: u64) -> GroupAnswer {
        let not_ready = GroupAnswer::NotReady { config: self.current.num };
        let Some(owned) = self.owned.rows().get(&shard) else { return not_ready };
        Frozen::new(None, owned.clone()).piece(offset, max_bytes, &self.tuning).unwrap_or(not_ready)
    }
}

impl Shard {
    /// `LocksNotMigrated`: keeps the keys, but forgets the open transactions.
    pub(crate) fn without_locks(mut self) -> Shard {
        self.locks = Default::default();
        self
    }

    /// `DedupNotMigrated`: keeps the keys, but forgets which commands were executed.
    pub(crate) fn without_sessions(mut self) -> Shard {
        let empty = Shard::empty();
        self.sessions = empty.sessions;
        self.receipts = empty.receipts;
        self
    }
}

impl GroupAnswer {
    /// `ScanSkipsIncoming`: answers a scan of an incoming shard as if the shard were empty.
    pub(crate) fn or_empty_scan(self, query: &KvQuery) -> GroupAnswer {
        let is_scan = matches!(query, KvQuery::Scan { .. } | KvQuery::ScanAfter { .. });
        match self {
            GroupAnswer::NotReady { .. } if is_scan => {
                GroupAnswer::Found(Shard::empty().kv.query(query))
            }
            answer => answer,
        }
    }
}
