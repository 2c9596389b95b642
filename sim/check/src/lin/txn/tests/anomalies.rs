//! Short histories with the anomalies that the model exists to find.

use crate::lin::{Kv, Limits, Verdict, check, check_with_hints};
use history::{History, ObjectModel, OpId};

/// A history of transactions, one after the other. Each is its operations and its results, as the
/// contents of JSON lists with `'` for `"`. No results: the outcome is unknown.
fn sequence(txns: &[(&str, &str)]) -> History {
    let mut text = String::new();
    for (process, (ops, results)) in txns.iter().enumerate() {
        let start = format!("{{'process':{process},'f':'txn','type'");
        let (guards, ops) = ops.split_once(" then ").unwrap_or(("", ops));
        text += &format!("{start}:'invoke','guards':[{guards}],'value':[{ops}]}}\n");
        match *results {
            "" => {}
            "aborted" => text += &format!("{start}:'ok','value':'aborted'}}\n"),
            _ => text += &format!("{start}:'ok','value':[{results}]}}\n"),
        }
    }
    History::parse(&text.replace('\'', "\""), ObjectModel::Kv).expect("it is a history")
}

/// Asserts that after `start`, a call can have the `good` results but not the `bad` ones.
#[track_caller]
fn assert_only(start: &[(&str, &str)], ops: &str, good: &str, bad: &str) {
    let verdict =
        |results| check(&sequence(&[start, &[(ops, results)]].concat()), &Kv, Limits::default());
    assert!(verdict(good).is_ok(), "{:?}", verdict(good));
    let Verdict::Violated(window) = verdict(bad) else { panic!("{bad} is accepted") };
    assert_eq!(window.breaking_op, OpId(start.len()));
    assert!(window.conflict.contains(&window.breaking_op));
}

const INCR: &str = "{'f':'incr','key':'a','value':1}";
const GET: &str = "{'f':'read','key':'a','get':true}";
const SET: &str = "{'f':'set','key':'a','value':'x'}";
const SET_WITH_TTL: &str = "{'f':'set','key':'a','value':'x','ttl':50}";
const APPEND: &str = "{'f':'append','key':'a','value':'y'}";
const DONE: &str = "{'status':'done'}";
const FOUND: &str = "{'status':'done','value':'x'}";
const FAILED: &str = "{'status':'condition-failed'}";

/// The result of a `get` that finds "x" with version 1.
fn found_at(revision: u64, ttl: &str) -> String {
    format!(
        "{{'status':'done','value':'x','before':{{'len':1,'flags':0,'version':1,\
         'revision':{revision},'value_revision':{revision},'ttl':{ttl}}}}}"
    )
}

#[test]
fn an_increment_is_neither_doubled_nor_lost() {
    let start = [(INCR, "{'count':1}"), (INCR, "")];
    assert_only(&start, INCR, "{'count':3}", "{'count':4}");
    assert_only(&start, INCR, "{'count':2}", "{'count':1}");
}

#[test]
fn forty_increments_with_unknown_outcomes_explain_no_higher_count() {
    assert_only(&[(INCR, ""); 40], INCR, "{'count':41}", "{'count':42}");
}

#[test]
fn hints_that_explain_nothing_leave_a_hard_history_undecided() {
    // No sum of these even amounts explains the count, but there are 2^40 sums to try.
    let by = |amount: u64| format!("{{'f':'incr','key':'a','value':{amount}}}");
    let unknown: Vec<String> = (1..=40).map(|exponent| by(1 << exponent)).collect();
    let mut txns: Vec<(&str, &str)> = unknown.iter().map(|ops| (ops.as_str(), "")).collect();
    txns.push((INCR, "{'count':1000}"));
    let verdict = check_with_hints(&sequence(&txns), Vec::new(), Limits { memory: 1 << 20 });
    assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict}");
}

#[test]
fn a_transaction_takes_effect_as_a_whole() {
    let both = |op: &str| format!("{op},{}", op.replace("'a'", "'b'"));
    let (all, half) = (format!("{FOUND},{FOUND}"), format!("{FOUND},{DONE}"));
    let start = [(&*both(SET), ""), (GET, FOUND)];
    assert_only(&start, &both(GET), &all, &half);
}

