//! `course kills`: the answers win, and shortcuts do not.

use crate::program::{course_in, read};
use course::kit::Kit;
use sim::plan::{Plan, Selector, Step};

const ANSWERS: &str = "course/book/answers/kill-the-bugs";

fn kills(plans: &[String], options: &[&str]) -> (i32, String) {
    let dir = tempfile::tempdir().unwrap();
    let names = Vec::from_iter((0..plans.len()).map(|nth| format!("{nth}.json")));
    for (name, plan) in names.iter().zip(plans) {
        std::fs::write(dir.path().join(name), plan).unwrap();
    }
    let names = names.iter().map(String::as_str);
    let arguments = ["kills"].into_iter().chain(names).chain(options.iter().copied());
    course_in(dir.path(), &Vec::from_iter(arguments))
}

fn answer(bug: &str) -> Plan {
    Plan::from_json(&read(Kit::sources().unwrap().join(format!("{ANSWERS}/{bug}.json")))).unwrap()
}

#[test]
fn the_answers_kill_all_five_bugs() {
    let files = std::fs::read_dir(Kit::sources().unwrap().join(ANSWERS)).unwrap();
    let (code, printed) = kills(&Vec::from_iter(files.map(|file| read(file.unwrap().path()))), &[]);
    assert!(code == 0 && printed.ends_with("Score: 5 of 5\n"), "{printed}");
}

#[test]
fn the_example_of_the_chapter_kills_its_own_bug_and_none_of_the_five() {
    let chapter = read(Kit::sources().unwrap().join("course/book/src/kill-the-bugs.md"));
    let example = [chapter.split("```json").nth(1).unwrap().split("```").next().unwrap().into()];
    assert_eq!(kills(&example, &["--bugs", "refusals-count-as-votes"]).0, 0);
    let (code, printed) = kills(&example, &[]);
    assert!(code == 1 && printed.ends_with("Score: 0 of 5\n"), "{printed}");
    for line in printed.lines().filter_map(|line| line.strip_prefix("SURVIVED  ")) {
        assert!(chapter.contains(line.split(':').next().unwrap()), "{line}");
    }
}

/// A student can dump a test as a plan, and correct what the first refusals name.
#[test]
fn no_test_of_the_course_kills_one_of_the_five() {
    let template = answer("votes-twice");
    let suites = tester::suites(solution::submission());
    for suite in suites.iter().filter(|suite| suite.name.starts_with('3')) {
        for scenario in &suite.scenarios {
            let Plan { suite, servers, script, knobs, .. } = suite.plan(scenario, 0, None);
            let mut plan = Plan { suite, servers, script, ..template.clone() };
            plan.knobs.snapshot_every = knobs.snapshot_every;
            let (_, printed) = kills(&[plan.to_json()], &[]);
            assert!(printed.ends_with("Score: 0 of 5\n"), "{}: {printed}", scenario.name);
        }
    }
}

#[test]
fn a_plan_that_breaks_a_rule_is_refused_and_the_others_still_count() {
    let changed = |change: fn(&mut Plan)| {
        let mut plan = answer("votes-twice");
        change(&mut plan);
        plan.to_json()
    };
    let cases = [
        (
            changed(|plan| _ = plan.crash(Selector::All).agree(Selector::All)),
            "a correct Raft fails",
        ),
        (changed(|plan| plan.script.resize(13, plan.script[1].clone())), "at most 12 steps"),
        (
            changed(|plan| {
                plan.script.push(Step::Repeat { times: 9, steps: vec![plan.script[1].clone()] })
            }),
            "no step",
        ),
        (changed(|plan| plan.net.drop = 100_000), "leave out `net`"),
        (changed(|plan| plan.knobs.election.max = plan.knobs.election.min), "only the knobs"),
        (changed(|plan| plan.servers = 7), "at most 5 servers"),
        ("{".to_owned(), "line 1"),
    ];
    for (plan, problem) in cases {
        let (_, printed) = kills(&[plan, answer("commits-older-term").to_json()], &[]);
        let first = printed.lines().next().unwrap();
        assert!(first.starts_with("REFUSED   0.json") && first.contains(problem), "{printed}");
        assert!(printed.ends_with("Score: 1 of 5\n"), "{printed}");
    }
}
