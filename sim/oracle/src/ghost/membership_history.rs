//! The committed configurations of a cluster, and the configuration that each server uses.
//!
//! A server uses the latest configuration in its log, committed or not (thesis 4.1). So two servers
//! may rightly use different configurations. Some systems wait until they apply the entry.

use super::log::LogView;
use super::quorums::Quorums;
use labrpc::sim::NodeSet;
use labrpc::{Index, Members, NodeId};

/// A cluster configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Configuration {
    /// The servers that count towards a majority. For a joint configuration, see [`Quorums`].
    pub voters: NodeSet,
    /// The servers that receive the log: voters and learners.
    pub members: NodeSet,
}

impl Configuration {
    pub(crate) fn of(members: &Members) -> Configuration {
        let voters = Quorums::of(members).voters();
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
    committed: Vec<(Index, Configuration, Quorums)>,
}

impl CommittedConfigurations {
    /// Starts with a configuration of these voters.
    pub fn new(voters: NodeSet) -> CommittedConfigurations {
        CommittedConfigurations {
            committed: vec![(
                Index(0),
                Configuration { voters, members: voters },
                Quorums { sets: [voters; 2], rule: None },
            )],
        }
    }

    /// Records a committed configuration.
    pub fn commit(&mut self, index: Index, members: &Members) {
        self.committed.push((index, Configuration::of(members), Quorums::of(members)));
    }

    /// The latest committed configuration.
    pub fn committed(&self) -> &Configuration {
        &self.committed.last().expect("the initial configuration is always there").1
    }

    /// Whether any committed configuration, the initial one included, has the server as a member.
    pub fn has_included(&self, node: NodeId) -> bool {
        self.committed.iter().any(|(_, configuration, _)| configuration.members.contains(node))
    }

    /// The last committed configuration up to an entry, with its index.
    pub fn at(&self, index: Index) -> &(Index, Configuration, Quorums) {
        &self.committed[self.committed.partition_point(|it| it.0 <= index) - 1]
    }

    /// The configuration that a server with this log uses. With `applied`, later entries do not
    /// count.
    #[inline]
    pub fn used_by(
        &self,
        node: NodeId,
        log: &LogView,
        applied: Option<Index>,
    ) -> (Configuration, Quorums) {
        if let (Some((_, members)), None) = (log.configurations().last(), applied) {
            return (Configuration::of(members), Quorums::of(members));
        }
        match self.at(log.base.max(applied.unwrap_or_default())) {
            // A spare server belongs to no cluster until it receives a configuration.
            (Index(0), initial, _) if !initial.voters.contains(node) => Default::default(),
            (_, configuration, quorums) => (configuration.clone(), *quorums),
        }
    }
}
