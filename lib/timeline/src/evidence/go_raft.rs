//! The state of a student's Raft in Go, as far as its fields and calls have the usual names.

use crate::calls::{CallText, fields, number, peer_of, request_of};
use crate::{EventKind, FailedCheck, StateChange, Timeline, TimelineEvent};

pub(super) struct GoRaft<'a> {
    pub timeline: &'a Timeline,
    pub violation: &'a FailedCheck,
    /// Those up to the violation.
    pub events: &'a [TimelineEvent],
}

#[derive(Clone, Copy)]
pub(super) enum RaftField {
    Term,
    Vote,
    Role,
    Log,
    Commit,
    Match,
}

/// A vote that a server has granted.
#[derive(Clone, Copy)]
pub(super) struct Grant {
    pub request: usize,
    pub reply: usize,
    pub voter: usize,
    pub candidate: usize,
    /// That of the request.
    pub term: i64,
}

impl RaftField {
    fn is_named(self, path: &str) -> bool {
        let own = path.strip_prefix("Raft.").filter(|it| !it.starts_with("persister."));
        let Some(path) = own else { return false };
        let name = path.rsplit('.').next().unwrap_or(path).to_lowercase().replace('_', "");
        let names: &[&str] = match self {
            RaftField::Term => &["currentterm", "curterm", "currterm", "term"],
            RaftField::Vote => &["votedfor", "votefor"],
            RaftField::Role if name.ends_with("state") || name.ends_with("role") => return true,
            RaftField::Role => &["status", "isleader", "identity"],
            RaftField::Log => &["log", "logs", "entries", "logentries"],
            RaftField::Commit => &["commitindex", "commitidx", "committedindex"],
            RaftField::Match => &["matchindex", "matchidx"],
        };
        names.contains(&&*name)
    }

    /// The value that an event gives to the field.
    pub(super) fn set_by(self, event: &TimelineEvent) -> Option<&str> {
        match event.changes.first() {
            Some(StateChange::Set { field, value, .. }) if self.is_named(field) => Some(value),
            _ => None,
        }
    }

    /// A number, or the length of the log.
    pub(super) fn number_in(self, event: &TimelineEvent) -> Option<i64> {
        match self.set_by(event)? {
            "[]" => Some(0),
            value => value.split(' ').next()?.parse().ok(),
        }
    }
}

impl<'a> GoRaft<'a> {
    /// `None` for other systems.
    pub(super) fn of(timeline: &'a Timeline) -> Option<GoRaft<'a>> {
        let violation = timeline.violation.as_ref()?;
        let raft = GoRaft { timeline, violation, events: &timeline.events[..=violation.event] };
        raft.grants().next().map(|_| ())?;
        Some(raft)
    }

    pub(super) fn name(&self, lane: usize) -> &'a str {
        &self.timeline.lanes[lane].name
    }

    /// The number after this sign in the message of the violation.
    pub(super) fn subject(&self, sign: char) -> Option<i64> {
        let mut words = self.violation.detail.split([' ', ',', ';']);
        words.find_map(|word| word.strip_prefix(sign)?.parse().ok())
    }

    /// The servers in the group of this one.
    pub(super) fn group_of(&self, lane: usize) -> Vec<usize> {
        let lanes = &self.timeline.lanes;
        let is_peer = |it: &usize| !lanes[*it].client && lanes[*it].group == lanes[lane].group;
        (1..lanes.len()).filter(is_peer).collect()
    }

    /// The last event of a server before another.
    pub(super) fn last(
        &self,
        lane: usize,
        before: usize,
        is: impl Fn(&TimelineEvent) -> bool,
    ) -> Option<usize> {
        self.events[..before].iter().rposition(|it| it.lane == lane && is(it))
    }

    pub(super) fn last_write(&self, lane: usize, field: RaftField, before: usize) -> Option<usize> {
        self.last(lane, before, |it| field.set_by(it).is_some())
    }

    pub(super) fn value(&self, lane: usize, field: RaftField, before: usize) -> Option<i64> {
        field.number_in(&self.events[self.last_write(lane, field, before)?])
    }

    /// The term of the last entry that a write has left in a log.
    pub(super) fn last_term(&self, write: usize) -> Option<i64> {
        number(RaftField::Log.set_by(&self.events[write])?, |name| name.contains("term"))
    }

    pub(super) fn grants(&self) -> impl Iterator<Item = Grant> {
        self.events.iter().enumerate().filter_map(|(reply, event)| {
            let call =
                CallText::of(event).filter(|it| it.is_reply && event.kind == EventKind::Send)?;
            let is_true = |(_, value): (String, &str)| value == "true";
            let name = call.name.to_lowercase();
            if !name.contains("vote") || name.contains("pre") || !fields(call.content).any(is_true)
            {
                return None;
            }
            let request = request_of(self.timeline, reply)?;
            let text = &self.events[request].text;
            let is_pre_vote = fields(text).any(|it| it.0.starts_with("pre") && is_true(it));
            let term = number(text, |name| name.ends_with("term") && !name.contains("last"))?;
            let candidate = peer_of(self.timeline, event).filter(|_| !is_pre_vote)?;
            Some(Grant { request, reply, voter: event.lane, candidate, term })
        })
    }

    /// A write that a server has relied on in a message, and has lost in this crash. Also returns
    /// the event with the value after the restart.
    pub(super) fn forgotten(&self, crash: usize, field: RaftField) -> Option<[usize; 2]> {
        let lane = self.events[crash].lane;
        let sent = self.last(lane, crash, |it| it.kind == EventKind::Send)?;
        let write = self.last_write(lane, field, sent)?;
        let is_write = |it: &TimelineEvent| it.lane == lane && field.set_by(it).is_some();
        let restored = crash + self.events[crash..].iter().position(is_write)?;
        let value = |at: usize| field.number_in(&self.events[at]);
        let mut since = (write..crash).filter(|at| is_write(&self.events[*at]));
        since.all(|at| value(at) != value(restored)).then_some([write, restored])
    }

    /// The evidence for such a write. `what` is the thing that was lost.
    pub(super) fn unsaved(
        &self,
        crash: usize,
        [write, restored]: [usize; 2],
        what: &str,
    ) -> super::Evidence {
        let lane = self.events[crash].lane;
        let events = vec![write, crash, restored];
        let lost = format!("{} has lost {what} in a restart", self.name(lane));
        match self.last(lane, crash, |it| it.text == "saves its state") > Some(write) {
            true => {
                let lesson = format!(
                    "{lost}, although it had saved its state. Check that `persist` encodes this \
                     field, that `readPersist` restores it, and that `Make` does not overwrite it."
                );
                super::Evidence { events, line: None, lesson: Some(lesson) }
            }
            false => {
                let lesson =
                    format!("{lost}. Call `persist` after this change, before any message.");
                super::Evidence::at(events, "which makes the unsaved change", lesson)
            }
        }
    }

    pub(super) fn crashes(&self) -> impl DoubleEndedIterator<Item = usize> {
        let is_crash = |it: &TimelineEvent| it.changes.contains(&StateChange::Forget);
        (0..self.events.len()).filter(move |at| is_crash(&self.events[*at]))
    }
}
