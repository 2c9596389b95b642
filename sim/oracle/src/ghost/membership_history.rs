//! The committed configurations of a cluster, and the configuration that each server uses.
//!
//! A server uses the latest configuration in its log, committed or not (thesis 4.1). So two servers
//! may rightly use different configurations.

use super::log::LogView;
use labrpc::sim::NodeSet;
use labrpc::{Index, Members, NodeId};

/// A cluster configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Configuration {
    /// The servers that count towards a majority.
    pub voters: NodeSet,
    /// The servers that receive the log: voters and learners.
    pub members: NodeSet,
}

impl Configuration {
    fn of(members: &Members) -> Configuration {
        let voters: NodeSet = members.voters.iter().copied().collect();
        let learners: NodeSet = members.learners.iter().copied().collect();
        Configuration { voters, members: voters.or(learners) }
    }

    /// The number of voters in the smallest majority.
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// The number of voters among these servers.
    pub fn count_voters(&self, of: NodeSet) -> usize {
        self.voters.and(of).len()
    }

    /// Whether these servers include a majority of the voters.
    pub fn has_majority(&self, of: NodeSet) -> bool {
        self.count_voters(of) >= self.majority()
    }
}

/// The committed configurations of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct CommittedConfigurations {
    /// Each with the index of its entry, in log order. The initial configuration has index 0.
    committed: Vec<(Index, Configuration)>,
}

impl CommittedConfigurations {
    /// Starts with a configuration of these voters.
    pub fn new(voters: NodeSet) -> CommittedConfigurations {
        CommittedConfigurations {
            committed: vec![(Index(0), Configuration { voters, members: voters })],
        }
    }

    /// Records a committed configuration.
    pub fn commit(&mut self, index: Index, members: &Members) {
        self.committed.push((index, Configuration::of(members)));
    }

    /// The latest committed configuration.
    pub fn committed(&self) -> &Configuration {
        &self.committed.last().expect("the initial configuration is always there").1
    }

    /// Whether any committed configuration, the initial one included, has the server as a member.
    pub fn has_included(&self, node: NodeId) -> bool {
        self.committed.iter().any(|(_, configuration)| configuration.members.contains(node))
    }

    /// The configuration that a server with this log uses.
    pub fn used_by(&self, node: NodeId, log: &LogView) -> Configuration {
        if let Some((_, members)) = log.configurations().last() {
            return Configuration::of(members);
        }
        let up_to = self.committed.partition_point(|(index, _)| *index <= log.base);
        match up_to.checked_sub(1).map(|at| &self.committed[at]) {
            // A spare server belongs to no cluster until it receives a configuration.
            Some((Index(0), initial)) if !initial.voters.contains(node) => Configuration::default(),
            Some((_, configuration)) => configuration.clone(),
            None => Configuration::default(),
        }
    }
}
