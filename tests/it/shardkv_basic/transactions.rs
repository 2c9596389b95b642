//! Transactions whose keys are in different groups.

use super::{GROUPS, GroupService, SHARDS, ShardedStore, join, ms};
use crate::world::{Cluster, Parts, Service, run};
use bytes::Bytes;
use futures::future::{Either, select};
use kvapi::{MAX_BATCH_OPS, MAX_VALUE, OpKind, Requirement, Txn, TxnOp, TxnReply};
use labrpc::sim::{NetConditions, SimHandle};
use labrpc::{Env, NodeId};
use shardlab::raft::Node;
use shardlab::rsm::{Observer, ServiceClerk, SessionId};
use shardlab::shardkv::{
    Bug, Clerk, Failure, GroupCommand, GroupReply, KINDS, RetryPolicy, ShardKv, TxnCommand, TxnId,
    TxnStep,
};
use shardlab::shardmaster::{ShardId, shard_of};
use std::pin::pin;
use std::sync::Arc;

/// One key in each shard.
fn keys() -> Vec<Bytes> {
    let of_shard = |shard| {
        let mut names = (0..).map(|nth| Bytes::from(format!("k{nth}")));
        names.find(|name| shard_of(name, SHARDS).0 == shard).unwrap()
    };
    (0..SHARDS).map(of_shard).collect()
}

fn txn(ops: impl IntoIterator<Item = TxnOp>) -> Vec<Txn> {
    vec![Txn { guards: Vec::new(), ops: ops.into_iter().collect() }]
}

fn on_all_keys(kind: OpKind) -> Vec<Txn> {
    txn(keys().into_iter().map(|key| TxnOp::new(key, kind.clone())))
}

async fn values(clerk: &mut Clerk) -> Vec<Option<Bytes>> {
    let (_, mut replies) = clerk.transact(txn(keys().into_iter().map(TxnOp::get))).await.unwrap();
    let Some(TxnReply::Committed(results)) = replies.pop() else { panic!("there is no guard") };
    results.into_iter().map(|result| result.value).collect()
}

async fn three_groups(lab: &SimHandle) -> Arc<ShardedStore> {
    let store = ShardedStore::start(lab, 1 << 30, None);
    for number in 1..=GROUPS {
        store.configure(move |clerk| join(clerk, number.into())).await;
    }
    store
}

#[test]
fn an_operation_can_depend_on_a_key_in_another_group() {
    run(1, NetConditions::default(), |lab| async move {
        let store = three_groups(&lab).await;
        let work = |mut clerk: Clerk| async move {
            let keys = keys();
            clerk.put(keys[0].clone(), "v").await.unwrap();
            // The value travels through all shards. Each key is then absent, so a second try fails.
            for pair in keys.windows(2).flat_map(|pair| [pair, pair]) {
                let rename = [
                    TxnOp::require(pair[0].clone(), Requirement::Present, 2),
                    TxnOp::new(pair[1].clone(), OpKind::CopyPrevious),
                    TxnOp::new(pair[0].clone(), OpKind::Delete),
                ];
                clerk.transact(txn(rename)).await.unwrap();
                let expected = keys.iter().map(|key| (*key == pair[1]).then(|| "v".into()));
                assert_eq!(values(&mut clerk).await, Vec::from_iter(expected));
            }
        };
        store.client(RetryPolicy::default(), work).await;
    });
}

#[test]
fn a_transaction_beyond_a_limit_has_no_effect() {
    run(2, NetConditions::default(), |lab| async move {
        let store = three_groups(&lab).await;
        let work = |mut clerk: Clerk| async move {
            let large = Bytes::from(vec![b'x'; MAX_VALUE]);
            values(&mut clerk).await;
            for key in keys() {
                clerk.put(key, large.clone()).await.unwrap();
            }
            let deletes = || keys().into_iter().map(|key| TxnOp::new(key, OpKind::Delete));
            for too_large in [
                txn(deletes().cycle().take(MAX_BATCH_OPS + 1)),
                on_all_keys(OpKind::set(vec![b'y'; MAX_VALUE])),
                txn(deletes().map(TxnOp::returning_value)),
            ] {
                assert!(matches!(clerk.transact(too_large).await, Err(Failure::TooLarge(_))));
            }
            for key in keys() {
                assert!(clerk.get(key).await == Ok(Some(large.clone())));
            }
        };
        store.client(RetryPolicy::default(), work).await;
    });
}

/// Each clerk stops a little later than the one before, so together they stop at every step.
#[test]
fn an_abandoned_transaction_ends_everywhere_in_the_same_way() {
    run(3, NetConditions::default(), |lab| async move {
        let store = three_groups(&lab).await;
        let mut abandoned_commits = 0;
        let mut count = 0;
        for step in 0.. {
            let clock = lab.clone();
            let work = move |mut clerk: Clerk| async move {
                clerk.transact(on_all_keys(OpKind::Incr(0))).await.unwrap();
                let stop = clock.sleep(ms(step) / 2);
                let commit = clerk.transact(on_all_keys(OpKind::Incr(1)));
                matches!(select(pin!(commit), pin!(stop)).await, Either::Left(_))
            };
            let has_finished = store.client(RetryPolicy::default(), work).await;
            let within = RetryPolicy { deadline: ms(3_000), ..RetryPolicy::default() };
            let found = store.client(within, async |mut clerk| values(&mut clerk).await).await;
            assert!(found.iter().all(|value| *value == found[0]), "{found:?}");
            let is_committed = found[0] == Some((count + 1).to_string().into());
            count += u64::from(is_committed);
            if has_finished {
                assert!(is_committed && (1..step).contains(&abandoned_commits));
                break;
            }
            abandoned_commits += u64::from(is_committed);
        }
    });
}

/// A group, with a clerk that can send any request.
struct BareGroup;

impl Service for BareGroup {
    type Clerk = ServiceClerk<ShardKv>;
    type Bug = Bug;

    async fn boot(env: Env, parts: Parts<Bug>, observer: Observer) -> Node {
        GroupService::boot(env, parts, observer).await
    }

    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> Self::Clerk {
        ServiceClerk::new(env, servers, KINDS, patience)
    }
}

#[test]
fn a_leader_lifts_all_fences_of_a_backup_that_has_died_at_once() {
    run(4, NetConditions::default(), |lab| async move {
        let store = ShardedStore::start(&lab, 1 << 30, None);
        store.configure(|clerk| join(clerk, 1)).await;
        store.client(RetryPolicy::default(), async |mut clerk| values(&mut clerk).await).await;
        let mut group = Cluster::<BareGroup>::from(&lab, 11, 3);
        group.before_clients = 100;
        let fence = |mut clerk: ServiceClerk<ShardKv>| async move {
            let (id, shards) = (TxnId { session: SessionId(0), seq: 1 }, (0..SHARDS).map(ShardId));
            let step = TxnStep::Fence { patience: ms(1_000) };
            let fence = TxnCommand { id, shards: shards.collect(), step, stamp: None };
            let reply = clerk.apply_idempotent(GroupCommand::Txn(fence)).await;
            assert!(matches!(reply, Ok((_, GroupReply::Parts(_)))));
        };
        group.client_with_defaults(fence).await;
        let began = lab.now();
        let write_all = async |mut clerk: Clerk| {
            for key in keys() {
                clerk.put(key, "v").await.unwrap();
            }
        };
        store.client(RetryPolicy::default(), write_all).await;
        let waited = lab.now().since(began);
        assert!((ms(900)..ms(2_000)).contains(&waited), "{waited:?}");
    });
}
