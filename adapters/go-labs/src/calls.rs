//! When a call returns false. Solutions rely on these times, which are those of the course's
//! network: soon after a random loss, and after up to 7 s if the server cannot be reached.

use bytes::Bytes;
use labrpc::sim::DropReason;
use labrpc::{Env, Kind, NodeId};
use std::time::Duration;

pub const LONGEST_WAIT: Duration = Duration::from_secs(7);
const FIRST_LOOK: Duration = Duration::from_millis(30);

/// `patience` is how long the call takes if the server cannot be reached.
pub async fn call(
    env: &Env,
    (to, kind): (NodeId, Kind),
    request: Bytes,
    patience: Duration,
) -> Option<Bytes> {
    let (start, mut waited) = (env.now(), FIRST_LOOK);
    let mut pending = env.start_call(to, kind, request, start + waited);
    loop {
        if let Ok(reply) = (&mut pending).await {
            return Some(reply);
        }
        waited = match pending.loss() {
            Some(DropReason::Cut | DropReason::Down) if waited < patience => patience,
            None if waited < LONGEST_WAIT => LONGEST_WAIT.min(waited * 2),
            _ => return None,
        };
        pending.reset(start + waited);
    }
}
