//! Findings on the side that receives a snapshot.

use crate::cluster::{WordCluster, pass_millis, soon};
use openraft_0_10::EmptyNode;

/// A quorum of other nodes has the truncated writes. The harm is that memberships vanish too.
#[tokio::test(start_paused = true)]
async fn truncation_before_snapshot_revives_an_old_membership_and_splits_the_cluster() {
    let mut cluster = WordCluster::new(1).await;
    cluster.write(1, "a").await;
    cluster.compact(1).await;
    for id in [2, 3] {
        cluster.start(id).await;
        soon(cluster.raft(1).add_learner(id, EmptyNode {}, true)).await.unwrap();
    }
    soon(cluster.raft(1).change_membership([1, 2, 3], false)).await.unwrap();
    cluster.write(1, "b").await;

    // Node 1 gets entries that conflict with the next leader's snapshot.
    cluster.cut_off(&[1]);
    cluster.propose(1, "x").await;
    cluster.propose(1, "y").await;
    cluster.crash(1).await;
    cluster.elect(2).await;
    cluster.write(2, "c").await;
    cluster.compact(2).await;
    // The purge waits for the end of a backoff.
    pass_millis(3000).await;
    assert!(cluster.store(2).disk().log.is_empty());
    cluster.start(1).await;
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 3);

    let _stalled = cluster.store(1).installing.clone().lock_owned().await;
    cluster.heal();
    pass_millis(2000).await;
    cluster.crash(1).await;
    cluster.cut_off(&[1]);
    cluster.start(1).await;
    assert_eq!(cluster.metrics(1).membership_config.voter_ids().count(), 1);

    cluster.raft(1).runtime_config().elect(true);
    pass_millis(2000).await;
    cluster.write(1, "d").await;
    cluster.write(2, "e").await;
    assert_eq!(cluster.read(1).await, "ad");
    assert_eq!(cluster.read(2).await, "abce");
}
