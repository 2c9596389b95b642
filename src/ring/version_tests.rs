//! Random writes and merges on three replicas, against a model that keeps whole causal histories.

use super::version::Versioning;
use super::{Actor, CausalContext, MemberTable, Object, RingConfig};
use bytes::Bytes;
use labrpc::{NodeId, Rng};
use std::collections::BTreeSet;

/// An object, the writes that it has seen, and those of them that were replaced.
#[derive(Clone, Default)]
struct Modeled {
    object: Object,
    seen: BTreeSet<Bytes>,
    replaced: BTreeSet<Bytes>,
}

#[test]
fn the_siblings_are_exactly_the_writes_that_no_other_write_has_seen() {
    let config = RingConfig::new(NodeId(1), MemberTable::new());
    let versioning = Versioning { config: &config, key: b"k" };
    for seed in 0..200 {
        let mut rng = Rng::new(seed, "versions");
        let mut replicas = vec![Modeled::default(); 3];
        // Reads and messages can be arbitrarily old.
        let mut earlier = vec![Modeled::default()];
        for step in 0..40 {
            let other = rng.pick(&earlier).clone();
            let at = rng.below(3);
            let replica = &mut replicas[at as usize];
            if rng.chance(500_000) {
                let actor = Actor { node: NodeId(at as u32), epoch: 0 };
                let value = Bytes::from(step.to_string());
                let context = &other.object.context;
                versioning.update(&mut replica.object, context, (actor, 0), Some(value.clone()));
                replica.replaced.extend(other.seen.clone());
                replica.seen.insert(value);
            } else {
                let mut reversed = other.object.clone();
                versioning.merge(&mut reversed, &replica.object);
                versioning.merge(&mut replica.object, &other.object);
                assert_eq!(replica.object, reversed, "seed {seed}: the order matters");
                replica.replaced.extend(other.replaced);
            }
            replica.seen.extend(other.seen);
            let mut values = replica.object.values();
            values.sort();
            assert!(values.iter().eq(replica.seen.difference(&replica.replaced)), "seed {seed}");
            earlier.push(replica.clone());
        }
    }
}

#[test]
fn a_token_is_good_only_unchanged_and_for_its_key() {
    let config = RingConfig::new(NodeId(1), MemberTable::new());
    let mut object = Object::default();
    let actor = Actor { node: NodeId(1), epoch: 7 };
    let versioning = Versioning { config: &config, key: b"k" };
    versioning.update(&mut object, &CausalContext::default(), (actor, 0), None);
    let token = object.context.to_token(b"k");
    assert_eq!(CausalContext::from_token(&token, b"k"), Some(object.context));
    assert_eq!(CausalContext::from_token(&token, b"other"), None);
    for at in 0..token.len() {
        for wrong in ["", "é", if &token[at..=at] == "2" { "3" } else { "2" }] {
            let damaged = format!("{}{wrong}{}", &token[..at], &token[at + 1..]);
            assert_eq!(CausalContext::from_token(&damaged, b"k"), None, "{damaged}");
        }
    }
}
