//! The configuration of a service passes a planted bug on to the layer that makes the mistake.

use labrpc::NodeId;
use shardlab::kvraft::KvConfig;
use shardlab::shardmaster::{self, MasterConfig, MasterSettings};
use shardlab::{raft, rsm};

fn correct() -> KvConfig {
    KvConfig {
        raft: raft::Config::new(NodeId(1), [NodeId(1)]),
        options: raft::DriverOptions::new(""),
        service: rsm::ServiceConfig::default(),
    }
}

#[test]
fn a_store_passes_only_the_planted_bugs_of_raft_to_raft() {
    let cases = [
        (rsm::Bug::NoDedup, None),
        (rsm::Bug::LeaseFromReceipt, Some(raft::Bug::LeaseFromReceipt)),
    ];
    for (bug, in_raft) in cases {
        let mut config = correct();
        config.plant(Some(bug));
        assert_eq!((config.service.bug, config.raft.bug), (Some(bug), in_raft));
    }
}

#[test]
fn a_controller_passes_only_the_planted_bugs_of_the_server_to_the_server() {
    let cases = [
        (shardmaster::Bug::DupJoin, None),
        (shardmaster::Bug::QueryLatestStale, Some(rsm::Bug::LocalRead)),
    ];
    for (bug, in_server) in cases {
        let KvConfig { raft, options, service } = correct();
        let settings = MasterSettings::default();
        let mut config = MasterConfig { raft, options, service, settings };
        config.plant(Some(bug));
        assert_eq!((config.settings.bug, config.service.bug), (Some(bug), in_server));
    }
}
