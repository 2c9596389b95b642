//! Where the controller of the course until 2024 has made a wrong configuration.

use super::Evidence;
use crate::calls::number;
use crate::{FailedCheck, StateChange, Timeline, TimelineEvent};

/// The first write that has added the configuration of the violation to a list.
pub(super) fn origin(timeline: &Timeline, violation: &FailedCheck) -> Option<Evidence> {
    let (_, rest) = violation.detail.split_once("configuration ")?;
    let num = rest.split(' ').next()?.parse().ok()?;
    let adds = |event: &TimelineEvent| match event.changes.first() {
        Some(StateChange::Set { field, value, .. }) if field.to_lowercase().contains("config") => {
            value.contains("ending in") && number(value, |name| name == "num") == Some(num)
        }
        _ => false,
    };
    let write = timeline.events[..violation.event].iter().position(adds)?;
    // A wrong sequence may just as well come from a change that is lost, or made later.
    let line = (violation.check == "config-balance").then_some((write, "which adds it"));
    Some(Evidence { events: vec![write], line, lesson: None })
}
