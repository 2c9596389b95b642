//! The check `watch-timely`, for one watcher.

use super::writes::{ClientWrites, quoted};
use bytes::Bytes;
use labrpc::Time;
use sim_model::{WATCH_BOUND, WatcherStep};
use std::collections::BTreeMap;

pub(super) struct WatcherRecord {
    /// The watcher must get the writes that begin after this time.
    began: Time,
    /// When its current stream began.
    opened: Time,
    last_event: Time,
    /// How often it has got each put.
    puts: BTreeMap<(Bytes, Bytes), usize>,
}

impl WatcherRecord {
    pub(super) fn new(now: Time) -> WatcherRecord {
        WatcherRecord { began: now, opened: now, last_event: now, puts: BTreeMap::new() }
    }

    pub(super) fn step(
        &mut self,
        now: Time,
        (prefix, writes): (&str, &ClientWrites),
        step: &WatcherStep,
    ) -> Result<(), String> {
        let previous = std::mem::replace(&mut self.last_event, now);
        if matches!(step, WatcherStep::Opened) {
            self.opened = now;
            return Ok(());
        }
        let is_progress = matches!(step, WatcherStep::Progress);
        for (key, writes) in writes.with_prefix(prefix) {
            for write in writes.iter().filter(|it| it.invoked > self.began && it.acked < now) {
                let Some(value) = &write.value else { continue };
                let is_late = now.since(write.acked.max(self.opened)) > WATCH_BOUND;
                let is_passed = is_progress && write.acked < previous;
                if (is_late || is_passed) && !self.puts.contains_key(&(key.clone(), value.clone()))
                {
                    let got = if is_passed { "gets progress" } else { "has got no error" };
                    let (key, age) = (quoted(key), now.since(write.acked));
                    return Err(format!(
                        "{got}, but lacks a put of {key} that was acknowledged {age:.1?} ago"
                    ));
                }
            }
        }
        if let WatcherStep::Changed(key, Some(value)) = step
            && let Some(writes) = writes.of(key)
        {
            let got = self.puts.entry((key.clone(), value.clone())).or_default();
            *got += 1;
            if *got > writes.iter().filter(|write| write.value.as_ref() == Some(value)).count() {
                return Err(format!("gets a put of {} more often than it was sent", quoted(key)));
            }
        }
        Ok(())
    }
}
