//! The operations of `kafka`. In messages, a key is a number in a string.

use super::WorkloadClient;
use super::final_phase::RECOVERY;
use labrpc::lock;
use serde_json::json;
use sim::KafkaLog;
use std::collections::BTreeMap;
use std::time::Duration;

/// The pause between two rounds of final polls.
const POLL_PAUSE: Duration = Duration::from_millis(500);
/// After this many failed polls in a row, a round goes on to the next server.
const MAX_FAILURES: usize = 3;

/// Go writes an empty map or list as `null`.
type ByLog<T> = Option<BTreeMap<u64, Option<T>>>;

fn entries<T>(map: ByLog<T>) -> impl Iterator<Item = (u64, T)> {
    map.into_iter().flatten().filter_map(|(key, value)| Some((key, value?)))
}

impl WorkloadClient {
    fn with_log<T>(&self, key: u64, act: impl FnOnce(&mut KafkaLog) -> T) -> T {
        act(lock(&self.cluster.checkers).logs.entry(key).or_default())
    }

    fn judge_log(&self, key: u64, rule: impl FnOnce(&mut KafkaLog) -> Result<(), String>) {
        let verdict = self.with_log(key, rule);
        self.cluster.judge(|_| verdict.map_err(|why| format!("in the log \"{key}\", {why}")));
    }

    pub(super) async fn send(&mut self, key: u64) -> Option<()> {
        let message = self.unused_value_of(key);
        self.with_log(key, |log| log.sending(message));
        let body = json!({ "type": "send", "key": key.to_string(), "msg": message });
        let offset = self.fetch(body, "offset", "a natural number").await;
        self.judge_log(key, |log| match offset {
            Some(offset) => log.sent(&self.server(), self.number, [offset, message]),
            None if self.was_refused() => log.refused(message),
            None => Ok(()),
        });
        offset.map(drop)
    }

    pub(super) async fn poll(&mut self, keys: &[u64]) -> Option<()> {
        let from = BTreeMap::from_iter(keys.iter().map(|key| (*key, self.position(*key))));
        let form = "an object with a list of `[offset, message]` for some keys";
        let logs = self.fetch(json!({ "type": "poll", "offsets": from }), "msgs", form).await?;
        let mut offsets = BTreeMap::new();
        for (key, pairs) in entries::<Vec<[u64; 2]>>(logs) {
            let from = from.get(&key).copied().unwrap_or(0);
            self.judge_log(key, |log| log.polled(&self.server(), from, &pairs));
            if let Some(&[last, _]) = pairs.last() {
                self.positions.insert(key, self.position(key).max(last.saturating_add(1)));
                self.with_log(key, |log| log.committed = log.committed.max(Some(last)));
                offsets.insert(key, last);
            }
        }
        if !offsets.is_empty() {
            self.call(json!({ "type": "commit_offsets", "offsets": offsets }), "").await?;
        }
        Some(())
    }

    fn position(&self, key: u64) -> u64 {
        self.positions.get(&key).copied().unwrap_or(0)
    }

    pub(super) async fn list_offsets(&mut self, keys: &[u64]) -> Option<()> {
        let keys = Vec::from_iter(keys.iter().map(u64::to_string));
        let body = json!({ "type": "list_committed_offsets", "keys": keys });
        let listed = self.fetch(body, "offsets", "an object with an integer for some keys").await?;
        for (key, offset) in entries::<i128>(listed) {
            if offset > i128::from(self.with_log(key, |log| log.committed.unwrap_or(0))) + 1 {
                let example = format!("a node listed the offset {offset}, which is not committed");
                self.cluster.warn(&example, "Maelstrom accepts that, but consumers lose messages");
            }
        }
        Some(())
    }

    /// Reads each log at each server, and then waits for the messages that no poll has returned.
    pub(super) async fn poll_all_logs(&mut self) {
        let mut keys = Vec::from_iter(lock(&self.cluster.checkers).logs.keys().copied());
        for _ in 0..=RECOVERY.as_millis() / POLL_PAUSE.as_millis() {
            for _ in 0..self.servers.len() {
                self.poll_from_start(&keys).await;
                self.servers.rotate_left(1);
            }
            keys.retain(|key| self.with_log(*key, |log| log.check_all_polled().is_err()));
            if keys.is_empty() || !self.requires_availability() {
                return;
            }
            self.env.sleep(POLL_PAUSE).await;
        }
        self.judge_log(keys[0], |log| log.check_all_polled());
    }

    /// One log at a time, so that a node that needs a request for each message answers in time.
    async fn poll_from_start(&mut self, keys: &[u64]) {
        self.positions.clear();
        let mut failures = 0;
        for &key in keys {
            // Each poll but the last returns a message.
            for _ in 0..=self.with_log(key, |log| log.sends()) {
                let from = self.position(key);
                let has_succeeded = self.poll(&[key]).await.is_some();
                let has_advanced = self.position(key) > from;
                failures = if has_succeeded || has_advanced { 0 } else { failures + 1 };
                if !has_advanced {
                    break;
                }
            }
            if failures == MAX_FAILURES {
                return;
            }
        }
    }
}
