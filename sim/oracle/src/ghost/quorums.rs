//! Which servers suffice to elect a leader or to commit an entry.

use labrpc::Members;
use labrpc::sim::NodeSet;
use sim_model::system::{QuorumFor, QuorumRule};

/// The quorums of one configuration.
#[derive(Clone, Copy, Debug, Default)]
pub struct Quorums {
    /// The old and the new voters. They differ only in a joint configuration.
    pub(crate) sets: [NodeSet; 2],
    /// `None`: majorities.
    pub(crate) rule: Option<QuorumRule>,
}

impl Quorums {
    pub(crate) fn of(members: &Members) -> Quorums {
        let mut sets = members.voter_sets().map(|set| NodeSet::from_iter(set.iter().copied()));
        let old = sets.next().unwrap_or_default();
        Quorums { sets: [old, sets.last().unwrap_or(old)], rule: None }
    }

    /// The voters of all sets.
    pub fn voters(&self) -> NodeSet {
        self.sets[0].or(self.sets[1])
    }

    /// The sets of voters: two in a joint configuration, otherwise one.
    pub fn sets(&self) -> &[NodeSet] {
        &self.sets[..if self.sets[0] == self.sets[1] { 1 } else { 2 }]
    }

    /// A set of voters of which these servers are no quorum.
    #[inline]
    pub fn unmet(&self, purpose: QuorumFor, servers: NodeSet) -> Option<NodeSet> {
        self.sets().iter().copied().find(|voters| match self.rule {
            None => 2 * servers.and(*voters).len() <= voters.len(),
            Some(is_quorum) => !is_quorum(purpose, servers.and(*voters), *voters),
        })
    }

    /// Whether these servers can both elect a leader and commit entries.
    pub fn suffice(&self, servers: NodeSet) -> bool {
        self.unmet(QuorumFor::Election, servers)
            .or(self.unmet(QuorumFor::Commit, servers))
            .is_none()
    }
}

impl std::fmt::Display for Quorums {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&Vec::from_iter(self.sets().iter().map(NodeSet::to_string)).join(" "))
    }
}
