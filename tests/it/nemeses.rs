//! Each nemesis takes effect, does not make a correct system fail, and reveals a bug of the kind
//! that it targets.

use sim::runner::{Record, RunOutcome, RunReport, run_plan};
use sim::scenario::{Suite, swarm};
use std::collections::BTreeSet;

fn run(suite: &Suite, nemesis: &str, seed: u64, bug: Option<&str>) -> RunReport {
    let mut plan =
        swarm::single_feature(suite, nemesis, seed).expect("the suite supports the nemesis");
    plan.bug = bug.map(String::from);
    assert_eq!(plan.check(), Ok(()), "{nemesis} {seed}");
    run_plan(&suite.system, &plan, Record::Nothing)
}

/// A nemesis, a suite, a bug that the nemesis targets, and the number of seeds within which the
/// nemesis alone reveals the bug.
type Target = (&'static str, fn() -> Suite, &'static str, u64);

const TARGETS: &[Target] = &[
    ("fig8", shardlab::suites::raft, "commit-old-term", 40),
    ("crash-on-effect", shardlab::suites::raft, "ack-before-durable", 10),
    ("leader-hunter", shardlab::suites::raft, "match-guess-on-election", 10),
    ("double-vote", shardlab::suites::raft, "vote-not-durable", 10),
    ("leadership-flap", shardlab::suites::raft, "match-from-current-log", 10),
    ("minority-pair", shardlab::suites::raft, "stale-append-reply-accepted", 40),
    ("restarted-leader", shardlab::suites::raft, "stale-round-confirms-reads", 40),
    ("divergence", shardlab::suites::raft, "commit-unclamped", 10),
    ("laggard", shardlab::suites::raft, "stale-install-rolls-back", 10),
    ("topologies", shardlab::suites::raft, "vote-ignores-log", 20),
    ("quiesce", shardlab::suites::raft, "snapshot-never-sent-when-idle", 40),
    ("power-fail", shardlab::suites::raft, "no-fsync", 10),
    ("config-storm", shardlab::suites::shardkv, "mutual-pull-deadlock", 20),
    ("lease-skew", shardlab::suites::kvraft, "lease-from-receipt", 40),
    ("interrupted-move", shardlab::suites::shardkv, "migration-task-lost", 40),
    ("snapshot-chunks", shardlab::suites::raft, "restart-keeps-chunks", 20),
    ("lease-race", shardlab::suites::kvraft, "lease-ignores-drift", 40),
    ("lease-race", shardlab::suites::kvraft, "restarted-voter-votes", 40),
    ("lease-race", shardlab::suites::kvraft, "lease-after-transfer", 40),
    ("lost-after-ack", shardlab::suites::raft, "follower-offset-ignored", 10),
    ("sizes", shardlab::suites::ring, "merkle-child-skipped", 20),
    ("damage", shardlab::suites::kvraft, "repair-from-lagging-peer", 20),
    ("lost-data", shardlab::suites::raft, "vote-forgets-lost-entries", 20),
    ("stale-messages", shardlab::suites::raft, "stale-chunk-accepted", 20),
    ("pairs", shardlab::suites::kvraft, "leader-states-no-age", 20),
    ("single-copies", shardlab::suites::ring, "handoff-acked-from-memory", 20),
    ("lasting-faults", shardlab::suites::raft, "vote-for-members-only", 20),
    ("steady-work", shardlab::suites::shardkv, "lost-barrier-blocks-reads", 20),
    ("failed-syncs", shardlab::suites::raft, "cached-log-trusted", 20),
    ("narrow-links", shardlab::suites::raft, "transfer-timed-from-start", 20),
    ("slowness", shardlab::suites::raft, "election-timeout-fixed", 10),
    ("slowness", shardlab::suites::raft, "heartbeat-waits-for-disk", 10),
    ("downtime", shardlab::suites::shardkv, "downtime-not-counted", 10),
    ("downtime", shardlab::suites::shardkv, "ttl-write-not-stamped", 40),
    ("downtime", shardlab::suites::shardkv, "own-wall-clock-trusted", 40),
];

#[test]
fn every_nemesis_has_a_target() {
    let named: BTreeSet<&str> = TARGETS.iter().map(|(nemesis, ..)| *nemesis).collect();
    assert_eq!(named, swarm::nemesis_descriptions().map(|(name, _)| name).collect());
}

#[test]
fn a_correct_system_tolerates_every_nemesis() {
    for (nemesis, suite, ..) in TARGETS {
        let suite = suite();
        let mut effective = 0;
        for seed in 0..3 {
            let report = run(&suite, nemesis, seed, None);
            assert_eq!(report.outcome, RunOutcome::Ok, "{nemesis}, seed {seed}");
            effective +=
                u32::from(!report.unreached.iter().any(|unmet| unmet.starts_with("no trigger")));
        }
        assert!(effective > 0, "{nemesis} never takes effect");
    }
}

/// Each nemesis alone reveals its bug, with default network and disk conditions.
#[cfg(feature = "zoo")]
#[test]
fn each_nemesis_reveals_its_target() {
    for (nemesis, suite, bug, max_seeds) in TARGETS {
        let suite = suite();
        let found = (0..*max_seeds)
            .find(|seed| run(&suite, nemesis, *seed, Some(bug)).violation().is_some());
        assert!(found.is_some(), "{nemesis} alone does not reveal {bug} within {max_seeds} seeds");
        println!("{nemesis}: {bug} at seed {}", found.expect("a seed reveals the bug"));
    }
}
