//! Findings in elections. These tests turn the timers on, and hold for every timeout that is drawn.

use crate::cluster::{TextCluster, pass_millis};
use crate::network::{Carried, Treatment};
use openraft::ServerState;

#[tokio::test(start_paused = true)]
async fn removed_leader_cannot_campaign_and_no_other_node_can_win() {
    let cluster = TextCluster::new(2).await;
    // Entry 2 is the joint membership. Only node 1 gets entry 3, which removes node 1.
    cluster.route(|_, _, carried| match carried {
        Carried::Entries { last: Some(3) } => Treatment::Lose,
        _ => Treatment::Deliver,
    });
    let leader = cluster.raft(1);
    tokio::spawn(async move { leader.change_membership([2], false).await });
    pass_millis(1).await;
    cluster.cut_off(&[1]);
    cluster.campaign(2).await;

    cluster.heal();
    for id in [1, 2] {
        cluster.raft(id).runtime_config().elect(true);
    }
    pass_millis(60_000).await;
    cluster.campaign(1).await;
    let (removed, other) = (cluster.metrics(1), cluster.metrics(2));
    assert_ne!(removed.state, ServerState::Leader);
    assert_eq!((removed.current_term, removed.last_log_index), (2, Some(3)));
    assert_eq!((other.state, other.last_log_index), (ServerState::Candidate, Some(2)));
    assert!(other.current_term > 50, "{other}");
}
