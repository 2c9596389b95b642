//! The check `watch-timely`, for one watcher.

use super::writes::{ClientWrite, ClientWrites, quoted};
use bytes::Bytes;
use history::shard_of_key;
use labrpc::Time;
use sim_model::{WATCH_BOUND, WatcherStep};
use std::collections::BTreeMap;

pub(super) struct WatcherRecord {
    /// The watcher must get the writes that begin after this time.
    began: Time,
    /// When it last began to read a stream.
    opened: Time,
    last_event: Time,
    /// How often it has got each put.
    puts: BTreeMap<(Bytes, Bytes), usize>,
    /// For each change that it has got: the shard, a time before its write began, and the arrival.
    deliveries: Vec<(u32, Time, Time)>,
    shards: u32,
}

impl WatcherRecord {
    pub(super) fn new(now: Time, shards: u32) -> WatcherRecord {
        let (puts, deliveries) = Default::default();
        WatcherRecord { began: now, opened: now, last_event: now, puts, deliveries, shards }
    }

    /// When the watcher began to wait for this write. A backlog can take a round trip for each
    /// change, so the wait begins after the last change that may precede the write in its shard.
    fn waits_since(&self, key: &[u8], write: &ClientWrite) -> Time {
        let own = shard_of_key(key, self.shards);
        let mut deliveries = self.deliveries.iter();
        let earlier = deliveries.rfind(|(shard, began, _)| *shard == own && *began <= write.acked);
        earlier.map_or(self.opened, |(.., got)| self.opened.max(*got)).max(write.acked)
    }

    /// The changes of a shard come in the order of its log, so this write can no longer come.
    fn has_got_a_later_change(&self, key: &[u8], write: &ClientWrite) -> bool {
        let own = shard_of_key(key, self.shards);
        self.deliveries.iter().any(|(shard, began, _)| *shard == own && *began > write.acked)
    }

    pub(super) fn step(
        &mut self,
        now: Time,
        (prefix, writes): (&str, &ClientWrites),
        step: &WatcherStep,
    ) -> Result<(), String> {
        let previous = std::mem::replace(&mut self.last_event, now);
        if matches!(step, WatcherStep::Opened | WatcherStep::Resumed) {
            self.opened = now;
            return Ok(());
        }
        let is_progress = matches!(step, WatcherStep::Progress);
        for (key, writes) in writes.with_prefix(prefix) {
            for write in writes.iter().filter(|it| it.invoked > self.began && it.acked < now) {
                let Some(value) = &write.value else { continue };
                if self.puts.contains_key(&(key.clone(), value.clone())) {
                    continue;
                }
                let got = if is_progress && write.acked < previous {
                    "gets progress"
                } else if self.has_got_a_later_change(key, write) {
                    "has got a later change of the same shard"
                } else if now.since(self.waits_since(key, write)) > WATCH_BOUND {
                    "has got no error"
                } else {
                    continue;
                };
                let key = quoted(key);
                let age = now.since(write.acked);
                return Err(format!(
                    "{got}, but lacks a put of {key} that was acknowledged {age:.1?} ago"
                ));
            }
        }
        let WatcherStep::Changed(key, value) = step else { return Ok(()) };
        let mut began = Time::ZERO;
        if let Some(value) = value
            && let Some(writes) = writes.of(key)
        {
            let got = self.puts.entry((key.clone(), value.clone())).or_default();
            let mut sent = writes.iter().filter(|write| write.value.as_ref() == Some(value));
            let Some(write) = sent.nth(*got) else {
                return Err(format!("gets a put of {} more often than it was sent", quoted(key)));
            };
            *got += 1;
            began = write.invoked;
        }
        self.deliveries.push((shard_of_key(key, self.shards), began, now));
        Ok(())
    }
}

#[test]
fn only_the_backlog_before_a_write_extends_the_wait_for_it() {
    let at = |secs| Time::ZERO + std::time::Duration::from_secs(secs);
    let value = Bytes::from("v");
    let mut writes = ClientWrites::default();
    for (secs, key) in [(1, "a"), (2, "b"), (3, "c")] {
        writes.invoked(at(secs), 1, &history::Call::Put { key: key.into(), value: value.clone() });
        writes.acknowledged(at(secs), 1);
    }
    let outcome = |order: [&'static str; 3]| {
        let mut watcher = WatcherRecord::new(Time::ZERO, 1);
        [6, 11, 16].into_iter().zip(order).try_for_each(|(secs, key)| {
            let step = WatcherStep::Changed(key.into(), Some(value.clone()));
            watcher.step(at(secs), ("", &writes), &step)
        })
    };
    assert_eq!(outcome(["a", "b", "c"]), Ok(()));
    assert!(outcome(["c", "b", "a"]).unwrap_err().contains("lacks a put of `a`"));
}

#[test]
fn a_gap_shows_before_the_bound_if_a_later_change_of_its_shard_has_arrived() {
    let at = |millis| Time::ZERO + std::time::Duration::from_millis(millis);
    let value = Bytes::from("v");
    let mut writes = ClientWrites::default();
    for (millis, key) in [(1, "a"), (2, "b")] {
        let put = history::Call::Put { key: key.into(), value: value.clone() };
        writes.invoked(at(millis), 1, &put);
        writes.acknowledged(at(millis), 1);
    }
    let mut watcher = WatcherRecord::new(Time::ZERO, 1);
    let change = WatcherStep::Changed("b".into(), Some(value));
    assert_eq!(watcher.step(at(3), ("", &writes), &change), Ok(()));
    let why = watcher.step(at(4), ("", &writes), &WatcherStep::Closed).unwrap_err();
    assert!(why.starts_with("has got a later change of the same shard, but lacks a put of `a`"));
}
