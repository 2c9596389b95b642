//! The state of the nodes at the end of a run.

use crate::story::OF_JOBS;
use crate::{StateChange, Timeline};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The lane of the coordinator in lab 1, and how many of its fields a report shows.
const COORDINATOR: usize = 1;
const COORDINATOR_FIELDS: usize = 6;

/// See [`StateChange::Forget`].
const LASTING: [&str; 4] = ["durable", "disk", "clock", "cut"];

impl Timeline {
    /// What the inspection of a failed run has found, as titles with their sentences.
    pub fn inspection(&self) -> Vec<(String, Vec<String>)> {
        let others = [
            ("The calls that led to the panic", crate::threads::panic_stack(self)),
            ("The coordinator at the end", self.coordinator()),
            ("Blocked at the end", crate::threads::blocked(self)),
        ];
        let others = others.into_iter().filter(|it| !it.1.is_empty()).map(|it| (it.0.into(), it.1));
        crate::replicas::difference(self).into_iter().chain(others).collect()
    }

    /// If a job has failed: the fields of its coordinator that have changed last.
    fn coordinator(&self) -> Vec<String> {
        if !self.violation.as_ref().is_some_and(|it| OF_JOBS.contains(&&*it.check)) {
            return Vec::new();
        }
        let written =
            self.last_fields(COORDINATOR).into_iter().filter_map(|(name, (value, at))| {
                let line = self.events[at].source.as_ref().filter(|_| name.contains('.'))?;
                Some((
                    Reverse(at),
                    format!("{name} is {value} since e{}  [{line}]", self.number(at)),
                ))
            });
        BTreeMap::from_iter(written).into_values().take(COORDINATOR_FIELDS).collect()
    }

    /// By name: the value of each field after the last event, and the event that has set it.
    pub fn last_fields(&self, lane: usize) -> BTreeMap<&str, (&str, usize)> {
        let mut fields = BTreeMap::<&str, (&str, usize)>::new();
        for (at, event) in self.events.iter().enumerate() {
            for change in &event.changes {
                match change {
                    StateChange::Set { node: Some(node), .. } if *node != self.lanes[lane].name => {
                    }
                    StateChange::Set { node: None, .. } if event.lane != lane => {}
                    StateChange::Set { field, value, .. } if value.is_empty() => {
                        fields.remove(&**field);
                    }
                    StateChange::Set { field, value, .. } => {
                        if fields.get(&**field).is_none_or(|(old, _)| old != value) {
                            fields.insert(&**field, (&**value, at));
                        }
                    }
                    _ if event.lane != lane => {}
                    StateChange::Clear { prefix } => fields.retain(|it, _| !it.starts_with(prefix)),
                    StateChange::Forget => {
                        fields.retain(|name, _| LASTING.iter().any(|it| name.starts_with(it)));
                    }
                    _ => {}
                }
            }
        }
        fields
    }
}
