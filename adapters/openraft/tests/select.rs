//! The cure for `tokio::select!`, which only this workspace can build.

use futures::FutureExt;

async fn choices() -> Vec<bool> {
    let mut all = Vec::new();
    for _ in 0..64 {
        all.push(tokio::select! { () = async {} => true, () = async {} => false });
    }
    all
}

#[test]
fn the_seed_alone_decides_between_ready_branches() {
    let seeded = |seed| sim_library::seeded_select(seed, choices()).now_or_never().unwrap();
    assert_eq!(seeded(1), seeded(1));
    assert_ne!(seeded(1), seeded(2));
    assert_ne!(choices().now_or_never(), choices().now_or_never());
}

#[test]
#[should_panic(expected = "select.rs")]
fn a_task_of_tokio_is_refused_with_its_place() {
    sim_library::seeded_select(1, async { drop(tokio::spawn(async {})) }).now_or_never();
}

#[test]
#[should_panic(expected = "use `env.run_blocking`")]
fn a_blocking_task_of_tokio_is_refused() {
    let spawn = async { drop(tokio::task::spawn_blocking(|| ())) };
    sim_library::seeded_select(1, spawn).now_or_never();
}
