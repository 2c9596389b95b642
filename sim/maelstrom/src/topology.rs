//! The neighbors that `broadcast` suggests to its nodes, in Maelstrom's order.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Default, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum BroadcastTopology {
    #[default]
    Grid,
    Line,
    Total,
    #[value(alias = "tree")]
    Tree2,
    Tree3,
    Tree4,
}

impl BroadcastTopology {
    /// Nodes count from 0 here.
    pub fn neighbors(self, node: u32, count: u32) -> Vec<u32> {
        let tree = |width: u32| {
            let children = (1..=width).map(|nth| Some(node * width + nth));
            [node.checked_sub(1).map(|it| it / width)].into_iter().chain(children).collect()
        };
        let side = (count - 1).isqrt() + 1;
        let in_row = |other: Option<u32>| other.filter(|other| other / side == node / side);
        let (before, after) = (node.checked_sub(1), Some(node + 1));
        let candidates = match self {
            Self::Grid => {
                vec![Some(node + side), node.checked_sub(side), in_row(after), in_row(before)]
            }
            Self::Line => vec![before, after],
            Self::Total => (0..count).map(Some).collect(),
            Self::Tree2 => tree(2),
            Self::Tree3 => tree(3),
            Self::Tree4 => tree(4),
        };
        candidates.into_iter().flatten().filter(|it| *it < count && *it != node).collect()
    }
}

#[test]
fn five_nodes_have_the_neighbors_that_maelstrom_gives_them() {
    use BroadcastTopology::*;
    let all =
        |of: BroadcastTopology| format!("{:?}", [0, 1, 2, 3, 4].map(|it| of.neighbors(it, 5)));
    assert_eq!(all(Grid), "[[3, 1], [4, 2, 0], [1], [0, 4], [1, 3]]");
    assert_eq!(all(Line), "[[1], [0, 2], [1, 3], [2, 4], [3]]");
    assert_eq!(all(Tree3), "[[1, 2, 3], [0, 4], [0], [0], [1]]");
    assert_eq!(Total.neighbors(1, 3), [0, 2]);
}
