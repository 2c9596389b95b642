//! What a node of a cluster or a ring understands, as one list that it gives on request.
//!
//! A new message or command gets a name in [`OWN`]. Its sender asks the peers first.

use super::admin::{self, AdminReply, AdminRequest};
use crate::compat::peers;
use futures::FutureExt;
use futures::future::{maybe_done, select_all};
use labrpc::{Env, NodeId};
use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::time::Duration;

/// Messages contain these names, so they never change.
const OWN: [&str; 6] = [
    "extended-operations",
    "incarnations",
    "ring-packets",
    CONFIRMED_VOTERS,
    ROOM_REPORTS,
    DISK_REPORTS,
];
/// A node of a cluster describes the state of its disk.
pub(crate) const DISK_REPORTS: &str = "disk-reports";
/// A node tells how much more data it can take.
pub(crate) const ROOM_REPORTS: &str = "room-reports";
/// A leader asks the new voters before it changes the members.
pub(crate) const CONFIRMED_VOTERS: &str = "confirmed-voters";

/// The program that a node runs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct PeerFeatures {
    pub(crate) version: String,
    /// Names, because a later release has features that this one does not know.
    pub(crate) features: Vec<String>,
}

impl PeerFeatures {
    pub(crate) fn new(version: &str, features: &[&str]) -> PeerFeatures {
        let features = features.iter().copied().map(String::from).collect();
        PeerFeatures { version: version.into(), features }
    }

    pub(crate) fn own() -> PeerFeatures {
        PeerFeatures::new(env!("CARGO_PKG_VERSION"), &OWN)
    }

    /// `None` if the node does not reply in time.
    pub(crate) async fn ask(env: &Env, node: NodeId, timeout: Duration) -> Option<PeerFeatures> {
        let requests = Vec::from_iter([AdminRequest::Features].into_iter().chain(peers::PROBES));
        let deadline = env.now() + timeout;
        let calls = requests.iter().map(|request| admin::call(env, node, request, deadline));
        let mut calls = Vec::from_iter(calls.map(maybe_done));
        select_all(&mut calls).await;
        // On another thread, the reply to an earlier request may have arrived since its last poll.
        let reply = calls.iter_mut().find_map(|call| {
            (&mut *call).now_or_never()?;
            Pin::new(call).take_output()?
        });
        Some(match reply? {
            AdminReply::Features(features) => features,
            reply => peers::features_of(&reply),
        })
    }
}
