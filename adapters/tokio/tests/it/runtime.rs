//! Tasks, timers and panics.

use crate::lab::{assert_has, run, run_with, sleep};
use sim::prelude::*;
use sim_tokio::BootRuntime;
use std::time::{Instant, SystemTime};

#[test]
fn timers_follow_the_clock_of_the_node() {
    let script = || async {
        sleep(10).await;
        let (own, true_time) = (tokio::time::Instant::now(), Instant::now());
        tokio::spawn(sleep(400)).await?;
        Ok(format!("{:?}", [own.elapsed(), true_time.elapsed()].map(|it| it.as_millis() / 2 * 2)))
    };
    let fast = Action::ClockRate { who: Selector::All, ppm: 2_000_000 };
    assert_eq!(run(script), "[400, 400]");
    assert_eq!(run_with(0, &[(1, fast)], script), "[400, 200]");
}

#[test]
fn time_passes_while_a_task_is_always_ready() {
    let said = run(|| async {
        let timer = tokio::spawn(sleep(20));
        while !timer.is_finished() {
            tokio::task::yield_now().await;
        }
        Ok("fired".into())
    });
    assert_eq!(said, "fired");
}

#[test]
fn the_seed_alone_decides_between_ready_branches() {
    let script = || async {
        let mut all = String::new();
        for _ in 0..64 {
            all.push(tokio::select! { () = async {} => 'a', () = async {} => 'b' });
        }
        Ok(all)
    };
    assert_eq!(run(script), run(script));
    assert_ne!(run(script), run_with(1, &[], script));
}

#[test]
#[allow(clippy::disallowed_types, reason = "services use hash maps")]
fn the_seed_alone_decides_the_date_and_the_order_of_a_hash_map() {
    let script = || async {
        let set: std::collections::HashSet<u8> = (0..20).collect();
        Ok(format!("{set:?} {:?}", SystemTime::now()))
    };
    assert_eq!(run(script), run(script));
    assert_ne!(run(script), run_with(1, &[], script));
}

#[test]
fn a_panic_in_a_detached_task_fails_the_run_with_its_message_and_place() {
    let said = run(|| async {
        tokio::spawn(async { panic!("nobody joins me") });
        std::future::pending().await
    });
    assert!(said.starts_with("panic: "), "{said}");
    assert_has(&said, &format!("nobody joins me (at {}", file!()));
}

#[test]
fn what_would_leave_the_simulation_fails_the_run() {
    let blocking = run(|| async { Ok(tokio::task::spawn_blocking(String::new).await?) });
    assert_has(&blocking, "need a real thread");
    let file = run(|| async { Ok(tokio::fs::read_to_string("Cargo.toml").await?) });
    assert_has(&file, "`sim_tokio::fs`");
    let socket =
        run(|| async { Ok(format!("{:?}", tokio::net::TcpListener::bind("127.0.0.1:0").await)) });
    assert_has(&socket, "`tokio::net` would leave the simulation");
}

#[test]
fn a_task_of_the_node_and_a_bare_runtime_wait_for_each_other() {
    let said = run(|| async {
        let (env, (sender, answer)) = (Env::current(), tokio::sync::oneshot::channel());
        env.clone().spawn(async move {
            let task = BootRuntime::start(&env).spawn(async move {
                sleep(5).await;
                env.disk().append_and_sync("log", "entry").await.unwrap();
                sim_tokio::fs::read_to_string("log").await
            });
            sender.send(task.await).unwrap();
        });
        Ok(answer.await???)
    });
    assert_eq!(said, "entry");
}
