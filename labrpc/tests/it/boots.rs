//! A crash can interrupt a node in the middle of an operation. From that moment on, the crashed
//! boot sends, writes and reports nothing.

use crate::world::{S1, S2, boot_fn, start, world};
use labrpc::sim::{
    CrashPoint, CrashTiming, DiskConditions, Effect, NetConditions, SimCommand, SimDuration,
};
use labrpc::{Env, Event, Index, Kind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const PING: Kind = Kind::new("ping");

/// Performs the given effect, and then several others, with and without awaits in between.
async fn several_effects(env: Env, first: Effect) {
    let disk = env.disk();
    match first {
        Effect::Send => env.send(S2, PING, vec![0]),
        Effect::Call => {
            drop(env.call(S2, PING, vec![0], env.now() + Duration::from_millis(50)).await)
        }
        Effect::Reply => {
            let request = env.accept().await;
            env.reply(&request, vec![0]);
        }
        Effect::Emit => env.emit(&Event::Applied { index: Index(1) }),
        Effect::Write => drop(disk.append("f", vec![0]).await),
        Effect::Truncate => drop(disk.truncate("old", 1).await),
        Effect::Rename => drop(disk.rename("old", "new").await),
        Effect::Remove => drop(disk.remove("old").await),
        Effect::Sync => drop(disk.sync("old").await),
        Effect::SyncDir => drop(disk.sync_dir().await),
    }
    env.send(S2, PING, vec![1]);
    env.emit(&Event::Applied { index: Index(2) });
    let after = env.clone();
    env.spawn(async move { after.send(S2, PING, vec![2]) });
    let _ = disk.append("g", vec![1]).await;
    let _ = disk.sync("g").await;
    env.send(S2, PING, vec![3]);
}

/// Sends from `Drop`, like a program that sends a goodbye message.
struct Goodbye(Env);

impl Drop for Goodbye {
    fn drop(&mut self) {
        self.0.send(S2, PING, vec![9]);
        self.0.emit(&Event::Applied { index: Index(9) });
    }
}

/// The log of a run in which S1 crashes at the first effect of this kind.
fn crashed_at(effect: Effect, edge: CrashTiming, power: bool, latency: bool) -> Vec<String> {
    let (_, log, _) = world(1, NetConditions::default(), move |sim| async move {
        let boot = Arc::new(Mutex::new(0));
        let victim = boot_fn(move |env| {
            let boot = {
                let mut boot = boot.lock().unwrap();
                *boot += 1;
                *boot
            };
            async move {
                match boot {
                    // The first boot creates a durable file.
                    1 => {
                        env.disk().append("old", vec![7; 9]).await.unwrap();
                        env.disk().sync("old").await.unwrap();
                        env.disk().sync_dir().await.unwrap();
                    }
                    2 => {
                        let _goodbye = Goodbye(env.clone());
                        several_effects(env, effect).await;
                        std::future::pending::<()>().await;
                    }
                    _ => {}
                }
            }
        });
        let caller = boot_fn(|env| async move {
            loop {
                let _ = env.call(S1, PING, vec![0], env.now() + Duration::from_millis(20)).await;
            }
        });
        start(&sim, S1, victim);
        start(&sim, S2, caller);
        sim.sleep(Duration::from_secs(1)).await;
        sim.execute(SimCommand::Crash { node: S1, power: false });
        if latency {
            let slow = labrpc::sim::DurationRange::millis(5, 5);
            sim.execute(SimCommand::Disk {
                node: S1,
                conditions: DiskConditions { write: slow, sync: slow, ..DiskConditions::default() },
            });
        }
        let point = CrashPoint {
            node: S1,
            effect,
            on: String::new(),
            nth: 1,
            edge,
            power,
            back_after: None,
        };
        sim.execute(SimCommand::CrashAt(point));
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep(Duration::from_secs(1)).await;
        sim.note(None, "reboot");
        sim.execute(SimCommand::Boot { node: S1 });
        sim.sleep(Duration::from_secs(1)).await;
    });
    log
}

#[test]
fn a_crash_point_does_not_end_a_later_outage() {
    for is_overtaken in [false, true] {
        world(1, NetConditions::default(), async move |sim| {
            start(&sim, S2, boot_fn(async |_| {}));
            start(
                &sim,
                S1,
                boot_fn(async |env: Env| {
                    env.sleep(Duration::from_millis(500)).await;
                    env.send(S2, PING, vec![0]);
                }),
            );
            sim.execute(SimCommand::CrashAt(CrashPoint {
                node: S1,
                effect: Effect::Send,
                on: String::new(),
                nth: 1,
                edge: CrashTiming::After,
                power: false,
                back_after: Some(SimDuration::secs(2)),
            }));
            sim.sleep(Duration::from_secs(1)).await;
            if is_overtaken {
                sim.execute(SimCommand::Boot { node: S1 });
                sim.sleep(Duration::from_millis(100)).await;
                sim.execute(SimCommand::Crash { node: S1, power: false });
            }
            sim.sleep(Duration::from_secs(3)).await;
            assert_eq!(sim.view(|view| view.up()).contains(S1), !is_overtaken);
        });
    }
}

/// Whether S1 itself caused this event.
fn is_effect_of_s1(line: &str) -> bool {
    let own = line.contains("Emitted { node: S1") || line.contains("Disk { node: S1");
    own || (line.contains("Sent") && line.contains("from: S1"))
}

#[test]
fn a_node_has_no_effect_after_a_crash_inside_an_operation() {
    for effect in Effect::ALL {
        for edge in [CrashTiming::Before, CrashTiming::After] {
            for (power, latency) in [(false, false), (true, false), (true, true), (false, true)] {
                let log = crashed_at(effect, edge, power, latency);
                let case = format!("{edge:?} {effect:?}, power {power}, latency {latency}");
                // The second crash. The first one ended the boot that prepared the disk.
                let at = log
                    .iter()
                    .enumerate()
                    .filter(|(_, line)| line.contains("Crashed { node: S1"))
                    .nth(1);
                let (at, crash) = at
                    .unwrap_or_else(|| panic!("{case}: the crash point did not trigger\n{log:#?}"));
                assert!(crash.contains(&format!("power: {power}")), "{case}");
                let reboot = log.iter().position(|line| line.contains("\"reboot\"")).unwrap();
                let late: Vec<_> =
                    log[at..reboot].iter().filter(|line| is_effect_of_s1(line)).collect();
                assert!(late.is_empty(), "{case}: effects after the crash: {late:#?}");
                let booted = log
                    .iter()
                    .enumerate()
                    .filter(|(_, line)| line.contains("Booting { node: S1"))
                    .nth(1);
                let (booted, _) = booted.expect("the node boots a second time");
                let had: Vec<_> =
                    log[booted..at].iter().filter(|line| is_effect_of_s1(line)).collect();
                assert_eq!(had.is_empty(), edge == CrashTiming::Before, "{case}: {had:#?}");
            }
        }
    }
}

#[test]
fn each_boot_has_a_new_number_and_starts_after_the_previous_one_has_ended() {
    let (boots, _, _) = world(1, NetConditions::default(), |sim| async move {
        let boots = Arc::new(Mutex::new(Vec::new()));
        let seen = boots.clone();
        start(
            &sim,
            S1,
            boot_fn(move |env| {
                let seen = seen.clone();
                async move {
                    seen.lock().unwrap().push((env.boot().0, env.rng("x").below(u64::MAX)));
                    let _goodbye = Goodbye(env.clone());
                    loop {
                        env.sleep(Duration::from_millis(1)).await;
                        env.send(S2, PING, vec![env.boot().0 as u8]);
                    }
                }
            }),
        );
        for _ in 0..3 {
            sim.sleep(Duration::from_millis(10)).await;
            sim.execute(SimCommand::Crash { node: S1, power: false });
            sim.execute(SimCommand::Boot { node: S1 });
        }
        sim.sleep(Duration::from_millis(10)).await;
        boots.lock().unwrap().clone()
    });
    assert_eq!(boots.iter().map(|(boot, _)| *boot).collect::<Vec<_>>(), [1, 2, 3, 4]);
    assert!(
        boots.windows(2).all(|pair| pair[0].1 != pair[1].1),
        "each boot has its own randomness"
    );
}

#[test]
fn a_paused_node_receives_all_queued_messages_when_it_resumes() {
    let (_, log, _) = world(1, NetConditions::default(), |sim| async move {
        start(
            &sim,
            S2,
            boot_fn(|env| async move {
                loop {
                    env.recv().await;
                    env.emit(&Event::Applied { index: Index(1) });
                }
            }),
        );
        start(
            &sim,
            S1,
            boot_fn(|env| async move {
                loop {
                    env.send(S2, PING, vec![1]);
                    env.sleep(Duration::from_millis(10)).await;
                }
            }),
        );
        sim.sleep(Duration::from_millis(100)).await;
        sim.execute(SimCommand::Pause { node: S2 });
        sim.sleep(Duration::from_millis(100)).await;
        sim.note(None, "resume");
        sim.execute(SimCommand::Resume { node: S2 });
        sim.sleep(Duration::from_millis(1)).await;
        sim.note(None, "end");
    });
    let find = |text: &str| log.iter().position(|line| line.contains(text)).unwrap();
    let handled =
        |part: &[String]| part.iter().filter(|line| line.contains("Emitted { node: S2")).count();
    assert_eq!(handled(&log[find("Paused")..find("\"resume\"")]), 0);
    assert!(
        handled(&log[find("\"resume\"")..find("\"end\"")]) >= 9,
        "queued messages arrive in a burst"
    );
}

#[test]
fn a_stalled_disk_delays_operations_and_then_completes_them() {
    let (_, log, _) = world(1, NetConditions::default(), |sim| async move {
        start(
            &sim,
            S1,
            boot_fn(|env| async move {
                for n in 0..5 {
                    env.sleep(Duration::from_millis(10)).await;
                    env.disk().append("f", vec![n]).await.unwrap();
                    env.disk().sync("f").await.unwrap();
                    env.emit(&Event::Applied { index: Index(n.into()) });
                }
            }),
        );
        sim.sleep(Duration::from_millis(15)).await;
        sim.execute(SimCommand::StallDisk { node: S1, span: SimDuration::secs(2) });
        sim.sleep(Duration::from_millis(1_900)).await;
        sim.note(None, "still");
        sim.sleep(Duration::from_millis(500)).await;
    });
    let still = log.iter().position(|line| line.contains("\"still\"")).unwrap();
    let done = |part: &[String]| part.iter().filter(|line| line.contains("Emitted")).count();
    assert_eq!((done(&log[..still]), done(&log[still..])), (1, 4));
}
