//! The latest call of a clerk to each server, which shows why the clerk still waits.

use crate::gob;
use bytes::Bytes;
use labrpc::{Kind, NodeId, Time};
use std::collections::BTreeMap;
use std::time::Duration;

/// A call that has ended earlier has nothing to do with a wait, and one that began later is normal.
const RECENT: Duration = Duration::from_secs(10);
const SHOWN_LETTERS: usize = 70;

/// Its times are those of the client's clock.
#[derive(Default)]
pub(crate) struct LastAnswers {
    /// Of the latest operation.
    pub(crate) operation_began: Time,
    pub(crate) calls_of_operation: u32,
    open: BTreeMap<NodeId, (Time, Kind)>,
    ended: BTreeMap<NodeId, (Time, Kind, Option<Bytes>)>,
}

impl LastAnswers {
    pub(crate) fn begin(&mut self, server: NodeId, now: Time, kind: Kind) {
        self.open.insert(server, (now, kind));
        self.calls_of_operation += 1;
    }

    /// `None`: the call has returned false.
    pub(crate) fn end(&mut self, server: NodeId, (now, kind): (Time, Kind), reply: Option<Bytes>) {
        self.open.remove(&server);
        self.ended.insert(server, (now, kind, reply));
    }

    /// Continues a sentence about the clerk.
    pub(crate) fn describe(&self, now: Time) -> String {
        let line = |(server, (_, kind, reply)): (&NodeId, &(Time, Kind, Option<Bytes>))| {
            let Some(reply) = reply else { return format!("\n  {kind} to {server} returns false") };
            let text = gob::describe(reply).unwrap_or_default();
            let rest = if text.chars().count() > SHOWN_LETTERS { "..." } else { "" };
            let text = String::from_iter(text.chars().take(SHOWN_LETTERS));
            format!("\n  {server} answers {kind} with {text}{rest}")
        };
        let recent = self.ended.iter().filter(|(_, (at, ..))| *at + RECENT > now);
        let stuck = self.open.iter().find(|(_, (at, _))| *at + RECENT <= now);
        match (String::from_iter(recent.map(line)), stuck) {
            (lines, Some((server, (_, kind)))) => {
                format!("; {server} has not answered {kind}{lines}")
            }
            (lines, None) if lines.is_empty() && self.open.is_empty() => {
                ", and makes no calls".into()
            }
            (lines, None) => format!(", and tries again and again{lines}"),
        }
    }
}

#[test]
fn a_clerk_whose_call_has_just_begun_still_makes_calls() {
    let (mut answers, now) = (LastAnswers::default(), Time::default() + 3 * RECENT);
    assert_eq!(answers.describe(now), ", and makes no calls");
    answers.begin(NodeId(1), now, Kind::new("kvraft.Get"));
    assert_eq!(answers.describe(now), ", and tries again and again");
    assert_eq!(answers.describe(now + RECENT), "; S1 has not answered kvraft.Get");
}
