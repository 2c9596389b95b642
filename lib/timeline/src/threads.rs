//! Where the tasks or goroutines of a run wait after its last event.

use crate::calls::mentions;
use crate::places::is_foreign;
use crate::{EventKind, FailedCheck, Timeline};
use labrpc::inspection::{Blockage, Frame, PANICS, Thread};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A report names at most this many places.
const MOST_PLACES: usize = 5;
/// It shows this many calls of each, because the innermost is often a small helper.
const SHOWN_CALLS: usize = 3;
/// More threads than a node has peers wait at one place only if they have piled up.
const PILE: usize = 8;
/// A thread that has run more recently is not stuck.
const LONG_IDLE: Duration = Duration::from_secs(1);

impl Timeline {
    /// Adds the threads that belong to the program under test, and those of clients.
    pub fn add_threads<'a>(&mut self, threads: impl Iterator<Item = &'a Thread>) {
        for thread in threads.filter(|it| it.node.slot() < self.lanes.len()) {
            let origin = thread.origin.clone().filter(|it| !is_foreign(it));
            let is_client = self.lanes[thread.node.slot()].client;
            if origin.is_some() || !thread.stack.is_empty() || is_client {
                self.threads.push(Thread { origin, ..thread.clone() });
            }
        }
    }
}

/// Joins the threads that do the same within their innermost `depth` calls. No group is empty.
fn groups<'a>(threads: impl Iterator<Item = &'a Thread>, depth: usize) -> Vec<Vec<&'a Thread>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for it in threads {
        let stack = &it.stack[..depth.min(it.stack.len())];
        let origin = it.origin.as_ref().filter(|_| stack.len() < depth);
        let rank = (it.blockage != Blockage::Running, it.held_lock.is_none(), it.blockage);
        let key = (rank, stack, origin, &it.activity, &it.wanted_lock, &it.held_lock);
        groups.entry(key).or_default().push(it);
    }
    groups.into_values().collect()
}

fn is_in_program(thread: &Thread) -> bool {
    thread.origin.is_some() || !thread.stack.is_empty()
}

fn place_of(thread: &Thread) -> Option<&str> {
    thread.stack.first()?.place.as_deref()
}

fn call_text(Frame { function, place }: &Frame) -> String {
    place.as_ref().map_or(function.clone(), |place| format!("{function} ({place})"))
}

/// What the threads of a group do, as the end of a sentence about one of them.
fn activity(group: &[&Thread]) -> String {
    let Thread { activity, wanted_lock, held_lock, noun, .. } = group[0];
    let mut text = activity.clone();
    text.extend(wanted_lock.iter().map(|it| format!(" that was taken at {it}")));
    text.extend(held_lock.iter().map(|it| format!(", while it holds the lock from {it}")));
    let count = (group.len() > 1).then(|| format!("{} {noun}s", group.len()));
    let idle = group.iter().filter_map(|it| it.idle).min().filter(|it| *it >= LONG_IDLE);
    let idle = idle.map(|it| format!("idle for {:.1} s", it.as_secs_f64()));
    match Vec::from_iter(count.into_iter().chain(idle)).join(", ") {
        none if none.is_empty() => text,
        remarks => format!("{text} ({remarks})"),
    }
}

