//! The steps of two-phase commit in one group, and what a backup makes of open transactions.

use super::machine::{Group, key};
use crate::rsm::sessions::SessionId;
use crate::shardkv::operation::{GroupCommand, GroupReply};
use crate::shardkv::shard::Shard;
use crate::shardkv::transaction::in_doubt::committed_among;
use crate::shardkv::transaction::message::{
    Part, PartReply, TxnCommand, TxnId, TxnPlan, TxnStep, Verdict,
};
use crate::shardmaster::types::ShardId;
use kvapi::{OpKind, TxnOp};
use std::time::Duration;

const ID: TxnId = TxnId { session: SessionId(1), seq: 1 };

fn send(group: &mut Group, shard: u32, step: TxnStep) -> PartReply {
    let command = TxnCommand { id: ID, shards: vec![ShardId(shard)], step, stamp: None };
    let GroupReply::Parts(mut replies) = group.apply(&GroupCommand::Txn(command)) else {
        panic!("the group serves the shard")
    };
    group.restart();
    replies.pop().unwrap().1
}

fn prepare(shard: u32) -> TxnStep {
    let plan = TxnPlan { shards: (0..3).map(ShardId).collect(), patience: Duration::from_secs(1) };
    let txn = TxnOp::new(key(shard), OpKind::Incr(1)).into();
    TxnStep::Prepare { plan, parts: vec![Part { txn, ..Part::default() }], waits: false }
}

/// A group in which the shards 0 to 2 have voted to commit.
fn prepared() -> Group {
    let mut group = Group::of(1);
    assert!(group.adopt(1, [1; 4]));
    group.apply(&GroupCommand::Upgrade);
    for shard in 0..3 {
        assert!(matches!(send(&mut group, shard, prepare(shard)), PartReply::Prepared { .. }));
    }
    group
}

/// The number of keys that a backup gets from these shards.
fn saved_keys(group: &Group, shards: &[u32]) -> usize {
    let copies = Vec::from_iter(shards.iter().map(|it| group.state.shard(ShardId(*it)).unwrap()));
    let committed = committed_among(&copies);
    let has_key = |(shard, copy): &(&u32, &Shard)| {
        let mut copy = Shard::clone(copy);
        copy.finish_open(&committed);
        copy.kv.slot(key(**shard).as_bytes()).is_some()
    };
    shards.iter().zip(copies).filter(has_key).count()
}

#[test]
fn the_first_verdict_of_the_home_is_final() {
    for (first, second) in [(Verdict::Commit, Verdict::Abort), (Verdict::Abort, Verdict::Commit)] {
        let mut group = prepared();
        let reply = send(&mut group, 0, TxnStep::Decide(first));
        assert_eq!(matches!(reply, PartReply::Committed(_)), first == Verdict::Commit);
        assert_eq!(send(&mut group, 0, TxnStep::Decide(second)), reply);
        send(&mut group, 0, prepare(0));
        let home = group.state.shard(ShardId(0)).unwrap();
        assert!(!home.is_in_doubt(key(0).as_bytes()), "a late request locks nothing");
    }
}

#[test]
fn a_backup_has_all_parts_exactly_if_it_sees_a_commit() {
    let mut group = prepared();
    assert_eq!(saved_keys(&group, &[0, 1, 2]), 0);
    send(&mut group, 0, TxnStep::Decide(Verdict::Commit));
    assert_eq!(saved_keys(&group, &[0, 1, 2]), 3);
    assert_eq!(saved_keys(&group, &[1, 2]), 0, "the home is lost");
    send(&mut group, 1, TxnStep::Finish(Verdict::Commit));
    assert_eq!(saved_keys(&group, &[1, 2]), 2);
}
