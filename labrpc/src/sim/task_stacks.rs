//! Finds out where a task waits.
//!
//! A suspended task has no stack. But a poll enters each `async fn` down to the future that is not
//! ready, and that future clones the waker. A backtrace from there shows the whole chain.

use super::inspection::waits_for;
use super::probe::Activity;
use crate::inspection::{Blockage, Frame, Thread};
use std::backtrace::Backtrace;
use std::task::{Context, Poll, RawWaker, RawWakerVTable, Waker};
use std::time::Duration;

/// The packages that are no part of a program under test. So are all whose names begin with one of
/// these and an underscore.
const FOREIGN: [&str; 12] = [
    "__rustc",
    "alloc",
    "async_task",
    "core",
    "futures",
    "labrpc",
    "madsim",
    "shardlab_labs",
    "sim",
    "std",
    "tester",
    "tokio",
];

/// A future that is not ready.
pub(super) struct Wait {
    blockage: Blockage,
    what: String,
    trace: Backtrace,
}

impl Wait {
    pub(super) fn here(blockage: Blockage, what: String) -> Wait {
        Wait { blockage, what, trace: Backtrace::force_capture() }
    }
}

static WAKER: RawWakerVTable = RawWakerVTable::new(clone_waker, |_| {}, |_| {}, |_| {});

/// The simulator's own futures store no waker once the run has ended.
fn clone_waker(data: *const ()) -> RawWaker {
    let _: Poll<()> = waits_for(Blockage::Thread, || "another task".into());
    RawWaker::new(data, &WAKER)
}

/// A stack ends at this function.
#[inline(never)]
#[allow(unsafe_code)]
pub(super) fn poll_once(poll: &mut dyn FnMut(&mut Context<'_>) -> Poll<()>) -> Poll<()> {
    // SAFETY: the waker has no data, and any thread may call its functions.
    let waker = unsafe { Waker::new(std::ptr::null(), &WAKER) };
    poll(&mut Context::from_waker(&waker))
}

/// `None` if the task has not said what it waits for.
pub(super) fn thread(task: Activity, idle: Option<Duration>, waits: Vec<Wait>) -> Option<Thread> {
    let mut waits = Vec::from_iter(waits.iter().map(|it| (it, frames(&it.trace.to_string()))));
    // The tester may wait beside the program, for example to interrupt it.
    if waits.iter().any(|(_, stack)| !stack.is_empty()) {
        waits.retain(|(_, stack)| !stack.is_empty());
    }
    let blockage = waits.iter().map(|it| it.0.blockage).max()?;
    let mut awaited = Vec::from_iter(waits.iter().map(|it| &*it.0.what));
    awaited.sort_unstable();
    awaited.dedup();
    let stacks = waits.into_iter().map(|it| it.1);
    // A task that waits for several things at once does so in the calls that all of them share.
    let stack = stacks.reduce(|one, other| {
        let shared = one.iter().rev().zip(other.iter().rev()).take_while(|(a, b)| a == b).count();
        one[one.len() - shared.max(1).min(one.len())..].to_vec()
    })?;
    Some(Thread {
        node: task.node,
        noun: "task",
        number: None,
        holder: None,
        blockage,
        activity: format!("waits for {}", awaited.join(", or ")),
        stack,
        origin: task.source.map(|it| format!("{}:{}", it.file(), it.line())),
        idle,
        wanted_lock: None,
        held_lock: None,
    })
}

/// Stable Rust gives a backtrace only as text: a line for each function, and one for its place.
fn frames(trace: &str) -> Vec<Frame> {
    let mut calls: Vec<(&str, Option<&str>)> = Vec::new();
    for line in trace.lines().map(str::trim).take_while(|it| !it.contains("::poll_once")) {
        match (line.strip_prefix("at "), calls.last_mut()) {
            (Some(place), Some(call)) => call.1 = place.rsplit_once(':').map(|it| it.0),
            _ => calls.push((line.split_once(": ").map_or(line, |it| it.1), None)),
        }
    }
    let frame = |(symbol, place): (&str, Option<&str>)| {
        let place = place.map(|it| it.trim_start_matches("./").into());
        Some(Frame { function: own_name(symbol)?, place })
    };
    let mut frames = Vec::from_iter(calls.into_iter().filter_map(frame));
    frames.dedup_by(|outer, inner| outer.function == inner.function);
    frames
}

/// The type or module of a function, and its name. `None` if its package is foreign.
fn own_name(symbol: &str) -> Option<String> {
    let mut depth = 0_u32;
    let plain = String::from_iter(symbol.trim_start_matches('<').chars().filter(|letter| {
        depth = (depth + u32::from(*letter == '<')).saturating_sub(u32::from(*letter == '>'));
        depth == 0 && *letter != '>'
    }));
    let (package, _) = plain.trim_start_matches("&mut ").split_once("::")?;
    let is_of = |name: &&str| package.strip_prefix(name).is_some_and(|it| it.get(..1) < Some("a"));
    let names = |path: &str| {
        let all = path.split("::").filter(|it| !it.is_empty() && !it.starts_with('{'));
        Vec::from_iter(all.map(String::from))
    };
    let mut own = names(plain.split(" as ").next()?);
    own.extend(plain.split_once(" as ").and_then(|(_, method)| names(method).pop()));
    (!FOREIGN.iter().any(is_of)).then(|| own[own.len().saturating_sub(2)..].join("::"))
}

#[test]
fn a_backtrace_keeps_the_calls_of_the_program() {
    let trace = "  0: labrpc::sim::task_stacks::clone_waker
           1: <futures_channel::oneshot::Receiver<lab::Reply> as core::future::Future>::poll
              at /registry/oneshot.rs:455:9
           2: <simple::Queue<alloc::string::String> as core::future::Future>::poll
           3: <lab::kv::Server<lab::Store>>::get::{closure#0}
              at ./src/kv.rs:31:20
           4: labrpc::sim::task_stacks::poll_once
           5: lab::main";
    let frame = |function: &str, place: Option<&str>| Frame {
        function: function.into(),
        place: place.map(String::from),
    };
    let expected = [frame("Queue::poll", None), frame("Server::get", Some("src/kv.rs:31"))];
    assert_eq!(frames(trace), expected);
}
