//! A node may call madsim's own timers and `spawn`, and gets the right virtual times.

use crate::world::{S1, boot_fn, start, world};
use futures::future::BoxFuture;
use labrpc::Env;
use labrpc::sim::{NetConditions, SimHandle};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SHORT: Duration = Duration::from_millis(10);

/// The whole milliseconds that `call` takes, while the world's next event is a second away.
fn milliseconds_of(call: fn(Env) -> BoxFuture<'static, ()>) -> Option<u64> {
    let took = Arc::new(Mutex::new(None));
    let note = took.clone();
    world(1, NetConditions::default(), move |sim: SimHandle| async move {
        let boot = boot_fn(move |env: Env| {
            let (note, ticker) = (note.clone(), env.clone());
            env.spawn(async move {
                loop {
                    ticker.sleep(SHORT * 100).await;
                }
            });
            async move {
                env.sleep(SHORT).await;
                let begin = env.now().nanos();
                call(env.clone()).await;
                *note.lock().unwrap() = Some((env.now().nanos() - begin) / 1_000_000);
            }
        });
        start(&sim, S1, boot);
        sim.sleep(SHORT * 500).await;
    });
    *took.lock().unwrap()
}

#[test]
fn a_sleep_of_madsim_ends_on_time() {
    assert_eq!(milliseconds_of(|_| Box::pin(madsim::time::sleep(SHORT))), Some(10));
}

#[test]
fn a_timeout_of_madsim_ends_with_the_earlier_of_its_deadline_and_its_future() {
    let expired = milliseconds_of(|env| {
        Box::pin(async move {
            madsim::time::timeout(SHORT, env.sleep(SHORT * 50)).await.unwrap_err();
        })
    });
    let completed = milliseconds_of(|env| {
        Box::pin(async move { madsim::time::timeout(SHORT * 50, env.sleep(SHORT)).await.unwrap() })
    });
    assert_eq!((expired, completed), (Some(10), Some(10)));
}

#[test]
fn an_interval_of_madsim_keeps_its_period() {
    let took = milliseconds_of(|_| {
        Box::pin(async {
            let mut interval = madsim::time::interval(SHORT);
            for _ in 0..4 {
                interval.tick().await;
            }
        })
    });
    // The first tick takes a millisecond, as any sleep of madsim does at least.
    assert_eq!(took, Some(31));
}

#[test]
fn the_time_waits_for_a_task_of_madsim() {
    let sleeping = milliseconds_of(|env| {
        Box::pin(async {
            madsim::task::spawn(async move { env.sleep(SHORT).await }).await.unwrap()
        })
    });
    let yielding = milliseconds_of(|_| {
        Box::pin(async { madsim::task::spawn(madsim::task::yield_now()).await.unwrap() })
    });
    assert_eq!((sleeping, yielding), (Some(10), Some(0)));
}
