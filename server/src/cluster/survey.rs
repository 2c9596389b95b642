//! Asks several nodes of a cluster or a ring at once, without waiting for those that are down.
//!
//! A short timeout would report distant nodes as down. So a survey gives up on a node early only
//! with evidence: the connection has failed, or most other nodes do not hear the node either.

use futures::future::{BoxFuture, Either, select};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use labrpc::NodeId;
use labrpc::net::Host;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How often a survey looks at the evidence. A healthy local cluster has replied before.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The time for a node that its peers do not hear. It may be cut off only from them, or be back.
const GRACE: Duration = Duration::from_millis(100);

/// A request to a node. It ends with `None` at its own timeout, or if the reply is of no use.
pub(crate) type Question<'a, T> = (NodeId, BoxFuture<'a, Option<T>>);

/// The result of [`survey`]. A node that is in neither field is late.
pub(crate) struct Survey<T> {
    pub replies: BTreeMap<NodeId, T>,
    pub down: BTreeSet<NodeId>,
}

/// Waits until each node has replied, is down or has timed out, or until the replies suffice.
/// `witnesses` ask nodes whom they do not hear. They are sent only if a reply is missing.
pub(crate) async fn survey<T>(
    host: &Host,
    questions: Vec<Question<'_, T>>,
    witnesses: Vec<Question<'_, Vec<NodeId>>>,
    suffices: impl Fn(&BTreeMap<NodeId, T>) -> bool,
) -> Survey<T> {
    let (env, has_failed) = (host.env(), |node| host.unreachable_reason(node).is_some());
    let mut missing = BTreeSet::from_iter(questions.iter().map(|(node, _)| *node));
    let failed_earlier = missing.iter().copied().filter(|node| has_failed(*node)).collect();
    let mut evidence = Evidence { failed_earlier, ..Evidence::default() };
    let mut questions = FuturesUnordered::from_iter(questions.into_iter().map(ask));
    let mut witnesses = FuturesUnordered::from_iter(witnesses.into_iter().map(ask));
    let mut found = Survey { replies: BTreeMap::new(), down: BTreeSet::new() };
    let start = env.now();
    while !missing.is_subset(&found.down) && !suffices(&found.replies) {
        match select(questions.next(), env.sleep(POLL_INTERVAL)).await {
            Either::Left((None, _)) => break,
            Either::Left((Some((node, None)), _)) => _ = missing.remove(&node),
            Either::Left((Some((node, Some(reply))), _)) => {
                missing.remove(&node);
                found.down.remove(&node);
                found.replies.insert(node, reply);
            }
            Either::Right(_) => {
                let elapsed = env.now().since(start);
                while let Some(Some((node, silent))) = witnesses.next().now_or_never() {
                    silent.into_iter().for_each(|silent| evidence.add(node, silent, elapsed));
                }
                let is_down = |node: &NodeId| evidence.is_down(*node, has_failed(*node), elapsed);
                found.down = missing.iter().copied().filter(is_down).collect();
            }
        }
    }
    found
}

async fn ask<T>((node, request): Question<'_, T>) -> (NodeId, Option<T>) {
    (node, request.await)
}

#[derive(Default)]
struct Evidence {
    /// The nodes whose connections had failed before the survey. They may be back.
    failed_earlier: BTreeSet<NodeId>,
    /// The nodes that each witness does not hear.
    silent: BTreeMap<NodeId, Vec<NodeId>>,
    /// How long the slowest witness took to reply.
    slowest: Duration,
}

impl Evidence {
    fn add(&mut self, witness: NodeId, silent: Vec<NodeId>, elapsed: Duration) {
        self.silent.insert(witness, silent);
        self.slowest = elapsed;
    }

    /// `has_failed`: the last attempt to connect to the node has failed.
    fn is_down(&self, node: NodeId, has_failed: bool, elapsed: Duration) -> bool {
        let votes = self.silent.values().filter(|silent| silent.contains(&node)).count();
        let is_silent = 2 * votes > self.silent.len();
        if has_failed {
            is_silent || !self.failed_earlier.contains(&node) || (votes > 0 && elapsed >= GRACE)
        } else {
            is_silent && !self.silent.contains_key(&node) && elapsed >= self.slowest + GRACE
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_alone_never_shows_that_a_node_is_down() {
        let (node, long, at_once) = (NodeId(9), 100 * GRACE, Duration::ZERO);
        let mut evidence = Evidence::default();
        assert!(!evidence.is_down(node, false, long) && evidence.is_down(node, true, at_once));
        evidence.failed_earlier.insert(node);
        assert!(!evidence.is_down(node, true, long), "the failure is old");
        evidence.add(NodeId(1), Vec::new(), at_once);
        evidence.add(NodeId(2), vec![node], at_once);
        assert!(!evidence.is_down(node, false, long), "the second witness may be cut off");
        for witness in [3, 4] {
            evidence.add(NodeId(witness), vec![node], at_once);
        }
        assert!(evidence.is_down(node, false, GRACE) && !evidence.is_down(node, false, at_once));
        evidence.add(node, Vec::new(), at_once);
        assert!(!evidence.is_down(node, false, long), "the node is a witness itself");
    }
}
