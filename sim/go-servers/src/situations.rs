//! Notes which of the user's situations a run reaches, by reading the logs of its programs.

use labrpc::lock;
use sim::internal::missed_situation;
use sim::system::black_box::Referee;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The names and texts of the situations that no log has shown yet.
pub(crate) struct AwaitedSituations(Mutex<BTreeMap<String, String>>);

impl AwaitedSituations {
    pub(crate) fn new(all: &BTreeMap<String, String>) -> AwaitedSituations {
        AwaitedSituations(Mutex::new(all.clone()))
    }

    pub(crate) fn read(&self, line: &str) {
        lock(&self.0).retain(|_, text| !line.contains(&**text));
    }

    /// Call this at the end of a run.
    pub(crate) fn report(&self, referee: &dyn Referee) {
        let missed = std::mem::take(&mut *lock(&self.0));
        missed.keys().for_each(|name| referee.unreached(missed_situation(name)));
    }
}
