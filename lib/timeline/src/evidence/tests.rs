//! Runs that break a rule, and similar runs that must not be blamed for it.

use super::Evidence;
use crate::{EventKind, FailedCheck, NodeLane, StateChange, Timeline, TimelineEvent};

/// Each line of the script takes 200 ms. It is `A > B text` for a message that arrives,
/// `A sets FIELD to VALUE`, `A leads TERM`, or `A invokes ...`. S1 to S3 are one group.
fn run(check: &str, detail: &str, script: &str) -> Timeline {
    let mut timeline = Timeline::new("4B");
    timeline.lanes.extend(["S1", "S2", "S3", "C1", "C2"].map(|name| NodeLane {
        name: name.into(),
        client: name.starts_with('C'),
        ..NodeLane::default()
    }));
    let lane = |name: &str| timeline.lanes.iter().position(|it| *it.name == *name).unwrap();
    let mut events = Vec::new();
    for (nth, line) in (1..).zip(script.trim().lines()) {
        let (node, text) = line.trim().split_once(' ').unwrap();
        let event = |node, kind, text| TimelineEvent {
            time: nth * 200_000_000,
            ..TimelineEvent::new(lane(node), kind, text)
        };
        let sets = |field, value| TimelineEvent {
            changes: vec![StateChange::set(field, value)],
            ..event(node, EventKind::Step, text)
        };
        match text.split_once(' ').unwrap() {
            (">", rest) => {
                let (to, text) = rest.split_once(' ').unwrap();
                let cause = Some(events.len());
                let send = event(node, EventKind::Send, text);
                let arrival = event(to, EventKind::Receive, text);
                events.push(TimelineEvent { peer: Some(to.into()), ..send });
                events.push(TimelineEvent { peer: Some(node.into()), cause, ..arrival });
            }
            ("sets", rest) => {
                let (field, value) = rest.split_once(" to ").unwrap();
                events.push(sets(field, value));
            }
            ("leads", _) => events.push(sets("role", "leader")),
            _ => events.push(event(node, EventKind::Invoke, text)),
        }
    }
    let time = events.last().unwrap().time;
    timeline.violation = Some(FailedCheck {
        check: check.into(),
        detail: detail.into(),
        event: events.len(),
        ..FailedCheck::default()
    });
    events.push(TimelineEvent { time, ..TimelineEvent::new(0, EventKind::Note, detail) });
    Timeline { events, ..timeline }
}

/// The event with the arrow, and the lesson.
fn verdict(timeline: &Timeline) -> (Option<String>, String) {
    let Some(found) = Evidence::of(timeline) else { return (None, String::new()) };
    (found.line.map(|(at, _)| timeline.sentence(at)), found.lesson.unwrap_or_default())
}

const NOTHING: (Option<String>, String) = (None, String::new());

#[test]
fn only_a_result_that_no_peer_has_confirmed_is_blamed_and_not_in_the_part_about_leases() {
    let get = |between: &str, error: &str| {
        let script = format!(
            r#"S1 leads T1
            C1 invokes get "k"
            C1 > S1 Get, Key:"k"{between}
            S1 > C1 Get reply, Err:"{error}"  (to Key:"k")"#
        );
        run("linearizability", "client 1 reads an old value", &script)
    };
    assert!(verdict(&get("", "OK")).0.unwrap().starts_with("S1 sends to C1: Get reply"));
    assert_eq!(verdict(&get("\nS2 > S1 AppendEntries reply, Success:true", "OK")), NOTHING);
    assert_eq!(verdict(&get("", "ErrWrongGroup")), NOTHING);
    assert_eq!(verdict(&Timeline { title: "5D".into(), ..get("", "OK") }), NOTHING);
}

#[test]
fn a_clerk_is_blamed_for_a_refusal_only_if_a_leader_has_had_an_earlier_attempt() {
    let first_at = |server: &str, reply: &str| {
        let script = format!(
            r#"S1 leads T1
            C1 invokes put "k"
            C1 > {server} Put, Key:"k" Version:1
            {server} > C1 Put reply, Err:"{reply}"  (to Key:"k" Version:1)
            C1 > S1 Put, Key:"k" Version:1
            S2 > S1 AppendEntries reply, Success:true
            S1 > C1 Put reply, Err:"ErrVersion"  (to Key:"k" Version:1)"#
        );
        let detail = "client 1 got `ErrVersion` for a put of `k`, but no other put has replaced it";
        verdict(&run("error-justified", detail, &script))
    };
    let (arrow, lesson) = first_at("S1", "ErrWrongLeader");
    assert_eq!(arrow, None);
    assert!(lesson.contains("must return `ErrMaybe`"), "{lesson}");
    assert_eq!(first_at("S2", "ErrWrongLeader"), NOTHING);
    assert_eq!(first_at("S1", "ErrWrongGroup"), NOTHING);
}

