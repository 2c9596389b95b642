//! Only a process with one thread shares the past of forks, so this test needs its own `main`.

use labrpc::sim::Fork;
use sim::explain::{ExplainOptions, MIN_FORKS};
use sim::run_with_shared_prefix;
use sim::runner::{Record, RunFork, RunReport, run_fork_here};
use sim::scenario::Origin;
use std::sync::mpsc::channel;
use std::time::Duration;

pub(crate) fn a_fork_that_shares_its_past_ends_as_one_that_repeats_it() {
    let options = ExplainOptions { forks: MIN_FORKS, jobs: 2, hang_after: Duration::from_secs(60) };
    let judge = |report: &RunReport| (report.digest % 50) as u8;
    for (suite, redraws_plan) in shardlab::suites::all().into_iter().zip([true, false]) {
        let swarm = suite.scenarios.iter().find(|it| it.origin == Origin::Swarm).unwrap();
        let plan = suite.plan(swarm, 2, None);
        let forks = [(0, true), (1, false), (2, false), (3, false)].map(|(nth, reverses_next)| {
            let fork = Fork { after: 3_000, draws: nth.into(), schedule: nth, reverses_next };
            RunFork { fork, redraws_plan }
        });
        let repeated = forks.map(|fork| {
            let system = suite.system.clone();
            let plan = plan.clone();
            let run = move || run_fork_here(&system, &plan, Record::Nothing, Some(fork));
            Some(judge(&std::thread::spawn(run).join().unwrap()))
        });
        let shared = || run_with_shared_prefix(&suite.system, &plan, &forks, options, judge);
        assert_eq!(shared(), repeated);

        let (end, ended) = channel::<()>();
        let other = std::thread::spawn(move || ended.recv());
        assert_eq!(shared(), [None; 4], "a process with two threads must not be copied");
        drop(end);
        other.join().unwrap().unwrap_err();
    }
}
