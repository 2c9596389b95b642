//! The load that a gateway has seen: latencies for each group, requests for each shard, and the
//! hottest keys.
//!
//! Time is divided into slices of two seconds, and a report contains only complete slices. In a
//! report, the *age* of a slice counts backwards from the latest one. So the reports of several
//! nodes can be merged although their clocks differ.

use super::top_keys::{KeyCounter, TopKeys};
use serde::{Deserialize, Serialize};
use shardlab::shardmaster::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// The length of a slice.
pub const SLICE: Duration = Duration::from_secs(2);
/// The number of slices in a report: three minutes.
pub const HISTORY: u64 = 90;
/// The number of slices that count for the load of shards and keys: ten seconds.
pub const RECENT: u64 = 5;

/// A request for one key.
#[derive(Clone, Copy)]
pub struct KeyRequest<'a> {
    pub key: &'a [u8],
    pub shard: u32,
    pub group: GroupId,
    pub is_write: bool,
}

/// Records requests. Clones share the same records.
#[derive(Clone, Debug)]
pub struct LoadRecorder {
    start: Instant,
    slices: Arc<Mutex<Slices>>,
}

impl Default for LoadRecorder {
    fn default() -> LoadRecorder {
        LoadRecorder { start: Instant::now(), slices: Arc::default() }
    }
}

impl LoadRecorder {
    pub fn new() -> LoadRecorder {
        LoadRecorder::default()
    }

    /// Records requests that got their replies after `elapsed`.
    pub fn record<'a>(
        &self,
        requests: impl IntoIterator<Item = KeyRequest<'a>>,
        elapsed: Duration,
    ) {
        let number = slice_number(self.start.elapsed());
        self.lock().record(number, requests, elapsed);
    }

    /// Returns the load of the last three minutes.
    pub fn report(&self) -> LoadReport {
        let number = slice_number(self.start.elapsed());
        self.lock().report(number)
    }

    fn lock(&self) -> MutexGuard<'_, Slices> {
        self.slices.lock().expect("no thread panics while it holds the lock")
    }
}

fn slice_number(elapsed: Duration) -> u64 {
    elapsed.as_secs() / SLICE.as_secs()
}

/// The slices with requests, by their numbers since the start.
#[derive(Debug, Default)]
pub(crate) struct Slices(BTreeMap<u64, Slice>);

#[derive(Debug, Default)]
struct Slice {
    latencies: BTreeMap<GroupId, Latencies>,
    shards: BTreeMap<u32, ShardRequests>,
    keys: KeyCounter,
}

impl Slices {
    /// Records requests in the slice with this number.
    pub fn record<'a>(
        &mut self,
        number: u64,
        requests: impl IntoIterator<Item = KeyRequest<'a>>,
        elapsed: Duration,
    ) {
        let slice = self.at(number);
        for KeyRequest { key, shard, group, is_write } in requests {
            slice.latencies.entry(group).or_default().record(elapsed);
            let requests = slice.shards.entry(shard).or_default();
            if is_write {
                requests.writes += 1;
            } else {
                requests.reads += 1;
            }
            slice.keys.record(key);
        }
    }

    /// Returns the slice with this number. If it is new, forgets what no later report contains.
    fn at(&mut self, number: u64) -> &mut Slice {
        if !self.0.contains_key(&number) {
            self.0 = self.0.split_off(&number.saturating_sub(HISTORY));
            for old in self.0.range_mut(..number.saturating_sub(RECENT)).map(|(_, old)| old) {
                old.shards = BTreeMap::new();
                old.keys = KeyCounter::default();
            }
        }
        self.0.entry(number).or_default()
    }

    /// Reports the complete slices. `current` is the number of the incomplete one.
    pub fn report(&self, current: u64) -> LoadReport {
        let mut report = LoadReport::default();
        for (number, slice) in self.0.range(current.saturating_sub(HISTORY)..current) {
            for (group, latencies) in &slice.latencies {
                let group = report.latencies.entry(*group).or_default();
                group.insert(current - 1 - number, latencies.clone());
            }
        }
        let recent = self.0.range(current.saturating_sub(RECENT)..current);
        let recent: Vec<&Slice> = recent.map(|(_, slice)| slice).collect();
        for (shard, requests) in recent.iter().flat_map(|slice| &slice.shards) {
            report.shards.entry(*shard).or_default().add(*requests);
        }
        let sketches = Vec::from_iter(recent.iter().map(|slice| slice.keys.sketch()));
        report.keys = TopKeys::merge(sketches.iter());
        report
    }
}

