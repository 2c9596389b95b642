//! Recognizes the nodes of clusters that cannot list their features.
//!
//! A node ignores a request that it does not know, and answers the others in order. So its first
//! reply tells its release, without a wait for a timeout.

use crate::cluster::admin::{AdminReply, AdminRequest};
use crate::cluster::features::PeerFeatures;

/// Release 0.1.2 knows both requests, and release 0.1.1 only the second.
pub(crate) const PROBES: [AdminRequest; 2] = [AdminRequest::Ping, AdminRequest::Status];

pub(crate) fn features_of(first_reply: &AdminReply) -> PeerFeatures {
    match first_reply {
        AdminReply::Pong => {
            PeerFeatures::new("0.1.2", &["extended-operations", "incarnations", "ring-packets"])
        }
        _ => PeerFeatures::new("0.1.1", &[]),
    }
}
