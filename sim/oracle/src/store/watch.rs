//! A watcher receives exactly the changes that the log has caused.
//!
//! A watcher asks for the changes after the end of its previous page. So if each page equals its
//! part of the reference's changes, the watcher has lost none and has received none twice. A page
//! is a linearizable read, and follows the same rules as the reads in [`super::reply_matches_log`].

use super::reference_changes::ReferenceChanges;
use super::reference_map::StorePoint;
use crate::ghost::CheckResult;
use crate::marks::{Mark, ServiceMarks};
use history::Key;
use history::MAX_BATCH_BYTES;
use kvapi::ChangePage;
use labrpc::settings;
use labrpc::{Term, Tuning};
use sim_model::checks::{CheckInfo, Needs, When};
use sim_model::system::kv::ChangesRequest;
use std::collections::BTreeMap;

pub(crate) static INFO: CheckInfo = CheckInfo {
    id: "watch",
    property: "A watcher receives each change to keys with its prefix once, in log order. A store \
               refuses a watcher if and only if it no longer keeps all the requested changes",
    source: "this program: what a watch promises",
    lesson: "Find the last change that the watcher got correctly, and the server that sent the \
             next answer. `debug --at` with that event shows the changes that it had.",
    watches: &[],
    when: When::Before,
    needs: Needs::Log,
};

/// A page may end before the latest revision if it covers this many changes, or this many bytes.
const FULL_PAGE: u64 = 1_024;
const FULL_PAGE_BYTES: u64 = MAX_BATCH_BYTES as u64 / 2;

/// Checks a page that shows the store at the point `at`. The store keeps `limit` bytes of changes.
pub fn check_page(
    reference: &ReferenceChanges,
    (at, limit): (StorePoint, u64),
    request: &ChangesRequest,
    page: &ChangePage,
    tuning: &Tuning,
) -> CheckResult {
    let revision = reference.revision_at(at);
    let kept = reference.oldest(revision, limit);
    let after = request.after.min(revision);
    let (changes, until, latest) = match page {
        ChangePage::Compacted { oldest } if after < kept && *oldest == kept => return Ok(()),
        ChangePage::Changes { changes, until, latest } if after >= kept => {
            (changes, *until, *latest)
        }
        _ => return Err(format!("the store keeps those after {kept}, but replies {page:?}")),
    };
    if latest != revision {
        return Err(format!("the store is at revision {revision}, but reports {latest}"));
    }
    let is_full = || {
        until - after >= settings::PAGE_ITEMS.limit(tuning, FULL_PAGE)
            || reference.cost(after, until) >= settings::PAGE_BYTES.limit(tuning, FULL_PAGE_BYTES)
    };
    if !(after..=latest).contains(&until) || until < latest && !is_full() {
        return Err(format!("the store is at revision {latest}, but the page ends at {until}"));
    }
    let all = reference.between(after, until).iter();
    let mut expected = all.filter(|change| change.key.starts_with(&request.prefix));
    let mut received = changes.iter();
    loop {
        match (expected.next(), received.next()) {
            (None, None) => return Ok(()),
            (Some(due), Some(found)) if due == found => {}
            (Some(due), Some(found)) => {
                return Err(format!("the page has {found:?} instead of {due:?}"));
            }
            (Some(due), None) => return Err(format!("the page lacks {due:?}")),
            (None, Some(found)) => return Err(format!("the page has an additional {found:?}")),
        }
    }
}

/// Who served a page: the number of earlier owners of the store, and the term of the last entry.
type PageSource = (usize, Option<Term>);

/// Follows the watchers, for coverage marks.
#[derive(Default)]
pub struct Watchers {
    /// The source of the previous page, by client, shard and prefix.
    sources: BTreeMap<(u32, Option<u32>, Key), PageSource>,
}

impl Watchers {
    /// Counts the marks that a page reaches.
    pub fn received(
        &mut self,
        client: u32,
        request: &ChangesRequest,
        page: &ChangePage,
        (tenure, term): PageSource,
        marks: &mut ServiceMarks,
    ) {
        let watcher = (client, request.shard, request.prefix.clone());
        match (page, self.sources.insert(watcher, (tenure, term))) {
            (ChangePage::Compacted { .. }, _) => marks.hit(Mark::WatchCompacted),
            (ChangePage::Changes { changes, .. }, _) if changes.is_empty() => {}
            (_, Some((before, _))) if before != tenure => marks.hit(Mark::WatchAcrossMove),
            (_, Some((_, before))) if before != term => marks.hit(Mark::WatchAcrossLeaders),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvapi::{ChangeKind, KeyChange};
    use labrpc::Index;

    /// The keys with odd revisions are watched. Each change costs 49 bytes.
    fn change(revision: u64) -> KeyChange {
        let key = if revision % 2 == 1 { "a" } else { "b" };
        KeyChange { revision, key: key.into(), version: 0, kind: ChangeKind::Delete }
    }

    /// Checks a page at revision 5 of a store that has reached revision 6 since.
    fn check(limit: u64, after: u64, page: ChangePage) -> CheckResult {
        let at = |index| StorePoint { tenure: 0, index: Index(index) };
        let mut reference = ReferenceChanges::default();
        (1..=6).for_each(|revision| reference.push(at(revision), change(revision)));
        let request = ChangesRequest { shard: None, prefix: "a".into(), after };
        check_page(&reference, (at(5), limit), &request, &page, &Tuning::default())
    }

    fn page(revisions: &[u64], until: u64, latest: u64) -> ChangePage {
        ChangePage::Changes {
            changes: revisions.iter().copied().map(change).collect(),
            until,
            latest,
        }
    }

    #[test]
    fn a_page_has_each_matching_change_once() {
        assert_eq!(check(1_000, 1, page(&[3, 5], 5, 5)), Ok(()));
        assert_eq!(check(1_000, u64::MAX, page(&[], 5, 5)), Ok(()));
        for wrong in [&[5][..], &[3], &[1, 3, 5], &[3, 5, 5], &[3, 4, 5], &[5, 3]] {
            assert!(check(1_000, 1, page(wrong, 5, 5)).is_err(), "{wrong:?}");
        }
        for (until, latest) in [(4, 5), (4, 4), (6, 5), (0, 5)] {
            assert!(check(1_000, 1, page(&[3], until, latest)).is_err(), "{until}, {latest}");
        }
    }

    #[test]
    fn a_store_refuses_exactly_the_changes_that_it_no_longer_keeps() {
        let compacted = |oldest| ChangePage::Compacted { oldest };
        for (limit, oldest) in [(0, 5), (1, 4), (97, 4), (98, 3)] {
            assert_eq!(check(limit, oldest - 1, compacted(oldest)), Ok(()));
            assert!(check(limit, oldest - 2, compacted(oldest - 1)).is_err());
            assert!(check(limit, oldest, compacted(oldest)).is_err());
        }
        assert_eq!(check(98, 3, page(&[5], 5, 5)), Ok(()));
        assert!(check(97, 3, page(&[5], 5, 5)).is_err());
    }
}
