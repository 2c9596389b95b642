//! Removes members that are lost for good.

use super::last_copies::RingSurvey;
use super::site::wait_until;
use super::{RingAccess, RingSite, RingStatuses, list, members_of, refuse, unfinished};
use crate::bugs::bug;
use crate::procedure::ProcedureError;
use crate::ring::{RingError, RingStatus};
use labrpc::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

/// The time in which some member must begin a removal.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Removes members, and waits until their keys have N copies again. Returns the loss that the
/// operator has accepted, if there can be one.
///
/// # Errors
/// [`ProcedureError`].
pub async fn remove(
    site: &mut impl RingSite,
    lost: &[NodeId],
    accept_loss: bool,
) -> Result<Option<String>, ProcedureError> {
    site.check_file_can_change()?;
    let ring = site.connect()?;
    let survey = RingSurvey::of(&ring, &ring.nodes).await;
    if survey.statuses.is_empty() {
        return Err(site.unreachable());
    }
    let in_ring = BTreeSet::from_iter(survey.members().into_iter().filter(|id| lost.contains(id)));
    check_members(&ring, &survey, &in_ring)?;
    let risk = survey.risk_without(&ring, &in_ring).filter(|_| !in_ring.is_empty());
    if let Some(risk) = &risk
        && !(accept_loss || bug!(in ring.env.tuning(), RemovalDropsLastCopies))
    {
        return refuse(format!(
            "{risk}: start {} again, or give up these writes with --accept-loss",
            list(&in_ring)
        ));
    }
    let deadline = ring.deadline().min(ring.env.now() + REMOVAL_TIMEOUT);
    if !in_ring.is_empty() {
        let begun = ring.clerk().start_removal(&Vec::from_iter(in_ring), deadline).await;
        begun.map_err(|error| describe_error(error, ring.config.n))?;
    }
    site.mark_as_left(lost).map_err(unfinished)?;
    let what = format!("the keys of {} are copied", list(&lost.iter().copied().collect()));
    wait_until(site, &what, |statuses| Ok(remaining_removal(statuses, lost))).await?;
    Ok(risk)
}

/// Refuses unless exactly the lost members are silent, and enough others remain.
fn check_members(
    ring: &RingAccess,
    survey: &RingSurvey,
    lost: &BTreeSet<NodeId>,
) -> Result<(), ProcedureError> {
    let silent =
        BTreeSet::from_iter(survey.members().into_iter().filter(|it| !survey.replies(*it)));
    let leaves_enough = |gone: &BTreeSet<NodeId>| {
        let staying = survey.table().into_iter().filter(|(id, _)| !gone.contains(id));
        staying.filter(|(_, row)| row.virtual_nodes.min(row.target) > 0).count() >= ring.config.n
    };
    if let Some(id) = lost.difference(&silent).next() {
        refuse(format!("{id} still replies: use `ring leave {id}`, which keeps its writes"))
    } else if let Some(id) = silent.difference(lost).next() {
        let advice = match survey.risk_without(ring, &silent) {
            Some(risk) => format!("start it, because {risk}"),
            None if leaves_enough(&silent) => "start it, or remove it too".into(),
            None => "start it".into(),
        };
        refuse(format!("{id} does not reply either: {advice}"))
    } else if !lost.is_empty() && !leaves_enough(lost) {
        Err(describe_error(RingError::InvalidMove, ring.config.n))
    } else {
        Ok(())
    }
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
            "fewer than N = {n} nodes would remain: start the nodes, or use `ring replace` for a \
             lost disk"
        )),
        RingError::Unknown => {
            ProcedureError::Unfinished("the removal may have begun: repeat the command".into())
        }
        _ => ProcedureError::Refused(
            "no node begins the removal: let all members run this release".into(),
        ),
    }
}
