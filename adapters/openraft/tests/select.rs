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
