//! Tasks, timers and panics.

use crate::lab::{assert_has, idle_service, run, run_servers, run_with, sleep, verdict};
use sim::prelude::*;
use sim::runner::Record;
use sim_tokio::signal::unix::{SignalKind, signal};
use sim_tokio::task::spawn_blocking;
use sim_tokio::{BootRuntime, TokioService, std_fs};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

#[test]
fn timers_follow_the_clock_of_the_node() {
    let script = || async {
        sleep(10).await;
        let (own, of_std) = (tokio::time::Instant::now(), Instant::now());
        tokio::spawn(sleep(400)).await?;
        Ok(format!("{:?}", [own.elapsed(), of_std.elapsed()].map(|it| it.as_millis() / 2 * 2)))
    };
    let fast = Action::ClockRate { who: Selector::All, ppm: 2_000_000 };
    assert_eq!(run(script), "[400, 400]");
    assert_eq!(run_with(0, &[(1, fast)], script), "[400, 400]");
}

#[test]
fn a_step_of_the_wall_clock_moves_system_time() {
    let faults = [(50, Action::ClockJump { who: Selector::All, by: SimDuration::secs(60) })];
    let backwards = |plan: &mut Plan| _ = plan.set("wall_clock_steps", 2);
    let said = run_servers(1, &faults, backwards, 0, |_| async {
        let before = SystemTime::now();
        sleep(1_100).await;
        Ok(before.duration_since(SystemTime::now())?.as_secs().to_string())
    });
    assert_eq!(said, "58");
}

#[test]
fn a_test_can_set_the_date() {
    let date = UNIX_EPOCH + Duration::from_secs(2_000_000_000);
    let service = idle_service().date(date).operation("Date", move |(), _, _| async move {
        panic!("{} s later", SystemTime::now().duration_since(date)?.as_secs())
    });
    assert_has(&verdict(&service.suite(), "no-faults", 0, |_| {}), " 1 s later");
}

#[test]
fn idle_nodes_take_no_steps() {
    let events = |seconds| {
        let suite = idle_service().suite();
        let mut plan = suite.plan(suite.scenario("no-faults").unwrap(), 0, None);
        plan.sleep(SimDuration::secs(seconds));
        sim::testing::execute_plan(&suite.system, &plan, Record::Nothing).events
    };
    assert_eq!(events(100), events(1));
}

#[test]
fn blocking_jobs_use_the_disk_and_end_in_the_order_of_the_seed() {
    let script = || async {
        let (sender, mut order) = tokio::sync::mpsc::channel(8);
        for letter in 'a'..='h' {
            let sender = sender.clone();
            spawn_blocking(move || sender.blocking_send(letter));
        }
        drop(sender);
        let mut all = String::new();
        while let Some(letter) = order.recv().await {
            all.push(letter);
        }
        spawn_blocking(|| std_fs::write("order", all)).await??;
        Ok(sim_tokio::fs::read_to_string("order").await?)
    };
    assert_eq!(run(script).len(), 8);
    assert_eq!(run(script), run(script));
    assert_ne!(run(script), run_with(1, &[], script));
    let said = run(|| async { Ok(spawn_blocking(|| panic!("in a job")).await?) });
    assert_has(&said, &format!("in a job (at {}", file!()));
}

#[test]
fn a_task_may_catch_its_own_panic() {
    let said = run(|| async {
        let task = tokio::spawn(async { std::panic::catch_unwind(|| panic!("caught")).is_err() });
        Ok(task.await?.to_string())
    });
    assert_eq!(said, "true");
}

#[test]
fn a_panic_is_reported_before_its_consequences() {
    let said = run(|| async {
        let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
        let (other_sender, other_receiver) = tokio::sync::oneshot::channel::<()>();
        tokio::spawn(other_receiver);
        tokio::spawn(async move {
            let _sender = sender;
            tokio::task::yield_now().await;
            panic!("the worker is broken");
        });
        let _kept = other_sender;
        Ok(format!("{:?}", receiver.await))
    });
    assert_has(&said, "panic: S1 panicked: the worker is broken");
    let said = run(|| async {
        tokio::spawn(async { std::panic::resume_unwind(Box::new("no hook sees this")) });
        std::future::pending().await
    });
    assert!(said.starts_with("panic: "), "{said}");
}

#[test]
fn a_panic_of_a_local_task_fails_the_run() {
    let serve = async |_| {
        let work = async {
            sim_tokio::task::spawn_local(async { panic!("local") });
            std::future::pending().await
        };
        sim_tokio::task::LocalSet::new().run_until(work).await
    };
    let service = TokioService::new("local", serve, async |_| Ok(()));
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    assert_has(&verdict(&suite, "no-faults", 0, |_| {}), "panicked: local");
}

#[test]
fn a_server_may_wait_for_signals_and_keep_values_that_are_not_send() {
    let serve = async |_| {
        let text = std::rc::Rc::new("no signal");
        let mut terminate = signal(SignalKind::terminate())?;
        sim_tokio::select! {
            _ = sim_tokio::signal::ctrl_c() => Ok(()),
            _ = terminate.recv() => Ok(()),
            () = sleep(500) => Err((*text).into()),
        }
    };
    let service = TokioService::new("signals", serve, async |_| Ok(()));
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    assert_has(&verdict(&suite, "no-faults", 0, |_| {}), "no signal");
}

#[test]
fn the_output_of_tracing_is_in_the_trace() {
    let service = idle_service().operation("Log", async |(), key, _| {
        tracing::info_span!("request", key).in_scope(|| tracing::warn!(retries = 2, "slow"));
        tracing::debug!("hidden");
        Ok(())
    });
    let suite = service.suite();
    let plan = suite.plan(suite.scenario("no-faults").unwrap(), 0, None);
    let timeline = sim::testing::execute_plan(&suite.system, &plan, Record::Everything).timeline();
    let printed = timeline.events.iter().filter(|it| it.is_output() && it.lane > 1);
    let printed = String::from_iter(printed.map(|it| it.text.to_string()));
    assert_has(&printed, r#"WARN request{key="k0"}: slow retries=2"#);
    assert!(!printed.contains("hidden"));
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
