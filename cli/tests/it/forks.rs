//! Forks of a run, and the explanations that they give.

use labrpc::sim::Fork;
use sim::explain::{ExplainOptions, MIN_FORKS, explain};
use sim::plan::Plan;
use sim::runner::{Record, RunFork, RunReport, run_fork_here, run_plan};
use sim::scenario::{Origin, Suite};
use std::time::Duration;
use timeline::{DeliveryOutcome, EventKind, Timeline, TimelineEvent};

/// Each of these plans has timed faults, which a fork can redraw.
pub fn swarms() -> impl Iterator<Item = (Suite, Plan)> {
    shardlab::suites::all().into_iter().map(|suite| {
        let swarm = suite.scenarios.iter().find(|it| it.origin == Origin::Swarm).unwrap();
        let plan = suite.plan(swarm, 2, None);
        (suite, plan)
    })
}

fn forked(suite: &Suite, plan: &Plan, fork: Fork, redraws_plan: bool) -> RunReport {
    let system = suite.system.clone();
    let plan = plan.clone();
    let fork = RunFork { fork, redraws_plan };
    std::thread::spawn(move || run_fork_here(&system, &plan, Record::Everything, Some(fork)))
        .join()
        .unwrap()
}

fn raft(scenario: &str, seed: u64, bug: Option<&str>) -> (Suite, Plan, Timeline) {
    let suite = shardlab::suites::raft();
    let plan = suite.plan(suite.scenario(scenario).unwrap(), seed, bug);
    let run = run_plan(&suite.system, &plan, Record::Everything).timeline();
    (suite, plan, run)
}

#[test]
fn a_fork_with_the_same_draws_or_at_the_end_has_the_digest_of_the_run() {
    for (suite, plan) in swarms() {
        let run = run_plan(&suite.system, &plan, Record::Nothing);
        for (after, draws) in [(0, 0), (run.events, 0), (run.events, 7)] {
            let fork = Fork { after, draws, ..Fork::default() };
            assert_eq!(forked(&suite, &plan, fork, true).digest, run.digest, "{fork:?}");
        }
    }
}

#[test]
fn a_fork_has_the_same_past_and_a_future_of_its_own() {
    for (suite, plan) in swarms() {
        let run = run_plan(&suite.system, &plan, Record::Everything);
        let (after, original, mut digests) = (run.events / 4, run.timeline(), vec![run.digest]);
        for (draws, schedule, redraws) in
            [(1, 0, false), (2, 0, false), (0, 1, false), (1, 0, true)]
        {
            let fork = Fork { after, draws, schedule, reverses_next: false };
            let future = forked(&suite, &plan, fork, redraws);
            let shared = future.timeline().first_difference(&original).unwrap_or(usize::MAX);
            assert!(
                shared as u64 >= after && !digests.contains(&future.digest),
                "{} {fork:?}",
                suite.name
            );
            assert_eq!(future.violation(), None, "a fork must be fair to a correct system");
            assert_eq!(forked(&suite, &plan, fork, redraws).digest, future.digest);
            digests.push(future.digest);
        }
    }
}

/// The first election timeout depends on nothing but the random numbers of the servers.
#[test]
fn a_fork_changes_the_random_numbers_of_the_servers() {
    let (suite, plan, run) = raft("initial-election", 0, None);
    let timeout =
        |run: &Timeline| run.events.iter().find(|it| it.kind == EventKind::Send).unwrap().time;
    let future = forked(&suite, &plan, Fork { draws: 1, ..Fork::default() }, false).timeline();
    assert!(timeout(&run).abs_diff(timeout(&future)) > 2_000_000);
}

#[test]
fn a_reversal_loses_a_message_delivers_a_lost_one_or_omits_a_fault() {
    let (suite, plan, run) = raft("unreliable-churn", 0, None);
    let reversed = |is: &dyn Fn(&TimelineEvent) -> bool| {
        let at = run.events.iter().position(is).unwrap();
        let fork = Fork { after: at as u64, reverses_next: true, ..Fork::default() };
        let future = forked(&suite, &plan, fork, false).timeline();
        assert_eq!(future.first_difference(&run), Some(at));
        future.events[at].clone()
    };
    let [delivered, lost] = [DeliveryOutcome::Delivered, DeliveryOutcome::Lost].map(Some);
    assert_eq!(reversed(&|it| it.outcome == delivered).outcome, lost);
    assert!(!reversed(&|it| it.text.ends_with("(lost)")).text.contains("lost"));
    for fault in ["CRASH", "cut"] {
        assert!(!reversed(&|it| it.text.starts_with(fault)).text.starts_with(fault));
    }
}

/// In this scenario, the first vote is sent before it is durable.
#[test]
fn an_explanation_does_not_depend_on_the_number_of_threads() {
    let (suite, plan, run) = raft("initial-election", 0, Some("vote-not-durable"));
    let [one, three] = [1, 3].map(|jobs| {
        let options =
            ExplainOptions { forks: MIN_FORKS, jobs, hang_after: Duration::from_secs(600) };
        explain(&suite.system, &plan, &run, options).unwrap()
    });
    assert_eq!(one, three);
    // Every election shows this bug, so no event and no message may be blamed.
    assert_eq!((one.curves[0].certain_from, one.largest_jump()), (Some(0), None));
    assert!(!one.counterfactuals.is_empty() && one.counterfactuals.iter().all(|it| !it.prevents));
}
