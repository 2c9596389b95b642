//! The assignment of shards to groups after a join or a leave.
//!
//! The result is *balanced*: the numbers of shards of any two groups differ by at most 1. No
//! balanced assignment needs fewer moves. The result depends only on the current owners and on the
//! set of groups, so all servers compute the same one.
//!
//! # Why no balanced assignment needs fewer moves
//!
//! Let there be *n* shards and *k* groups, with *n = qk + r* and *0 ≤ r < k*. In a balanced
//! assignment all shares are equal or differ by 1, and they add up to *n*. Therefore exactly *r*
//! groups have *q + 1* shards and the others have *q*. The only choice is which groups get the
//! larger share.
//!
//! A group that owns *a* shards can keep at most *min(a, share)* shards. The number of moves is at
//! least *n* minus the sum of these minima, for the best choice of the *r* groups. The larger share
//! lets a group keep one more shard exactly if *a > q*: *min(a, q + 1) − min(a, q)* is 1 if *a >
//! q*, and 0 if not. So as many groups with *a > q* as possible must get the larger share. Sorting
//! the groups by *a*, largest first, and choosing the first *r* achieves this.
//!
//! The algorithm reaches this bound. Each group keeps as many of its shards as its share allows.
//! All other shards (surplus, without an owner, or owned by a removed group) move once, to a group
//! with free capacity.

use super::types::GroupId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Balances the shards over `groups` with the fewest moves. Groups that are not listed lose all
/// their shards. Without groups, no shard has an owner.
///
/// Takes *O(n log k + k log k)* time for *n* shards and *k* groups.
pub fn rebalance(
    shards: &[Option<GroupId>],
    groups: impl IntoIterator<Item = GroupId>,
) -> Vec<Option<GroupId>> {
    assign(shards, BTreeSet::from_iter(groups).into_iter().collect())
}

/// [`rebalance`] for distinct groups. Of groups with equally many shards, the first in `groups` is
/// preferred for the larger share, so the order must be the same on all servers.
pub(super) fn assign(shards: &[Option<GroupId>], mut groups: Vec<GroupId>) -> Vec<Option<GroupId>> {
    if groups.is_empty() {
        return vec![None; shards.len()];
    }
    let mut owned: BTreeMap<GroupId, usize> = groups.iter().map(|group| (*group, 0)).collect();
    for owner in shards.iter().flatten() {
        if let Some(count) = owned.get_mut(owner) {
            *count += 1;
        }
    }
    groups.sort_by_key(|group| Reverse(owned[group]));
    let share = shards.len() / groups.len();
    let larger_shares = shards.len() % groups.len();
    let ranked = groups.iter().enumerate();
    let mut capacity: BTreeMap<_, _> =
        ranked.map(|(rank, group)| (*group, share + usize::from(rank < larger_shares))).collect();
    let mut keeps = |group: &GroupId| match capacity.get_mut(group) {
        Some(capacity) if *capacity > 0 => {
            *capacity -= 1;
            true
        }
        _ => false,
    };
    let mut next: Vec<Option<GroupId>> =
        shards.iter().map(|owner| owner.filter(&mut keeps)).collect();
    // The shares add up to the number of shards, so the free capacity equals the number of free
    // shards.
    let mut receivers =
        groups.iter().flat_map(|group| std::iter::repeat_n(*group, capacity[group]));
    for shard in next.iter_mut().filter(|shard| shard.is_none()) {
        *shard = receivers.next();
    }
    next
}
