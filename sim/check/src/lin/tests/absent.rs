//! Tests systems in which an absent key reads as a value.

use super::random::{Dice, Shape, linearizable};
use super::{AMBIGUOUS, SMALL, bytes, is, is_ok_preprocessed, lines, put, sequence};
use crate::lin::{Kv, Limits, Register, Spec, check};
use history::{Call, Expect, History, Outcome, Reply, Value};

/// Checks random linearizable histories in which an absent key reads as an empty value.
fn compare<S: Spec>(spec: &S, shape: Shape) {
    for seed in 0..500 {
        let mut history = linearizable(&mut Dice(seed << 20), shape);
        history.absent = Some(Value::new());
        for operation in &mut history.operations {
            if let Outcome::Ok {
                reply: Reply::Value { value, .. } | Reply::CasFailed { value, .. },
                ..
            } = &mut operation.outcome
            {
                value.get_or_insert_default();
            }
        }
        let verdict = check(&history, spec, Limits::default());
        assert!(
            verdict.is_ok() && is_ok_preprocessed(&history, spec),
            "{shape:?}, seed {seed}: {verdict}\n{}",
            lines(&history)
        );
    }
}

#[test]
fn histories_with_hidden_absence_are_linearizable() {
    let shape = Shape { unknown: 3, versions: false, ..SMALL };
    compare(&Kv, Shape { calls: "gggpd", words: &["", "a"], ..shape });
    compare(&Kv, Shape { calls: "gggaapdc", words: AMBIGUOUS, ..shape });
    compare(&Kv, Shape { calls: "gggapd", versions: true, ..shape });
    compare(&Kv, Shape { calls: "ga", ..shape });
    compare(&Register, Shape { calls: "gggppc", ..shape });
}

#[test]
fn a_register_can_return_to_the_value_that_counts_as_absence() {
    let written = || Some(Reply::Written { version: 0 });
    let get = |value| (Call::Get { key: bytes("x") }, Some(is(Some(value), 0)));
    let cas = |from, to| {
        let expect = Expect::Value(Some(bytes(from)));
        (Call::Cas { key: bytes("x"), expect, value: bytes(to) }, written())
    };
    let history = |absent, operations| History { absent, ..sequence(operations) };
    let reset = vec![get("0"), cas("0", "1"), get("1"), cas("1", "0"), get("0")];
    let zero = || Some(bytes("0"));
    let is_ok = |history: &History| check(history, &Register, Limits::default()).is_ok();
    assert!(is_ok(&history(zero(), reset.clone())) && !is_ok(&history(None, reset)));
    let stale = history(zero(), vec![get("0"), (put("1"), written()), get("0")]);
    assert!(!is_ok(&stale) && !check(&stale, &Kv, Limits::default()).is_ok());
}
