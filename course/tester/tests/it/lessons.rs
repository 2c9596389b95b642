//! What a student reads uses only the terms of the parts so far.

use bytes::Bytes;
use labrpc::{Index, NodeId, Time};
use shardlab_labs::Submission;
use shardlab_labs::raft::{
    Io, Message, Persistent, Raft, RaftConfig, RaftStatus, RequestVoteReply,
};
use sim::campaign::{Finding, Job, RunCommands, failure_report};
use sim::plan::Plan;
use sim::runner::Record;
use sim::scenario::Suite;
use sim::testing::execute_plan;
use sim::timeline::StateChange;
use sim::timeline::text::Screen;
use std::collections::BTreeMap;
use tester::lessons::{texts_of, unknown_term};

/// The first and the last part in which these checks of the laboratory can fail.
const REACHABLE: &[(&str, &str, &str)] = &[
    ("1", "5D", "panic not-written budget-exceeded"),
    ("2", "5D", "progress message-count"),
    ("2", "2", "linearizability availability checker-inconclusive"),
    ("3A", "3D", "election-safety vote-once monotonic term-catch-up persist-before-send"),
    ("3A", "3D", "disruptive-server resources convergence"),
    ("3A", "5D", "agreement"),
    ("3B", "3D", "index-order log-well-formed unique-entry leader-append-only apply-order"),
    ("3B", "3D", "acked-entry-retained commit-quorum committed-immutable leader-completeness"),
    ("3B", "3D", "acked-survives"),
    ("3C", "3D", "recovery"),
    ("3D", "3D", "snapshot-matches-log"),
    ("3D", "5D", "disk-size"),
    ("4A", "5D", "linearizability availability checker-inconclusive"),
];

/// These need events, services or faults that no part has.
const UNREACHABLE: &str = "replication-match membership-change members-in-use state-digest read-index \
    message-immutable retry-storm transfer-ends check-quorum election-timeout learner-caught-up \
    reply-matches-log stale-read expiry watch protocol limits read-age complete-digest \
    configurations shard-ownership shard-storage shard-available recovery-refused no-lost-write \
    no-false-domination no-false-conflict no-phantom unique-dots regular-register no-resurrection \
    placement replica-convergence room-kept acked-copy-retained backup-complete procedure-outcome \
    watch-timely change-keeps-majority leftovers healthy-disk service read-confirmed atomic-commit \
    vote-refusal lease";

