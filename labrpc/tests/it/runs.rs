//! Properties of whole runs: a seed determines the run, clocks follow commands, panics and endless
//! loops end the run, and no task remains.

use crate::world::{S1, S2, boot_fn, start, world};
use labrpc::sim::{
    Ending, Fork, NetConditions, NoObserver, RunLimits, Setup, SimCommand, SimDuration, SimHandle,
    run,
};
use labrpc::{Env, Event, Index, Kind, NodeId};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PING: Kind = Kind::new("ping");

/// Runs five nodes, which exchange random messages over an unreliable network and crash.
async fn chatter(sim: SimHandle) {
    for node in (1..=5).map(NodeId) {
        start(
            &sim,
            node,
            boot_fn(|env: Env| async move {
                let mut rng = env.rng("chatter");
                let listen = env.clone();
                env.spawn(async move {
                    loop {
                        let message = listen.recv().await;
                        if message.body.len() < 4 {
                            listen.send(message.from, PING, [&message.body[..], b"x"].concat());
                        }
                    }
                });
                loop {
                    env.sleep(
                        rng.duration_between(Duration::from_millis(1), Duration::from_millis(30)),
                    )
                    .await;
                    env.send(NodeId(rng.in_range(1..=5) as u32), PING, vec![rng.below(256) as u8]);
                    let file = format!("f{}", rng.below(2));
                    env.disk().append(&file, vec![1, 2, 3]).await.unwrap();
                    env.disk().sync(&file).await.unwrap();
                }
            }),
        );
    }
    for n in 0..20 {
        sim.sleep(Duration::from_millis(50)).await;
        let node = NodeId(n % 5 + 1);
        sim.execute(SimCommand::Crash { node, power: n % 2 == 0 });
        sim.execute(SimCommand::After(SimDuration::millis(7), Box::new(SimCommand::Boot { node })));
    }
}

fn rough() -> NetConditions {
    NetConditions { drop: 50_000, duplicate: 50_000, ..NetConditions::default() }
}

#[test]
fn the_seed_determines_the_run() {
    let (_, first, digest) = world(7, rough(), chatter);
    for _ in 0..3 {
        let (_, again, same) = world(7, rough(), chatter);
        assert_eq!((same, &again), (digest, &first));
    }
    let (_, _, other) = world(8, rough(), chatter);
    assert_ne!(other, digest);
    assert!(first.len() > 1_000, "the runs have too few events");
}

/// The digest of this run must be the same in every build and on every machine. If the digest
/// changes, stored seeds and digests of earlier builds become invalid. That is acceptable between
/// releases, but must be intentional.
#[test]
fn the_digest_of_a_run_is_pinned() {
    let (_, _, digest) = world(7, rough(), chatter);
    insta::assert_snapshot!(format!("{digest:016x}"));
}

#[test]
fn clocks_run_at_their_own_rates() {
    let (ticks, _, _) = world(1, NetConditions::default(), |sim| async move {
        let ticks = Arc::new(Mutex::new([0u32; 3]));
        for node in [S1, S2] {
            let ticks = ticks.clone();
            start(
                &sim,
                node,
                boot_fn(move |env| {
                    let ticks = ticks.clone();
                    async move {
                        loop {
                            env.sleep(Duration::from_millis(10)).await;
                            ticks.lock().unwrap()[env.id().slot()] += 1;
                        }
                    }
                }),
            );
        }
        sim.execute(SimCommand::ClockRate { node: S1, ppm: 500_000 });
        sim.execute(SimCommand::ClockRate { node: S2, ppm: 2_000_000 });
        sim.sleep(Duration::from_secs(1)).await;
        sim.execute(SimCommand::ClockJump { node: S1, by: SimDuration::millis(5) });
        *ticks.lock().unwrap()
    });
    assert!((49..=50).contains(&ticks[1]) && (198..=200).contains(&ticks[2]), "{ticks:?}");
}

#[test]
fn a_clock_jump_fires_all_timers_that_it_passes() {
    let (woken, _, _) = world(1, NetConditions::default(), |sim| async move {
        let woken = Arc::new(Mutex::new(None));
        let out = woken.clone();
        start(
            &sim,
            S1,
            boot_fn(move |env| {
                let out = out.clone();
                async move {
                    let slept = env.now();
                    env.sleep(Duration::from_secs(60)).await;
                    *out.lock().unwrap() = Some(env.now().since(slept));
                }
            }),
        );
        sim.sleep(Duration::from_secs(1)).await;
        sim.execute(SimCommand::ClockJump { node: S1, by: SimDuration::secs(100) });
        sim.sleep(Duration::from_millis(1)).await;
        *woken.lock().unwrap()
    });
    assert!(woken.unwrap() >= Duration::from_millis(100_900), "{woken:?}");
}

/// The ending of a run whose main task never completes.
fn ending(
    limits: RunLimits,
    boot: impl Fn(Env) -> futures::future::BoxFuture<'static, ()> + Send + Sync + 'static,
) -> Ending {
    std::thread::spawn(move || {
        let setup = Setup {
            seed: 1,
            schedule: 1,
            net: NetConditions::default(),
            limits,
            observer: Box::new(NoObserver),
        };
        run(setup, |sim| async move {
            start(&sim, S1, boot_fn(boot));
            std::future::pending::<()>().await
        })
        .outcome
        .unwrap_err()
    })
    .join()
    .unwrap()
}

