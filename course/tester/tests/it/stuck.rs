//! What a student sees of code that prints, and of code that does not return.

use labrpc::sim::print;
use shardlab_labs::kv::SingleKv;
use shardlab_labs::{Env, Submission};
use sim::campaign::{RunCommands, run_or_stop};
use sim::plan::Plan;
use sim::runner::{Record, run_plan};
use sim::system::System;
use sim::timeline::text::Screen;
use solution::kvsrv::{PutArgs, SingleServer};
use std::future::{Ready, poll_fn};
use std::sync::Mutex;
use std::task::Poll;
use std::time::Duration;

fn lab_2(serve_single_kv: fn(Env)) -> (System, Plan) {
    let suite = tester::PARTS[1].suite(Submission { serve_single_kv, ..solution::submission() });
    (suite.system.clone(), suite.plan(suite.scenario("2-reliable-put").unwrap(), 0, None))
}

#[track_caller]
fn assert_stuck(serve: fn(Env), parts: &[&str]) {
    let (system, plan) = lab_2(serve);
    let stuck = run_or_stop(&system, &plan, Record::Nothing, Duration::from_millis(400));
    let report = stuck.unwrap_err().report(&RunCommands::new("labs", "x"), Some(Screen::PLAIN));
    assert!(parts.iter().all(|part| report.contains(part)), "{report}");
    assert!(report.lines().count() < 110, "{report}");
}

#[test]
fn printed_lines_are_bounded_events_of_their_server_and_change_no_digest() {
    let (silent, mut plan) = lab_2(SingleServer::serve);
    let (printing, _) = lab_2(|env| {
        print(format_args!("one "));
        print(format_args!("line\n{}\n", "€".repeat(1_000)));
        (0..10_000).for_each(|nth| _ = print(format_args!("{nth}\n")));
        SingleServer::serve(env);
    });
    let plain = run_plan(&silent, &plan, Record::Nothing);
    plan.limits.events = plain.events;
    let runs = [Record::Nothing, Record::Everything].map(|it| run_plan(&printing, &plan, it));
    for run in &runs {
        assert_eq!(
            (run.violation(), run.digest, run.events),
            (None, plain.digest, plain.events + 501)
        );
    }
    let timeline = runs[1].timeline();
    assert_eq!(timeline.events.len() as u64, runs[1].events);
    let first = timeline.events.iter().position(|event| event.is_output()).unwrap();
    assert_eq!(timeline.sentence(first), "S1: prints: one line");
    assert_eq!(timeline.sentence(first + 1), format!("S1: prints: {}...", "€".repeat(167)));
    assert!(timeline.sentence(first + 500).contains("too much output"));
}

#[test]
fn a_display_that_unwraps_its_writes_can_print_a_long_text() {
    struct LongLog;
    impl std::fmt::Display for LongLog {
        fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            (0..10_000).for_each(|nth| write!(out, "entry {nth}, ").unwrap());
            Ok(())
        }
    }
    let (system, plan) = lab_2(|env| {
        print(format_args!("{LongLog}\n"));
        SingleServer::serve(env);
    });
    assert_eq!(run_plan(&system, &plan, Record::Nothing).violation(), None);
}

#[test]
fn each_part_has_the_short_limit_of_a_step() {
    for part in tester::PARTS {
        assert!(part.suite(solution::submission()).system.options().has_short_steps);
    }
}

#[test]
fn a_handler_that_loops_is_named_and_its_output_does_not_hide_its_request() {
    let serve = |env: Env| {
        env.clone().handle(move |_: PutArgs| -> Ready<_> {
            loop {
                print(format_args!("again at {:?}\n", env.now()));
            }
        });
    };
    let handler = concat!("S1 did not return from the handler at ", file!());
    assert_stuck(serve, &[handler, "for `Put` from C1", "computing", "<- C1 Put", "prints: again"]);
}

#[test]
fn a_task_that_deadlocks_is_named_after_its_unfinished_line() {
    let serve = |env: Env| {
        env.spawn(async {
            print(format_args!("locking"));
            let mutex = Mutex::new(());
            let _guards = [mutex.lock(), mutex.lock()];
        });
    };
    let task = concat!("S1 did not return from the task spawned at ", file!());
    assert_stuck(serve, &[task, "prints: locking"]);
}

#[test]
fn a_task_that_yields_and_never_waits_is_named() {
    let serve = |env: Env| {
        env.spawn(poll_fn(|context| {
            context.waker().wake_by_ref();
            Poll::Pending
        }));
    };
    assert_stuck(serve, &[concat!("S1 never rests in the task spawned at ", file!())]);
}

#[test]
fn a_run_that_is_only_long_shows_its_last_events_and_blames_no_code() {
    let (system, mut plan) = lab_2(|env| {
        SingleServer::serve(env.clone());
        env.clone().spawn(async move {
            loop {
                env.sleep(Duration::from_micros(1)).await;
            }
        });
    });
    plan.script.push(sim::plan::Step::Sleep(labrpc::sim::SimDuration::secs(500)));
    plan.limits.events = u64::MAX;
    let limit = Duration::from_millis(200);
    let stuck = run_or_stop(&system, &plan, Record::Everything, limit).unwrap_err();
    assert!(
        stuck.was_advancing() && stuck.timeline.events.len() > 1,
        "{:?}",
        stuck.timeline.violation
    );
}
