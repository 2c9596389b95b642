//! What a procedure needs besides messages, and how it waits for the nodes.

use super::{RingAccess, RingStatuses, list, members_of};
use crate::procedure::ProcedureError;
use labrpc::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a waiting procedure asks the nodes for their free space.
const SPACE_INTERVAL: Duration = Duration::from_millis(500);

/// The operator's side of a ring: the file that lists the nodes, their processes and their data
/// directories. An error is the error of the procedure.
pub trait RingSite {
    /// Reaches the nodes that the file lists now. Another command may have changed it.
    fn connect(&mut self) -> Result<RingAccess, ProcedureError>;

    /// The error for a ring in which no node replies.
    fn unreachable(&self) -> ProcedureError;

    /// Fails if [`RingSite::mark_as_left`] would, as far as that is known in advance.
    fn check_file_can_change(&self) -> Result<(), ProcedureError>;

    /// Notes in the file that these nodes are no longer members.
    fn mark_as_left(&mut self, nodes: &[NodeId]) -> Result<(), ProcedureError>;

    /// The zone of a node that the file lists.
    fn zone_of(&self, node: NodeId) -> u32;

    /// The bytes of data that still fit on those of these nodes that tell.
    fn rooms(&self, nodes: Vec<NodeId>) -> impl Future<Output = BTreeMap<NodeId, u64>>;

    /// Tells the operator what the procedure waits for.
    fn show_wait(&mut self, state: &str);

    /// Starts a node, unless it runs.
    fn start(&mut self, node: NodeId) -> impl Future<Output = Result<(), ProcedureError>>;

    /// Stops a node, and waits for that. Returns false if it has no process on this machine.
    fn stop(&mut self, node: NodeId) -> impl Future<Output = Result<bool, ProcedureError>>;

    /// Whether the disk of a node may have data.
    fn has_files(&self, node: NodeId) -> bool;

    /// Fails if [`RingSite::set_files_aside`] would, as far as that is known in advance.
    fn check_files_can_move(&self, node: NodeId) -> Result<(), ProcedureError>;

    /// Gives a stopped node an empty disk.
    fn set_files_aside(&mut self, node: NodeId)
    -> impl Future<Output = Result<(), ProcedureError>>;
}

/// Waits until `remaining` describes no more work.
pub(super) async fn wait_until(
    site: &mut impl RingSite,
    what: &str,
    mut remaining: impl FnMut(&RingStatuses) -> Result<Option<String>, ProcedureError>,
) -> Result<(), ProcedureError> {
    let first = site.connect()?;
    let deadline = first.deadline();
    let mut full = BTreeSet::new();
    let mut asked_at = first.env.now();
    loop {
        let ring = site.connect()?;
        let statuses = ring.statuses().await;
        let Some(mut state) = remaining(&statuses)? else { return Ok(()) };
        let members = statuses.values().flat_map(members_of);
        let silent = BTreeSet::from_iter(members.filter(|id| !statuses.contains_key(id)));
        if !silent.is_empty() {
            state += &format!("; this cannot finish without a reply from {}", list(&silent));
        }
        let is_late = first.env.now() >= deadline;
        if is_late || first.env.now() >= asked_at + SPACE_INTERVAL {
            full = full_nodes(site, statuses.into_keys().collect()).await;
            asked_at = first.env.now();
        }
        if !full.is_empty() {
            state += &format!("; no space for new data is left on {}", list(&full));
        }
        site.show_wait(&state);
        if is_late {
            if !full.is_empty() {
                state += ": delete keys, or free up space";
            }
            return Err(ProcedureError::Unfinished(format!(
                "timed out waiting until {what}: {state}; the nodes continue, so keep them all \
                 running (see `ring status`)"
            )));
        }
        first.env.sleep(POLL_INTERVAL).await;
    }
}

/// Those of these nodes that report that no more data fits.
pub(super) async fn full_nodes(site: &impl RingSite, nodes: Vec<NodeId>) -> BTreeSet<NodeId> {
    let rooms = site.rooms(nodes).await;
    rooms.into_iter().filter(|(_, bytes)| *bytes == 0).map(|(node, _)| node).collect()
}
