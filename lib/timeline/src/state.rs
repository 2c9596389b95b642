//! The fields of a node, as the events of a run have left them.

use crate::{StateChange, Timeline};
use std::collections::BTreeMap;

/// See [`StateChange::Forget`].
const LASTING: [&str; 4] = ["durable", "disk", "clock", "cut"];

impl Timeline {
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
