//! Consistent hashing with virtual nodes and zones (Dynamo §4.2, §4.3).

use labrpc::NodeId;
use sim::system::ring::RingKnobs;

/// The same in every process, unlike the hasher of `std`. The shift mixes the last bytes into the
/// high bits, which decide the place on the circle.
pub fn hash(bytes: &[u8]) -> u64 {
    let mix = |hash: u64| (hash ^ (hash >> 29)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    mix(bytes.iter().fold(1, |hash, byte| mix(hash ^ u64::from(*byte))))
}

pub struct HashCircle {
    knobs: RingKnobs,
    /// The virtual nodes, ordered by their places.
    points: Vec<(u64, NodeId)>,
    pub members: Vec<NodeId>,
}

impl HashCircle {
    /// Spares never join.
    pub fn new(knobs: &RingKnobs, servers: u32) -> HashCircle {
        let members: Vec<NodeId> = (1..=servers - knobs.spares).map(NodeId).collect();
        let mut points = Vec::new();
        for &member in &members {
            let place = |nth| hash(format!("{member}/{nth}").as_bytes());
            points.extend((0..knobs.virtual_nodes).map(|nth| (place(nth), member)));
        }
        points.sort_unstable();
        HashCircle { knobs: knobs.clone(), points, members }
    }

    /// All members, clockwise from the key. The first member of each zone precedes the others.
    pub fn preference_list(&self, key: &[u8]) -> Vec<NodeId> {
        let place = hash(key);
        let (before, after) = self.points.split_at(self.points.partition_point(|it| it.0 < place));
        let (mut first, mut rest) = (Vec::<NodeId>::new(), Vec::new());
        for &(_, member) in after.iter().chain(before) {
            if first.iter().all(|other| self.knobs.zone_of(*other) != self.knobs.zone_of(member)) {
                first.push(member);
            } else if !first.contains(&member) && !rest.contains(&member) {
                rest.push(member);
            }
        }
        [first, rest].concat()
    }

    pub fn homes(&self, key: &[u8]) -> Vec<NodeId> {
        self.preference_list(key).into_iter().take(self.knobs.n as usize).collect()
    }
}