/// The groups that may explain the violation, the most likely first.
fn suspects(timeline: &Timeline) -> Vec<Vec<&Thread>> {
    let Some(violation) = &timeline.violation else { return Vec::new() };
    let is_named = |it: &&Thread| mentions(&violation.detail, node_name(timeline, it));
    // The holder of a lock can keep it through many short waits.
    let is_stuck =
        |it: &&Thread| it.held_lock.is_some() || it.idle.is_none_or(|idle| idle >= LONG_IDLE);
    // A handler that polls is as stuck as one that sleeps.
    let is_stuck = |it: &&Thread| {
        is_stuck(it) || it.origin.is_none() && it.blockage == Blockage::Thread && is_named(it)
    };
    let mut groups = groups(
        timeline.threads.iter().filter(|it| is_in_program(it)).filter(is_stuck),
        SHOWN_CALLS,
    );
    groups.retain(|group| {
        let thread = group[0];
        let has_pile = group.chunk_by(|a, b| a.node == b.node).any(|it| it.len() > PILE);
        // The loops that a program starts by itself wait most of the time. A handler does not.
        let is_deadlocked = violation.check == "deadlock" && group.iter().any(is_named);
        let is_unusual = thread.origin.is_none() || has_pile || is_deadlocked;
        thread.held_lock.is_some()
            || thread.blockage <= Blockage::Send
            || thread.blockage < Blockage::Outside && is_unusual
    });
    // A call is under way at most moments, so it matters only beside a thread that is stuck.
    if groups.iter().all(|it| it[0].blockage == Blockage::Reply && it[0].held_lock.is_none()) {
        groups.clear();
    }
    groups.sort_by_key(|group| {
        // The message names a thread that is left waiting, and not the one that keeps it so.
        let is_victim = place_of(group[0]).is_some_and(|it| mentions(&violation.detail, it));
        let is_holder = group[0].held_lock.is_some();
        (
            !is_holder,
            is_victim,
            group[0].blockage,
            !group.iter().any(is_named),
            Reverse(group.len()),
        )
    });
    groups
}

fn node_name<'a>(timeline: &'a Timeline, thread: &Thread) -> &'a str {
    let lane = &timeline.lanes[thread.node.slot()];
    // In the Go labs, one process has the clerks of all clients.
    if lane.client && thread.number.is_some() { "clients" } else { &lane.name }
}

/// The threads that the program has not started itself, such as the operations of clients. A loop
/// of retries is stuck although it never waits for long. Without such threads, these are the
/// threads of the nodes that the violation names.
fn awaited(timeline: &Timeline) -> Vec<Vec<&Thread>> {
    let Some(violation) = &timeline.violation else { return Vec::new() };
    let all = || timeline.threads.iter().filter(|it| it.activity != PANICS);
    let mut threads = Vec::from_iter(all().filter(|it| it.origin.is_none() && is_in_program(it)));
    if threads.is_empty() {
        let claim = violation.detail.lines().next().unwrap_or_default();
        // Without a stack, as in tokio, a handler cannot be told from a loop in the background.
        let may_be_called = |it: &Thread| {
            it.origin.is_some() && it.stack.is_empty() && it.blockage == Blockage::Thread
        };
        threads.extend(
            all().filter(|it| mentions(claim, node_name(timeline, it)) || may_be_called(it)),
        );
    }
    let mut groups = groups(threads.into_iter(), SHOWN_CALLS);
    groups.sort_by_key(|group| {
        let is_named = group.iter().any(|it| mentions(&violation.detail, node_name(timeline, it)));
        let is_client = timeline.lanes[group[0].node.slot()].client;
        Reverse((is_client, is_named, group.len()))
    });
    groups
}

/// A sentence for each place at which threads may be stuck when the run fails.
pub fn blocked(timeline: &Timeline) -> Vec<String> {
    let groups = suspects(timeline);
    // One of the threads that only queue up for a lock stands for the others. So does one of the
    // holders that wait at the same place, whoever has called them.
    let mut locks = BTreeSet::new();
    let is_new = |group: &&Vec<&Thread>| match (&group[0].held_lock, &group[0].wanted_lock) {
        (None, None) => true,
        (held, wanted) => {
            let place = held.as_ref().and(place_of(group[0])).map(String::from);
            locks.insert((place, held.clone(), wanted.clone()))
        }
    };
    let mut shown = Vec::from_iter(groups.iter().filter(is_new).take(MOST_PLACES));
    let more = (groups.len() > shown.len()).then(|| "`debug` shows further places.".to_owned());
    let is_client = |group: &Vec<&Thread>| timeline.lanes[group[0].node.slot()].client;
    let awaited = awaited(timeline);
    if !shown.iter().any(|it| is_client(it)) {
        let is_wanted = |it: &&Vec<&Thread>| groups.is_empty() || is_client(it);
        shown.extend(awaited.iter().filter(is_wanted).take(if groups.is_empty() { 2 } else { 1 }));
    }
    if timeline.last_call.is_some() {
        shown.retain(|it| !is_client(it));
    }
    let last_call = timeline.last_call.iter().map(|(event, thread)| {
        format!("{} (in its last call, at e{event})", sentence(timeline, &[thread]))
    });
    let places = Vec::from_iter(shown.iter().map(|it| sentence(timeline, it)).chain(last_call));
    let nothing = (places.is_empty() && is_timeout(timeline))
        .then(|| "Nothing has waited long, apart from background loops.".to_owned());
    let missing = groups.is_empty().then(|| missing_thread(timeline)).flatten();
    missing.into_iter().chain(places).chain(more).chain(nothing).collect()
}