#[test]
fn a_write_with_an_unknown_outcome_can_precede_a_transaction_that_another_key_reveals() {
    let both = format!("{APPEND},{}", SET.replace("'a'", "'b'"));
    let start = [(SET, ""), (&*both, ""), (&*GET.replace("'a'", "'b'"), FOUND)];
    assert_only(&start, GET, "{'status':'done','value':'xy'}", DONE);
}

#[test]
fn a_full_reply_has_room_for_a_key_that_does_not_exist() {
    let large = |text: &str| text.replace('x', &"x".repeat(kvapi::MAX_VALUE));
    let ops = format!("{GET},").repeat(4) + &GET.replace("'a'", "'b'");
    let full = format!("{},", large(FOUND)).repeat(4);
    let (absent, refused) = (full.clone() + DONE, full + "{'status':'reply-too-large'}");
    assert_only(&[(&large(SET), DONE)], &ops, &absent, &refused);
}

#[test]
fn an_expired_key_stays_absent() {
    assert_only(&[(SET_WITH_TTL, DONE), (GET, FOUND), (GET, DONE)], GET, DONE, FOUND);
}

#[test]
fn only_a_key_with_a_time_to_live_expires() {
    assert_only(&[(SET_WITH_TTL, DONE), (SET, DONE)], GET, FOUND, DONE);
    let persist = ("{'f':'touch','key':'a'}", "{'status':'done','before':{}}");
    assert_only(&[(SET_WITH_TTL, DONE), persist], GET, FOUND, DONE);
}

#[test]
fn a_key_does_not_expire_within_a_transaction() {
    let (same, gone) = (format!("{FOUND},{FOUND}"), format!("{FOUND},{DONE}"));
    assert_only(&[(SET_WITH_TTL, DONE)], &format!("{GET},{GET}"), &same, &gone);
}

#[test]
fn a_time_to_live_is_neither_lost_nor_extended() {
    assert_only(&[(SET_WITH_TTL, DONE)], GET, &found_at(1, "20"), &found_at(1, "null"));
    assert_only(&[(SET_WITH_TTL, DONE)], GET, &found_at(1, "50"), &found_at(1, "51"));
}

#[test]
fn an_append_keeps_the_flags() {
    let start = [("{'f':'set','key':'a','value':'x','flags':7}", DONE), (APPEND, DONE)];
    let flags = |flags| format!("{{'status':'done','value':'xy','before':{{'flags':{flags}}}}}");
    assert_only(&start, GET, &flags(7), &flags(0));
}

#[test]
fn set_if_absent_has_one_winner() {
    let add = "{'f':'set','key':'a','value':'x','if':'absent'}";
    assert_only(&[(add, DONE)], add, FAILED, DONE);
}

#[test]
fn guards_and_conditions_compare_the_revisions_that_replies_show() {
    let at_five = found_at(5, "null");
    let (read, guarded) = ([(SET, DONE), (GET, &at_five)], format!("['a',5] then {SET}"));
    let cas = "{'f':'set','key':'a','value':'z','if':{'value_revision':5}}";
    assert_only(&read, &guarded, DONE, "aborted");
    assert_only(&read, cas, DONE, FAILED);
    let touched = [read[0], read[1], ("{'f':'touch','key':'a','ttl':9}", DONE), (GET, FOUND)];
    assert_only(&touched, &guarded, "aborted", DONE);
    let rewritten = [read[0], read[1], (SET, DONE)];
    assert_only(&rewritten, cas, FAILED, DONE);
    assert_only(&read, GET, &at_five, &found_at(6, "null"));
}

#[test]
fn counters_have_the_forms_of_redis_and_memcached() {
    let set = |value: &str| format!("{{'f':'set','key':'a','value':'{value}'}}");
    let unsigned = "{'f':'incr-unsigned','key':'a','value':2}";
    let (no_number, three) = ("{'status':'not-a-number'}", "{'count':3}");
    assert_only(&[(&set("02"), DONE)], INCR, no_number, three);
    assert_only(&[(&set(" +01 "), DONE)], unsigned, three, no_number);
    assert_only(&[(&set(&u64::MAX.to_string()), DONE)], unsigned, "{'count':1}", no_number);
    assert_only(&[(&set(&i64::MAX.to_string()), DONE)], INCR, "{'status':'overflow'}", no_number);
}
