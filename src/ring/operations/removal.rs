//! Removes members that are lost for good.

use super::site::wait_until;
use super::{RingSite, RingStatuses, list, members_of, refuse};
use crate::procedure::ProcedureError;
use crate::ring::{RingError, RingStatus};
use labrpc::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The time in which some member must begin a removal.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Removes members, and waits until their keys have N copies again. Returns whether acknowledged
/// writes may be lost.
///
/// # Errors
/// [`ProcedureError`].
pub async fn remove(site: &mut impl RingSite, lost: &[NodeId]) -> Result<bool, ProcedureError> {
    let ring = site.connect()?;
    let statuses = ring.statuses().await;
    if statuses.is_empty() {
        return Err(site.unreachable());
    }
    let members = BTreeSet::from_iter(statuses.values().flat_map(members_of));
    for id in &members {
        match (lost.contains(id), statuses.contains_key(id)) {
            (true, true) => {
                return refuse(format!(
                    "{id} still replies: use `ring leave {id}`, which keeps its writes"
                ));
            }
            (false, false) => {
                return refuse(format!("{id} does not reply either: start it, or remove it too"));
            }
            _ => {}
        }
    }
    let in_ring = Vec::from_iter(lost.iter().copied().filter(|id| members.contains(id)));
    let deadline = ring.deadline().min(ring.env.now() + REMOVAL_TIMEOUT);
    if !in_ring.is_empty() {
        let begun = ring.clerk().start_removal(&in_ring, deadline).await;
        begun.map_err(|error| describe_error(error, ring.config.n))?;
    }
    site.mark_as_left(lost)?;
    let what = format!("the keys of {} are copied", list(&lost.iter().copied().collect()));
    wait_until(site, &what, |statuses| Ok(remaining_removal(statuses, lost))).await?;
    Ok(in_ring.len() >= ring.config.quorums.w)
}

fn remaining_removal(statuses: &RingStatuses, lost: &[NodeId]) -> Option<String> {
    let has_ended = |status: &RingStatus| {
        let mut rows = lost.iter().filter_map(|id| status.members.get(id));
        rows.all(|it| it.row.has_left && it.row.virtual_nodes == 0)
            && members_of(status).all(|id| statuses.contains_key(&id))
    };
    let keys = statuses.values().map(|status| status.hints).sum::<u64>();
    let is_over = !statuses.is_empty() && statuses.values().all(has_ended);
    (!is_over).then(|| format!("copies to send: {keys}"))
}

fn describe_error(error: RingError, n: usize) -> ProcedureError {
    match error {
        RingError::InvalidMove => ProcedureError::Refused(format!(
            "fewer than N = {n} nodes would remain: use `ring replace` with an empty disk instead"
        )),
        RingError::Unknown => {
            ProcedureError::Unfinished("the removal may have begun: repeat the command".into())
        }
        _ => ProcedureError::Refused(
            "no node begins the removal: let all members run this release".into(),
        ),
    }
}
