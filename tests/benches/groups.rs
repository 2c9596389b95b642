//! Measures whether groups work in parallel, and how long a shard takes to move. All times are
//! virtual, so every machine prints the same figures.
//!
//! `cargo bench --bench groups`

#[path = "../it/common/shard_performance.rs"]
mod shard_performance;
#[path = "../it/common/throughput.rs"]
mod throughput;

use shard_performance::{ROUND_TRIP, measure_move, operations_per_second};

/// The allocator of the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The number of keys in the shard that moves.
const KEYS: usize = 100_000;

fn main() {
    println!(
        "64 clients, 64 shards, groups of three; a server takes 20 ms of virtual time per request"
    );
    println!("groups  operations/second   relative");
    let mut one = None;
    for groups in [1, 2, 4, 8, 16] {
        let operations_per_second = operations_per_second(groups);
        let times = operations_per_second / *one.get_or_insert(operations_per_second);
        println!(
            "{groups:>6} {operations_per_second:>20.0} {times:>14.2}  {}",
            "#".repeat((times * 4.0).round() as usize)
        );
    }
    println!();
    let moved = measure_move(KEYS);
    let (bytes, wire) = (moved.bytes, moved.wire);
    println!(
        "moving a shard of {KEYS} keys ({bytes} bytes); round-trip time: {ROUND_TRIP:?}; \
         transmission time: {wire:.1?}"
    );
    let (duration, limit) = (moved.duration, moved.limit());
    println!(
        "the new owner serves the shard {duration:.1?} after the old and the new owner have \
         adopted the new configuration (allowed: {limit:.1?})"
    );
    for (when, times) in [("during the move", &moved.during), ("before and after", &moved.baseline)]
    {
        let (count, median, worst) = (times.len(), times[times.len() / 2], times[times.len() - 1]);
        println!(
            "operations on other shards {when}: {count}, median {median:.1?}, worst {worst:.1?}"
        );
    }
    println!(
        "worst latency during the move, divided by the worst latency at other times: {:.2}; \
         limit: 2",
        moved.slowdown()
    );
}
