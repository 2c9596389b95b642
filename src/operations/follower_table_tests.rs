//! Followers of one shard, whose answers each test writes.

use super::*;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Wake;

const SHARD: ShardId = ShardId(0);

/// Returns the watch, and its follower if that is new.
fn open(table: &mut FollowerTable, prefix: &str, after: u64) -> (WatchId, Option<FollowerId>) {
    let watch = table.add(prefix.to_string().into(), &[(SHARD, after)]);
    (watch, table.join(watch, SHARD, Time::ZERO, &Tuning::default()))
}

/// The answer of a shard in which these keys were written, in this order.
fn page(poll: &ChangePoll, keys: &[&str], value: &Bytes) -> ChangePage {
    let changes = keys.iter().zip(1..).map(|(key, revision)| {
        let kind = ChangeKind::Put(value.clone());
        KeyChange { revision, key: key.to_string().into(), version: 1, kind }
    });
    let changes = changes.filter(|it| it.revision > poll.after && it.key.starts_with(&poll.prefix));
    let latest = keys.len() as u64;
    ChangePage::Changes { changes: changes.collect(), until: latest, latest }
}

fn answer(table: &mut FollowerTable, follower: FollowerId, keys: &[&str], value: &Bytes) {
    let poll = table.next_poll(follower, Time::ZERO).unwrap();
    table.deliver(&poll, page(&poll, keys, value), Time::ZERO, &Tuning::default());
}

fn taken(table: &mut FollowerTable, watch: WatchId) -> Vec<u64> {
    let changes = std::iter::from_fn(|| table.take(watch, Waker::noop()).unwrap());
    changes.map(|(_, change)| change.revision).collect()
}

fn position(table: &FollowerTable, watch: WatchId) -> u64 {
    table.positions(watch).next().unwrap().1
}

#[derive(Default)]
struct WakeCount(AtomicUsize);

impl Wake for WakeCount {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn a_change_wakes_only_the_watches_of_its_prefixes_and_advances_all() {
    let mut table = FollowerTable::default();
    let prefixes = ["", "a", "aa", "ab", "ab", "aba", "abc", "abcd", "abb", "b"];
    let opened = prefixes.map(|prefix| open(&mut table, prefix, 0));
    let counts = opened.map(|(watch, _)| {
        let count = Arc::new(WakeCount::default());
        assert!(table.take(watch, &count.clone().into()).unwrap().is_none());
        count
    });
    assert_eq!(table.followers.len(), 1);
    answer(&mut table, opened[0].1.unwrap(), &["abc"], &Bytes::new());
    for ((prefix, (watch, _)), count) in prefixes.iter().zip(opened).zip(counts) {
        let changes = usize::from("abc".starts_with(prefix));
        assert_eq!(count.0.load(Ordering::Relaxed), changes, "{prefix}");
        assert_eq!(position(&table, watch), 1 - changes as u64, "{prefix}");
        assert_eq!(taken(&mut table, watch).len(), changes, "{prefix}");
        assert_eq!(position(&table, watch), 1, "{prefix}");
    }
}

#[test]
fn an_answer_is_dropped_if_it_lacks_the_prefix_of_a_new_watch() {
    let mut table = FollowerTable::default();
    let (first, follower) = open(&mut table, "ab", 0);
    let poll = table.next_poll(follower.unwrap(), Time::ZERO).unwrap();
    assert_eq!(poll.prefix, "ab");
    let (second, _) = open(&mut table, "ac", 0);
    let keys = ["ab", "ac"];
    table.deliver(&poll, page(&poll, &keys, &Bytes::new()), Time::ZERO, &Tuning::default());
    answer(&mut table, follower.unwrap(), &keys, &Bytes::new());
    assert_eq!(taken(&mut table, first), [1]);
    assert_eq!(taken(&mut table, second), [2]);
}

#[test]
fn a_slow_watch_leaves_its_follower_and_returns_when_it_has_caught_up() {
    let mut table = FollowerTable::default();
    let large = Bytes::from(vec![0; QUEUED_BYTES]);
    let (slow, first) = open(&mut table, "k", 0);
    let (idle, _) = open(&mut table, "other", 0);
    answer(&mut table, first.unwrap(), &["k"], &large);
    answer(&mut table, first.unwrap(), &["k"; 2], &large);
    assert_eq!(taken(&mut table, slow), [1]);
    let second = table.join(slow, SHARD, Time::ZERO, &Tuning::default());
    answer(&mut table, second.unwrap(), &["k"; 3], &Bytes::new());
    assert_eq!(table.followers.len(), 1);
    answer(&mut table, first.unwrap(), &["k"; 4], &Bytes::new());
    assert_eq!(taken(&mut table, slow), [2, 3, 4]);
    [slow, idle].into_iter().for_each(|watch| table.remove(watch));
    assert!(table.followers.is_empty());
}

#[test]
fn followers_that_meet_merge_even_if_the_older_one_was_behind() {
    let mut table = FollowerTable::default();
    let (behind, older) = open(&mut table, "k", 0);
    let (ahead, younger) = open(&mut table, "k", 1);
    assert!(younger.is_some());
    answer(&mut table, older.unwrap(), &["k"], &Bytes::new());
    assert_eq!(table.followers.len(), 1);
    answer(&mut table, older.unwrap(), &["k"; 2], &Bytes::new());
    assert_eq!(taken(&mut table, behind), [1, 2]);
    assert_eq!(taken(&mut table, ahead), [2]);
}

#[test]
fn a_compaction_ends_only_the_watches_that_need_its_changes() {
    let mut table = FollowerTable::default();
    let (early, follower) = open(&mut table, "k", 0);
    answer(&mut table, follower.unwrap(), &["k"], &Bytes::new());
    let (late, _) = open(&mut table, "k", 3);
    let poll = table.next_poll(follower.unwrap(), Time::ZERO).unwrap();
    table.deliver(&poll, ChangePage::Compacted { oldest: 2 }, Time::ZERO, &Tuning::default());
    answer(&mut table, follower.unwrap(), &["k"; 4], &Bytes::new());
    assert!(matches!(table.take(early, Waker::noop()), Ok(Some(_))));
    assert!(matches!(table.take(early, Waker::noop()), Err(FeedError::Compacted { .. })));
    assert_eq!(position(&table, early), 1);
    assert_eq!(taken(&mut table, late), [4]);
}

#[test]
fn watches_that_are_not_read_share_a_budget_and_lose_nothing() {
    let mut table = FollowerTable::default();
    let large = Bytes::from(vec![0; QUEUED_BYTES]);
    let count = ALL_QUEUED_BYTES / QUEUED_BYTES;
    let opened = Vec::from_iter((0..count).map(|_| open(&mut table, "k", 0)));
    answer(&mut table, opened[0].1.unwrap(), &["k"; 4], &large);
    assert!(table.queued_bytes < 3 * ALL_QUEUED_BYTES, "{}", table.queued_bytes);

    let (last, _) = opened[count - 1];
    assert_eq!(taken(&mut table, last), [1]);
    assert_eq!(position(&table, last), 1);
    opened[..count - 1].iter().for_each(|(watch, _)| table.remove(*watch));
    assert_eq!(table.queued_bytes, 0);
    let follower = table.join(last, SHARD, Time::ZERO, &Tuning::default());
    answer(&mut table, follower.unwrap(), &["k"; 4], &large);
    assert_eq!(taken(&mut table, last), [2, 3, 4]);
}
