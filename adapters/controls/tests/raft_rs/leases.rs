//! Reads under a lease, while all clocks tick at the same rate.

use crate::cluster::{ControlCluster, TIMEOUT};
use raft::ReadOnlyOption;
use raft::prelude::MessageType;

#[test]
fn lease_outlasts_election_and_confirms_a_stale_read() {
    let reads = |option| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |config| {
            (config.check_quorum, config.read_only_option) = (true, option);
            // Each server gets one of the timeouts that it could draw by default.
            config.min_election_tick = TIMEOUT + config.id as usize;
            config.max_election_tick = config.min_election_tick + 1;
        });
        for id in [1, 2, 3].repeat(TIMEOUT + 2) {
            cluster.at(id).node.tick();
            cluster.settle(&[2, 3]);
        }
        cluster.at(2).propose("new");
        cluster.settle(&[2, 3]);
        assert_eq!(cluster.at(2).applied, [(3, "new".into())]);

        cluster.at(1).read("after the write");
        cluster.at(1).reads.clone()
    };
    assert_eq!(reads(ReadOnlyOption::LeaseBased), [1]);
    assert!(reads(ReadOnlyOption::Safe).is_empty());
}

/// No server ticks, so a shorter lease would not help.
#[test]
fn lease_ignores_transfer_and_confirms_a_stale_read() {
    let reads = |option| {
        let mut cluster = ControlCluster::led_by_1(3, 0, |config| {
            (config.check_quorum, config.read_only_option) = (true, option);
        });
        cluster.at(1).node.transfer_leader(2);
        cluster.at(1).handle_readies();
        cluster.deliver(1, 2, MessageType::MsgTimeoutNow);
        cluster.settle(&[2, 3]);
        cluster.at(2).propose("new");
        cluster.settle(&[2, 3]);
        assert_eq!(cluster.at(2).applied, [(3, "new".into())]);

        assert_eq!(cluster.at(1).node.raft.lead_transferee, Some(2));
        cluster.at(1).read("after the write");
        cluster.settle(&[1, 2, 3]);
        cluster.at(1).reads.clone()
    };
    assert_eq!(reads(ReadOnlyOption::LeaseBased), [1]);
    assert!(reads(ReadOnlyOption::Safe).is_empty());
}