#[test]
fn the_lesson_for_a_missing_key_has_the_names_of_the_language() {
    for prefix in ["", "Err"] {
        let detail =
            format!("C1 got `{prefix}Version` for a put of `k`, but the key does not exist");
        let (_, lesson) = verdict(&run("error-justified", &detail, r#"C1 invokes put "k""#));
        assert!(lesson.contains(&format!("must answer `{prefix}NoKey`")), "{lesson}");
    }
}

#[test]
fn a_freeze_may_return_less_only_after_a_delete() {
    let lesson_with = |between: &str| {
        let script = format!(
            "S1 > C1 FreezeShard reply, State:(90 bytes)  (to Shard:7 Num:2){between}
            S1 > C1 FreezeShard reply, State:(8 bytes)  (to Shard:7 Num:2)"
        );
        verdict(&run("step-effect", "shard 7 has lost its keys", &script)).1
    };
    assert!(lesson_with("").starts_with("e3 answers the same freeze as e1"));
    assert_eq!(lesson_with("\nC1 > S2 DeleteShard, Shard:7 Num:2"), "");
}

#[test]
fn a_controller_that_gives_up_after_its_own_put_is_told_so() {
    let lesson_after = |client: &str, first: &str| {
        let script = format!(
            r#"S1 > {client} Put reply, Err:"OK"  (to Key:"next" Value:"{first}")
            S1 > C1 Put reply, Err:"ErrVersion"  (to Key:"next" Value:"own")
            S2 > C2 Put reply, Err:"ErrWrongLeader"  (to Key:"k" Value:"v")"#
        );
        verdict(&run("config-sequence", "no controller is at work", &script)).1
    };
    assert!(lesson_after("C1", "own").starts_with("The put has taken effect in e1,"));
    assert_eq!(lesson_after("C1", "rival"), "");
    assert_eq!(lesson_after("C2", "own"), "");
}

#[test]
fn an_unbalanced_configuration_points_to_the_write_that_has_added_it() {
    let script = "S1 sets Ctrler.configs to 7 long, ending in {Num:6}
        S1 sets Ctrler.configs to 8 long, ending in {Num:7}
        S1 sets Ctrler.configs to 9 long, ending in {Num:8}";
    let arrow = |check| verdict(&run(check, "configuration 7 is wrong", script)).0;
    assert!(arrow("config-balance").unwrap().ends_with("{Num:7}"));
    assert_eq!(arrow("config-sequence"), None);
}

#[test]
fn a_clerk_is_stubborn_only_if_it_avoids_the_leader_or_sends_its_key_to_a_wrong_group() {
    let lesson_for = |owner: &str, call: &str| {
        let calls = format!("\nC1 > {call}").repeat(30);
        let script = format!("S1 leads T1\nC1 invokes get \"k\"{calls}");
        let mut run = run("availability", &format!("an operation on `k` of {owner}"), &script);
        run.lanes[1..4].iter_mut().for_each(|it| it.group = "group 1".into());
        verdict(&run).1
    };
    assert!(lesson_for("group 1", r#"S2 Get, Key:"k""#).contains("none to S1, which leads"));
    assert!(lesson_for("group 2", r#"S1 Get, Key:"k""#).contains("calls only group 1"));
    assert_eq!(lesson_for("group 1", r#"S1 Get, Key:"k""#), "");
    assert_eq!(lesson_for("group 2", r#"S1 Get, Key:"current""#), "");

    let calls = "\nC1 > S2 Get".repeat(30);
    let script = format!("S1 leads T1\nC1 invokes get \"k\"\nC1 > S1 Get{calls}");
    assert_eq!(verdict(&run("availability", "an operation on `k`", &script)).1, "");
}

#[test]
fn a_leader_that_backs_up_is_not_taken_for_one_that_repeats_its_request() {
    let lesson_with = |step: usize| {
        let exchange = |nth: usize| {
            let index = 90 - step * nth;
            format!(
                "S1 > S2 AppendEntries, Term:2 PrevLogIndex:{index} Entries:[]
                S2 > S1 AppendEntries reply, Term:2 Success:false\n"
            )
        };
        verdict(&run("progress", "no commit", &String::from_iter((0..12).map(exchange)))).1
    };
    assert!(lesson_with(0).starts_with("S2 has refused the same request of S1 12 times"));
    assert_eq!(lesson_with(1), "");
}

#[test]
fn a_reply_that_raises_the_match_index_is_blamed_only_if_its_request_is_of_an_earlier_term() {
    let arrow_for = |term: u32| {
        let script = format!(
            "S1 > S2 RequestVote, Term:3
            S2 > S1 RequestVote reply, VoteGranted:true
            S1 sets Raft.currentTerm to 3
            S1 sets Raft.matchIndex to [0 0 0]
            S1 leads T3
            S1 > S2 AppendEntries, Term:{term} PrevLogIndex:3
            S2 > S1 AppendEntries reply, Success:true
            S1 sets Raft.matchIndex to [0 4 0]
            S1 sets Raft.commitIndex to 4"
        );
        verdict(&run("committed-immutable", "S2 applies #4, but", &script)).0
    };
    assert_eq!(arrow_for(1).unwrap(), "S1: sets Raft.matchIndex to [0 4 0]");
    assert_eq!(arrow_for(3), None);
}