fn sentence(timeline: &Timeline, group: &[&Thread]) -> String {
    let nodes = BTreeSet::from_iter(group.iter().map(|it| (it.node, node_name(timeline, it))));
    let nodes = Vec::from_iter(nodes.into_iter().map(|it| it.1)).join(" ");
    let Thread { stack, origin, noun, .. } = group[0];
    let mut calls = stack.iter().take(SHOWN_CALLS).map(call_text);
    let started =
        || origin.as_ref().map_or("the tester".into(), |it| format!("the {noun} from {it}"));
    let innermost = calls.next().unwrap_or_else(started);
    let callers = String::from_iter(calls.map(|it| format!(", called by {it}")));
    let comma = if callers.is_empty() { "" } else { "," };
    format!("{nodes}: {innermost}{callers}{comma} {}", activity(group))
}

fn is_timeout(timeline: &Timeline) -> bool {
    timeline.violation.is_some() && timeline.threads.iter().any(|it| it.activity != PANICS)
}

/// The number of the event in which a client has last sent a message, if the run has timed out
/// while no client was in the program's code. That happens when each attempt fails at once.
pub fn last_call_event(timeline: &Timeline) -> Option<u64> {
    let claim = timeline.violation.as_ref()?.detail.replace("client ", "C");
    let is_waiting = |it: &Thread| timeline.lanes[it.node.slot()].client && !it.stack.is_empty();
    if !is_timeout(timeline) || timeline.threads.iter().any(is_waiting) {
        return None;
    }
    // The last message of a call may be sent as the call returns, so a reply must follow.
    let mut latest = BTreeMap::new();
    let mut answered = BTreeMap::new();
    for (at, event) in timeline.events.iter().enumerate() {
        let previous = latest.insert(event.lane, at);
        let sent = previous.filter(|it| timeline.events[*it].kind == EventKind::Send);
        if timeline.lanes[event.lane].client && event.kind == EventKind::Receive {
            answered.extend(sent.map(|at| (event.lane, at)));
        }
    }
    let is_named = |name: &str| mentions(&claim, name);
    let calls = answered.into_iter().map(|(lane, at)| (at, &timeline.lanes[lane]));
    let (at, lane) = calls.max_by_key(|(at, lane)| (is_named(&lane.name), *at))?;
    // The clients have no part in a timeout of the servers.
    let is_of_servers = timeline.lanes.iter().any(|it| !it.client && is_named(&it.name));
    (is_named(&lane.name) || !is_of_servers).then(|| timeline.number(at))
}

/// The thread that has made a call, in a run that was inspected at that event.
pub fn caller(timeline: &Timeline, event: u64) -> Option<&Thread> {
    let lane = timeline.events[timeline.position(event)?].lane;
    let own = timeline.threads.iter().filter(|it| it.node.slot() == lane && !it.stack.is_empty());
    own.min_by_key(|it| it.idle)
}

