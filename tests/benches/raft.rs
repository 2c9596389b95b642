//! Measures the cost of simulating Raft with everything enabled: codec, digest, disk and oracle.
//!
//! `cargo bench --bench raft`
//!
//! The benchmark prints the work of each case before the timings. So a case that does less work
//! cannot pass for a faster one.

use divan::Bencher;
use divan::counter::ItemsCount;
use shardlab::raft::lab::ShardlabRaft;
use sim::labrpc::sim::SimDuration;
use sim::plan::{FinalPhase, Plan, Selector};
use sim::runner::{Record, RunOutcome, RunReport, run_plan};
use sim::scenario::{Origin, Suite, raft};
use std::sync::Arc;

/// The allocator of the `shardlab` command.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The seed whose plans have the course's own settings and sizes.
const SEED: u64 = 0;
/// Number of seeds of each scenario in the benchmark of the whole suite.
const SEEDS: u64 = 4;
/// Virtual time of the idle cluster.
const IDLE: SimDuration = SimDuration::secs(1_000);

fn main() {
    describe("the 26 course scenarios, one seed", &course());
    describe("the whole suite, four seeds", &whole_suite());
    describe("an idle cluster of three", &[idle()]);
    divan::main();
}

fn suite() -> Suite {
    raft::suite(Arc::new(ShardlabRaft))
}

fn run(suite: &Suite, plan: &Plan) -> RunReport {
    let report = run_plan(&suite.system, plan, Record::Nothing);
    assert_eq!(report.outcome, RunOutcome::Ok, "{} {}", plan.scenario, plan.seed);
    report
}

fn course() -> Vec<RunReport> {
    let suite = suite();
    let course = suite.scenarios.iter().filter(|scenario| scenario.origin == Origin::Course);
    course.map(|scenario| run(&suite, &suite.plan(scenario, SEED, None))).collect()
}

fn whole_suite() -> Vec<RunReport> {
    let suite = suite();
    let seeds = |scenario| (0..SEEDS).map(move |seed| (scenario, seed));
    let all = suite.scenarios.iter().flat_map(seeds);
    all.map(|(scenario, seed)| run(&suite, &suite.plan(scenario, seed, None))).collect()
}

fn idle() -> RunReport {
    let suite = suite();
    let mut plan = Plan::new("idle", SEED, 3);
    plan.wait_leader(Selector::All).sleep(IDLE);
    plan.final_phase = FinalPhase { converge: false, serve: false, ..FinalPhase::default() };
    plan.limits.time = SimDuration::secs(2_000);
    run(&suite, &plan)
}

fn describe(what: &str, reports: &[RunReport]) {
    let sum = |of: fn(&RunReport) -> u64| reports.iter().map(of).sum::<u64>();
    println!(
        "{what}: {} runs, {} messages delivered, {:.0} virtual seconds, {} events, {} entries committed",
        reports.len(),
        sum(|report| report.messages),
        sum(|report| report.virtual_nanos) as f64 / 1e9,
        sum(|report| report.events),
        sum(|report| report.commits),
    );
}

fn messages(reports: &[RunReport]) -> ItemsCount {
    ItemsCount::new(reports.iter().map(|report| report.messages).sum::<u64>())
}

/// Items are delivered messages.
#[divan::bench(sample_count = 20)]
fn course_scenarios(bencher: Bencher<'_, '_>) {
    bencher.counter(messages(&course())).bench_local(course);
}

/// Items are delivered messages.
#[divan::bench(sample_count = 5)]
fn suite_per_message(bencher: Bencher<'_, '_>) {
    bencher.counter(messages(&whole_suite())).bench_local(whole_suite);
}

/// Items are simulated seconds.
#[divan::bench(sample_count = 10)]
fn idle_seconds(bencher: Bencher<'_, '_>) {
    bencher.counter(ItemsCount::new(IDLE.0.as_secs())).bench_local(idle);
}