/// By part and unknown term: a line with this term.
#[derive(Default)]
struct UnknownTerms(BTreeMap<(&'static str, String), String>);

impl UnknownTerms {
    fn read(&mut self, part: &'static str, text: &str) {
        for line in text.lines() {
            self.0.extend(unknown_term(part, line).map(|it| ((part, it.into()), line.into())));
        }
    }

    /// Traces, pages and `explain` show the timeline. Its events repeat, so its end suffices.
    fn read_run(&mut self, suite: &Suite, plan: &Plan) {
        let (part, run) = (suite.name, execute_plan(&suite.system, plan, Record::Everything));
        for event in run.timeline().events.iter().rev().take(3_000) {
            let fields = event.changes.iter().filter_map(|change| match change {
                StateChange::Set { field, .. } => Some(field),
                _ => None,
            });
            fields.chain(&event.marks).chain([&event.text]).for_each(|it| self.read(part, it));
        }
        run.waived.iter().chain(&run.unreached).for_each(|it| self.read(part, it));
        if let Some(violation) = run.violation() {
            let (job, found) = (Job::of(plan), Finding::Violation(Box::new(violation.clone())));
            let commands = RunCommands::new("labs", &plan.scenario);
            self.read(part, &failure_report(&commands, &job, &found, Some(&run), Screen::PLAIN));
        }
    }

    #[track_caller]
    fn assert_none(&self) {
        let lines = Vec::from_iter(self.0.iter().map(|(term, line)| format!("{term:?}: {line}")));
        assert!(lines.is_empty(), "{}", lines.join("\n"));
    }
}

#[test]
fn each_check_that_can_fail_in_a_part_has_a_lesson_in_its_terms() {
    let mut unknown = UnknownTerms::default();
    for suite in tester::suites(Submission::EMPTY) {
        let (part, mut checks) = (suite.name, suite.own_checks());
        for check in sim::oracle::all_checks() {
            let is_in = |names: &str| names.split(' ').any(|name| name == check.id);
            let rows = Vec::from_iter(REACHABLE.iter().filter(|row| is_in(row.2)));
            assert_eq!(rows.is_empty(), is_in(UNREACHABLE), "classify `{}`", check.id);
            if rows.iter().any(|row| (row.0..=row.1).contains(&part)) {
                let is_taught = texts_of(part, check).lesson != check.lesson;
                assert!(is_taught || check.id == "not-written", "{part} lacks `{}`", check.id);
                checks.push(check);
            }
        }
        for it in checks.into_iter().map(|check| texts_of(part, check)) {
            unknown.read(part, &[it.check, it.property, it.source, it.lesson].join(" "));
        }
    }
    unknown.assert_none();
}

#[test]
fn the_report_and_the_events_of_each_planted_bug_use_the_terms_of_its_part() {
    let labs = solution::submission();
    let suites = tester::suites(labs);
    let mut unknown = UnknownTerms::default();
    for bug in labs.bugs.iter().copied().flatten() {
        let suite = suites.iter().find(|suite| suite.name == bug.part).unwrap();
        let plan = |seed| suite.plan(suite.scenario(bug.scenario).unwrap(), seed, Some(bug.name));
        let fails =
            |it: &Plan| execute_plan(&suite.system, it, Record::Nothing).violation().is_some();
        unknown.read_run(suite, &(0..50).map(plan).find(fails).expect(bug.name));
    }
    unknown.assert_none();
}

/// Later parts know all terms of the simulator's own events.
#[test]
fn the_events_of_each_test_before_snapshots_use_the_terms_of_its_part() {
    let mut unknown = UnknownTerms::default();
    for suite in tester::suites(solution::submission()).iter().filter(|it| it.name < "3D") {
        for scenario in &suite.scenarios {
            unknown.read(suite.name, scenario.about);
            for seed in sim::testing::seeds_or(1) {
                unknown.read_run(suite, &suite.plan(scenario, seed, None));
            }
        }
    }
    unknown.assert_none();
}

#[test]
fn keys_and_values_keep_their_words() {
    let suite = tester::PARTS[1].suite(Submission::EMPTY);
    let reworded = |text: &str| suite.system.wording().unwrap().sentence(text.into());
    for value in ["kept on disk", "Term(3)", "scan ", r#"\"},{ vote reply"#, r"\\"] {
        let put = format!(r#"put "{value}" "{value}" if at v1"#);
        assert_eq!(reworded(&format!("{put}: refused")), format!("{put}: `Version` or `NoKey`"));
    }
}

#[test]
fn a_lesson_begins_with_the_likely_mistake() {
    let suites = tester::suites(Submission::EMPTY);
    let own = suites.iter().flat_map(Suite::own_checks);
    let checks = Vec::from_iter(own.chain(sim::oracle::all_checks()));
    for (part, id, mistake) in
        [("3C", "commit-quorum", "earlier term"), ("3D", "apply-order", "`ApplyMsg::Snapshot`")]
    {
        let lesson = texts_of(part, checks.iter().find(|it| it.id == id).unwrap()).lesson;
        assert!(lesson.split(". ").next().unwrap().contains(mistake), "{lesson}");
    }
}

/// Answers from a term in which it is not.
struct BoastingRaft(Box<dyn Raft>);

impl Raft for BoastingRaft {
    fn new(config: RaftConfig, saved: Persistent, io: &mut Io) -> Self {
        BoastingRaft((solution::submission().new_raft)(config, saved, io))
    }

    fn status(&self) -> RaftStatus<'_> {
        self.0.status()
    }

    fn deadline(&self) -> Time {
        self.0.deadline()
    }

    fn on_timeout(&mut self, io: &mut Io) {
        self.0.on_timeout(io);
    }

    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io) {
        let reply = RequestVoteReply { term: message.term().next(), vote_granted: false };
        self.0.on_message(from, message, io);
        io.send(from, Message::RequestVoteReply(reply));
    }

    fn start(&mut self, _: Bytes, _: &mut Io) -> Option<Index> {
        None
    }

    fn snapshot(&mut self, _: Index, _: Bytes, _: &mut Io) {}
}

#[test]
fn a_check_of_the_disk_has_another_name_before_part_3c_and_both_names_disable_it() {
    let suite = tester::PARTS[2].suite(Submission::EMPTY.with_raft::<BoastingRaft>());
    let shown = "message-matches-state";
    let found_without = |check: &str| {
        let mut plan = suite.plan(&suite.scenarios[0], 0, None);
        let others = suite.own_checks().into_iter().map(|it| it.id).filter(|id| *id != shown);
        plan.disabled_checks = others.chain([check]).map(String::from).collect();
        let run = execute_plan(&suite.system, &plan, Record::Nothing);
        run.violation().cloned().filter(|it| it.check == shown)
    };
    let detail = found_without("progress").unwrap().detail;
    assert!(detail.ends_with("sends RequestVoteReply of T2, but its `term` is T1"), "{detail}");
    assert_eq!([shown, "persist-before-send"].map(found_without), [None, None]);
}
