//! Planted bugs for real nodes, so that a test of a cluster can show that it detects bugs. The
//! simulator plants the same bugs. Without the feature `zoo`, no bug can be planted.

use shardlab::{raft, rsm, shardkv, shardmaster};

/// A known bug that can be planted in a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PlantedBug(Layer);

/// A bug, by the layer that contains it. Bugs in the controller have no effect in groups, and bugs
/// in groups have no effect in the controller.
///
/// Groups store the sessions of clients in each shard, because sessions move with the shards. So
/// the bugs in the session code of [`rsm`] affect only the controller.
#[cfg_attr(
    not(feature = "zoo"),
    allow(dead_code, reason = "without the feature no bug can be named")
)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Layer {
    Raft(raft::Bug),
    Service(rsm::Bug),
    Controller(shardmaster::Bug),
    Group(shardkv::Bug),
}

impl PlantedBug {
    pub const fn name(self) -> &'static str {
        match self.0 {
            Layer::Raft(bug) => bug.name(),
            Layer::Service(bug) => bug.name(),
            Layer::Controller(bug) => bug.name(),
            Layer::Group(bug) => bug.name(),
        }
    }

    pub(super) fn plant_in_controller(self, config: &mut shardmaster::MasterConfig) {
        match self.0 {
            Layer::Raft(bug) => config.raft.bug = Some(bug),
            Layer::Service(bug) => config.service.bug = Some(bug),
            Layer::Controller(bug) => config.plant(Some(bug)),
            Layer::Group(_) => {}
        }
    }

    pub(super) fn plant_in_group(self, config: &mut shardkv::GroupConfig) {
        match self.0 {
            Layer::Raft(bug) => config.raft.bug = Some(bug),
            Layer::Service(bug) => config.service.bug = Some(bug),
            Layer::Group(bug) => config.plant(Some(bug)),
            Layer::Controller(_) => {}
        }
    }
}

/// Whether a bug has an effect in nodes. The others are bugs of clients, or of scans and updates in
/// the key/value store without shards, which nodes do not run.
#[cfg(feature = "zoo")]
const fn affects_nodes(bug: rsm::Bug) -> bool {
    use rsm::Bug;
    !matches!(
        bug,
        Bug::RetryNewSeq
            | Bug::EvictionMeansFailure
            | Bug::ScanExceedsLimit
            | Bug::FullScanSaysMore
            | Bug::ScanSkipsPrefixKey
            | Bug::ScanRepeatsLastKey
            | Bug::ScanEndOverflows
            | Bug::UpdateCreatesKey
    )
}

#[cfg(feature = "zoo")]
impl std::str::FromStr for PlantedBug {
    type Err = String;

    fn from_str(name: &str) -> Result<PlantedBug, String> {
        let raft = raft::Bug::all().find(|bug| bug.name() == name).map(Layer::Raft);
        let service = rsm::Bug::of_name(name).filter(|bug| affects_nodes(*bug)).map(Layer::Service);
        let controller = shardmaster::Bug::of_name(name).map(Layer::Controller);
        let group = shardkv::Bug::of_name(name).map(Layer::Group);
        let found = raft.or(service).or(controller).or(group).map(PlantedBug);
        found
            .ok_or_else(|| format!("there is no bug `{name}` for nodes (see `shardlab list bugs`)"))
    }
}

#[cfg(all(test, feature = "zoo"))]
mod tests {
    use super::*;

    #[test]
    fn bugs_have_the_same_names_as_in_the_simulator() {
        let names = [
            raft::Bug::all().map(raft::Bug::name).collect::<Vec<_>>(),
            shardmaster::Bug::ALL.iter().map(|bug| bug.name()).collect(),
            shardkv::Bug::ALL.iter().map(|bug| bug.name()).collect(),
            rsm::Bug::OF_REQUESTS
                .iter()
                .filter(|bug| affects_nodes(**bug))
                .map(|bug| bug.name())
                .collect(),
        ];
        for name in names.concat() {
            assert_eq!(name.parse::<PlantedBug>().map(PlantedBug::name), Ok(name));
        }
        assert!(
            "retry-new-seq".parse::<PlantedBug>().is_err() && "none".parse::<PlantedBug>().is_err()
        );
    }
}
