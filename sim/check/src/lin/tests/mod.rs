//! Compares the checker with a naive one that tries every order, and tests the checker on long
//! histories.

mod absent;
mod clients;
mod naive;
pub(super) mod random;

use super::{
    Counterexample, Kv, Limits, Partition, Partitions, Register, Search, SearchResult, Spec,
    Verdict, check, unwritten,
};
use bytes::Bytes;
use history::{At, Call, Expect, History, OpId, Outcome, Reply};
use random::{Dice, Shape, break_one, linearizable};

/// A history as text, for failure messages.
fn lines(history: &History) -> String {
    let line = |op: &history::Operation| {
        let returned = op.returned().map_or("..".into(), |at| at.nth.to_string());
        format!("{}-{returned} {:?} {:?}\n", op.invoked.nth, op.call, op.outcome)
    };
    history.operations.iter().map(line).collect()
}

const SMALL: Shape = Shape {
    operations: 7,
    spread: 3,
    unknown: 5,
    keys: 1,
    calls: "gpadcv",
    versions: true,
    unique: false,
    words: &["a", "b"],
};

/// Values that can be split in several ways.
const AMBIGUOUS: &[&str] = &["a", "b", "ab", "ba", "aba", "bab"];

/// Compares both checkers on linearizable histories, and on the same histories with one change.
/// Returns how many of the changed histories are not linearizable.
fn compare<S: Spec>(spec: &S, shape: Shape, cases: u64) -> u64 {
    let mut violated = 0;
    for seed in 0..cases {
        let dice = &mut Dice(seed << 20);
        let mut history = linearizable(dice, shape);
        let verdict = check(&history, spec, Limits::default());
        assert!(verdict.is_ok(), "{shape:?}, seed {seed}: {verdict}\n{}", lines(&history));
        assert!(is_ok_preprocessed(&history, spec), "{shape:?}, seed {seed}\n{}", lines(&history));
        break_one(dice, &mut history);
        let expected = naive::is_linearizable(&history);
        let verdict = check(&history, spec, Limits::default());
        assert_eq!(
            verdict.is_ok(),
            expected,
            "{shape:?}, broken seed {seed}: {verdict}\n{}",
            lines(&history)
        );
        assert_eq!(
            is_ok_preprocessed(&history, spec),
            expected,
            "{shape:?}, seed {seed}\n{}",
            lines(&history)
        );
        if let Verdict::Violated(window) = verdict {
            violated += 1;
            judge_window(&history, &window);
        }
    }
    violated
}

/// Whether the history is linearizable, according to searches with preprocessing and the check for
/// values that no client wrote.
fn is_ok_preprocessed<S: Spec>(history: &History, spec: &S) -> bool {
    let (partitions, mut partition) = (Partitions::of(history), Partition::default());
    (0..partitions.len()).all(|key| {
        partitions.fill(key, &mut partition);
        let (mut model, ops) = spec.model(&partition, true);
        let searched = Search::default().run(&mut model, &ops, usize::MAX);
        unwritten::find(&partition).is_none() && matches!(searched, SearchResult::Linearizable(_))
    })
}

/// Checks a counterexample: there is no linearization of its operations, and there is one if the
/// reply of any operation is ignored.
fn judge_window(history: &History, window: &Counterexample) {
    let forget = |keep: &dyn Fn(usize) -> bool| {
        let mut less = history.clone();
        less.operations.retain(|op| *op.call.key() == window.key && op.invoked <= window.to);
        for (nth, op) in history.operations.iter().enumerate() {
            let place = less.operations.iter().position(|other| other.invoked == op.invoked);
            if let Some(place) = place
                && !keep(nth)
            {
                less.operations[place].outcome = Outcome::Unknown;
            }
        }
        naive::is_linearizable(&less)
    };
    let in_conflict = |nth: usize| window.conflict.iter().any(|id| id.0 == nth);
    assert!(!forget(&in_conflict), "{window:?}\n{}", lines(history));
    for one in &window.conflict {
        assert!(
            forget(&|nth| in_conflict(nth) && nth != one.0),
            "{one:?} is not needed: {window:?}\n{}",
            lines(history)
        );
    }
    assert!(window.conflict.contains(&window.breaking_op) && window.from.nth <= window.to.nth);
}

