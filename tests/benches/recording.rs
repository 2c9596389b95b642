//! Measures what it costs to record a swarm run and to make its page, in CPU time.
//!
//! `cargo bench --bench recording`

use rustix::time::{ClockId, clock_gettime};
use sim::runner::{Record, run_plan};
use sim::scenario::Origin;
use sim::timeline::page::RunPage;
use std::time::Duration;

/// The allocator of the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SEEDS: usize = 40;
const ROUNDS: usize = 5;

/// The CPU time of the fastest round, in seconds.
fn fastest<T>(work: impl Fn() -> T) -> f64 {
    let now = || {
        Duration::try_from(clock_gettime(ClockId::ProcessCPUTime))
            .expect("CPU time is not negative")
    };
    let round = |_| {
        let (before, _result) = (now(), work());
        now() - before
    };
    (0..ROUNDS).map(round).min().unwrap_or_default().as_secs_f64()
}

fn main() {
    println!("suite         run, ms  recording  page, ms  median page, kB  largest");
    for suite in shardlab::suites::all() {
        let swarm = suite
            .scenarios
            .iter()
            .find(|it| it.origin == Origin::Swarm)
            .expect("each suite has a swarm");
        let (mut plain, mut recorded, mut rendered, mut sizes) = (0.0, 0.0, 0.0, Vec::new());
        for plan in (0..SEEDS).map(|seed| suite.plan(swarm, seed as u64, None)) {
            let run = |record| run_plan(&suite.system, &plan, record);
            plain += fastest(|| run(Record::Nothing));
            recorded += fastest(|| run(Record::Everything));
            let report = run(Record::Everything);
            let page = || RunPage::of(&report.timeline()).to_html();
            rendered += fastest(page);
            sizes.push(page().len() / 1_000);
        }
        sizes.sort_unstable();
        let [run, page] = [plain, rendered].map(|seconds| 1e3 * seconds / SEEDS as f64);
        let (name, extra) = (suite.name, 100.0 * (recorded / plain - 1.0));
        let (median, largest) = (sizes[SEEDS / 2], sizes[SEEDS - 1]);
        println!("{name:<12} {run:>8.1} {extra:>+8.0} % {page:>9.1} {median:>16} {largest:>8}");
    }
}
