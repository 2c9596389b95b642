//! A Raft that lacks one rule of the paper loses points in the part that teaches the rule. A
//! correct Raft of another design loses none.

mod server;

use labrpc::sim::SimDuration;
use server::{DEFERRING, EAGER, PIPELINED, PLAIN, TICKING, TextbookRaft};
use shardlab_labs::Submission;
use sim::plan::{Action, MessageClass, Plan, Selector};
use sim::runner::{Record, run_plan};
use sim::scenario::{Origin, Suite};
use sim::testing::{passes_for, seeds_or};

/// A grading has 50 other seeds, so a mistake must show in far fewer.
const SEEDS: u64 = 12;

const RULES: &[(&str, &str)] = &[
    // All servers: a later term
    (
        "3A",
        "term-of-vote-request term-of-vote-reply term-of-append term-of-append-reply clear-vote \
         leader-steps-down candidate-steps-down",
    ),
    // RequestVote, and rule 1 of AppendEntries
    (
        "3A",
        "refuse-stale-candidate vote-once repeat-vote record-vote refuse-stale-leader \
         reply-with-own-term",
    ),
    // Followers
    ("3A", "follower-campaigns reset-at-heartbeat reset-at-vote reset-at-step-down"),
    ("3A", "answer-candidate answer-leader"),
    // Candidates
    (
        "3A",
        "increment-term vote-for-self reset-at-election ask-all count-own-vote ignore-stale-vote \
         become-leader follow-leader candidate-campaigns-again increment-term-again",
    ),
    // Leaders: heartbeats
    ("3A", "first-heartbeat repeat-heartbeats"),
    // RequestVote, rule 2
    ("3B", "state-last-term compare-last-terms compare-last-indexes"),
    // AppendEntries: the arguments, and rules 2 to 5
    (
        "3B",
        "state-previous-term state-commit check-previous-index check-previous-term \
         delete-conflicts keep-equal-entries append-new-entries follow-commit reset-at-mismatch",
    ),
    ("3B", "commit-minimum commit-within-request"),
    // A majority of one
    ("3B", "win-alone commit-alone"),
    // All servers: commands
    ("3B", "apply follower-refuses-command candidate-refuses-command"),
    // Leaders
    (
        "3B",
        "append-command reset-next-index reset-match-index send-entries update-next-index \
         update-match-index ignore-stale-success decrement-next-index leader-commits \
         count-own-copy commit-only-own-term",
    ),
    // State
    (
        "3C",
        "save-term save-candidacy save-vote save-command save-entries restore-term restore-vote \
         restore-log commit-from-zero",
    ),
    // Figure 13
    (
        "3D",
        "term-of-install term-of-install-reply refuse-stale-snapshot follow-sender-of-snapshot \
         reset-at-snapshot store-snapshot save-snapshot ignore-old-snapshot retain-suffix \
         discard-log reset-state-machine answer-snapshot",
    ),
    // §7
    (
        "3D",
        "send-snapshot restore-snapshot compact term-of-last-included ignore-own-old-snapshot \
         skip-compacted save-own-snapshot",
    ),
];

const MISTAKES: &[(&str, &str)] = &[
    (
        "3A",
        "duplicate-vote-counts refusal-counts votes-not-cleared follower-counts-votes half-elects \
         even-majority-never-elects heartbeat-clears-vote refusal-resets-timer \
         stale-leader-resets-timer timeout-drawn-once timeouts-add-up \
         heartbeats-at-election-timeout",
    ),
    (
        "3B",
        "shorter-log-refused heartbeat-unchecked mismatch-commits commit-decreases \
         whole-log-acknowledged match-is-own-end half-commits even-majority-never-commits",
    ),
    ("3B", "match-decreases back-by-one command-waits-for-heartbeat"),
    ("3D", "compaction-drops-suffix old-snapshot-unanswered"),
];

fn suite<const DESIGN: u8>(part: &str) -> Suite {
    let part = tester::PARTS.iter().find(|it| it.name == part).unwrap();
    part.suite(Submission::EMPTY.with_raft::<TextbookRaft<DESIGN>>())
}

