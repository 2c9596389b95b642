//! The story of a student's service: the answers that its servers have given about the key or the
//! shard of a violation, and what has happened to these servers.

use super::faults::{FaultKind, joint_crashes};
use crate::calls::{
    CallText, answers_to, claims_of, horizon_of, mentions, operations_of, receives_snapshot,
    request_of, shard_of, steps_of,
};
use crate::evidence::Evidence;
use crate::model::is_election;
use crate::{EventKind, FailedCheck, Timeline, TimelineEvent};
use std::collections::{BTreeMap, BTreeSet};

/// The checks that judge a server, and not what a client gets.
const OF_SERVERS: &str = "panic data-race deadlock endless-loop memory-limit election-safety \
    disk-size same-order submit-result submit-returns snapshot-state snapshot-due agreement \
    early-exit worker-exits";

/// A server that takes longer for an answer, in nanoseconds, has waited for something.
const AT_ONCE: u64 = 3_000_000;

struct ServiceRun<'a> {
    timeline: &'a Timeline,
    horizon: usize,
}

/// Lists of candidates, as for any story. `None` if the violation is not one of a service.
pub(super) fn threads(timeline: &Timeline, violation: &FailedCheck) -> Option<Vec<Vec<usize>>> {
    let events = &timeline.events;
    events.iter().find_map(CallText::answer)?;
    // A shard that has not been deleted is a matter of the service.
    let keeps_too_much =
        violation.check == "disk-size" && violation.detail.starts_with("the disk of ");
    if OF_SERVERS.split(' ').any(|it| it == violation.check) && !keeps_too_much {
        return None;
    }
    let run = ServiceRun { timeline, horizon: horizon_of(timeline, violation) };
    let operations = operations_of(timeline, violation);
    let mut threads = Vec::from_iter(operations.iter().map(|invoked| run.attempts(*invoked)));
    for invoked in named_operations(timeline, violation, &operations) {
        let end = (invoked..events.len())
            .find(|at| (events[*at].kind, events[*at].cause) == (EventKind::Return, Some(invoked)));
        threads.push([vec![end.unwrap_or(invoked)], run.attempts(invoked)].concat());
    }
    threads.push(claims_of(timeline, violation));
    let shard = shard_of(violation);
    threads.extend(shard.map(|shard| run.moves_of(shard)).into_iter().flatten());
    if threads.iter().all(Vec::is_empty) {
        let tells =
            |at: &usize| CallText::answer(&events[*at]).is_some_and(|it| !it.is_redirection());
        threads.push(run.without_repetitions((0..=run.horizon).rev().filter(tells), 4));
    }
    if !violation.detail.contains('"') {
        // The move of any shard may block the others.
        let is_about_owner = violation.check == "one-owner";
        let is_telling = |text: &str| !(is_about_owner && text.contains("shard "));
        threads
            .push(run.latest(3, |it| it.text.starts_with("controller ") && is_telling(&it.text)));
    }
    let servers = Vec::from_iter(threads.iter().flatten().map(|at| events[*at].lane));
    let evidence = Evidence::of(timeline).map(|it| it.events).unwrap_or_default();
    let answers = evidence.iter().chain(threads.iter().filter_map(|it| it.first()));
    threads.insert(0, effects_of(timeline, answers.copied()));
    threads.extend(run.fates(&servers));
    Some(threads)
}

/// The invocations of the transactions that a violation names, and of the writes of the values
/// that it quotes.
fn named_operations(timeline: &Timeline, violation: &FailedCheck, known: &[usize]) -> Vec<usize> {
    let events = &timeline.events[..violation.event];
    let invocation_with = |words: String| {
        events.iter().position(|it| it.kind == EventKind::Invoke && it.text.contains(&words))
    };
    let is_transaction =
        |it: &&str| it.strip_prefix("tx").is_some_and(|it| it.parse::<u64>().is_ok());
    let words = violation.detail.split(|letter: char| !letter.is_alphanumeric());
    let transactions = words.filter(is_transaction).map(|name| format!(" {name}:"));
    // The first quotation is the key.
    let mut quoted = violation.detail.split('"').skip(1).step_by(2);
    let key = quoted.next().unwrap_or_default();
    let values = quoted.filter(|it| *it != key).map(|value| format!("\"{key}\" \"{value}\""));
    let mut seen = BTreeSet::from_iter(known.iter().copied());
    let found = transactions.chain(values).filter_map(invocation_with);
    found.filter(|at| seen.insert(*at)).take(2).collect()
}

/// For each answer: a change of the service's fields while its server worked on it. The line that
/// has run least often is the one that is most particular to this request.
fn effects_of(timeline: &Timeline, answers: impl Iterator<Item = usize>) -> Vec<usize> {
    let events = &timeline.events;
    let line_of = |at: usize| {
        let field = events[at].text.strip_prefix("sets ");
        let is_write = field.is_some_and(|it| !it.starts_with("Raft.") && !it.starts_with("RSM."));
        events[at].source.as_deref().filter(|_| is_write)
    };
    let mut counts = BTreeMap::<&str, usize>::new();
    (0..events.len()).filter_map(line_of).for_each(|line| *counts.entry(line).or_default() += 1);
    // Bookkeeping changes with every command.
    let usual = counts.values().max().map_or(0, |most| most / 2);
    let effect_of = |answer: usize| {
        CallText::answer(&events[answer])?;
        let work = (request_of(timeline, answer)?..answer)
            .filter(|at| events[*at].lane == events[answer].lane);
        let (count, write) = work.filter_map(|at| Some((counts[line_of(at)?], at))).min()?;
        (count <= usual).then_some(write)
    };
    answers.filter_map(effect_of).take(2).collect()
}

