//! Shows how to test Raft with a scenario of your own: a partition, a crash and a client.
//!
//! ```sh
//! cargo run --example own_scenario
//! ```
//!
//! The scenario runs with several seeds, first on a correct Raft and then on one with a planted
//! bug. The seed determines all delays and timeouts. So the runs differ, and each can be repeated.

use labrpc::sim::SimDuration;
use shardlab::suites;
use sim::plan::{Action, Client, Op, Plan, Selector, Step};
use sim::runner::{Record, run_plan};

const SEEDS: std::ops::Range<u64> = 0..10;

/// Builds the plan for one seed. `cargo run --release -- list bugs` prints the bugs to plant.
fn scenario(seed: u64, bug: Option<&str>) -> Plan {
    let mut plan = Plan::new("own-scenario", seed, 3);
    plan.bug = bug.map(str::to_owned);

    // The client writes 50 commands of 16 bytes, in parallel with the script.
    let write = Op::Write { after: SimDuration::millis(20), size: 16 };
    plan.clients.push(Client {
        talks_to: Selector::All,
        from: SimDuration::ZERO,
        ops: vec![write; 50],
    });

    // A partition isolates a follower, and the others commit entries without it. The leader crashes
    // just before the partition ends. The isolated follower must not become the next leader,
    // because it lacks committed entries.
    let isolated = Selector::bound("isolated");
    let others = isolated.clone().not();
    plan.agree(Selector::All)
        .bind("isolated", Selector::Followers.any(1))
        .act(Action::Partition(vec![isolated, others.clone()]))
        .agree_among(5, others)
        .crash(Selector::Leader)
        .act(Action::Heal)
        .sleep(SimDuration::secs(2))
        .restart(Selector::Down)
        .then(Step::AwaitClients { within: SimDuration::secs(30) });
    plan
}

/// Runs the scenario with each seed, until a check reports a violation.
fn test(bug: Option<&str>) {
    println!("{}:", bug.unwrap_or("no bug"));
    let raft = suites::raft().system;
    for seed in SEEDS {
        let plan = scenario(seed, bug);
        let report = run_plan(&raft, &plan, Record::Nothing);
        let Some(violation) = report.violation() else {
            println!("  seed {seed}: ok, {} entries committed", report.commits);
            continue;
        };
        println!("  seed {seed}: VIOLATED {}", violation.check);
        println!("    {}", violation.detail);
        println!("    Property: {}", violation.property);
        println!("    Source:   {}", violation.source);

        // A plan is data: the command line can replay it with a trace, and shrink it.
        let file = std::env::temp_dir().join("own-scenario.json");
        match std::fs::write(&file, plan.to_json()) {
            Ok(()) => {
                println!("    Replay:   cargo run --release -- replay {file:?} --trace")
            }
            Err(error) => println!("    cannot write `{}`: {error}", file.display()),
        }
        return;
    }
}

fn main() {
    test(None);
    test(Some("vote-ignores-log"));
}
