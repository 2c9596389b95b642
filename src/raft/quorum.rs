//! Majorities, for elections, commitment, reads and membership changes.

use super::types::Membership;
use labrpc::NodeId;

/// The voters of a membership. They decide by majority. Each voter counts once, and learners do not
/// count.
#[derive(Clone, Copy, Debug)]
pub struct Quorum<'a> {
    voters: &'a [NodeId],
}

impl<'a> Quorum<'a> {
    pub fn of(membership: &'a Membership) -> Quorum<'a> {
        Quorum { voters: &membership.voters }
    }

    /// The size of a majority: always more than half of the voters (§5.2).
    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    /// Whether the node is a voter.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.binary_search(&node).is_ok()
    }

    /// The number of voters that agree.
    pub fn count(&self, agrees: impl Fn(NodeId) -> bool) -> usize {
        self.voters.iter().filter(|&&node| agrees(node)).count()
    }

    /// Whether a majority of the voters agrees.
    pub fn reached(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        !self.voters.is_empty() && self.count(agrees) >= self.majority()
    }
}

/// The highest value that at least `count` of these values have reached. `count` is at least 1.
pub fn reached_by<T: Ord>(count: usize, values: impl Iterator<Item = T>) -> Option<T> {
    let mut sorted = Vec::with_capacity(8);
    values.for_each(|value| sorted.push(value));
    sorted.sort_unstable();
    sorted.into_iter().nth_back(count - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(n: u32) -> Membership {
        Membership::of((1..=n).map(NodeId))
    }

    #[test]
    fn a_majority_is_more_than_half() {
        let majorities: Vec<usize> = (1..=7).map(|n| Quorum::of(&voters(n)).majority()).collect();
        assert_eq!(majorities, [1, 2, 2, 3, 3, 4, 4]);
    }

    #[test]
    fn two_majorities_always_share_a_voter() {
        for n in 1..=7u32 {
            let membership = voters(n);
            let quorum = Quorum::of(&membership);
            for left in 0..1u32 << n {
                let has = |set: u32| move |node: NodeId| set >> (node.0 - 1) & 1 == 1;
                assert!(
                    !(quorum.reached(has(left)) && quorum.reached(has(!left))),
                    "{n} voters split into two majorities by {left:b}"
                );
            }
        }
    }

    #[test]
    fn the_index_that_three_of_four_reached_is_the_third_highest() {
        assert_eq!(reached_by(3, [5, 3, 9, 1].into_iter()), Some(3));
        assert_eq!(reached_by(3, [5, 3].into_iter()), None);
    }

    #[test]
    fn learners_and_an_empty_cluster_reach_no_majority() {
        let membership = Membership { voters: vec![NodeId(1)], learners: vec![NodeId(2)] };
        assert!(!Quorum::of(&membership).reached(|node| node == NodeId(2)));
        assert!(!Quorum::of(&Membership::default()).reached(|_| true));
    }
}
