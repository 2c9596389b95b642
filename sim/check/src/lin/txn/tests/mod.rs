//! Tests the model with known anomalies and with the histories of a plain store, and compares the
//! search with one that tries every order.

mod anomalies;
mod clients;
mod store;

use super::KeyComponent;
use super::model::{ModelKey, TxnModel, TxnSteps};
use super::translate::translate;
use crate::lin::tests::random::Dice;
use crate::lin::{Kv, Limits, NEVER, Partitions, Timed, Verdict, check};
use clients::ClientMix;
use history::{Call, History, Outcome, Reply, describe};
use kvapi::TxnReply;

const KINDS: [&str; 7] = ["gi", "gic", "gsad", "gtao", "gicnd", "ggstapdoicn", "tdo"];

fn lines(history: &History) -> String {
    history.operations.iter().map(|op| describe(op) + "\n").collect()
}

fn has_order_by_brute_force(history: &History) -> bool {
    let partitions = Partitions::of(history);
    let clears = |call: &Call| matches!(call, Call::Txn(txn) if txn.as_clear().is_some());
    // Only the keys of one component are cleared at one instant.
    let parts = match history.operations.iter().any(|op| clears(&op.call)) {
        true => partitions.components(),
        false => vec![(0..partitions.len()).collect()],
    };
    parts.iter().all(|keys| has_order(&KeyComponent::of(&partitions, keys)))
}

fn has_order(all: &KeyComponent<'_>) -> bool {
    let (mut model, ops) = translate(all.history, &all.keys, &all.accesses);
    model.counts_versions.fill(true);
    let keys = vec![ModelKey::default(); all.keys.len()];
    can_finish(&mut model, &keys, &ops.iter().collect::<Vec<_>>())
}

fn can_finish(model: &mut TxnModel, keys: &[ModelKey], left: &[&Timed<TxnSteps>]) -> bool {
    let first_return = left.iter().map(|op| op.returned).min().unwrap_or(NEVER);
    first_return == NEVER
        || (0..left.len()).filter(|nth| left[*nth].invoked <= first_return).any(|nth| {
            let rest = [&left[..nth], &left[nth + 1..]].concat();
            model.results(keys, &left[nth].op).iter().any(|keys| can_finish(model, keys, &rest))
        })
}

/// Removes an operation, makes it return at once, or gives it a result of another operation.
fn change_one(dice: &mut Dice, history: &mut History) {
    let [one, other] = [(); 2].map(|()| dice.below(history.operations.len() as u64) as usize);
    let other = history.operations[other].outcome.clone();
    let operation = &mut history.operations[one];
    match (dice.below(3), &mut operation.outcome, other) {
        (0, Outcome::Ok { at, .. }, _) => *at = operation.invoked,
        (
            1,
            Outcome::Ok { reply: Reply::Txn(TxnReply::Committed(results)), .. },
            Outcome::Ok { reply: Reply::Txn(TxnReply::Committed(others)), .. },
        ) => results[0].before = others[0].before,
        _ => drop(history.operations.remove(one)),
    }
}

#[test]
fn the_search_agrees_with_brute_force() {
    compare_with_brute_force(&KINDS);
}

#[test]
fn the_search_agrees_with_brute_force_on_extended_operations() {
    compare_with_brute_force(&["grrtdo", "gtyyad", "gswa", "gfin", "ggssax", "gstadorrwfyx"]);
}

fn compare_with_brute_force(kinds: &[&'static str]) {
    let (cases, mut violated) = (1_500, 0);
    for seed in 0..cases {
        let dice = &mut Dice(seed << 20);
        let mix = ClientMix {
            operations: 9,
            clients: 2 + dice.below(2),
            keys: 1 + dice.below(2),
            kinds: dice.pick::<&str>(kinds),
            conditions: !dice.one_in(3),
            partial: dice.below(5),
            outage: *dice.pick(&[4, 8, 30]),
            unique: dice.one_in(2),
        };
        let mut history = clients::history(dice, mix);
        let verdict = check(&history, &Kv, Limits::default());
        assert!(verdict.is_ok(), "seed {seed}: {verdict}\n{}", lines(&history));
        change_one(dice, &mut history);
        let verdict = check(&history, &Kv, Limits::default());
        let is_violated = matches!(verdict, Verdict::Violated(_));
        let expected = !has_order_by_brute_force(&history);
        assert_eq!(is_violated, expected, "changed seed {seed}: {verdict}\n{}", lines(&history));
        violated += u64::from(is_violated);
    }
    assert!(violated > cases / 10, "only {violated} of {cases} changes broke a history");
}

/// A history of 1,000 operations, about 50 of them with an unknown outcome.
fn long_mix(dice: &mut Dice) -> ClientMix {
    let clients = 3 + dice.below(8);
    ClientMix {
        operations: 1_000,
        clients,
        keys: 1 + dice.below(4),
        kinds: dice.pick::<&str>(&KINDS[..6]),
        conditions: dice.one_in(2),
        partial: *dice.pick(&[0, 0, 2, 4]),
        outage: 40 * clients,
        unique: true,
    }
}

#[test]
fn long_histories_with_many_unknown_outcomes_are_decided() {
    for seed in 3..3 + 8 {
        let dice = &mut Dice(seed << 32);
        let mix = long_mix(dice);
        let verdict = check(&clients::history(dice, mix), &Kv, Limits::default());
        assert!(verdict.is_ok(), "seed {seed}, {mix:?}: {verdict}");
    }
}
