//! Planted bugs for real nodes, so that a test of a cluster can show that it detects bugs. The
//! simulator plants the same bugs. Without the feature `zoo`, no bug can be planted.

use labrpc::Tuning;
use shardlab::Bug;
use shardlab::{shardkv, shardmaster};

/// A known bug that can be planted in a node.
///
/// Bugs in the controller have no effect in groups, and bugs in groups have no effect in the
/// controller. Groups store the sessions of clients in each shard, because sessions move with the
/// shards. So the bugs in the session code of [`shardlab::rsm`] affect only the controller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlantedBug(Bug);

impl PlantedBug {
    pub const fn name(self) -> &'static str {
        self.0.name()
    }

    pub(super) fn tuning(bug: Option<PlantedBug>) -> Tuning {
        Tuning::new(Vec::new(), bug.map(|bug| bug.name().into()))
    }

    pub(super) fn plant_in_controller(self, config: &mut shardmaster::MasterConfig) {
        config.plant(Some(self.0).filter(|bug| !bug.is_of("shardkv")));
    }

    pub(super) fn plant_in_group(self, config: &mut shardkv::GroupConfig) {
        config.plant(Some(self.0).filter(|bug| !bug.is_of("shardmaster")));
    }
}

/// Whether a bug has an effect in nodes. The others are bugs of the ring, of clients and
/// commands, of connections, or of scans and updates in the key/value store without shards, which
/// nodes do not run.
#[cfg(feature = "zoo")]
fn affects_nodes(bug: Bug) -> bool {
    let elsewhere = [
        Bug::RetryNewSeq,
        Bug::EvictionMeansFailure,
        Bug::UpdateCreatesKey,
        Bug::ScanExceedsLimit,
        Bug::FullScanSaysMore,
        Bug::ScanSkipsPrefixKey,
        Bug::ScanRepeatsLastKey,
        Bug::ScanEndOverflows,
        Bug::ShortPageMerged,
    ];
    ["raft", "kvraft", "shardmaster", "shardkv"].iter().any(|suite| bug.is_of(suite))
        && !(elsewhere.contains(&bug) || bug.is_of_connections() || bug.is_of_client_procedures())
}

#[cfg(feature = "zoo")]
impl std::str::FromStr for PlantedBug {
    type Err = String;

    fn from_str(name: &str) -> Result<PlantedBug, String> {
        Bug::named(name)
            .filter(|bug| affects_nodes(*bug))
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
