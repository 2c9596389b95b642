//! One history for each anomaly, and a comparison with a search over all serial orders.

use super::AnomalyKind::*;
use super::*;
use labrpc::Rng;
use std::collections::BTreeMap;

fn append(key: &str, value: u64) -> ListStep {
    ListStep::Append(key.into(), value)
}

fn read(key: &str, list: &[u64]) -> ListStep {
    ListStep::Read(key.into(), list.to_vec())
}

/// A committed transaction that overlaps all others of this kind.
fn ok(steps: &[ListStep]) -> ListTxn {
    ListTxn { began: 0, steps: steps.to_vec(), end: TxnEnd::Committed { at: 100 } }
}

fn later(steps: &[ListStep]) -> ListTxn {
    ListTxn { began: 200, steps: steps.to_vec(), end: TxnEnd::Committed { at: 300 } }
}

fn unknown(steps: &[ListStep]) -> ListTxn {
    ListTxn { end: TxnEnd::Unknown, ..ok(steps) }
}

#[track_caller]
fn assert_anomaly(history: &[ListTxn], kind: AnomalyKind, needs_real_time: bool) {
    let anomaly = check(history).expect_err("the history has an anomaly");
    assert_eq!((anomaly.kind, anomaly.needs_real_time), (kind, needs_real_time), "{anomaly}");
}

#[test]
fn a_value_must_come_from_one_append_to_its_key() {
    assert_anomaly(&[ok(&[append("y", 1)]), ok(&[read("x", &[1])])], Garbage, false);
    assert_anomaly(&[ok(&[append("x", 1)]), ok(&[read("x", &[1, 1])])], Duplicate, false);
}

#[test]
fn a_transaction_sees_exactly_its_own_earlier_steps() {
    assert_anomaly(&[ok(&[append("x", 1), read("x", &[])])], Internal, false);
    assert_anomaly(&[ok(&[read("x", &[1]), append("x", 1)])], Internal, false);
    let unrepeatable = ok(&[read("x", &[]), read("x", &[1])]);
    assert_anomaly(&[ok(&[append("x", 1)]), unrepeatable], Internal, false);
    assert_eq!(check(&[ok(&[read("x", &[]), append("x", 1), read("x", &[1])])]), Ok(()));
}

#[test]
fn the_appends_of_a_transaction_appear_together_and_in_order() {
    let writer = ok(&[append("x", 1), append("x", 2)]);
    assert_anomaly(&[writer.clone(), ok(&[read("x", &[1])])], G1b, false);
    assert_anomaly(&[writer.clone(), ok(&[read("x", &[2])])], ReorderedAppends, false);
    assert_anomaly(&[writer.clone(), ok(&[read("x", &[2, 1])])], ReorderedAppends, false);
    assert_anomaly(&[writer, ok(&[append("x", 3)]), ok(&[read("x", &[1, 3, 2])])], G0, false);
}

#[test]
fn all_reads_of_a_key_agree_on_its_order() {
    let writers = [ok(&[append("x", 1)]), ok(&[append("x", 2)])];
    let readers = [ok(&[read("x", &[1, 2])]), ok(&[read("x", &[2])])];
    assert_anomaly(&[writers, readers].concat(), IncompatibleOrder, false);
}

#[test]
fn an_aborted_append_is_never_read() {
    let aborted = ListTxn { end: TxnEnd::Aborted, ..ok(&[append("x", 1)]) };
    assert_anomaly(&[aborted.clone(), ok(&[read("x", &[1])])], G1a, false);
    assert_eq!(check(&[aborted, later(&[read("x", &[])])]), Ok(()));
}

#[test]
fn a_cycle_has_the_name_of_its_edges() {
    let both = |value| ok(&[append("x", value), append("y", value)]);
    assert_anomaly(&[both(1), both(2), ok(&[read("x", &[1, 2]), read("y", &[2, 1])])], G0, false);
    let flow = [ok(&[append("x", 1), read("y", &[2])]), ok(&[append("y", 2), read("x", &[1])])];
    assert_anomaly(&flow, G1c, false);
    assert_anomaly(&[both(1), ok(&[read("x", &[1]), read("y", &[])])], GSingle, false);
}

#[test]
fn write_skew_is_explained_edge_by_edge() {
    let skew = [ok(&[read("x", &[]), append("y", 1)]), ok(&[read("y", &[]), append("x", 2)])];
    assert_eq!(
        check(&skew).unwrap_err().to_string(),
        "G2 (write skew): no order of these 2 transactions fits\n  \
         tx1 (committed): read x = [], append 1 to y\n  \
         tx2 (committed): read y = [], append 2 to x\n  \
         tx1 is before tx2: tx1 read x = [], without tx2's 2\n  \
         tx2 is before tx1: tx2 read y = [], without tx1's 1"
    );
}