/// A loop that has ended waits nowhere. It shows only in contrast to another server of the group.
fn missing_thread(timeline: &Timeline) -> Option<String> {
    let claim = timeline.violation.as_ref()?.detail.lines().next()?;
    let lane_of = |it: &Thread| &timeline.lanes[it.node.slot()];
    let servers = || timeline.threads.iter().filter(|it| !lane_of(it).client);
    let late = servers().find(|it| mentions(claim, &lane_of(it).name))?;
    let other = servers().find(|it| {
        let is_missing = servers().all(|own| own.node != late.node || own.origin != it.origin);
        // A thread that has just run may be one of the many that come and go.
        let is_lasting = it.idle.is_some_and(|idle| idle >= LONG_IDLE);
        it.origin.is_some() && lane_of(it).group == lane_of(late).group && is_lasting && is_missing
    })?;
    let [name, other_name] = [late, other].map(|it| &lane_of(it).name);
    Some(format!(
        "{name} has no {} from {}, but {other_name} has",
        other.noun,
        other.origin.as_ref()?
    ))
}

/// The innermost calls of the task that has panicked. Go has them in its message.
pub(crate) fn panic_stack(timeline: &Timeline) -> Vec<String> {
    // A node finishes its step after another check has ended the run, and may panic then.
    let is_cause = timeline.violation.as_ref().is_some_and(|it| it.check == "panic");
    let thread = timeline.threads.iter().find(|it| is_cause && it.activity == PANICS);
    thread.iter().flat_map(|it| &it.stack).take(MOST_PLACES).map(call_text).collect()
}

/// Whether the thread waits for a lock whose holder in turn waits for it.
fn is_in_cycle(timeline: &Timeline, thread: &Thread) -> bool {
    let holder_of = |waiter: &&Thread| {
        let holder = waiter.holder?;
        let mut neighbours = timeline.threads.iter().filter(|it| it.node == waiter.node);
        neighbours.find(|it| it.number == Some(holder))
    };
    let holders = std::iter::successors(holder_of(&thread), holder_of);
    holders.take(timeline.threads.len()).any(|it| std::ptr::eq(it, thread))
}

/// What the stacks prove, whichever check has noticed it.
pub fn lesson(timeline: &Timeline) -> Option<&'static str> {
    is_in_cycle(timeline, suspects(timeline).first()?[0]).then_some(
        "This is a deadlock: the holders of these locks wait for each other, or one waits for \
         itself. Take locks in the same order everywhere, and never take one that you hold.",
    )
}

/// The line that keeps a server from running, and its role. Any thread may wait for a moment, so
/// this needs a deadlock that a check has found, or a cycle of locks.
pub(crate) fn stuck_line(timeline: &Timeline) -> Option<(&str, &'static str)> {
    let FailedCheck { check, detail, .. } = timeline.violation.as_ref()?;
    let is_deadlocked =
        |it: &&Thread| check == "deadlock" && mentions(detail, node_name(timeline, it));
    let mut threads = suspects(timeline).into_iter().flatten();
    let thread = threads.find(|it| is_deadlocked(it) || is_in_cycle(timeline, it))?;
    let place = place_of(thread)?;
    match (&thread.held_lock, &thread.wanted_lock) {
        (Some(_), _) => Some((place, "which waits while it holds a lock")),
        (None, Some(lock)) => Some((lock, "which took a lock that is still held")),
        (None, None) if thread.blockage == Blockage::Send && !mentions(detail, place) => {
            Some((place, "which sends a message that nobody takes"))
        }
        (None, None) => None,
    }
}

