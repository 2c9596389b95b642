//! The release that a node of a cluster or a ring runs, and what it understands.
//!
//! Nodes of this release and of the previous one work together. So a new message or command gets a
//! name in [`OWN`], and its sender asks the peers first for the length of one release.

use super::admin::{self, AdminReply, AdminRequest};
use futures::future::join_all;
use labrpc::net::Host;
use labrpc::net::handshake::TOO_OLD;
use labrpc::{Env, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// The oldest release from which a rolling upgrade works.
const PREVIOUS_RELEASE: [u32; 3] = [0, 1, 4];
/// Messages contain these names, so they never change.
const OWN: [&str; 6] = [
    "extended-operations",
    "incarnations",
    "ring-packets",
    "confirmed-voters",
    "room-reports",
    "disk-reports",
];
/// How often a node looks for new peers, and how long it waits for their features.
const INTERVAL: Duration = Duration::from_secs(2);
/// A serving peer that ignores this many requests in a row does not know the request.
const ATTEMPTS: u32 = 5;

/// The program that a node runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct PeerFeatures {
    pub(crate) version: String,
    /// Names, because a later release has features that this one does not know.
    pub(crate) features: Vec<String>,
}

impl PeerFeatures {
    pub(crate) fn own() -> PeerFeatures {
        let features = OWN.map(String::from).into();
        PeerFeatures { version: env!("CARGO_PKG_VERSION").into(), features }
    }

    /// `None` if the node does not reply in time.
    pub(crate) async fn ask(env: &Env, node: NodeId, timeout: Duration) -> Option<PeerFeatures> {
        match admin::call(env, node, &AdminRequest::Features, env.now() + timeout).await? {
            AdminReply::Features(features) => Some(features),
            _ => None,
        }
    }

    fn is_too_old(&self) -> bool {
        let numbers = self.version.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
        numbers.lt(PREVIOUS_RELEASE)
    }
}

/// Logs one error for each peer whose release is older than the previous one, until the boot ends.
/// `is_serving` sends a request that every release answers.
pub(crate) async fn report_old_peers<F: Future<Output = bool>>(
    host: &Host,
    is_serving: impl Fn(NodeId) -> F,
) {
    let env = host.env();
    let mut known = BTreeSet::from([env.id()]);
    loop {
        env.sleep(INTERVAL).await;
        let peers = host.counters().peers.into_iter();
        let connected = peers.filter(|(_, peer)| peer.connections > 0).map(|(id, _)| id);
        let new = Vec::from_iter(connected.filter(|peer| !known.contains(peer)));
        let verdicts = join_all(new.iter().map(|peer| is_too_old(&env, *peer, &is_serving))).await;
        for (peer, verdict) in new.into_iter().zip(verdicts) {
            known.extend(verdict.map(|_| peer));
            if verdict == Some(true) {
                let node = env.id();
                tracing::error!(target: "shardlab::node", %node, "{peer} is not supported: {TOO_OLD}");
            }
        }
    }
}

/// `None` if the peer does not reply at all.
async fn is_too_old<F: Future<Output = bool>>(
    env: &Env,
    peer: NodeId,
    is_serving: &impl Fn(NodeId) -> F,
) -> Option<bool> {
    for _ in 0..ATTEMPTS {
        if let Some(program) = PeerFeatures::ask(env, peer, INTERVAL).await {
            return Some(program.is_too_old());
        } else if !is_serving(peer).await {
            return None;
        }
    }
    Some(true)
}

#[test]
fn only_releases_before_the_previous_one_are_too_old() {
    let of = |version: &str| PeerFeatures { version: version.into(), features: Vec::new() };
    assert!(of("0.1.3").is_too_old());
    for version in ["0.1.4", "0.1.10", "1.0.0-rc.1", env!("CARGO_PKG_VERSION")] {
        assert!(!of(version).is_too_old(), "{version}");
    }
}
