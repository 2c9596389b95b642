//! Translates the metrics of openraft, for the events that no call of the storage shows.

use crate::types::{self, position};
use labrpc::NodeId;
use openraft::{EmptyNode, RaftMetrics, ServerState};
use openraft_shared::ShownState;
use sim_library::LogId;

/// `last` is from the same metrics.
pub fn shown(metrics: &RaftMetrics<u32, EmptyNode>, last: Option<LogId>) -> ShownState {
    if let Err(error) = &metrics.running_state {
        panic!("openraft has stopped: {error}");
    }
    let matched = metrics.replication.iter().flatten();
    ShownState {
        vote: (types::term(metrics.vote.leader_id), metrics.vote.committed),
        last,
        is_learner: metrics.state == ServerState::Learner,
        members: types::members(metrics.membership_config.membership()),
        matched: matched.map(|(id, matched)| (NodeId(*id), position(*matched).0)).collect(),
    }
}