/// The stacks of one node. Threads with equal stacks appear once.
pub fn stacks(timeline: &Timeline, lane: usize) -> Vec<String> {
    let own = timeline.threads.iter().filter(|it| it.node.slot() == lane && is_in_program(it));
    let lines_of = |group: Vec<&Thread>| {
        let Thread { stack, origin, noun, .. } = group[0];
        let mut lines = vec![format!("  A {noun} {}", activity(&group))];
        lines.extend(stack.iter().map(|it| format!("      in {}", call_text(it))));
        lines.extend(origin.iter().map(|it| format!("      started at {it}")));
        lines
    };
    groups(own, usize::MAX).into_iter().flat_map(lines_of).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeLane;
    use labrpc::NodeId;

    fn thread(line: u32, blockage: Blockage, [wanted, held]: [Option<u32>; 2]) -> Thread {
        let place = |line| format!("a.go:{line}");
        Thread {
            node: NodeId(1),
            noun: "goroutine",
            // A lock is taken one line before its holder waits.
            number: Some(line.into()),
            holder: wanted.map(|it| u64::from(it) + 1),
            blockage,
            activity: "waits".into(),
            stack: vec![Frame { function: "f".into(), place: Some(place(line)) }],
            origin: Some(place(1)),
            idle: None,
            wanted_lock: wanted.map(place),
            held_lock: held.map(place),
        }
    }

    fn failed(check: &str, threads: &[Thread]) -> Timeline {
        let mut timeline = Timeline::new("");
        timeline.lanes.push(NodeLane { name: "S1".into(), ..NodeLane::default() });
        timeline.violation = Some(FailedCheck {
            check: check.into(),
            detail: "S1 is stuck".into(),
            ..FailedCheck::default()
        });
        timeline.add_threads(threads.iter());
        timeline
    }

    #[test]
    fn the_holder_of_a_lock_comes_first_however_many_wait_and_idle_loops_are_left_out() {
        let mut threads = vec![thread(2, Blockage::Thread, [None, None])];
        threads.extend((3..20).map(|line| thread(line, Blockage::Lock, [Some(30), None])));
        threads.push(thread(31, Blockage::Outside, [None, Some(30)]));
        let lines = blocked(&failed("progress", &threads));
        assert_eq!(lines[0], "S1: f (a.go:31) waits, while it holds the lock from a.go:30");
        assert_eq!(lines.len(), 3, "{lines:#?}");
        assert!(!lines.concat().contains("(a.go:2)"), "{lines:#?}");
        // If nothing stands out, the node that is late shows what it does.
        assert_eq!(blocked(&failed("progress", &threads[..1])), ["S1: f (a.go:2) waits"]);
    }

    #[test]
    fn a_loop_of_retries_is_shown_with_its_callers() {
        let mut retrying = thread(2, Blockage::Outside, [None; 2]);
        retrying.stack.push(Frame { function: "get".into(), place: None });
        (retrying.origin, retrying.idle) = (None, Some(Duration::ZERO));
        assert_eq!(
            blocked(&failed("progress", &[retrying])),
            ["S1: f (a.go:2), called by get, waits"]
        );
    }

    #[test]
    fn a_loop_that_has_ended_is_named_and_so_is_the_lack_of_any_wait() {
        let mut timeline = failed("progress", &[thread(2, Blockage::Outside, [None; 2])]);
        timeline.lanes.push(NodeLane { name: "S2".into(), ..NodeLane::default() });
        let origin = Some("a.go:7".into());
        let idle = Some(LONG_IDLE);
        timeline.threads.push(Thread {
            node: NodeId(2),
            origin,
            idle,
            ..thread(8, Blockage::Thread, [None; 2])
        });
        assert_eq!(blocked(&timeline)[0], "S1 has no goroutine from a.go:7, but S2 has");
        timeline.threads.remove(0);
        assert_eq!(blocked(&timeline), ["Nothing has waited long, apart from background loops."]);
    }

    #[test]
    fn only_a_deadlock_or_a_cycle_of_locks_blames_a_line() {
        let waiter = thread(11, Blockage::Lock, [Some(20), Some(10)]);
        let line = |check, wanted| {
            let threads = [waiter.clone(), thread(21, Blockage::Lock, [wanted, Some(20)])];
            stuck_line(&failed(check, &threads)).map(|it| it.0.to_owned())
        };
        assert_eq!(line("progress", None), None);
        assert_eq!(line("progress", Some(10)).as_deref(), Some("a.go:11"));
        assert!(line("deadlock", None).is_some());
        assert_eq!(
            stuck_line(&failed("deadlock", &[thread(2, Blockage::Thread, [None; 2])])),
            None
        );
        // One line can take several locks.
        let ordered = Thread { holder: Some(5), ..thread(11, Blockage::Lock, [Some(10); 2]) };
        assert_eq!(lesson(&failed("progress", &[ordered])), None);
    }
}