#[test]
fn verdicts_on_key_value_histories_match_the_naive_checker() {
    let mut violated = 0;
    for versions in [true, false] {
        for unique in [true, false] {
            violated += compare(&Kv, Shape { versions, unique, ..SMALL }, 1500);
            violated += compare(&Kv, Shape { versions, unique, calls: "gggap", ..SMALL }, 700);
            violated += compare(&Kv, Shape { versions, unique, calls: "gaac", ..SMALL }, 700);
        }
    }
    assert!(violated > 1200, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn verdicts_on_append_only_keys_match_the_naive_checker() {
    let mut violated = 0;
    for versions in [true, false] {
        for unique in [true, false] {
            violated += compare(&Kv, Shape { versions, unique, calls: "ga", ..SMALL }, 1500);
        }
    }
    assert!(violated > 600, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn verdicts_on_registers_match_the_naive_checker() {
    let shape = Shape { calls: "gggppc", versions: false, ..SMALL };
    let violated =
        compare(&Register, shape, 3000) + compare(&Register, Shape { unique: true, ..shape }, 1500);
    assert!(violated > 250, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn verdicts_on_several_keys_match_the_naive_checker() {
    let violated = compare(&Kv, Shape { keys: 2, ..SMALL }, 1500);
    assert!(violated > 150, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn verdicts_on_mostly_unknown_outcomes_match_the_naive_checker() {
    let mut violated = 0;
    for versions in [true, false] {
        let shape = Shape { unknown: 2, calls: "ggpacd", versions, ..SMALL };
        violated += compare(&Kv, shape, 1500) + compare(&Kv, Shape { spread: 1, ..shape }, 700);
    }
    violated +=
        compare(&Register, Shape { unknown: 2, calls: "ggpc", versions: false, ..SMALL }, 1500);
    assert!(violated > 200, "only {violated} of the broken histories are not linearizable");
}

/// An update needs a value, whatever it is. So an operation with an unknown outcome can be needed
/// only because it creates the key.
#[test]
fn verdicts_on_updates_match_the_naive_checker() {
    let mut violated = 0;
    for versions in [true, false] {
        for unique in [true, false] {
            let shape = Shape { versions, unique, ..SMALL };
            for calls in ["gpud", "gguad", "gupcdv"] {
                violated += compare(&Kv, Shape { calls, ..shape }, 400);
                violated += compare(&Kv, Shape { calls, unknown: 2, ..shape }, 400);
            }
            let ambiguous = Shape { unknown: 3, spread: 2, words: AMBIGUOUS, ..shape };
            violated += compare(&Kv, Shape { calls: "ggguadpc", ..ambiguous }, 400);
        }
    }
    assert!(violated > 300, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn a_reported_order_explains_every_reply() {
    for seed in 0..40 {
        let shape = Shape { operations: 200, spread: 6, unknown: 12, keys: 1, ..SMALL };
        let history = linearizable(&mut Dice(seed << 30), shape);
        let (partitions, mut partition) = (Partitions::of(&history), Partition::default());
        partitions.fill(0, &mut partition);
        let (mut model, ops) = Kv.model(&partition, seed % 2 == 0);
        let SearchResult::Linearizable(order) = Search::default().run(&mut model, &ops, usize::MAX)
        else {
            panic!("there is an order")
        };
        let mut in_order = History::new();
        for (nth, op) in (0..).zip(order) {
            let mut operation = history.operations[partition.ops[op].id.0].clone();
            operation.invoked.nth = 2 * nth;
            if let Outcome::Ok { at, .. } = &mut operation.outcome {
                at.nth = 2 * nth + 1;
            }
            in_order.operations.push(operation);
        }
        assert!(has_correct_replies(&in_order));
    }
}

/// Whether a sequential history has the replies of a correct store.
fn has_correct_replies(history: &History) -> bool {
    let mut store = std::collections::BTreeMap::new();
    history.operations.iter().all(|operation| {
        let reply = naive::execute(&mut store, &operation.call);
        operation.returned().is_none()
            || matches!(&operation.outcome, Outcome::Ok { reply: seen, .. } if *seen == reply)
    })
}

/// The memory limit is small, so the search must prune well.
#[test]
fn long_histories_with_many_unknown_outcomes_are_decided() {
    for (calls, versions) in [
        ("gpadc", true),
        ("gpadcv", true),
        ("gpacv", true),
        ("ga", true),
        ("ga", false),
        ("ggp", false),
    ] {
        for seed in 0..6 {
            let shape = Shape {
                operations: 600,
                spread: 8,
                unknown: 10,
                calls,
                versions,
                unique: true,
                ..SMALL
            };
            let dice = &mut Dice(seed << 30);
            let mut history = linearizable(dice, shape);
            let limits = Limits { memory: 16 << 20 };
            let verdict = check(&history, &Kv, limits);
            assert!(verdict.is_ok(), "{shape:?}, seed {seed}: {verdict}");
            (0..3).for_each(|_| break_one(dice, &mut history));
            let verdict = check(&history, &Kv, limits);
            assert!(
                !matches!(verdict, Verdict::Unknown(_)),
                "{shape:?}, broken seed {seed}: {verdict}"
            );
        }
    }
}

/// Preprocessing excludes most if values can be split in only one way, as with `unique`. The other
/// histories have values that can be split in several ways.
#[test]
fn preprocessing_of_unknown_outcomes_is_sound() {
    let mut violated = 0;
    for versions in [true, false] {
        for unique in [true, false] {
            let shape =
                Shape { unknown: 3, spread: 2, versions, unique, words: AMBIGUOUS, ..SMALL };
            for calls in ["gpadcv", "gggaadp", "ggapdc"] {
                violated += compare(&Kv, Shape { calls, ..shape }, 700);
            }
            violated +=
                compare(&Kv, Shape { calls: "ggaapd", operations: 6, unknown: 6, ..shape }, 700);
        }
    }
    assert!(violated > 400, "only {violated} of the broken histories are not linearizable");
}

#[test]
fn long_histories_with_a_quarter_of_unknown_outcomes_are_decided() {
    let mut violated = 0;
    for seed in 0..20 {
        let dice = &mut Dice(seed << 30);
        let mut history = clients::history(&mut |limit| dice.below(limit), 300);
        let limits = Limits { memory: 16 << 20 };
        let verdict = check(&history, &Kv, limits);
        assert!(verdict.is_ok(), "seed {seed}: {verdict}");
        (0..3).for_each(|_| break_one(dice, &mut history));
        let verdict = check(&history, &Kv, limits);
        assert!(!matches!(verdict, Verdict::Unknown(_)), "broken seed {seed}: {verdict}");
        violated += u64::from(!verdict.is_ok());
    }
    assert!(violated > 4, "only {violated} of the broken histories are not linearizable");
}

fn at(nth: u64) -> At {
    At { nth, nanos: nth }
}

fn bytes(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn put(value: &'static str) -> Call {
    Call::Put { key: bytes("x"), value: bytes(value) }
}

fn is(value: Option<&'static str>, version: u64) -> Reply {
    Reply::Value { value: value.map(bytes), version }
}

/// A sequential history.
fn sequence(operations: Vec<(Call, Option<Reply>)>) -> History {
    let mut history = History::new();
    for (nth, (call, reply)) in (0..).zip(operations) {
        let id = history.invoke(nth as u32, call, at(2 * nth));
        if let Some(reply) = reply {
            history.ret(id, Outcome::Ok { reply, at: at(2 * nth + 1) });
        }
    }
    history
}

fn verdict(operations: Vec<(Call, Option<Reply>)>) -> Verdict {
    check(&sequence(operations), &Kv, Limits::default())
}

#[test]
fn a_write_of_unknown_outcome_takes_effect_late_or_never_but_not_twice() {
    let get = || Call::Get { key: bytes("x") };
    let unknown = (put("1"), None);
    let written = || Some(Reply::Written { version: 0 });
    let two = (put("2"), written());
    let read = |value| (get(), Some(is(Some(value), 0)));
    assert!(verdict(vec![unknown.clone(), two.clone(), read("2"), read("2")]).is_ok());
    assert!(verdict(vec![unknown.clone(), two.clone(), read("2"), read("1"), read("1")]).is_ok());
    assert!(!verdict(vec![unknown.clone(), two.clone(), read("1"), read("2")]).is_ok());
    let twice = vec![unknown, read("1"), two, read("2"), read("1")];
    assert!(!verdict(twice).is_ok());
}

#[test]
fn a_missing_version_is_explained_by_a_write_of_unknown_outcome() {
    let append = |value| Call::Append { key: bytes("x"), value: bytes(value) };
    let written = |version| Some(Reply::Written { version });
    let unknown = (append("?"), None);
    assert!(verdict(vec![unknown.clone(), (append("a"), written(2))]).is_ok());
    assert!(!verdict(vec![(append("a"), written(2)), unknown.clone()]).is_ok());
    assert!(!verdict(vec![unknown, (append("a"), written(3))]).is_ok());
}

#[test]
fn a_failed_compare_and_set_reads_the_value() {
    let cas = |expect| Call::Cas { key: bytes("x"), expect, value: bytes("9") };
    let failed = |value: Option<&'static str>, version| {
        Some(Reply::CasFailed { value: value.map(bytes), version })
    };
    let one = (put("1"), Some(Reply::Written { version: 1 }));
    assert!(verdict(vec![one.clone(), (cas(Expect::Version(2)), failed(Some("1"), 1))]).is_ok());
    assert!(!verdict(vec![one.clone(), (cas(Expect::Version(2)), failed(Some("2"), 1))]).is_ok());
    let wrongly = cas(Expect::Value(Some(bytes("1"))));
    assert!(!verdict(vec![one.clone(), (wrongly, failed(Some("1"), 1))]).is_ok());
    assert!(!verdict(vec![one, (cas(Expect::Version(1)), failed(Some("1"), 1))]).is_ok());
}

#[test]
fn an_update_sets_only_a_key_that_exists() {
    let update = || Call::Cas { key: bytes("x"), expect: Expect::Present, value: bytes("9") };
    let written = |version| Some(Reply::Written { version });
    let refused = |value: Option<&'static str>, version| {
        Some(Reply::CasFailed { value: value.map(bytes), version })
    };
    let one = || (put("1"), written(1));
    assert!(verdict(vec![(update(), refused(None, 0)), one(), (update(), written(2))]).is_ok());
    for version in [0, 1] {
        assert!(!verdict(vec![(update(), written(version))]).is_ok(), "the key was absent");
    }
    assert!(!verdict(vec![one(), (update(), refused(Some("1"), 1))]).is_ok(), "the key existed");
    assert!(!verdict(vec![one(), (update(), refused(None, 0))]).is_ok(), "the key existed");
    // The outcome of the update is unknown. It takes effect only after the key exists.
    let read = |value| (Call::Get { key: bytes("x") }, Some(is(value, 0)));
    assert!(!verdict(vec![(update(), None), read(Some("9"))]).is_ok());
    assert!(verdict(vec![(update(), None), one(), read(Some("1")), read(Some("9"))]).is_ok());
}

#[test]
fn a_scan_reads_each_key_of_its_range() {
    let key = |name: &'static str, value: &'static str| {
        (Call::Put { key: bytes(name), value: bytes(value) }, Some(Reply::Written { version: 1 }))
    };
    let page =
        |after: Option<&'static str>, limit, items: &[(&'static str, &'static str)], more| {
            let items = items.iter().map(|(key, value)| (bytes(key), bytes(value), 1)).collect();
            let call = Call::Scan { prefix: bytes("a"), limit, after: after.map(bytes) };
            (call, Some(Reply::Entries { items, more, index: 9 }))
        };
    let scan = |limit, items: &[(&'static str, &'static str)], more| page(None, limit, items, more);
    let with = |last| verdict(vec![key("a1", "1"), key("a2", "2"), key("b1", "3"), last]);
    assert!(with(scan(9, &[("a1", "1"), ("a2", "2")], false)).is_ok());
    assert!(with(scan(1, &[("a1", "1")], true)).is_ok());
    assert!(!with(scan(9, &[("a1", "1")], false)).is_ok(), "a2 is missing");
    assert!(!with(scan(9, &[("a2", "2")], true)).is_ok(), "a1 is missing before a2");
    assert!(!with(scan(9, &[("a1", "1"), ("a2", "1")], false)).is_ok(), "a2 has a different value");
    assert!(
        !with(scan(9, &[("a1", "1"), ("a2", "2"), ("a3", "2")], false)).is_ok(),
        "a3 was never written"
    );
    assert!(
        !with(scan(9, &[("a2", "2"), ("a1", "1")], false)).is_ok(),
        "the keys are out of order"
    );
    assert!(
        !with(scan(1, &[("a1", "1"), ("a2", "2")], false)).is_ok(),
        "there are more keys than the limit"
    );
    assert!(!with(scan(2, &[("a1", "1"), ("a2", "2")], true)).is_ok(), "b1 has another prefix");
    assert!(!with(scan(0, &[], false)).is_ok(), "a1 is missing");
    assert!(with(scan(0, &[], true)).is_ok());
    assert!(with(page(Some("a1"), 1, &[("a2", "2")], false)).is_ok());
    assert!(with(page(Some("a2"), 1, &[], false)).is_ok());
    assert!(!with(page(Some("a1"), 9, &[], false)).is_ok(), "a2 is missing");
    assert!(!with(page(Some("a1"), 1, &[("a1", "1")], true)).is_ok(), "a1 is not after a1");
}

#[test]
fn a_counterexample_has_only_the_operations_that_contradict_each_other() {
    let get = || Call::Get { key: bytes("x") };
    let mut operations = Vec::new();
    for (nth, value) in (1..).zip(["1", "2", "3", "4"]) {
        operations.push((put(value), Some(Reply::Written { version: nth })));
        operations.push((get(), Some(is(Some(value), nth))));
    }
    operations.push((get(), Some(is(Some("3"), 3))));
    operations.push((get(), Some(is(Some("4"), 4))));
    let Verdict::Violated(window) = verdict(operations) else {
        panic!("the last reads go back in time")
    };
    assert_eq!((window.breaking_op.0, window.to.nth), (8, 17));
    assert_eq!(
        window.conflict.iter().map(|id| id.0).collect::<Vec<_>>(),
        [7, 8],
        "two reads suffice"
    );
    assert_eq!(window.prefix.len(), 8);
}

#[test]
fn a_search_beyond_its_memory_limit_is_unknown() {
    let shape = Shape { operations: 400, spread: 40, versions: false, calls: "gpad", ..SMALL };
    let mut history = linearizable(&mut Dice(7), shape);
    let last = history.operations.len() as u64 * 3;
    let id = history.invoke(0, Call::Get { key: bytes("k0") }, at(last));
    // Appends of `a` can produce this value, so only a search can exclude it.
    let value = Some("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa");
    history.ret(id, Outcome::Ok { reply: is(value, 0), at: at(last + 1) });
    let verdict = check(&history, &Kv, Limits { memory: 1 << 12 });
    assert!(matches!(verdict, Verdict::Unknown(_)), "{verdict}");
}

/// The memory does not suffice for any search.
#[test]
fn a_value_that_no_client_wrote_is_a_violation_without_a_search() {
    let append = |value| (Call::Append { key: bytes("x"), value: bytes(value) }, None);
    let verdict = |value| {
        let read = (Call::Get { key: bytes("x") }, Some(is(Some(value), 0)));
        let history = sequence(vec![(put("1"), None), append("23"), append("4"), read]);
        check(&history, &Kv, Limits { memory: 1 })
    };
    for value in ["99", "2", "41", "12", ""] {
        let Verdict::Violated(window) = verdict(value) else { panic!("{value} was not written") };
        assert_eq!(window.conflict, [OpId(3)]);
    }
    for value in ["1", "4", "123", "1423", "234"] {
        assert!(matches!(verdict(value), Verdict::Unknown(_)), "{value} may have been written");
    }
}

/// Both the put and the compare-and-set can create the key first, with the same result. But the put
/// must come before the delete, and then only the compare-and-set can create the key again.
#[test]
fn an_operation_that_must_come_soon_does_not_wait_for_a_less_general_one() {
    let mut history = History::new();
    let expect = Expect::Value(None);
    let cas = history.invoke(0, Call::Cas { key: bytes("x"), expect, value: bytes("1") }, at(0));
    for (nth, call, reply) in [
        (1, put("1"), Reply::Written { version: 0 }),
        (3, Call::Delete { key: bytes("x") }, Reply::Deleted { existed: true }),
        (5, Call::Get { key: bytes("x") }, is(Some("1"), 0)),
    ] {
        let id = history.invoke(1, call, at(nth));
        history.ret(id, Outcome::Ok { reply, at: at(nth + 1) });
    }
    history.ret(cas, Outcome::Ok { reply: Reply::Written { version: 0 }, at: at(7) });
    assert!(naive::is_linearizable(&history) && is_ok_preprocessed(&history, &Kv));
    assert!(check(&history, &Kv, Limits::default()).is_ok());
}
