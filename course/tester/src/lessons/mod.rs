//! What a student reads about a failure: only terms of the parts so far, the names of the skeleton,
//! and the likely mistake. A check without a lesson here keeps its own texts.

mod liveness;
mod raft;
mod sentences;
mod services;
mod vocabulary;

pub use vocabulary::unknown_term;

use crate::common::PartUnderTest;
use shardlab_labs::shard::key_to_shard;
use sim::oracle::{CheckInfo, Symptom, Violation};
use sim::system::{MessageSummary, Wording};
use std::ops::RangeInclusive;

/// From lab 4 on, almost any mistake can cause a wrong result or a stall. A guess would often blame
/// correct code, so these two lessons only say how to look.
pub const AFTER_WRONG_RESULT: &str = "Find the first wrong answer among the key events. `debug --at` \
    with that event shows the state from which the server has answered. If each answer is right, \
    compare them with what the clerk has returned.";
/// See [`AFTER_WRONG_RESULT`].
pub const AFTER_STALL: &str = "Follow the stuck operation from the place at which it waits: to its \
    server, into the log, and back. `debug` shows the state and the stacks of all nodes.";

/// Before part 3C the node saves the state, so `persist-before-send` compares a message with the
/// fields of its sender.
const MESSAGE_MATCHES_STATE: CheckInfo = CheckInfo::external(
    "message-matches-state",
    "A server's messages agree with its own term, vote and entries",
    "Figure 2; §5.2",
    "A message does not agree with `self.state`. A candidate must increase `term` and vote for \
     itself when it sends `RequestVote`. A server that grants a vote must set `voted_for` to the \
     candidate. `Success` may only report an index that is in the log.",
);

/// Advice for a check in some parts. A part has the advice of all its lessons, the last one first:
/// the newest code is the likeliest to be wrong. A report shows the first that fits its run. A part
/// has the last property and source.
struct Lesson {
    check: &'static str,
    parts: RangeInclusive<&'static str>,
    advice: &'static str,
    property: Option<&'static str>,
    source: Option<&'static str>,
}

const fn lesson(
    check: &'static str,
    parts: RangeInclusive<&'static str>,
    advice: &'static str,
) -> Lesson {
    Lesson { check, parts, advice, property: None, source: None }
}

impl Lesson {
    const fn property(self, property: &'static str) -> Lesson {
        Lesson { property: Some(property), ..self }
    }

    const fn source(self, source: &'static str) -> Lesson {
        Lesson { source: Some(source), ..self }
    }
}

/// The texts of a check as a part reports them, in a violation without a detail.
pub fn texts_of(part: &str, check: &CheckInfo) -> Violation {
    taught(part, without_detail(check))
}

fn without_detail(check: &CheckInfo) -> Violation {
    let start = labrpc::sim::EventTime { at: labrpc::Time::from_nanos(0), nth: 0 };
    Violation::of(check, String::new(), start)
}

fn renamed_in(part: &str) -> &'static [(&'static str, &'static CheckInfo)] {
    match part {
        "3A" | "3B" => &[("persist-before-send", &MESSAGE_MATCHES_STATE)],
        _ => &[],
    }
}

fn taught(part: &str, mut found: Violation) -> Violation {
    if let Some((_, shown)) = renamed_in(part).iter().find(|(name, _)| *name == found.check) {
        let Violation { detail, event, at, facts, .. } = found;
        found = Violation { detail, event, at, facts, ..without_detail(shown) };
    }
    let mut advice = Vec::new();
    for lesson in lessons_of(part, &found) {
        advice.insert(0, lesson.advice);
        found.property = lesson.property.map_or(found.property, String::from);
        found.source = lesson.source.map_or(found.source, String::from);
    }
    if !advice.is_empty() {
        found.lesson = advice.join(" ");
    }
    // The message of a panic is the student's own.
    if found.check != "panic" {
        let lines = found.detail.lines().map(|line| sentences::rewrite(part, line.into()));
        found.detail = Vec::from_iter(lines).join("\n");
    }
    if ("5A"..="5C").contains(&part) {
        name_shard(&mut found, key_to_shard);
    }
    found
}

fn lessons_of(part: &str, found: &Violation) -> Vec<&'static Lesson> {
    // The two differ only in when the tester stops waiting.
    let check = if found.check == "availability" { "progress" } else { &found.check };
    // The laboratory's own lesson is about this very mistake.
    let is_explained = found.facts.symptom == Some(Symptom::WrongIndex);
    let all = [raft::LESSONS, services::LESSONS, liveness::LESSONS].into_iter().flatten();
    all.filter(|it| it.check == check && it.parts.contains(&part) && !is_explained).collect()
}

/// If a violation is about a key, adds its shard, so that the key events can follow the shard.
pub fn name_shard(found: &mut Violation, shard_of: fn(&str) -> usize) {
    let (first, rest) =
        found.detail.split_at(found.detail.find('\n').unwrap_or(found.detail.len()));
    let quoted = |start, end| Some(first.split_once(start)?.1.split_once(end)?.0);
    let forms = [(" on \"", '"'), ("(\"", '"'), ("put of `", '`'), ("value of `", '`')];
    let key = forms.into_iter().find_map(|(start, end)| quoted(start, end));
    let lacks_shard = found.check != "panic" && !first.contains("shard ");
    if let Some(key) = key.filter(|it| !it.contains(['\\', '.']) && lacks_shard) {
        found.detail = format!("{first}\n  \"{key}\" is in shard {}{rest}", shard_of(key));
    }
}

impl Wording for PartUnderTest {
    fn renamed_checks(&self) -> &'static [(&'static str, &'static CheckInfo)] {
        renamed_in(self.part)
    }

    fn violation(&self, violation: Violation) -> Violation {
        taught(self.part, violation)
    }

    fn lessons(&self, violation: &Violation) -> Vec<String> {
        lessons_of(self.part, violation).iter().rev().map(|it| it.advice.into()).collect()
    }

    fn sentence(&self, text: String) -> String {
        sentences::rewrite(self.part, text)
    }

    fn message(&self, message: &MessageSummary) -> Option<String> {
        sentences::message(self.part, message)
    }

    fn is_familiar(&self, text: &str) -> bool {
        unknown_term(self.part, text).is_none()
    }
}
