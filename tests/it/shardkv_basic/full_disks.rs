//! Other programs fill the disks of a group while a key is about to expire.

use super::{ShardedStore, join, ms};
use crate::world::run;
use kvapi::{OpKind, Ttl, Txn, TxnOp};
use labrpc::sim::{DiskConditions, NetConditions, SimCommand};
use labrpc::{Tuning, settings};
use shardlab::shardkv::{Clerk, RetryPolicy};

/// In bytes. What other programs leave is too little for a tick.
const MARGIN: u64 = 16 << 10;
const ROOM_LEFT: u64 = MARGIN / 8;
/// Longer than the ticks for which a server does not look at its disk.
const TTL_MILLIS: u64 = 5_000;

async fn write(mut clerk: Clerk) {
    let set = OpKind::Set { value: "v".into(), flags: 0, ttl: Ttl::Millis(TTL_MILLIS) };
    let ops = vec![TxnOp::new("brief", set)];
    clerk.transact(vec![Txn { guards: Vec::new(), ops }]).await.unwrap();
    clerk.put("lasting", "v").await.unwrap();
}

#[test]
fn reads_do_not_wait_for_a_tick_that_has_no_room() {
    for leader_is_full in [true, false] {
        run(1, NetConditions::default(), move |lab| async move {
            let limits = vec![
                (settings::DISK_ROOM_LEFT.name, ROOM_LEFT),
                (settings::ROOM_MARGIN_BYTES.name, MARGIN),
            ];
            lab.tune(Tuning::new(limits, None));
            let store = ShardedStore::start(&lab, 1 << 20, None);
            store.configure(|clerk| join(clerk, 1)).await;
            store.client(RetryPolicy::default(), write).await;
            let mut full = store.groups[0].ids();
            full.retain(|&node| leader_is_full || Some(node) != store.groups[0].leader());
            let resize = |capacity| {
                for &node in &full {
                    let conditions = DiskConditions { capacity, ..DiskConditions::default() };
                    lab.execute(SimCommand::Disk { node, conditions });
                }
            };
            let get = |key: &'static str| {
                store.client(RetryPolicy::default(), move |mut it| async move { it.get(key).await })
            };

            resize(Some(0));
            lab.sleep(ms(2 * TTL_MILLIS)).await;
            assert_eq!(get("lasting").await, Ok(Some("v".into())));
            assert_eq!(get("brief").await, Ok(Some("v".into())), "no tick has removed it");

            resize(None);
            lab.sleep(ms(3_000)).await;
            assert_eq!(get("brief").await, Ok(None));
        });
    }
}
