//! Properties of the drawn plans, which need no run.

use super::options::RunShape;
use super::*;
use clap::{Args, Command, FromArgMatches, ValueEnum};

fn plans(scenario: &str, options: &str) -> impl Iterator<Item = Plan> {
    let words = options.split_whitespace().chain(["--rate=1"]);
    let command = RunShape::augment_args(Command::new("plan").no_binary_name(true));
    let shape = RunShape::from_arg_matches(&command.get_matches_from(words)).unwrap();
    let scenario = NodeScenario::from_str(scenario, false).unwrap();
    (0..30).map(move |seed| scenario.plan(Workload::Echo, &shape, seed))
}

#[test]
fn each_scenario_draws_valid_plans_with_faults() {
    for name in NodeScenario::value_variants().iter().map(|it| it.name()) {
        for plan in plans(name, "--nodes 1 --time 1").chain(plans(name, "--nodes 5")) {
            assert_eq!(check(Workload::Echo, &plan), Ok(()), "{name}");
            assert!(has_faults(&plan) || matches!(name, "no-faults" | "swarm"), "{name}");
        }
    }
}

#[test]
fn kills_spare_a_majority_even_if_a_crash_point_strikes_late() {
    for plan in plans("kills", "--nodes 5") {
        let mut down = 0;
        let mut armed = 0;
        for action in actions(&plan) {
            match action {
                Action::Crash { who, power: false } if *who != Selector::All => down += 1,
                Action::CrashAt { who, power: false, .. } if *who != Selector::All => armed += 1,
                Action::Restart(_) => down = 0,
                other => panic!("{other:?}"),
            }
            assert!(down + armed <= 2, "seed {}", plan.seed);
        }
    }
}

#[test]
fn single_links_are_cut_only_where_a_solution_may_stall() {
    let cuts = |plan: Plan| actions(&plan).any(|it| matches!(it, Action::Cut { .. }));
    assert!(plans("partitions", "").any(cuts));
    assert!(!plans("partitions", "--availability 0.5").any(cuts));
    assert!(!plans("long-partitions", "").any(cuts));
}

#[test]
fn a_swarm_destroys_data_at_most_once() {
    let destroys = |it: &&Action| matches!(it, Action::Corrupt { .. } | Action::Wipe { .. });
    let most =
        |options| plans("swarm", options).map(|it| actions(&it).filter(destroys).count()).max();
    assert_eq!(most("--nemesis corruption,lost-disks,kill"), Some(1));
    assert_eq!(most(""), Some(0));
}

#[test]
fn the_fingerprint_ignores_how_much_survives_a_power_failure() {
    let mut plan = plans("slow-disks", "").next().unwrap();
    for step in &mut plan.script {
        if let Step::Do(Action::Disk { conditions, .. }) = step {
            conditions.keep += 1;
            conditions.tear += 1;
        }
    }
    assert_eq!(fingerprint(&plan), RunRules::of(&plan).unwrap().fingerprint);
}
