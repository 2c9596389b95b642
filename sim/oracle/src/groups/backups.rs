//! Compares backups and restores with the reference store, field by field.
//!
//! A backup must show all its shards as they were at one instant after it began.

use super::Oracles;
use super::instants::{CommittedPart, common, matching_instants};
use crate::store::reference_map::{ReferenceMap, StorePoint};
use crate::store::reference_store::StoreId;
use history::{Key, quoted};
use sim_model::{BackupKey, ClusterListing, ClusterProcedure, ClusterResult};
use std::collections::{BTreeMap, BTreeSet};

/// What clients had seen of each store when a procedure began.
pub struct ProcedureStart(BTreeMap<StoreId, StorePoint>);

impl Oracles {
    /// The shards that some group serves now.
    pub fn served_shards(&self) -> BTreeSet<u32> {
        let stores = self.replies.iter().flat_map(|replies| replies.stores());
        let served = stores.filter_map(|(id, store)| match id {
            StoreId::Shard(shard) => store.owner().map(|_| *shard),
            StoreId::Group(_) => None,
        });
        served.collect()
    }

    /// Notes that an operator begins a procedure, and returns what is acknowledged by then.
    pub fn procedure_began(&mut self, procedure: &ClusterProcedure) -> ProcedureStart {
        if *procedure == ClusterProcedure::Restore {
            self.expiry.first_restore.get_or_insert(self.stamp.at);
        }
        ProcedureStart(self.replies.as_ref().map(|it| it.acknowledged_points()).unwrap_or_default())
    }

    /// Checks the keys that a successful backup has saved, or that a restore has written.
    ///
    /// # Errors
    /// The first difference from the reference store.
    pub fn check_contents(
        &self,
        procedure: &ClusterProcedure,
        start: &ProcedureStart,
        result: &ClusterResult,
    ) -> Result<(), String> {
        match result {
            ClusterResult::Saved { missing, .. }
                if !missing.is_empty()
                    && *procedure == (ClusterProcedure::Backup { partial: false }) =>
            {
                Err(format!("it lacks {} shards", missing.len()))
            }
            ClusterResult::Saved { keys, missing, .. } => self.check_backup(start, keys, missing),
            ClusterResult::Restored { saved, found, prefix, .. } => {
                self.check_restore(prefix, saved, found)
            }
            _ => Ok(()),
        }
    }

    fn check_backup(
        &self,
        start: &ProcedureStart,
        keys: &[BackupKey],
        missing: &BTreeSet<u32>,
    ) -> Result<(), String> {
        let Some(replies) = &self.replies else { return Ok(()) };
        let mut by_store = BTreeMap::<StoreId, BTreeMap<&Key, &BackupKey>>::new();
        for saved in keys {
            let of_store = by_store.entry(replies.store_of(&saved.key, 1)).or_default();
            if of_store.insert(&saved.key, saved).is_some() {
                return Err(format!("it has {} twice", quoted(&saved.key)));
            }
        }
        let mut instants = Vec::from_iter(std::iter::once(0..u64::MAX));
        for (id, store) in replies.stores() {
            if matches!(id, StoreId::Shard(shard) if missing.contains(shard)) {
                continue;
            }
            let saved = by_store.remove(id).unwrap_or_default();
            let first = start.0.get(id).copied().unwrap_or_default();
            let parts = match id {
                StoreId::Shard(shard) => Vec::from_iter(replies.commits.committed_parts(*shard)),
                StoreId::Group(_) => Vec::new(),
            };
            let parts = Vec::from_iter(parts.into_iter().map(|(txn, [from, to], home)| {
                CommittedPart { txn, pending: from..to, is_orphan: missing.contains(&home) }
            }));
            let own =
                matching_instants(store, &parts, first, &saved).map_err(|it| format!("it {it}"))?;
            instants = common(&instants, &own);
            if instants.is_empty() {
                return Err(format!(
                    "the cluster never had its keys of {id} and those of the lower shards at the same instant"
                ));
            }
        }
        match by_store.into_keys().next() {
            Some(id) => {
                Err(format!("it has keys of {id}, which it reports as missing or never existed"))
            }
            None => Ok(()),
        }
    }

