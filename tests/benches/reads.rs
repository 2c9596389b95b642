//! Measures how much the throughput of linearizable reads grows if followers answer too. All times
//! are virtual, so every machine prints the same figures.
//!
//! `cargo bench --bench reads`

#[path = "../it/common/read_performance.rs"]
mod read_performance;
#[path = "../it/common/throughput.rs"]
mod throughput;

use read_performance::reads_per_second;

/// The allocator of the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() {
    println!("64 clients, three servers; a server takes 20 ms of virtual time per request");
    println!("answered by  reads/second   relative");
    let leader = reads_per_second(false);
    for (servers, reads) in [("the leader", leader), ("any server", reads_per_second(true))] {
        println!("{servers:<11} {reads:>13.0} {:>10.2}", reads / leader);
    }
}
