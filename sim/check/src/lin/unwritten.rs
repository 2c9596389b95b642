//! Finds a value that a client observed although no client could have written it.
//!
//! Such a value decides the check without a search. The search would try all combinations of the
//! operations with unknown outcomes first.

use super::partition::{KeyAccess, Partition, PartitionOp};
use super::search::NEVER;
use super::split::written_prefixes;
use history::{Call, Expect, Reply};
use std::collections::{BTreeMap, BTreeSet};

/// How many parts of values may be looked up for one key. After that, all values count as written.
const MAX_LOOKUPS: usize = 4 << 20;

/// The first operation that observed such a value.
pub fn find<'p, 'h>(partition: &'p Partition<'h>) -> Option<&'p PartitionOp<'h>> {
    let mut writes = Writes::of(partition);
    let returned = partition.ops.iter().filter(|op| op.returned != NEVER);
    returned
        .filter(|op| {
            observed(op.access).is_some_and(|value| {
                partition.absent != Some(value) && !writes.can_produce(value, op.returned)
            })
        })
        .min_by_key(|op| op.returned)
}

/// The value that the key must have had, according to a reply.
fn observed(access: KeyAccess<'_>) -> Option<&[u8]> {
    match access {
        KeyAccess::Listed(value, _) => Some(value),
        KeyAccess::Call(_, Some(Reply::Value { value, .. } | Reply::CasFailed { value, .. })) => {
            value.as_deref()
        }
        KeyAccess::Call(
            Call::Cas { expect: Expect::Value(value), .. },
            Some(Reply::Written { .. }),
        ) => value.as_deref(),
        _ => None,
    }
}

/// Written byte strings. Each has the number of the event at which its first write was invoked.
type Written<'h> = BTreeMap<&'h [u8], u64>;

/// The writes on a key, including those with an unknown outcome.
#[derive(Default)]
struct Writes<'h> {
    all: Written<'h>,
    /// The appended values.
    appended: Written<'h>,
    /// The lengths of all written values, in increasing order.
    lengths: Vec<usize>,
    lookups: usize,
}

impl<'h> Writes<'h> {
    fn of(partition: &Partition<'h>) -> Writes<'h> {
        let mut writes = Writes { lookups: MAX_LOOKUPS, ..Writes::default() };
        let mut lengths = BTreeSet::new();
        for op in &partition.ops {
            let (value, appends) = match op.access {
                KeyAccess::Call(_, Some(Reply::CasFailed { .. })) => continue,
                KeyAccess::Call(Call::Put { value, .. } | Call::Cas { value, .. }, _) => {
                    (&value[..], false)
                }
                KeyAccess::Call(Call::Append { value, .. }, _) => (&value[..], true),
                _ => continue,
            };
            lengths.insert(value.len());
            let first = writes.all.entry(value).or_insert(op.invoked);
            *first = op.invoked.min(*first);
            if appends {
                let first = writes.appended.entry(value).or_insert(op.invoked);
                *first = op.invoked.min(*first);
            }
        }
        writes.lengths = lengths.into_iter().collect();
        writes
    }

    /// Whether a write and appends could have produced the value before event `until`. Each write
    /// may count several times, so a positive answer can be wrong.
    fn can_produce(&mut self, value: &[u8], until: u64) -> bool {
        let has = |written: &Written<'h>, part: &[u8]| {
            written.get(part).is_some_and(|invoked| *invoked <= until)
        };
        if has(&self.all, value) {
            return true;
        }
        if self.appended.is_empty() || value.is_empty() {
            return false;
        }
        let Writes { all, appended, lengths, lookups } = self;
        let (all, appended) = (&*all, &*appended);
        let is_written =
            |from: usize, to: usize| has(if from == 0 { all } else { appended }, &value[from..to]);
        let reached = written_prefixes(value, lengths, lookups, is_written);
        reached.is_none_or(|reached| reached[value.len()])
    }
}
