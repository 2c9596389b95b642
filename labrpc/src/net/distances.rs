//! How far away the peers are. Timeouts are chosen for a local network, so calls get more time as
//! long as some peer is distant.

use crate::id::NodeId;
use crate::locks::{read, write};
use std::collections::BTreeMap;
use std::sync::RwLock;
use std::time::Duration;

/// Every timeout allows for a round trip of this length.
const NEAR: Duration = Duration::from_millis(50);
/// The round trips that a call may need. Even a near peer may have to ask a distant one, and a
/// first call has to connect.
const ROUND_TRIPS: u32 = 5;

/// The round trips to the distant peers.
#[derive(Default)]
pub(crate) struct Distances(RwLock<BTreeMap<NodeId, Duration>>);

impl Distances {
    /// A handshake has measured this round trip.
    pub(super) fn set(&self, peer: NodeId, round_trip: Duration) {
        let mut distant = write(&self.0);
        _ = if round_trip > NEAR {
            distant.insert(peer, round_trip)
        } else {
            distant.remove(&peer)
        };
    }

    /// A call has taken this long, so a longer handshake only met a busy machine.
    pub(super) fn limit(&self, peer: NodeId, call: Duration) {
        if read(&self.0).get(&peer).is_some_and(|known| call < *known) {
            self.set(peer, call);
        }
    }

    /// The time to add to a call.
    pub(super) fn allowance(&self) -> Duration {
        read(&self.0).values().max().map_or(Duration::ZERO, |farthest| *farthest * ROUND_TRIPS)
    }
}

#[test]
fn calls_get_more_time_only_while_a_peer_is_distant() {
    let distances = Distances::default();
    let allowance = || distances.allowance().as_millis();
    distances.set(NodeId(1), Duration::from_millis(2));
    assert_eq!(allowance(), 0);
    distances.set(NodeId(2), Duration::from_millis(900));
    distances.limit(NodeId(2), Duration::from_secs(2));
    assert_eq!(allowance(), 4_500);
    distances.limit(NodeId(2), Duration::from_millis(1));
    assert_eq!(allowance(), 0);
}
