//! The lines and the remarks of instrumented servers, as parts of a timeline.

use super::{Occurrence, RecordedEvent};
use crate::reports::ServiceReport;
use labrpc::sim::DiskAct;
use labrpc::{Direction, NodeId};
use sim_model::{CodeAct, CodeEvent, CodeRemark};
use std::collections::BTreeMap;
use std::sync::Arc;
use timeline::DELAYED;
use timeline::{EventKind, StateChange, TimelineEvent};

/// Gives each event the line that its server has named for it.
#[derive(Default)]
pub(super) struct CodeLines {
    expected: BTreeMap<(NodeId, CodeAct), Arc<str>>,
    /// By caller and call.
    of_calls: BTreeMap<(NodeId, u64), Arc<str>>,
    /// By the numbers of messages.
    of_replies: BTreeMap<u64, Arc<str>>,
}

impl CodeLines {
    pub(super) fn expect(&mut self, node: NodeId, act: CodeAct, line: Arc<str>) {
        self.expected.insert((node, act), line);
    }

    /// Call this for all events, in order. `own` is the line that the simulator has seen.
    pub(super) fn line_of(
        &mut self,
        event: &RecordedEvent,
        own: Option<&Arc<str>>,
    ) -> Option<Arc<str>> {
        let mut take = |act| self.expected.remove(&(event.node, act));
        match &event.what {
            Occurrence::Sent(message) if message.direction == Direction::Reply => {
                let of_call = self.of_calls.get(&(message.to, message.call));
                self.of_replies.extend(of_call.map(|line| (message.number, line.clone())));
                take(CodeAct::Reply)
            }
            Occurrence::Sent(message) => {
                let line = take(CodeAct::Call)
                    .or(own.filter(|_| message.direction == Direction::Request).cloned())?;
                self.of_calls.insert((event.node, message.call), line.clone());
                Some(line)
            }
            Occurrence::Arrived { number, dropped: None, .. } => {
                self.of_replies.get(number).cloned()
            }
            Occurrence::Disk { act: DiskAct::SyncDir, .. } => take(CodeAct::Save),
            Occurrence::Applied(index) => take(CodeAct::Apply(*index)),
            Occurrence::Service(report) => match **report {
                ServiceReport::Restored { index, .. } => take(CodeAct::Apply(index)),
                _ => None,
            },
            Occurrence::Booting(_) => {
                self.expected.retain(|(node, _), _| *node != event.node);
                None
            }
            _ => None,
        }
    }
}

pub(super) fn event(lane: usize, CodeRemark { line, what }: &CodeRemark) -> TimelineEvent {
    let (kind, text, changes) = match what {
        CodeEvent::Field { name, value } => {
            let text = format!("sets {name} to {value}");
            (EventKind::Detail, text, vec![StateChange::set(name, value)])
        }
        CodeEvent::Delayed { span, overwritten: None } => {
            (EventKind::Detail, format!("{DELAYED} for {span:.1?}"), vec![])
        }
        CodeEvent::Delayed { span: _, overwritten: Some((variable, line)) } => {
            let text = format!(
                "{DELAYED}, and goes on without a new look at `{variable}`, which {line} has \
                 written meanwhile"
            );
            (EventKind::Note, text, vec![])
        }
        CodeEvent::Race(text) | CodeEvent::Step(text) => (EventKind::Step, text.clone(), vec![]),
    };
    TimelineEvent { source: line.clone(), changes, ..TimelineEvent::new(lane, kind, text) }
}
