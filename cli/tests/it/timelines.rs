//! What the timeline of a simulated run says, apart from the state of Raft: see the tests of the
//! page for that.

use crate::forks::swarms;
use sim::history::{Call, Outcome, Reply};
use sim::runner::{Record, run_plan};
use std::collections::BTreeMap;
use timeline::{EventKind, StateChange};

#[test]
fn a_run_survives_a_round_trip_through_a_file_of_events() {
    for (suite, plan) in swarms() {
        let run = run_plan(&suite.system, &plan, Record::Everything).timeline();
        let (read, warnings) =
            timeline::lines::read(&[("file".into(), timeline::lines::write(&run))]).unwrap();
        assert!(read == run && warnings.is_empty(), "{}", suite.name);
        assert!(
            suite.system.handlers().iter().all(|(_, place)| place.is_some()),
            "a handler was renamed"
        );
    }
}

#[test]
fn the_story_of_every_planted_bug_has_5_to_12_events_and_ends_at_the_violation() {
    for suite in shardlab::suites::all() {
        for bug in suite.system.bugs() {
            let Some((scenario, _)) = bug.directed else { continue };
            let plan = suite.plan(suite.scenario(scenario).unwrap(), 0, Some(bug.name));
            let run = run_plan(&suite.system, &plan, Record::Everything).timeline();
            let story = timeline::story(&run);
            assert!((5..=12).contains(&story.len()), "{}", bug.name);
            assert_eq!(story.last(), Some(&run.violation.unwrap().event), "{}", bug.name);
        }
    }
}

/// A server can reach an entry by applying its log, or by restoring a snapshot.
#[test]
fn servers_that_have_applied_the_same_entry_show_the_same_shards() {
    let (suite, mut restored) = (shardlab::suites::shardkv(), 0);
    for seed in 1..=6 {
        let plan = suite.plan(suite.scenario("shard-swarm").unwrap(), seed, None);
        let report = run_plan(&suite.system, &plan, Record::Everything);
        let run = report.timeline();
        let (mut shown, mut by_entry) = (vec![[""; 3]; run.lanes.len()], BTreeMap::new());
        for event in &run.events {
            let shards = &mut shown[event.lane];
            if event.changes.contains(&StateChange::Forget) {
                *shards = [""; 3];
            }
            for (list, name) in
                shards.iter_mut().zip(["shards owned", "shards incoming", "shards frozen"])
            {
                *list = event.sets(name).unwrap_or(list);
            }
            if let Some(index) = event.sets("applied") {
                let entry = (&run.lanes[event.lane].group, index[1..].parse::<u64>().unwrap());
                assert_eq!(
                    by_entry.entry(entry).or_insert(*shards),
                    shards,
                    "seed {seed}: {event:?}"
                );
                restored += usize::from(event.kind == EventKind::Step && !shards[0].is_empty());
            }
        }
        // In the end, all moves are complete.
        let last = BTreeMap::from_iter(by_entry.into_iter().map(|((group, _), it)| (group, it)));
        let mut adopted = report.shards.iter().rev().filter_map(|(_, event)| match event {
            labrpc::Event::ConfigAdopted { owners, .. } => Some(owners.clone()),
            _ => None,
        });
        let owners = adopted.next().unwrap_or_default();
        for (group, [owned, incoming, _]) in last {
            let is_own =
                |shard: &usize| owners[*shard].is_some_and(|it| *group == format!("group {it}"));
            let assigned =
                Vec::from_iter((0..owners.len()).filter(is_own).map(|it| it.to_string()));
            assert_eq!((owned, incoming), (&*assigned.join(" "), ""), "seed {seed}");
        }
    }
    assert!(restored > 0);
}

#[test]
fn in_the_order_of_the_linearization_points_each_read_has_the_latest_version() {
    let suite = shardlab::suites::kvraft();
    let plan = suite.plan(
        suite.scenario("kv-persist-partition-unreliable-linearizable").unwrap(),
        0,
        None,
    );
    let report = run_plan(&suite.system, &plan, Record::Everything);
    let (run, mut order) = (report.timeline(), Vec::new());
    for operation in &report.history.operations {
        if let Outcome::Ok {
            reply: Reply::Value { version, .. } | Reply::Written { version },
            at,
        } = operation.outcome
        {
            let point = run.events[run.position(at.nth).unwrap()].point.unwrap();
            assert!((operation.invoked.nth..at.nth).contains(&run.number(point)));
            order.push((
                operation.call.key(),
                point,
                matches!(operation.call, Call::Get { .. }),
                version,
            ));
        }
    }
    order.sort();
    assert!(
        order.len() > 100
            && order.is_sorted_by_key(|(key, _, is_read, version)| (*key, *version, *is_read))
    );
}
