//! Notes which writes each waiver has covered, for the report of a run.

use super::RingOracle;
use history::escaped;
use std::collections::BTreeSet;

/// A report names at most this many keys of a waiver.
const NAMED_KEYS: usize = 6;

impl RingOracle {
    pub(super) fn waive(&mut self, reason: &'static str, write: usize) {
        self.waived.insert(reason);
        self.waived_writes.entry(reason).or_default().insert(write);
    }
}

/// Each waiver with the keys and the times of the writes that have needed it.
pub fn waiver_scopes(oracle: &RingOracle) -> Vec<(String, String)> {
    let scope = |writes: &BTreeSet<usize>| {
        let writes = Vec::from_iter(writes.iter().map(|at| &oracle.writes[*at]));
        let keys = BTreeSet::from_iter(writes.iter().map(|write| &write.key));
        let names = keys.iter().take(NAMED_KEYS).map(|key| format!("`{}`", escaped(key)));
        let mut names = Vec::from_iter(names).join(", ");
        if keys.len() > NAMED_KEYS {
            names += &format!(" and {} more", keys.len() - NAMED_KEYS);
        }
        let second = |at: usize| writes[at].nanos as f64 / 1e9;
        match writes.len() {
            1 => format!("the write of {names} at {:.3} s", second(0)),
            count => {
                let (first, last) = (second(0), second(count - 1));
                format!("{count} writes of {names}, from {first:.3} s to {last:.3} s")
            }
        }
    };
    oracle.waived_writes.iter().map(|(reason, all)| (reason.to_string(), scope(all))).collect()
}
