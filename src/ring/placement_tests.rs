//! Balance, stability and spread of the placement, on rings of all usual sizes.

use super::placement::{Placement, RANGES, position, range_of};
use super::{Member, MemberTable, RingConfig};
use labrpc::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const KEYS: u32 = 10_000;

/// The members are in the zones in turn.
fn members(count: u32, zones: u32) -> MemberTable {
    (1..=count).map(|nth| (NodeId(nth), Member::seed(nth % zones, 128))).collect()
}

/// The three homes of each key.
fn homes(members: &MemberTable) -> Vec<Vec<NodeId>> {
    let config = Arc::new(RingConfig::new(NodeId(1), members.clone()));
    let placement = Placement::new(config, members, None);
    (0..KEYS).map(|key| placement.homes(position(&key.to_le_bytes()))).collect()
}

/// The number of keys of each node, divided by the mean.
fn loads(members: &MemberTable) -> BTreeMap<NodeId, f64> {
    let mut loads = BTreeMap::new();
    for home in homes(members).into_iter().flatten() {
        *loads.entry(home).or_default() += members.len() as f64 / f64::from(3 * KEYS);
    }
    loads
}

#[test]
fn no_node_has_a_quarter_more_keys_than_the_mean() {
    let rings = (3..=30).map(|count| (count, 1)).chain((1..=10).map(|size| (3 * size, 3)));
    for (count, zones) in rings {
        let most = loads(&members(count, zones)).into_values().fold(0.0, f64::max);
        assert!(most <= 1.25, "{count} nodes in {zones} zones: {most}");
    }
}

#[test]
fn a_node_with_twice_the_weight_has_about_twice_the_keys() {
    let mut members = members(30, 1);
    members.insert(NodeId(1), Member::seed(0, 256));
    let load = loads(&members)[&NodeId(1)];
    assert!((1.6..2.2).contains(&load), "{load}");
}

#[test]
fn a_join_moves_only_the_share_of_the_new_node() {
    for count in 4..=30 {
        let before = homes(&members(count - 1, 1));
        let after = homes(&members(count, 1));
        let pairs = before.iter().zip(&after);
        let added = pairs.flat_map(|(old, new)| new.iter().filter(|home| !old.contains(home)));
        let added: Vec<&NodeId> = added.collect();
        assert!(added.iter().all(|home| home.0 == count), "keys move between old nodes");
        let share = added.len() as f64 / f64::from(3 * KEYS);
        assert!(share <= 1.0 / f64::from(count) + 0.05, "{count} nodes: {share}");
    }
}

#[test]
fn homes_are_different_nodes_in_as_many_zones_as_possible() {
    for (count, zones) in (1..=7).flat_map(|count| (1..=4).map(move |zones| (count, zones))) {
        for homes in homes(&members(count, zones)) {
            let nodes = BTreeSet::from_iter(homes.iter().map(|home| home.0));
            let used = BTreeSet::from_iter(nodes.iter().map(|node| node % zones));
            assert_eq!((homes.len(), nodes.len() as u32), (nodes.len(), count.min(3)));
            assert_eq!(used.len() as u32, zones.min(count).min(3));
        }
    }
}

#[test]
fn virtual_nodes_in_a_range_take_keys_only_there_and_just_before() {
    let mut members = members(10, 1);
    let before = homes(&members);
    let ranges = (128..160).map(|nth| (nth, 7)).collect();
    members.insert(NodeId(1), Member { ranges, ..Member::seed(0, 160) });
    let moved = (0..KEYS).zip(homes(&members)).filter(|(key, new)| before[*key as usize] != *new);
    let ranges: Vec<u32> = moved.map(|(key, _)| range_of(&key.to_le_bytes())).collect();
    assert!(ranges.iter().all(|range| [6, 7].contains(range)), "{ranges:?}");
    assert!(ranges.len() as u32 > KEYS / RANGES / 3, "only {} keys move", ranges.len());
}
