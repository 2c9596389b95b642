//! The reports of labs 4 and 5 tell the story of the key or the shard that has failed.

use futures::FutureExt;
use shardlab_labs::kv::{KvClerk, PutError, Version};
use shardlab_labs::rsm::RaftLink;
use shardlab_labs::shard::{ConfigNum, GroupCall, GroupClerk, ShardGroup};
use shardlab_labs::{Bytes, Env, NodeId, Submission};
use sim::runner::{Record, inspect_failure};
use sim::testing::execute_plan;
use sim::timeline::{Excerpt, key_sentence};
use sim::timeline::{Timeline, story};

fn first_failure(submission: Submission, scenario: &str, bug: &str) -> Timeline {
    let suites = tester::suites(submission);
    let (suite, scenario) =
        suites.iter().find_map(|it| Some((it, it.scenario(scenario)?))).unwrap();
    let plans = (0..10).map(|seed| suite.plan(scenario, seed, Some(bug)));
    let mut runs = plans.map(|plan| (execute_plan(&suite.system, &plan, Record::Everything), plan));
    let (mut run, plan) = runs.find(|(run, _)| run.violation().is_some()).expect(bug);
    inspect_failure(&plan, &mut run, |record| Some(execute_plan(&suite.system, &plan, record)));
    run.timeline()
}

fn key_events(timeline: &Timeline) -> Vec<String> {
    story(timeline).into_iter().map(|at| key_sentence(timeline, at)).collect()
}

#[test]
fn the_key_events_have_the_steps_of_a_lost_shard_with_their_contents() {
    let run = first_failure(solution::submission(), "5c-partition-recovery", "freeze-not-fenced");
    let detail = &run.violation.as_ref().unwrap().detail;
    let shard = detail.split("shard ").nth(1).unwrap().split(',').next().unwrap();
    let arguments = &format!("(to shard:{shard} num:");
    let events = key_events(&run);
    let is_freeze = |it: &&String| it.contains("FreezeShard reply, Ok(") && it.contains(arguments);
    assert!(events.iter().filter(is_freeze).count() > 1, "{events:#?}");
    assert_eq!(Excerpt::of(&run), None);
}

#[test]
fn a_crash_of_all_servers_is_one_key_event_and_its_lesson_is_about_snapshots() {
    let run = first_failure(solution::submission(), "5a-shutdown", "snapshot-omits-ownership");
    let events = key_events(&run);
    assert!(events.iter().any(|it| it.contains("S11 and S12: CRASH")), "{events:#?}");
    let (_, fields) = &run.inspection()[0];
    assert!(fields.iter().any(|it| it.contains("].phase is ")), "{fields:#?}");
    let lesson = run.violation.unwrap().lesson;
    assert!(lesson.starts_with("A snapshot must bring back"), "{lesson}");
}

/// The service of lab 4 as a group that keeps all its shards.
struct KeepingGroup(Box<dyn KvClerk>);

impl ShardGroup for KeepingGroup {
    fn serve(env: Env, raft: RaftLink, _: bool) {
        (solution::submission().serve_replicated_kv)(env, raft);
    }

    fn clerk(env: Env, servers: Vec<NodeId>) -> Box<dyn GroupClerk> {
        Box::new(KeepingGroup((solution::submission().replicated_kv_clerk)(env, servers)))
    }
}

impl GroupClerk for KeepingGroup {
    fn get<'a>(&'a mut self, key: &'a str) -> GroupCall<'a, Option<(String, Version)>> {
        self.0.get(key).map(Ok).boxed()
    }

    fn put<'a>(
        &'a mut self,
        key: &'a str,
        value: &'a str,
        version: Version,
    ) -> GroupCall<'a, Result<(), PutError>> {
        self.0.put(key, value, version).map(Ok).boxed()
    }

    fn freeze_shard(&mut self, _: usize, _: ConfigNum) -> GroupCall<'_, Option<Bytes>> {
        unreachable!("no shard moves")
    }

    fn install_shard(&mut self, _: usize, _: Bytes, _: ConfigNum) -> GroupCall<'_, ()> {
        unreachable!("no shard moves")
    }

    fn delete_shard(&mut self, _: usize, _: ConfigNum) -> GroupCall<'_, ()> {
        unreachable!("no shard moves")
    }
}

#[test]
fn a_group_that_reads_its_own_state_fails_and_no_move_is_blamed() {
    let submission = solution::submission().with_shard_group::<KeepingGroup>();
    let violation =
        first_failure(submission, "5a-stale-leader", "get-skips-log").violation.unwrap();
    assert_eq!(violation.check, "linearizability");
    assert!(violation.lesson.contains("without a word from any other server"), "{violation:?}");
}

#[test]
fn the_lesson_says_what_the_run_has_shown() {
    for (scenario, bug, words) in [
        ("4b-one-partition", "clerk-stays-with-silent-server", ", which leads."),
        ("4b-leader-changes", "wrong-leader-means-not-executed", "must return `Maybe`"),
        ("5a-join-leave", "group-clerk-never-gives-up", "never reads the configuration"),
        ("5a-many-clerks", "version-error-after-move", "must return `Maybe`"),
    ] {
        let lesson = first_failure(solution::submission(), scenario, bug).violation.unwrap().lesson;
        assert!(lesson.contains(words), "{bug}: {lesson}");
    }
}

#[test]
fn the_arrow_is_in_the_service_and_not_in_its_raft() {
    for (scenario, bug, file) in [
        ("4c-rsm-install", "snapshot-before-apply", "rsm.rs"),
        ("4b-one-partition", "get-skips-log", "kvraft.rs"),
    ] {
        let excerpt = Excerpt::of(&first_failure(solution::submission(), scenario, bug));
        assert_eq!(excerpt.map(|it| it.file), Some(format!("course/solution/src/{file}")));
    }
}

#[test]
fn the_key_events_have_the_transactions_that_the_violation_names() {
    let run =
        first_failure(solution::submission(), "5d-txn-contention", "commit-without-all-votes");
    let detail = &run.violation.as_ref().unwrap().detail;
    let name = detail.split([' ', ',', '\n']).find(|it| it.starts_with("tx")).expect(detail);
    let events = key_events(&run);
    assert!(events.iter().any(|it| it.contains(&format!(" {name}:"))), "{detail}: {events:#?}");
}

#[test]
fn a_clerk_whose_attempts_fail_at_once_is_shown_in_its_last_call() {
    let run = first_failure(solution::submission(), "5d-txn-basic", "aborts-across-groups");
    let blocked = sim::timeline::threads::blocked(&run).concat();
    assert!(blocked.contains("TxnCoordinator::") && blocked.contains("last call"), "{blocked}");
}