#[test]
fn a_read_may_miss_only_a_concurrent_append() {
    assert_eq!(check(&[ok(&[append("x", 1)]), ok(&[read("x", &[])])]), Ok(()));
    assert_anomaly(&[ok(&[append("x", 1)]), later(&[read("x", &[])])], GSingle, true);
    assert_anomaly(&[ok(&[read("x", &[1])]), later(&[append("x", 1)])], G1c, true);
}

#[test]
fn an_unknown_outcome_takes_effect_entirely_or_not_at_all() {
    let writer = unknown(&[append("x", 1), append("y", 2), read("z", &[9])]);
    let with = |x, y| [writer.clone(), later(&[read("x", x), read("y", y)])];
    assert_eq!(check(&with(&[], &[])), Ok(()));
    assert_eq!(check(&with(&[1], &[2])), Ok(()));
    assert_anomaly(&with(&[1], &[]), GSingle, false);
    let takes_effect_late = [writer.clone(), ok(&[read("x", &[])]), later(&[read("x", &[1])])];
    assert_eq!(check(&takes_effect_late), Ok(()));
}

// --- the comparison with the definition

type Lists = BTreeMap<String, Vec<u64>>;

/// Executes the steps, and returns them with the lists that they read.
fn execute(steps: &[ListStep], lists: &mut Lists) -> Vec<ListStep> {
    let step = |step: &ListStep| match step {
        ListStep::Append(key, value) => {
            lists.entry(key.clone()).or_default().push(*value);
            step.clone()
        }
        ListStep::Read(key, _) => read(key, lists.get(key).map_or(&[], Vec::as_slice)),
    };
    steps.iter().map(step).collect()
}

/// Tries each order of the committed transactions and of any of the unknown ones.
fn has_serial_order(left: &[&ListTxn], lists: &Lists, is_strict: bool) -> bool {
    let is_committed = |txn: &&ListTxn| matches!(txn.end, TxnEnd::Committed { .. });
    let can_be_next = |nth: usize| {
        let (mut left, mut lists) = (left.to_vec(), lists.clone());
        let txn = left.remove(nth);
        let precedes = |it: &&ListTxn| matches!(it.end, TxnEnd::Committed { at } if at < txn.began);
        txn.end != TxnEnd::Aborted
            && !(is_strict && left.iter().any(precedes))
            && (execute(&txn.steps, &mut lists) == txn.steps || txn.end == TxnEnd::Unknown)
            && has_serial_order(&left, &lists, is_strict)
    };
    !left.iter().any(is_committed) || (0..left.len()).any(can_be_next)
}

/// The history of a store that interleaves steps, loses appends, and sometimes damages a read.
fn random_history(rng: &mut Rng) -> Vec<ListTxn> {
    let (mut history, mut turns, mut value) = (Vec::new(), Vec::new(), 0);
    for txn in 0..rng.in_range(2..=5) as usize {
        let began = rng.below(10);
        let committed = TxnEnd::Committed { at: began + rng.in_range(1..=20) };
        let ends = [committed, committed, committed, committed, TxnEnd::Unknown, TxnEnd::Aborted];
        history.push(ListTxn { began, steps: Vec::new(), end: *rng.pick(&ends) });
        turns.extend(vec![txn; rng.in_range(1..=3) as usize]);
    }
    if rng.chance(600_000) {
        rng.shuffle(&mut turns);
    }
    let mut lists = Lists::new();
    for txn in turns {
        value += 1;
        let key = *rng.pick(&["x", "y"]);
        let mut step = if rng.chance(500_000) { append(key, value) } else { read(key, &[]) };
        let loss = if history[txn].end == TxnEnd::Aborted { 900_000 } else { 50_000 };
        if !rng.chance(loss) {
            step = execute(&[step], &mut lists).remove(0);
        }
        if let ListStep::Read(_, list) = &mut step {
            match rng.below(30) {
                0 => rng.shuffle(list),
                1 => list.push(rng.below(8)),
                2 => _ = list.pop(),
                _ => {}
            }
        }
        history[txn].steps.push(step);
    }
    history
}

#[test]
fn the_checker_agrees_with_a_search_over_all_orders() {
    let mut rng = Rng::new(1, "histories");
    let mut verdicts: BTreeMap<String, u32> = BTreeMap::new();
    for _ in 0..30_000 {
        let history = random_history(&mut rng);
        let all: Vec<&ListTxn> = history.iter().collect();
        let anomaly = check(&history).err();
        let is_serializable = anomaly.as_ref().is_none_or(|anomaly| anomaly.needs_real_time);
        assert_eq!(anomaly.is_none(), has_serial_order(&all, &Lists::new(), true), "{history:?}");
        assert_eq!(is_serializable, has_serial_order(&all, &Lists::new(), false), "{history:?}");
        let verdict = anomaly.map(|anomaly| (anomaly.kind, anomaly.needs_real_time));
        *verdicts.entry(format!("{verdict:?}")).or_default() += 1;
    }
    // No anomaly, the eleven kinds, and the four cycles with real time.
    assert_eq!(verdicts.len(), 16, "{verdicts:?}");
    assert!(verdicts["None"] > 5_000, "{verdicts:?}");
}