impl ServiceRun<'_> {
    fn latest(&self, count: usize, is: impl Fn(&TimelineEvent) -> bool) -> Vec<usize> {
        (0..=self.horizon).rev().filter(|at| is(&self.timeline.events[*at])).take(count).collect()
    }

    /// The first of these answers, without those that their group has given already.
    fn without_repetitions(
        &self,
        answers: impl Iterator<Item = usize>,
        count: usize,
    ) -> Vec<usize> {
        let Timeline { events, lanes, .. } = self.timeline;
        let mut seen = BTreeSet::new();
        let is_new = |at: &usize| {
            let call = CallText::of(&events[*at]).map(|it| (it.name, it.content, it.arguments));
            seen.insert((&lanes[events[*at].lane].group, call))
        };
        answers.filter(is_new).take(count).collect()
    }

    /// The last answer to an operation, and then the earlier ones that may have had an effect.
    fn attempts(&self, invoked: usize) -> Vec<usize> {
        let events = &self.timeline.events;
        let redirects =
            |at: &usize| CallText::of(&events[*at]).is_some_and(CallText::is_redirection);
        let answers = answers_to(self.timeline, invoked).into_iter().rev();
        let (redirections, mut telling): (Vec<_>, Vec<_>) = answers.partition(redirects);
        let is_get = events[invoked].text.starts_with("invokes get");
        // A lock or a controller reads much more than it writes.
        let is_read =
            |at: &usize| CallText::of(&events[*at]).is_some_and(|it| it.name.ends_with("Get"));
        if let [_, earlier @ ..] = &mut telling[..] {
            earlier.sort_by_key(is_read);
        }
        // Two equal answers to a write may mean two executions.
        if is_get || telling.len() > 3 {
            telling = self.without_repetitions(telling.into_iter(), if is_get { 1 } else { 3 });
        }
        if telling.len() < if is_get { 1 } else { 2 } {
            // A deposed leader answers late, and may have logged the command.
            let is_late = |at: &&usize| {
                request_of(self.timeline, **at)
                    .is_some_and(|it| events[**at].time > events[it].time + AT_ONCE)
            };
            let late = redirections.iter().take(50).find(is_late);
            telling.extend(late.or(redirections.first().filter(|_| telling.is_empty())));
        }
        telling
    }

    /// The last steps of a shard. There are two threads, so that they get twice the lines.
    fn moves_of(&self, shard: i64) -> [Vec<usize>; 2] {
        let all = steps_of(self.timeline, shard, self.horizon);
        // Of equal answers, the first has had the effect.
        let mut steps = self.without_repetitions(all.into_iter(), usize::MAX);
        steps.reverse();
        steps.truncate(6);
        // The last step of a controller may have got no answer.
        let word = format!("shard {shard}");
        let is_noted = |it: &TimelineEvent| it.kind == EventKind::Note && it.lane != 0;
        let noted = self.latest(1, |it| is_noted(it) && mentions(&it.text, &word));
        if noted.first() > steps.first() {
            steps.insert(0, noted[0]);
        }
        [0, 1].map(|first| steps.iter().copied().skip(first).step_by(2).collect())
    }

    /// What has happened to the servers that gave these answers, and to their groups.
    fn fates(&self, servers: &[usize]) -> [Vec<usize>; 4] {
        let lanes = &self.timeline.lanes;
        let servers = Vec::from_iter(servers.iter().copied().filter(|it| !lanes[*it].client));
        let in_groups = |lane: usize| {
            servers.is_empty() || servers.iter().any(|it| lanes[*it].group == lanes[lane].group)
        };
        let is_of = |kind, it: &TimelineEvent| FaultKind::of(it) == Some(kind);
        let mut crashes =
            self.latest(usize::MAX, |it| is_of(FaultKind::Crash, it) && in_groups(it.lane));
        crashes.dedup_by_key(|at| self.timeline.events[*at].time);
        crashes.sort_by_key(|at| std::cmp::Reverse(joint_crashes(self.timeline, *at).len()));
        crashes.truncate(2);
        let elections = self.latest(usize::MAX, |it| is_election(it) && in_groups(it.lane));
        let group_of = |at: &usize| &lanes[self.timeline.events[*at].lane].group;
        let replaces =
            |at: &usize| elections.iter().any(|it| it < at && group_of(it) == group_of(at));
        let changes = elections.iter().copied().filter(replaces);
        let begins = |at: &usize| self.timeline.begins_fault(*at);
        let cuts = self.latest(usize::MAX, |it| is_of(FaultKind::Partition, it));
        [
            crashes,
            self.latest(1, |it| receives_snapshot(it) && servers.contains(&it.lane)),
            changes.take(1).collect(),
            cuts.into_iter().filter(begins).take(1).collect(),
        ]
    }
}