/// The short scenarios are the last ones of a part, and come first here.
fn plans(suite: &Suite, bug: &str) -> impl Iterator<Item = Plan> {
    let of_seed = move |seed| suite.scenarios.iter().rev().map(move |it| (it, seed));
    (0..SEEDS).flat_map(of_seed).map(move |(it, seed)| suite.plan(it, seed, Some(bug)))
}

fn violated(suite: &Suite, plan: &Plan) -> Option<String> {
    run_plan(&suite.system, plan, Record::Nothing).violation().map(|it| it.check.clone())
}

#[track_caller]
fn assert_all_lose_points<const DESIGN: u8>(table: &[(&str, &str)]) {
    let mut survivors = Vec::new();
    for (part, bugs) in table {
        let suite = suite::<DESIGN>(part);
        let passes = |bug: &&str| plans(&suite, bug).all(|plan| violated(&suite, &plan).is_none());
        survivors.extend(bugs.split(' ').filter(passes));
    }
    assert_eq!(survivors, [""; 0]);
}

#[test]
fn each_rule_that_is_left_out_loses_points_in_its_part() {
    assert_all_lose_points::<PLAIN>(RULES);
    assert_all_lose_points::<PIPELINED>(&[("3B", "commit-within-request")]);
}

#[test]
fn each_ordinary_mistake_loses_points_in_its_part() {
    assert_all_lose_points::<PLAIN>(MISTAKES);
}

#[test]
fn each_check_of_a_step_reports_its_mistake() {
    let cases = [
        ("3A", "increment-term", "candidacy"),
        ("3A", "vote-for-self", "self-vote"),
        ("3A", "record-vote", "vote-granting"),
        ("3A", "count-own-vote", "vote-counting"),
        ("3A", "refuse-stale-leader", "stale-term"),
        ("3A", "answer-leader", "request-answered"),
        ("3A", "follow-leader", "role-change"),
        ("3A", "refusal-resets-timer", "election-timer"),
        ("3A", "timeout-drawn-once", "random-timeout"),
        ("3A", "first-heartbeat", "heartbeats"),
        ("3B", "compare-last-indexes", "election-restriction"),
        ("3B", "follower-refuses-command", "start-command"),
        ("3B", "state-previous-term", "append-request"),
        ("3B", "whole-log-acknowledged", "consistency-check"),
        ("3B", "commit-decreases", "commit-index"),
        ("3B", "commit-minimum", "commit-index"),
        ("3B", "commit-within-request", "commit-index"),
        ("3B", "reset-match-index", "match-index"),
        ("3C", "restore-log", "restart-state"),
        ("3D", "retain-suffix", "snapshot-suffix"),
    ];
    for (part, bug, check) in cases {
        let suite = suite::<PLAIN>(part);
        let first = plans(&suite, bug).find_map(|mut plan| {
            // This check comes first if the lost entries were acknowledged in the same term.
            plan.disabled_checks.push("acked-entry-retained".into());
            violated(&suite, &plan)
        });
        assert_eq!(first.as_deref(), Some(check), "{bug}");
    }
    let listed = suite::<PLAIN>("3D").own_checks();
    assert!(cases.iter().all(|case| listed.iter().any(|check| check.id == case.2)));
}

#[test]
fn a_leader_that_moves_its_deadline_after_a_pause_has_missed_no_heartbeat() {
    let suite = suite::<DEFERRING>("3B");
    passes_for(&suite, "3b-swarm", seeds_or(SEEDS));
    let mut plan = suite.plan(&suite.scenarios[0], 0, None);
    plan.hold("replies", MessageClass::AppendReply, Selector::All, Selector::All);
    plan.propose(Selector::Leader, 1, "before the pause").sleep(SimDuration::millis(30));
    plan.act(Action::Pause(Selector::Leader)).release("replies").sleep(SimDuration::secs(2));
    plan.act(Action::Resume(Selector::All));
    assert_eq!(violated(&suite, &plan), None);
}

#[test]
fn correct_rafts_of_other_designs_pass() {
    for design in [suite::<PLAIN>, suite::<PIPELINED>, suite::<TICKING>, suite::<EAGER>] {
        for suite in ["3A", "3B", "3C", "3D"].map(design) {
            for scenario in &suite.scenarios {
                let seeds = if scenario.origin == Origin::Course { 0..1 } else { seeds_or(SEEDS) };
                passes_for(&suite, scenario.name, seeds);
            }
        }
    }
}
