//! The sets of a joint configuration inside the one list of [`Members`]. Other code reads the
//! voters through these methods.

use crate::{Members, NodeId};

/// Separates the sets of a joint configuration, because [`Members`] cannot gain a field. No node
/// has this id.
const JOINT: NodeId = NodeId(0);

impl Members {
    /// A configuration in which each decision needs a quorum of each set of voters (§6), the old
    /// set first. Empty sets are left out. [`Members::voter_sets`] returns the others.
    pub fn joint(mut sets: Vec<Vec<NodeId>>, mut learners: Vec<NodeId>) -> Members {
        sets.retain(|set| !set.is_empty());
        sets.iter_mut().chain([&mut learners]).for_each(|set| set.sort());
        Members { voters: sets.join(&JOINT), learners }
    }

    /// The voters: one set, or those of a joint configuration.
    pub fn voter_sets(&self) -> impl Iterator<Item = &[NodeId]> {
        self.voters.split(|node| *node == JOINT)
    }

    /// Whether the node is in any set of voters.
    #[doc(hidden)]
    pub fn has_voter(&self, node: NodeId) -> bool {
        self.voter_sets().any(|set| set.contains(&node))
    }
}
