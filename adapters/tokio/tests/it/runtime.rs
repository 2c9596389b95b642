//! Tasks, timers and panics.

use crate::lab::{assert_has, idle_service, run, run_servers, run_with, sleep, verdict};
use futures::{FutureExt, StreamExt};
use labrpc::sim::{NoObserver, Setup, SimCommand, SimHandle};
use sim::prelude::*;
use sim::runner::Record;
use sim_tokio::{BootRuntime, TokioService};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use tokio::task::spawn_blocking;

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
            spawn_blocking(move || std::fs::exists("order").map(|_| sender.blocking_send(letter)));
        }
        drop(sender);
        let mut all = String::new();
        while let Some(letter) = order.recv().await {
            all.push(letter);
        }
        spawn_blocking(|| std::fs::write("order", all)).await??;
        Ok(tokio::fs::read_to_string("order").await?)
    };
    assert_eq!(run(script).len(), 8);
    assert_eq!(run(script), run(script));
    assert!((1..10).any(|seed| run_with(seed, &[], script) != run(script)));
    let said = run(|| async { Ok(spawn_blocking(|| panic!("in a job")).await?) });
    assert_has(&said, &format!("in a job (at {}", file!()));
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
}

#[test]
fn a_panic_of_a_local_task_fails_the_run() {
    let serve = async |_| {
        let work = async {
            tokio::task::spawn_local(async { panic!("local") });
            std::future::pending().await
        };
        tokio::task::LocalSet::new().run_until(work).await
    };
    let service = TokioService::new("local", serve, async |_| Ok(()));
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    assert_has(&verdict(&suite, "no-faults", 0, |_| {}), "panicked: local");
}

#[test]
fn the_output_of_a_node_is_in_the_trace() {
    let service = idle_service().operation("Log", async |(), key, _| {
        tracing::info_span!("request", key).in_scope(|| tracing::warn!(retries = 2, "slow"));
        log::info!("through log");
        println!("through stdout");
        tracing::debug!("hidden");
        Ok(())
    });
    let suite = service.suite();
    let plan = suite.plan(suite.scenario("no-faults").unwrap(), 0, None);
    let timeline = sim::testing::execute_plan(&suite.system, &plan, Record::Everything).timeline();
    let printed = timeline.events.iter().filter(|it| it.is_output() && it.lane > 1);
    let printed = String::from_iter(printed.map(|it| it.text.to_string()));
    assert_has(&printed, r#"WARN request{key="k0"}: slow retries=2"#);
    assert_has(&printed, "INFO through log");
    assert_has(&printed, "through stdout");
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
fn a_server_may_keep_values_that_are_not_send() {
    let serve = async |_| {
        let text = std::rc::Rc::new("kept");
        sleep(500).await;
        Err((*text).into())
    };
    let service = TokioService::new("local", serve, async |_| Ok(()));
    let suite = service.operation("Idle", async |(), _, _| Ok(())).suite();
    assert_has(&verdict(&suite, "no-faults", 0, |_| {}), "kept");
}

/// What a node ends with, if this task runs on its bare runtime.
fn on_bare_runtime<F>(task: fn(Env) -> F) -> String
where
    F: Future<Output = String> + Send + 'static,
{
    let setup = Setup {
        seed: 0,
        schedule: 0,
        net: Default::default(),
        limits: Default::default(),
        observer: Box::new(NoObserver),
    };
    let (sender, mut results) = futures::channel::mpsc::unbounded();
    let boot = move |env: Env| {
        let sender = sender.clone();
        let result = BootRuntime::start(&env).spawn(task(env));
        result.map(move |it| _ = it.map(|text| sender.unbounded_send(text))).boxed()
    };
    let main = async move |sim: SimHandle| {
        sim.add_node(NodeId(1), Default::default(), Arc::new(boot));
        sim.execute(SimCommand::Boot { node: NodeId(1) });
        results.next().await.unwrap()
    };
    let run = std::thread::spawn(|| labrpc::sim::run(setup, main).outcome);
    run.join().unwrap().unwrap_or_else(|ending| format!("{ending:?}"))
}

#[test]
fn a_task_of_the_node_and_a_bare_runtime_wait_for_each_other() {
    let said = on_bare_runtime(|env| async move {
        sleep(5).await;
        env.disk().append_and_sync("log", "entry").await.unwrap();
        env.disk().len("log").await.unwrap().to_string()
    });
    assert_eq!(said, "5");
    let said = on_bare_runtime(|_| async { panic!("the task is broken") });
    assert_has(&said, &format!("the task is broken (at {}", file!()));
}
