//! Finds the instants at which a shard had the keys that a backup has saved.
//!
//! An instant is the number of an event. A transaction counts from its commit point on, also in the
//! shards that have not finished it yet. Keys may expire after the instant, because the clocks of
//! the shards run on while the backup holds back their writes.

use super::backups::differences;
use crate::store::reference_map::StorePoint;
use crate::store::reference_store::Store;
use history::Key;
use kvapi::Txn;
use sim_model::BackupKey;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Range;

/// With more parts whose home a backup lacks, it would take too long to try all their verdicts.
const MAX_ORPHANS: usize = 8;

/// A part of a committed transaction.
pub(super) struct CommittedPart<'a> {
    pub txn: &'a Txn,
    /// From the commit point until the shard has finished the part.
    pub pending: Range<u64>,
    /// Whether the backup lacks the home, and so may not learn the verdict.
    pub is_orphan: bool,
}

/// The instants that fit, in order. The state must not be older than the point `first`.
///
/// # Errors
/// A difference from the closest state, if no instant fits.
pub(super) fn matching_instants(
    store: &Store,
    parts: &[CommittedPart<'_>],
    first: StorePoint,
    saved: &BTreeMap<&Key, &BackupKey>,
) -> Result<Vec<Range<u64>>, String> {
    let points = store.reference.points_since(first);
    let writes = &store.writes;
    let commits = parts.iter().map(|part| part.pending.start);
    let changes = writes.iter().map(|(event, _)| *event).chain(commits).chain([0, u64::MAX]);
    let changes = Vec::from_iter(BTreeSet::from_iter(changes));
    let mut instants = Vec::new();
    let mut closest: Option<Vec<String>> = None;
    for &[start, end] in changes.array_windows() {
        let next = writes.partition_point(|(event, _)| *event <= start);
        let from = next.checked_sub(1).map_or(StorePoint::default(), |last| writes[last].1);
        let is_before_next = |at: &&StorePoint| writes.get(next).is_none_or(|(_, it)| *at < it);
        let pending = parts.iter().filter(|part| part.pending.contains(&start));
        let (orphans, known): (Vec<_>, Vec<_>) = pending.partition(|part| part.is_orphan);
        // A write that changes nothing has no point of its own.
        let from = from.max(first);
        let reached = [&from].into_iter().chain(points.range((Excluded(from), Unbounded)));
        let states = reached.take_while(is_before_next).flat_map(|at| {
            (0..1_u32 << orphans.len().min(MAX_ORPHANS)).map(move |chosen| (*at, chosen))
        });
        for (at, chosen) in states {
            let chosen = (0..MAX_ORPHANS).zip(&orphans).filter(|(nth, _)| chosen >> nth & 1 == 1);
            let finished = Vec::from_iter(known.iter().chain(chosen.map(|(_, part)| part)));
            let found = if finished.is_empty() {
                differences(&store.reference, at, saved)
            } else {
                let mut map = store.reference.copy_at(at);
                finished.iter().for_each(|part| _ = map.transact(at, part.txn));
                differences(&map, at, saved)
            };
            if found.is_empty() {
                instants.push(start..end);
                break;
            } else if closest.as_ref().is_none_or(|closest| found.len() < closest.len()) {
                closest = Some(found);
            }
        }
    }
    match closest {
        Some(mut closest) if instants.is_empty() => Err(closest.swap_remove(0)),
        _ => Ok(instants),
    }
}

/// The instants that are in both lists.
pub(super) fn common(one: &[Range<u64>], other: &[Range<u64>]) -> Vec<Range<u64>> {
    let pairs = one.iter().flat_map(|one| other.iter().map(move |other| (one, other)));
    let overlaps = pairs.map(|(one, other)| one.start.max(other.start)..one.end.min(other.end));
    overlaps.filter(|overlap| !overlap.is_empty()).collect()
}