#[test]
fn a_panic_of_a_node_ends_the_run_with_message_and_location() {
    let ending = ending(RunLimits::default(), |env| {
        Box::pin(async move {
            env.sleep(Duration::from_millis(5)).await;
            panic!("the log has a hole");
        })
    });
    let Ending::Panic { node, message, place } = ending else { panic!("{ending:?}") };
    assert!(place.is_some_and(|it| it.starts_with(file!())));
    assert_eq!(node, S1);
    assert!(message.contains("the log has a hole") && message.contains("runs.rs"), "{message}");
}

#[test]
fn endless_runs_reach_a_limit() {
    let idle = ending(RunLimits { time: SimDuration::secs(10), ..RunLimits::default() }, |_| {
        Box::pin(std::future::pending())
    });
    assert_eq!(idle, Ending::Budget("more than 10s of virtual time".into()));
    let storm = |env: Env| -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                env.send(S1, PING, vec![0; 100]);
                env.recv().await;
                env.send(S1, PING, vec![0; 100]);
            }
        })
    };
    let events = ending(RunLimits { events: 5_000, ..RunLimits::default() }, storm);
    assert_eq!(events, Ending::Budget("more than 5000 events".into()));
    let bytes = ending(RunLimits { bytes: 5_000, ..RunLimits::default() }, storm);
    assert_eq!(bytes, Ending::Budget("more than 5000 bytes sent".into()));
    let burst = |env: Env| -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                env.send(S2, PING, vec![0]);
                if env.now().nanos() == 0 {
                    env.recv().await;
                }
                env.sleep(Duration::from_nanos(50)).await;
            }
        })
    };
    let instant = ending(RunLimits { events_per_ms: 1_000, ..RunLimits::default() }, burst);
    assert_eq!(instant, Ending::Budget("more than 1000 events within one millisecond".into()));
}

/// After a restart a server applies its whole log at one instant. This must not look like an
/// endless loop, however long the log is.
#[test]
fn a_long_log_can_be_applied_at_one_instant() {
    let says = |event: fn(u64) -> Event| {
        ending(
            RunLimits { events_per_ms: 1_000, time: SimDuration::secs(1), ..RunLimits::default() },
            move |env| {
                Box::pin(async move {
                    (1..=2_000).for_each(|index| env.emit(&event(index)));
                    std::future::pending().await
                })
            },
        )
    };
    let applies = says(|index| Event::Applied { index: Index(index) });
    assert_eq!(applies, Ending::Budget("more than 1s of virtual time".into()));
    let commits = says(|index| Event::Committed { index: Index(index) });
    assert_eq!(commits, Ending::Budget("more than 1000 events within one millisecond".into()));
}

/// Detects whether the tasks of a run are dropped.
struct Witness(Arc<()>);

#[test]
fn all_tasks_are_dropped_at_the_end_of_a_run() {
    let alive = Arc::new(());
    let witness = alive.clone();
    world(3, rough(), move |sim| async move {
        for node in [S1, S2] {
            let witness = witness.clone();
            start(
                &sim,
                node,
                boot_fn(move |env| {
                    let witness = Witness(witness.clone());
                    async move {
                        let held = Witness(witness.0.clone());
                        let (own, again) = (env.clone(), env.clone());
                        env.spawn(async move {
                            own.recv().await;
                            drop(held)
                        });
                        env.spawn(async move {
                            again.accept().await;
                        });
                        env.sleep(Duration::from_secs(3_600)).await;
                        drop(witness);
                    }
                }),
            );
        }
        sim.sleep(Duration::from_secs(1)).await;
        sim.execute(SimCommand::Pause { node: S2 });
    });
    assert_eq!(Arc::strong_count(&alive), 1, "some tasks were not dropped");
}

#[test]
fn a_fork_that_changes_nothing_gives_the_same_run() {
    let run = |fork| {
        world(7, rough(), move |sim: SimHandle| async move {
            sim.fork(fork);
            let main = sim.clone();
            sim.spawn(async move {
                for node in [S1, S2].into_iter().cycle() {
                    main.sleep(Duration::from_millis(30)).await;
                    main.execute(SimCommand::Pause { node });
                    main.sleep(Duration::from_millis(30)).await;
                    main.execute(SimCommand::Resume { node });
                }
            });
            chatter(sim).await;
        })
    };
    let (_, events, digest) = run(Fork::default());
    for after in (100..events.len() as u64).step_by(100) {
        assert_eq!(run(Fork { after, ..Fork::default() }).2, digest, "a fork after e{after}");
    }
}

#[test]
fn each_task_finds_the_environment_of_its_own_boot() {
    let found = Arc::new(Mutex::new(Vec::new()));
    let seen = found.clone();
    world(1, NetConditions::default(), move |sim: SimHandle| async move {
        let boot = boot_fn(move |env: Env| {
            let (seen, own) = (seen.clone(), (env.id(), env.boot()));
            env.spawn(async move {
                Env::current().sleep(Duration::from_millis(1)).await;
                seen.lock().unwrap().push(own == (Env::current().id(), Env::current().boot()));
            });
            async {}
        });
        start(&sim, S1, boot.clone());
        start(&sim, S2, boot);
        sim.sleep(Duration::from_secs(1)).await;
        sim.execute(SimCommand::Crash { node: S1, power: false });
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep(Duration::from_secs(1)).await;
    });
    assert_eq!(*found.lock().unwrap(), [true; 3]);
}