    fn check_restore(
        &self,
        prefix: &str,
        saved: &[BackupKey],
        found: &ClusterListing,
    ) -> Result<(), String> {
        let Some(replies) = &self.replies else { return Ok(()) };
        let mut found = BTreeMap::from_iter(found.iter().cloned());
        for key in saved {
            let name = Key::from([prefix.as_bytes(), &key.key].concat());
            let store = replies.stores().get(&replies.store_of(&name, 1));
            let written = store.and_then(|store| store.reference.first_saved_key(&name));
            // A TTL of 0 would delete the key at once.
            let mut wanted =
                BackupKey { ttl_millis: key.ttl_millis.map(|it| it.max(1)), ..key.clone() };
            // The time since the backup is deducted. It is at most the time since the run began.
            if let Some(saved) = wanted.ttl_millis {
                let least = saved.saturating_sub(self.stamp.at.nanos() / 1_000_000);
                if written.is_none() && least == 0 {
                    continue;
                }
                let restored = written.as_ref().and_then(|it| it.ttl_millis);
                wanted.ttl_millis = Some(restored.unwrap_or(saved).clamp(least, saved));
            }
            if let Some(difference) = difference(Some(&wanted), written.as_ref()) {
                return Err(format!("the store {difference}"));
            }
            if found.remove(&key.key).is_none_or(|it| it != key.value) && key.ttl_millis.is_none() {
                return Err(format!(
                    "a scan does not find the saved value of {}",
                    quoted(&key.key)
                ));
            }
        }
        match found.first_key_value() {
            Some((key, _)) => Err(format!("a scan finds {}, which the backup lacks", quoted(key))),
            None => Ok(()),
        }
    }
}

pub(super) fn differences(
    reference: &ReferenceMap,
    at: StorePoint,
    saved: &BTreeMap<&Key, &BackupKey>,
) -> Vec<String> {
    let everything = Key::new();
    let present = reference.scan(&everything, at).map(|(key, _)| key);
    let keys = BTreeSet::from_iter(present.chain(saved.keys().copied()));
    let of_key = |key| difference(reference.saved_key(key, at).as_ref(), saved.get(key).copied());
    keys.into_iter().filter_map(of_key).collect()
}

/// Completes a sentence whose subject holds the `actual` key.
fn difference(wanted: Option<&BackupKey>, actual: Option<&BackupKey>) -> Option<String> {
    let key = quoted(&wanted.or(actual)?.key);
    let Some(wanted) = wanted else { return Some(format!("has {key}, which does not exist")) };
    let Some(actual) = actual else { return Some(format!("lacks {key}")) };
    let ttl =
        |it: &BackupKey| it.ttl_millis.map_or("no TTL".into(), |it| format!("a TTL of {it} ms"));
    let (has, instead) = if actual.value != wanted.value {
        (format!("the value {}", quoted(&actual.value)), quoted(&wanted.value))
    } else if actual.flags != wanted.flags {
        (format!("the flags {}", actual.flags), wanted.flags.to_string())
    } else if actual.ttl_millis != wanted.ttl_millis {
        (ttl(actual), ttl(wanted))
    } else {
        return None;
    };
    Some(format!("has {key} with {has} instead of {instead}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_field_of_a_key_is_compared() {
        let key = BackupKey { key: "k".into(), value: "v".into(), flags: 1, ttl_millis: Some(5) };
        assert_eq!(difference(Some(&key), Some(&key)), None);
        for (actual, words) in [
            (None, "lacks"),
            (Some(BackupKey { value: "w".into(), ..key.clone() }), "with the value"),
            (Some(BackupKey { flags: 0, ..key.clone() }), "the flags 0 instead of 1"),
            (
                Some(BackupKey { ttl_millis: None, ..key.clone() }),
                "no TTL instead of a TTL of 5 ms",
            ),
        ] {
            assert!(difference(Some(&key), actual.as_ref()).unwrap().contains(words), "{words}");
        }
        assert!(difference(None, Some(&key)).unwrap().ends_with("which does not exist"));
    }
}