/// The load that one or more gateways have seen.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct LoadReport {
    /// The latencies of each group, by the age of the slice: 0 is the latest one. Slices without
    /// requests are omitted.
    pub latencies: BTreeMap<GroupId, BTreeMap<u64, Latencies>>,
    /// The requests for each shard in the last [`RECENT`] slices.
    pub shards: BTreeMap<u32, ShardRequests>,
    /// The keys in the last [`RECENT`] slices.
    pub keys: TopKeys,
}

impl LoadReport {
    /// Combines the reports of several gateways.
    pub fn merge(reports: &[LoadReport]) -> LoadReport {
        let mut sum = LoadReport::default();
        for LoadReport { latencies, shards, .. } in reports {
            for (group, slices) in latencies {
                let group = sum.latencies.entry(*group).or_default();
                slices.iter().for_each(|(age, slice)| group.entry(*age).or_default().add(slice));
            }
            for (shard, requests) in shards {
                sum.shards.entry(*shard).or_default().add(*requests);
            }
        }
        sum.keys = TopKeys::merge(reports.iter().map(|report| &report.keys));
        sum
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ShardRequests {
    pub reads: u64,
    pub writes: u64,
}

impl ShardRequests {
    fn add(&mut self, other: ShardRequests) {
        self.reads = self.reads.saturating_add(other.reads);
        self.writes = self.writes.saturating_add(other.writes);
    }
}

/// A histogram of latencies in microseconds. The width of a bucket is at most an eighth of its
/// lowest value, so a percentile is at most 12.5 % too high.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Latencies(BTreeMap<u16, u64>);

/// Values below this have their own buckets. Each power of two above has this many buckets.
const BUCKETS: u64 = 8;
/// The bucket of [`u64::MAX`].
const LAST_BUCKET: u16 = 495;

fn bucket(micros: u64) -> u16 {
    if micros < BUCKETS {
        return micros as u16;
    }
    // The leading bit selects the power of two, and the next three bits the bucket in it.
    let shift = micros.ilog2() - BUCKETS.ilog2();
    (u64::from(shift) * BUCKETS + (micros >> shift)) as u16
}

/// The highest value in a bucket. The number of the bucket can come from another node.
fn highest_in(bucket: u16) -> u64 {
    let bucket = u64::from(bucket.min(LAST_BUCKET));
    if bucket < 2 * BUCKETS {
        return bucket;
    }
    let shift = bucket / BUCKETS - 1;
    let lowest = (BUCKETS + bucket % BUCKETS) << shift;
    lowest + ((1 << shift) - 1)
}

impl Latencies {
    fn record(&mut self, elapsed: Duration) {
        let micros = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        *self.0.entry(bucket(micros)).or_default() += 1;
    }

    fn add(&mut self, other: &Latencies) {
        for (bucket, requests) in &other.0 {
            let sum = self.0.entry(*bucket).or_default();
            *sum = sum.saturating_add(*requests);
        }
    }

    /// Returns the number of requests.
    pub fn count(&self) -> u64 {
        self.0.values().fold(0, |sum, requests| sum.saturating_add(*requests))
    }

    /// Returns the latency that this percentage of the requests did not exceed, or `None` if there
    /// were no requests.
    pub fn percentile(&self, percent: u64) -> Option<Duration> {
        let needed = u128::from(self.count()) * u128::from(percent);
        let mut counted = 0;
        let bucket = self.0.iter().find(|(_, requests)| {
            counted += u128::from(**requests) * 100;
            counted >= needed
        });
        bucket.map(|(bucket, _)| Duration::from_micros(highest_in(*bucket)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId(1);

    fn latencies(micros: &[u64]) -> Latencies {
        let mut latencies = Latencies::default();
        micros.iter().for_each(|micros| latencies.record(Duration::from_micros(*micros)));
        latencies
    }

    #[test]
    fn buckets_are_contiguous_and_at_most_an_eighth_wide() {
        let mut next = 0;
        for number in 0..=LAST_BUCKET {
            let highest = highest_in(number);
            assert_eq!((bucket(next), bucket(highest)), (number, number), "{next}..={highest}");
            assert!(highest - next <= next / BUCKETS, "{next}..={highest} is too wide");
            next = highest.wrapping_add(1);
        }
        assert_eq!(next, 0, "the last bucket ends with the highest value");
        assert_eq!(highest_in(u16::MAX), u64::MAX);
    }

    #[test]
    fn a_percentile_is_the_latency_that_this_share_did_not_exceed() {
        assert_eq!(Latencies::default().percentile(50), None);
        let ninety_nine_fast = latencies(&[vec![5; 99], vec![1_000_000]].concat());
        assert_eq!(ninety_nine_fast.count(), 100);
        assert_eq!(ninety_nine_fast.percentile(99), Some(Duration::from_micros(5)));
        let slowest = ninety_nine_fast.percentile(100).unwrap().as_micros();
        assert!((1_000_000..=1_125_000).contains(&slowest), "{slowest}");
    }

    #[test]
    fn a_report_has_complete_slices_by_age_and_forgets_old_ones() {
        let mut slices = Slices::default();
        let mut record = |number, shard: u32, micros| {
            let elapsed = Duration::from_micros(micros);
            let request = KeyRequest { key: &[shard as u8], shard, group: GROUP, is_write: true };
            slices.record(number, [request], elapsed);
        };
        record(0, 0, 1);
        record(100, 1, 2);
        record(104, 2, 3);
        record(104, 2, 3);
        record(105, 3, 4);
        let report = slices.report(105);
        let expected = [(0, latencies(&[3, 3])), (4, latencies(&[2]))];
        assert_eq!(report.latencies, BTreeMap::from([(GROUP, BTreeMap::from(expected))]));
        let writes = |writes| ShardRequests { reads: 0, writes };
        assert_eq!(report.shards, BTreeMap::from([(1, writes(1)), (2, writes(2))]));
        assert_eq!(report.keys.hottest(1)[0].key, [2_u8][..]);
        let later = slices.report(106);
        assert!(!later.shards.contains_key(&1) && later.latencies[&GROUP].contains_key(&5));
        assert!(!slices.0.contains_key(&0), "old slices take no memory");
        assert!(slices.report(105 + HISTORY + 1).latencies.is_empty());
    }

    #[test]
    fn merged_reports_add_the_requests_of_slices_with_the_same_age() {
        let report = |age, micros| LoadReport {
            latencies: BTreeMap::from([(GROUP, BTreeMap::from([(age, latencies(&[micros]))]))]),
            shards: BTreeMap::from([(7, ShardRequests { reads: 1, writes: 2 })]),
            keys: TopKeys::default(),
        };
        let merged = LoadReport::merge(&[report(0, 1), report(0, 3), report(1, 5)]);
        let slices = [(0, latencies(&[1, 3])), (1, latencies(&[5]))];
        assert_eq!(merged.latencies, BTreeMap::from([(GROUP, BTreeMap::from(slices))]));
        let sum = ShardRequests { reads: 3, writes: 6 };
        assert_eq!(merged.shards, BTreeMap::from([(7, sum)]));
    }

    #[test]
    fn requests_of_all_clones_are_recorded() {
        let load = LoadRecorder::new();
        let request = KeyRequest { key: b"a", shard: 3, group: GROUP, is_write: true };
        load.clone().record([request], Duration::from_millis(1));
        let next = slice_number(load.start.elapsed()) + 1;
        let report = load.lock().report(next);
        let write = ShardRequests { reads: 0, writes: 1 };
        assert_eq!(report.shards, BTreeMap::from([(3, write)]));
    }
}
