//! What a group adds to transactions and expiry: the borders of its shards.

use super::machine::{Group, key};
// tidy: allow(imports): its module is private.
use crate::kvraft::StoredKey;
use crate::kvraft::operation::KvCommand;
// tidy: allow(imports): its module is private.
use crate::operations::SavedKey;
use crate::rsm::machine::StateMachine;
use crate::rsm::sessions::ApplyOutcome;
use crate::shardkv::machine::ShardKv;
use crate::shardkv::operation::{GroupAnswer, GroupCommand, GroupQuery, GroupReply};
use crate::shardmaster::types::ShardId;
use kvapi::{ClockTick, KeyGuard, OpKind, Ttl, Txn, TxnOp};

const TICK: ClockTick = ClockTick { from: 0, to: 9 };

fn set(shard: u32) -> Txn {
    TxnOp::new(key(shard), OpKind::Set { value: "1".into(), flags: 0, ttl: Ttl::Millis(5) }).into()
}

fn owner_of_all_shards() -> Group {
    let mut group = Group::of(1);
    assert!(group.adopt(1, [1; 4]));
    group
}

#[test]
fn a_batch_with_keys_of_two_shards_is_refused_until_the_group_is_upgraded() {
    let mut group = owner_of_all_shards();
    let digest = group.state.digest();
    let guards = vec![KeyGuard { key: key(1).into(), revision: 0 }];
    for batch in [vec![set(0), set(1)], vec![Txn { guards, ..set(0) }]] {
        assert_eq!(group.state.query(&GroupQuery::Batch(batch.clone())), GroupAnswer::CrossShard);
        let outcome = group.apply_once(1, 1, &GroupCommand::Client(KvCommand::Batch(batch)));
        assert_eq!(outcome, ApplyOutcome::Refused(GroupReply::CrossShard));
    }
    assert_eq!(group.state.digest(), digest);
    group.apply(&GroupCommand::Upgrade);
    group.apply_once(1, 1, &GroupCommand::Client(KvCommand::Batch(vec![set(0), set(1)])));
    assert_eq!(group.state.clocks().len(), 2, "one entry has written to both shards");
}

#[test]
fn a_client_cannot_advance_a_clock() {
    let mut group = owner_of_all_shards();
    let digest = group.state.digest();
    let ticks = GroupCommand::Ticks(vec![(ShardId(0), TICK)]);
    for command in [GroupCommand::Client(KvCommand::Tick(TICK)), ticks] {
        group.apply_once(1, 1, &command);
        assert!(!ShardKv::admit(&command).unwrap().is_idempotent);
    }
    assert_eq!(group.state.digest(), digest);
}

#[test]
fn only_owned_shards_with_a_time_to_live_need_ticks() {
    let mut group = owner_of_all_shards();
    for shard in [1, 2] {
        group.apply_once(1, 1, &GroupCommand::Client(KvCommand::Batch(vec![set(shard)])));
    }
    assert!(group.adopt(2, [1, 1, 2, 1]));
    group.apply(&GroupCommand::Ticks(vec![(ShardId(1), TICK), (ShardId(2), TICK)]));
    let restored = ShardKv::restore(&group.settings, &group.state.snapshot()).unwrap();
    for state in [&group.state, &restored] {
        let clocks: Vec<_> = state.clocks().iter().map(|(shard, it)| (shard.0, it.due)).collect();
        assert_eq!(clocks, [(1, 5_009)]);
    }
}

#[test]
fn the_stamp_of_a_write_survives_a_snapshot_and_ends_with_the_next_tick() {
    let mut group = owner_of_all_shards();
    group.apply(&GroupCommand::Upgrade);
    let command = KvCommand::Batch(vec![set(1)]);
    let write = GroupCommand::StampedWrite { stamp: 70, token: None, command };
    assert!(ShardKv::admit(&write).unwrap().is_internal, "a client must not choose a stamp");
    group.apply_once(1, 1, &write);
    let stamps = |state: &ShardKv| {
        (state.clocks()[0].1.stamp, state.shard(ShardId(1)).unwrap().write_stamp())
    };
    let restored = ShardKv::restore(&group.settings, &group.state.snapshot()).unwrap();
    assert_eq!([stamps(&group.state), stamps(&restored)], [(Some(70), Some(70)); 2]);
    let stored = StoredKey { value: "1".into(), flags: 0, ttl_millis: Some(5), is_running: false };
    // tidy: allow(imports): its module is private.
    let saved = SavedKey::new(key(1).into(), stored, restored.shard(ShardId(1)).unwrap(), None);
    assert_eq!(saved.as_of, Some(70), "a recovery counts from the write");
    group.apply(&GroupCommand::StampedTicks { stamp: 90, ticks: vec![(ShardId(1), TICK)] });
    assert_eq!(stamps(&group.state), (Some(90), None));
}
