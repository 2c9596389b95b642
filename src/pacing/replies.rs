//! Waits for replies of unknown size.

use super::LONGEST_DELAY;
use bytes::Bytes;
use labrpc::{Env, NodeId, PendingCall, Time};
use std::time::Duration;

/// How often a caller checks that bytes still arrive.
const INTERVAL: Duration = Duration::from_millis(50);

/// Waits until the deadline of the call, and then as long as bytes arrive from the server, but not
/// beyond `end`. The reply is among these bytes or behind them, so a second one would come later.
pub async fn await_reply(
    env: &Env,
    call: &mut PendingCall<'_>,
    server: NodeId,
    mut end: Time,
) -> Option<Bytes> {
    loop {
        if let Ok(reply) = (&mut *call).await {
            return Some(reply);
        }
        let now = env.now();
        end = end.min(now + LONGEST_DELAY);
        if now >= end || !env.receiving_from().contains(&server) {
            return None;
        }
        call.reset(end.min(now + INTERVAL));
    }
}
