//! Compares the states of all servers of a ring, after the faults have ended.

use super::describe;
use bytes::Bytes;
use labrpc::NodeId;
use sim_model::system::ring::{KeyState, RingKnobs, RingState};
use std::collections::{BTreeMap, BTreeSet};

/// The state of each server.
pub type RingStates = BTreeMap<NodeId, RingState>;

/// Returns the first reason why the ring has not converged.
pub fn find_divergence(states: &RingStates) -> Option<String> {
    let (first, members) = states.first_key_value().map(|(node, state)| (node, &state.members))?;
    for (node, state) in states {
        if !state.members.keys().eq(members.keys()) {
            return Some(format!("{node} and {first} know different members"));
        }
        for (peer, known) in &state.members {
            if known.is_moving {
                return Some(format!("{node} knows of an unfinished move of {peer}"));
            } else if known.is_dead {
                return Some(format!("{node} believes that {peer} is dead"));
            }
        }
    }
    // A key says more than the Merkle roots that differ because of it.
    let mut copies =
        states.iter().flat_map(|(node, state)| state.keys.iter().map(move |it| (node, it)));
    let difference =
        copies.find_map(|(node, (key, copy))| find_difference(states, *node, key, copy));
    difference.or_else(|| find_different_roots(states))
}

fn find_different_roots(states: &RingStates) -> Option<String> {
    states.iter().find_map(|(node, state)| {
        let (peer, _) = state.members.iter().find(|(peer, known)| {
            let theirs = states.get(peer).and_then(|state| state.members.get(node));
            theirs.is_some_and(|theirs| theirs.merkle_root != known.merkle_root)
        })?;
        Some(format!("the Merkle roots of {node} and {peer} differ"))
    })
}

fn find_difference(
    states: &RingStates,
    node: NodeId,
    key: &Bytes,
    copy: &KeyState,
) -> Option<String> {
    let name = String::from_utf8_lossy(key);
    if !copy.homes.contains(&node) {
        return Some(format!("{node} stores `{name}`, but is not one of its homes"));
    }
    if copy.values.is_empty() {
        return Some(format!("{node} still has a tombstone for `{name}`"));
    }
    copy.homes.iter().find_map(|home| match states.get(home).and_then(|it| it.keys.get(key)) {
        None => Some(format!("{node} has `{name}`, but its home {home} does not")),
        Some(other) => (other != copy).then(|| {
            let (own, other) = (describe(&copy.values), describe(&other.values));
            format!("{node} and {home} have different objects for `{name}`: {own} and {other}")
        }),
    })
}

/// Returns the first key of a converged ring whose homes share a server or a zone needlessly.
pub fn find_misplaced_key(states: &RingStates, knobs: &RingKnobs) -> Option<String> {
    let zones = |nodes: &BTreeSet<NodeId>| {
        nodes.iter().map(|node| knobs.zone_of(*node)).collect::<BTreeSet<u32>>().len()
    };
    let members: BTreeSet<NodeId> = states.values().next()?.members.keys().copied().collect();
    let n = knobs.n as usize;
    let expected = (members.len().min(n), zones(&members).min(n));
    states.values().flat_map(|state| &state.keys).find_map(|(key, copy)| {
        let homes = BTreeSet::from_iter(copy.homes.iter().copied());
        let found = (homes.len(), zones(&homes));
        (found != expected).then(|| {
            let name = String::from_utf8_lossy(key);
            format!(
                "`{name}` is on {} servers in {} zones, but should be on {} servers in {} zones",
                found.0, found.1, expected.0, expected.1
            )
        })
    })
}
