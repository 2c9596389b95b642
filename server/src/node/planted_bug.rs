//! Planted bugs for real nodes, so that a test of a cluster can show that it detects bugs. The
//! simulator plants the same bugs. Without the feature `zoo`, no bug can be planted.

use labrpc::Tuning;
use shardlab::BugId;
use shardlab::{shardkv, shardmaster};

/// A known bug that can be planted in a node.
///
/// Bugs in the controller have no effect in groups, and bugs in groups have no effect in the
/// controller. Groups store the sessions of clients in each shard, because sessions move with the
/// shards. So the bugs in the session code of [`shardlab::rsm`] affect only the controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlantedBug(BugId);

impl PlantedBug {
    pub const fn name(self) -> &'static str {
        self.0.name()
    }

    pub(super) fn tuning(bug: Option<PlantedBug>) -> Tuning {
        Tuning::new(Vec::new(), bug.map(|bug| bug.name().into()))
    }

    pub(super) fn plant_in_controller(self, config: &mut shardmaster::MasterConfig) {
        match self.0 {
            BugId::Raft(bug) => config.raft.bug = Some(bug),
            BugId::Service(bug) => config.service.bug = Some(bug),
            BugId::Controller(bug) => config.plant(Some(bug)),
            BugId::Group(_) | BugId::Ring(_) | BugId::Named(_) => {}
        }
    }

    pub(super) fn plant_in_group(self, config: &mut shardkv::GroupConfig) {
        match self.0 {
            BugId::Raft(bug) => config.raft.bug = Some(bug),
            BugId::Service(bug) => config.service.bug = Some(bug),
            BugId::Group(bug) => config.plant(Some(bug)),
            BugId::Controller(_) | BugId::Ring(_) | BugId::Named(_) => {}
        }
    }
}

/// Whether a bug has an effect in nodes. The others are bugs of the ring, of clients and
/// commands, of connections, or of scans and updates in the key/value store without shards, which
/// nodes do not run.
#[cfg(feature = "zoo")]
fn affects_nodes(bug: BugId) -> bool {
    use shardlab::rsm::Bug::*;
    match bug {
        BugId::Service(RetryNewSeq | EvictionMeansFailure | UpdateCreatesKey) => false,
        BugId::Service(ScanExceedsLimit | FullScanSaysMore | ScanSkipsPrefixKey) => false,
        BugId::Service(ScanRepeatsLastKey | ScanEndOverflows) => false,
        BugId::Named(_) if bug.is_of_connections() || bug.is_of_client_procedures() => false,
        _ => !bug.is_of_ring() && bug.name() != "short-page-merged",
    }
}

#[cfg(feature = "zoo")]
impl std::str::FromStr for PlantedBug {
    type Err = String;

    fn from_str(name: &str) -> Result<PlantedBug, String> {
        let found = BugId::all().find(|bug| bug.name() == name && affects_nodes(*bug));
        found
            .map(PlantedBug)
            .ok_or_else(|| format!("there is no bug `{name}` for nodes (see `shardlab list bugs`)"))
    }
}

#[cfg(all(test, feature = "zoo"))]
mod tests {
    use super::*;

    #[test]
    fn nodes_accept_the_bugs_of_the_simulator_that_can_affect_them() {
        for name in
            ["commit-unclamped", "no-dedup", "dup-join", "stale-delete", "cached-log-trusted"]
        {
            let bug = name.parse::<PlantedBug>().unwrap();
            assert!(PlantedBug::tuning(Some(bug)).plants(name), "{name}");
        }
        for name in [
            "retry-new-seq",
            "short-page-merged",
            "old-copy-trusted",
            "restore-skips-last-shard",
            "watch-skips-to-latest",
            "none",
        ] {
            assert!(name.parse::<PlantedBug>().is_err(), "{name}");
        }
    }
}
