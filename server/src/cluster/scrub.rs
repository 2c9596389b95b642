//! Runs the scrubs of a node. A scrub takes longer than a request may, so a client starts it with
//! its first request and asks for the progress with later ones.

use labrpc::{Env, lock};
use serde::{Deserialize, Serialize};
use shardlab::rsm::storage::{ScrubReport, Storage};
use std::sync::{Arc, Mutex};

/// The latest scrub of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ScrubProgress {
    /// The id from the request that started this scrub.
    pub id: u64,
    pub is_running: bool,
    pub report: ScrubReport,
}

/// Runs at most one scrub at a time.
#[derive(Default)]
pub(crate) struct Scrubber(Arc<Mutex<ScrubProgress>>);

impl Scrubber {
    /// Starts the scrub with this id, unless it has run or another one is running.
    pub fn request(&self, env: &Env, storage: &Storage, id: u64, rate: u64) -> ScrubProgress {
        let mut progress = lock(&self.0);
        if progress.id != id && !progress.is_running {
            *progress = ScrubProgress { id, is_running: true, report: ScrubReport::default() };
            let (shared, storage, node) = (self.0.clone(), storage.clone(), env.id());
            env.spawn(async move {
                let report = storage.scrub(rate, |it| lock(&shared).report = it.clone()).await;
                for problem in &report.problems {
                    tracing::error!(target: "shardlab::node", %node, "scrub: {problem}");
                }
                *lock(&shared) = ScrubProgress { id, is_running: false, report };
            });
        }
        progress.clone()
    }
}
