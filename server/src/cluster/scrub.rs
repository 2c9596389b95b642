//! Runs the scrubs of a node. A scrub takes longer than a request may, so a client starts it with
//! its first request and asks for the progress with later ones.

use super::admin::{self, AdminReply, AdminRequest};
use futures::future::BoxFuture;
use labrpc::{Env, NodeId, lock};
use serde::{Deserialize, Serialize};
use shardlab::rsm::storage::ScrubReport;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type OnProgress = Box<dyn FnMut(&ScrubReport) + Send>;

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
    pub fn request(
        &self,
        env: &Env,
        id: u64,
        scrub: impl FnOnce(OnProgress) -> BoxFuture<'static, ScrubReport>,
    ) -> ScrubProgress {
        let mut progress = lock(&self.0);
        if progress.id != id && !progress.is_running {
            *progress = ScrubProgress { id, is_running: true, report: ScrubReport::default() };
            let (shared, so_far, node) = (self.0.clone(), self.0.clone(), env.id());
            let scrub = scrub(Box::new(move |it| lock(&so_far).report = it.clone()));
            env.spawn(async move {
                let report = scrub.await;
                for problem in &report.problems {
                    tracing::error!(target: "shardlab::node", %node, "scrub: {problem}");
                }
                *lock(&shared) = ScrubProgress { id, is_running: false, report };
            });
        }
        progress.clone()
    }
}

/// The side of the client. Returns `None` if the node is silent for as long as `patience`.
pub(crate) async fn run_on(
    env: &Env,
    node: NodeId,
    rate: u64,
    patience: Duration,
) -> Option<ScrubReport> {
    let id = u64::from(env.id().0) << 32 | env.next_id_in_boot();
    let mut replied_at = env.now();
    while env.now().since(replied_at) < patience {
        let request = AdminRequest::Scrub { id, rate };
        match admin::call(env, node, &request, env.now() + REQUEST_TIMEOUT).await {
            Some(AdminReply::Scrub(it)) if it.id == id && !it.is_running => {
                return Some(it.report);
            }
            Some(_) => replied_at = env.now(),
            None => {}
        }
        env.sleep(POLL_INTERVAL).await;
    }
    None
}
