//! Transactions from files: their reports, and a comparison with a search over all serial orders.

use super::{TxnCheck, TxnEnd, TxnVerdict};
use crate::SearchWatch;
use crate::lin::Limits;
use history::ObjectModel;
use history::file::{HistoryFile, HistoryOptions, MicroOp, ValueLabels};
use labrpc::Rng;
use std::collections::{BTreeMap, BTreeSet};

fn with<T>(text: &str, run: impl FnOnce(&TxnCheck<'_>) -> T) -> T {
    let options = HistoryOptions::new(ObjectModel::Kv);
    let file = HistoryFile::read(&|| Ok(Box::new(text.as_bytes())), &options).unwrap();
    run(&TxnCheck::new(&file.history, file.txns.as_ref().unwrap(), &|txn| format!("#{txn}")))
}

fn verdict(text: &str, is_strict: bool) -> TxnVerdict {
    with(text, |check| check.run(is_strict, Limits::default(), &SearchWatch::default()))
}

fn event(process: usize, kind: &str, steps: &str) -> String {
    format!("{{:process {process} :type :{kind} :value [{steps}]}}\n")
}

fn txn(end: &str, steps: &str) -> String {
    event(0, "invoke", steps) + &event(0, end, steps)
}

fn report(txns: &[&str]) -> String {
    match verdict(&String::from_iter(txns.iter().map(|steps| txn("ok", steps))), true) {
        TxnVerdict::Violated(found) => format!("{}: {}", found.title, found.evidence),
        other => format!("{other:?}"),
    }
}

#[test]
fn a_stale_read_of_a_register_is_explained_edge_by_edge() {
    assert_eq!(
        report(&["[:w :x :a]", "[:w :x -2]", "[:r :x :a]"]),
        "G-single (a read misses a write): no order of these 3 transactions fits\n  \
         tx2 (committed, #1): write -2 to key x\n  \
         tx3 (committed, #2): read key x = a\n  \
         tx1 (committed, #0): write a to key x\n  \
         tx2 is before tx3: tx2 was reported as committed before tx3 began\n  \
         tx3 is before tx2: tx3 read key x = a, which is older than tx2's -2 (its writer tx1 is \
         before tx2)"
    );
}

#[test]
fn the_elements_of_lists_have_any_type_and_are_unique() {
    assert!(report(&["[:append :x :a]", "[:r :x [:a :b]]"]).contains("[a, b], but no tr"));
    assert!(report(&["[:append 1 1]", "[:append 1 1]"]).contains("needs unique values"));
    let (failed, read) = (txn("fail", "[:append 1 1]"), txn("ok", "[:r 1 [1]]"));
    assert!(matches!(verdict(&format!("{failed}{read}"), true), TxnVerdict::Violated(_)));
    assert_eq!(verdict(&(failed + &txn("info", "[:append 1 1]") + &read), true), TxnVerdict::Ok);
}

#[test]
fn a_check_that_reaches_a_limit_does_not_pass() {
    let watch = SearchWatch::default();
    let skew = txn("ok", "[:r 1 []] [:append 2 1]") + &txn("ok", "[:r 2 []] [:append 1 1]");
    assert_eq!(with(&skew, |it| it.run(false, Limits { memory: 0 }, &watch)), TxnVerdict::Unknown);
    watch.stop();
    let long = txn("ok", "[:w 1 1]").repeat(300);
    assert_eq!(with(&long, |it| it.run(true, Limits::default(), &watch)), TxnVerdict::Unknown);
}

#[test]
fn real_time_needs_no_edge_for_each_pair_of_transactions() {
    let text = String::from_iter((0..3000).map(|key| txn("ok", &format!("[:append {key} 1]"))));
    let run = |it: &TxnCheck<'_>| it.run(true, Limits { memory: 1000 }, &SearchWatch::default());
    assert_eq!(with(&text, run), TxnVerdict::Ok);
    assert!(matches!(with(&(text + &txn("ok", "[:r 0 []]")), run), TxnVerdict::Violated(_)));
}

/// Tries each order of the committed transactions and of any of the unknown ones.
fn has_order(check: &TxnCheck<'_>, left: &[usize], state: [u64; 3], is_strict: bool) -> bool {
    let can_be_next = |nth: usize| {
        let (mut left, mut state) = (left.to_vec(), state);
        let txn = left.remove(nth);
        let (began, end) = check.spans[txn];
        let precedes =
            |it: &usize| matches!(check.spans[*it].1, TxnEnd::Committed { at } if at < began);
        let execute = |step: &MicroOp| match step {
            MicroOp::Write(key, value) => {
                state[*key as usize] = *value;
                true
            }
            MicroOp::Read(key, read) => end == TxnEnd::Unknown || state[*key as usize] == read[0],
        };
        end != TxnEnd::Aborted
            && !(is_strict && left.iter().any(precedes))
            && check.txns.steps[txn].iter().all(execute)
            && has_order(check, &left, state, is_strict)
    };
    !left.iter().any(|txn| check.is_committed(*txn)) || (0..left.len()).any(can_be_next)
}

/// The history of a store that sometimes reads older values. In some histories, values repeat.
fn random_history(rng: &mut Rng) -> String {
    let (mut events, mut written) = (Vec::new(), BTreeMap::new());
    let (values, mut count) = (*rng.pick(&[2, 3, 100, 100]), 0);
    for txn in 0..rng.in_range(2..=7) as usize {
        let mut steps = String::new();
        for _ in 0..rng.in_range(1..=3) {
            let key = rng.below(3);
            let versions = written.entry(key).or_insert(vec!["nil".to_string()]);
            let writes = rng.chance(500_000);
            if writes {
                count += 1;
                versions.push(if count % values == 0 {
                    "nil".into()
                } else {
                    format!("{}", count % values)
                });
            }
            let is_stale = !writes && rng.chance(300_000);
            let value = if is_stale { rng.pick(versions) } else { &versions[versions.len() - 1] };
            steps += &format!("[:{} {key} {value}]", if writes { "w" } else { "r" });
        }
        let (began, end) = (rng.below(10), ["fail", "info", "info"].get(rng.below(15) as usize));
        events.push((began, event(txn, "invoke", &steps)));
        events.push((began + rng.in_range(1..=15), event(txn, end.unwrap_or(&"ok"), &steps)));
    }
    events.sort();
    events.into_iter().map(|event| event.1).collect()
}

#[test]
fn the_checker_of_registers_agrees_with_a_search_over_all_orders() {
    let (mut rng, mut titles) = (Rng::new(1, "registers"), BTreeSet::new());
    for _ in 0..10_000 {
        let text = random_history(&mut rng);
        with(&text, |check| {
            let all = Vec::from_iter(0..check.spans.len());
            let exists = |is_strict| has_order(check, &all, [ValueLabels::NIL; 3], is_strict);
            for is_strict in [true, false] {
                match check.run(is_strict, Limits::default(), &SearchWatch::default()) {
                    TxnVerdict::Violated(found) => {
                        assert!(!exists(is_strict && found.needs_real_time), "{found:?}\n{text}");
                        titles.insert(found.title);
                    }
                    verdict => assert!(verdict == TxnVerdict::Ok && exists(is_strict), "{text}"),
                }
                let found = super::registers::finds_orders(check, is_strict);
                assert_eq!(found, [exists(is_strict); 2], "{text}");
            }
        });
    }
    assert_eq!(titles.len(), 9, "{titles:?}");
}

/// A search that only backtracks drowns in the orders of the concurrent blind writes.
#[test]
fn a_serial_order_of_many_clients_is_found_in_little_memory() {
    let (mut rng, mut events, mut values) = (Rng::new(1, "clients"), Vec::new(), [0; 60]);
    for txn in 1..1500 {
        let mut steps = String::new();
        for _ in 0..rng.in_range(1..=4) {
            let (key, f) = (rng.below(60) as usize, *rng.pick(&["r", "w"]));
            values[key] = if f == "w" { txn } else { values[key] };
            steps += &format!("[:{f} {key} {}]", values[key]).replace(" 0]", " nil]");
        }
        events.push((txn + rng.below(60) as usize, event(txn, "invoke", &steps)));
        events.push((txn + 60 + rng.below(60) as usize, event(txn, "ok", &steps)));
    }
    events.sort();
    let (text, limits) =
        (String::from_iter(events.into_iter().map(|it| it.1)), Limits { memory: 4 << 20 });
    assert_eq!(with(&text, |it| it.run(true, limits, &SearchWatch::default())), TxnVerdict::Ok);
}

#[test]
fn a_weak_level_forbids_only_its_own_anomalies() {
    use super::WeakIsolation::{ReadCommitted, ReadUncommitted};
    // `!` marks an aborted transaction.
    for (txns, uncommitted, committed) in [
        ("[:w 1 1]; [:r 1 nil] [:r 1 1] [:w 1 2] [:r 1 2] [:w 1 3]; [:r 1 1] [:w 1 4]", "ok", "ok"),
        ("[:w 1 1]; [:r 1 0]", "garbage", "garbage"),
        ("[:r 1 1] [:w 1 1]", "ok", "internal"),
        ("![:w 1 1]; [:r 1 1]", "ok", "G1a"),
        ("[:w 1 1] [:w 1 2]; [:r 1 1]", "ok", "G1b"),
        ("[:w 1 1] [:r 2 1]; [:w 2 1] [:r 1 1]", "ok", "G1c"),
        ("[:w 1 1] [:r 2 1] [:w 2 2]; [:w 2 1] [:r 1 1] [:w 1 2]", "G0", "G0"),
        ("[:w 1 1]; [:w 1 1]", "unique", "unique"),
        ("[:append 1 1]; [:r 1 []] [:append 1 2] [:r 1 [1 2]] [:append 1 3]", "ok", "ok"),
        ("[:append 1 1]; [:r 1 [1 1]]", "duplicate", "duplicate"),
        ("[:r 1 [1]] [:append 1 1]", "ok", "internal"),
        ("![:append 1 1]; [:r 1 [1]]", "ok", "G1a"),
        ("[:append 1 1] [:append 1 2]; [:r 1 [1]]", "ok", "G1b"),
        ("[:append 1 1] [:r 2 [1]]; [:append 2 1] [:r 1 [1]]", "ok", "G1c"),
        ("[:append 1 1] [:r 1 [1]]; [:append 1 2] [:r 1 [2]]", "ok", "incompatible"),
        ("[:append 1 1] [:append 1 3]; [:append 1 2]; [:r 1 [1 2 3]]", "G0", "G0"),
    ] {
        let lines = |it: &str| it.strip_prefix('!').map_or(txn("ok", it), |it| txn("fail", it));
        let text = String::from_iter(txns.split(';').map(lines));
        for (level, expected) in [(ReadUncommitted, uncommitted), (ReadCommitted, committed)] {
            let found = match with(&text, |check| check.run_weak(level)) {
                TxnVerdict::Violated(found) => found.title.into(),
                other => format!("{other:?}").to_lowercase(),
            };
            assert!(found.contains(expected), "{txns}, {level:?}: {found}");
        }
    }
}
