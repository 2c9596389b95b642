//! The textbook anomalies, and random histories against searches without any shortcut.

use super::ConsistencyLevel::*;
use super::*;
use crate::lin::{Kv, check};
use history::{At, Call, Outcome, Reply, Value};
use labrpc::Rng;

/// One operation after another. `1wx5`: client 1 writes 5 to x; `r` reads, `u` is a write with an
/// unknown outcome, and `a` appends. The value 0 is an absent key.
fn history(text: &str) -> History {
    let mut history = History::new();
    for (nth, word) in (0..).step_by(2).zip(text.split_whitespace()) {
        let (key, value) =
            (Value::from(word[2..3].to_string()), Value::from(word[3..].to_string()));
        let (content, written) =
            ((value != "0").then(|| value.clone()), Reply::Written { version: 0 });
        let (call, reply) = match &word[1..2] {
            "r" => (Call::Get { key }, Some(Reply::Value { value: content, version: 0 })),
            "a" => (Call::Append { key, value }, Some(written)),
            kind => (Call::Put { key, value }, (kind == "w").then_some(written)),
        };
        let op = history.invoke(word[..1].parse().unwrap(), call, At { nth, nanos: 0 });
        if let Some(reply) = reply {
            history.ret(op, Outcome::Ok { reply, at: At { nth: nth + 1, nanos: 0 } });
        }
    }
    history
}

fn verdicts(text: &str) -> LevelVerdicts {
    let (history, limits) = (history(text), Limits::default());
    check_levels(&history, &check(&history, &Kv, limits), limits)
}

#[test]
fn each_anomaly_breaks_exactly_its_levels() {
    for (text, expected) in [
        ("1wx1 2rx0", &[][..]),
        ("1ux1 1rx0 2rx1 3rx0", &[]),
        ("1wx1 2wy1 1ry0 2rx0", &[Sequential]),
        ("1wx1 2wx2 3rx1 3rx2 4rx2 4rx1", &[Sequential]),
        ("1wx1 1rx0", &[Sequential, Causal, ReadYourWrites]),
        ("1wx1 2rx1 2rx0", &[Sequential, Causal, MonotonicReads]),
        ("1wx1 2wx2 3rx1 3rx2 3rx1", &[Sequential, Causal, MonotonicReads]),
        ("1wx1 2rx1 2wx2 2rx1", &[Sequential, Causal, ReadYourWrites]),
        ("1wx1 2wx2 3rx1 3rx2 3wx3 3rx1", &[Sequential, Causal, ReadYourWrites, MonotonicReads]),
        ("1wx1 1wy1 2ry1 2rx0", &[Sequential, Causal, MonotonicWrites]),
        ("1wx1 2rx1 2wy1 3ry1 3rx0", &[Sequential, Causal, WritesFollowReads]),
        ("1wx1 2rx1 2wy1 3ry1 3wz1 4rz1 4rx0", &[Sequential, Causal]),
        ("1rx1", &ConsistencyLevel::ALL),
    ] {
        for (level, verdict) in verdicts(text) {
            let is_violated = matches!(verdict, LevelVerdict::Violated(..));
            assert_eq!(is_violated, expected.contains(&level), "{text}: {level:?}");
            assert!(is_violated || verdict == LevelVerdict::Holds, "{text}: {verdict:?}");
        }
    }
}

#[test]
fn a_counterexample_has_only_the_operations_that_matter() {
    for (text, level, expected) in [
        ("3wz1 1wx1 2wy1 3rz1 1ry0 3rx1 2rx0", Sequential, &[1, 2, 4, 6][..]),
        ("1wx1 1wx2 2rx2 2wz1 2wy1 3ry1 3rz1 3rx1", WritesFollowReads, &[0, 1, 2, 4, 5, 7]),
        ("1rx1 1wy1 2ry1 2wx1", Causal, &[1, 2, 3, 0]),
    ] {
        let LevelVerdict::Violated(_, ops) = &verdicts(text)[&level] else { panic!("{text}") };
        assert_eq!(Vec::from_iter(ops.iter().map(|op| op.0)), expected, "{text}");
    }
}

#[test]
fn what_cannot_be_checked_is_unknown_and_hides_no_violation() {
    for text in ["1ax1 1rx0", "1wx1 1wx2 1wx1 2rx2 2rx1 2rx2"] {
        assert!(matches!(verdicts(text)[&Causal], LevelVerdict::Unknown(_)), "{text}");
        let with_anomaly = verdicts(&format!("{text} 3wy1 3ry0"));
        assert!(matches!(with_anomaly[&ReadYourWrites], LevelVerdict::Violated(..)), "{text}");
    }
}

#[test]
fn a_session_survives_an_unknown_outcome_in_a_file() {
    let lines = history("1wx1 1uy1 1rx0").to_lines();
    let parsed = History::parse(&lines, history::ObjectModel::Kv).unwrap();
    let verdicts =
        check_levels(&parsed, &check(&parsed, &Kv, Limits::default()), Limits::default());
    assert!(matches!(verdicts[&ReadYourWrites], LevelVerdict::Violated(..)));
}

/// Tries all orders of the words of [`history`].
fn has_order(left: &[&str], values: &BTreeMap<&str, &str>) -> bool {
    let is_certain = |word: &&str| &word[1..2] != "u";
    !left.iter().any(is_certain)
        || left.iter().enumerate().any(|(at, word)| {
            let mut values = values.clone();
            let old = values.insert(&word[2..3], &word[3..]).unwrap_or("0");
            !left[..at].iter().any(|earlier| earlier[..1] == word[..1] && is_certain(earlier))
                && (&word[1..2] != "r" || old == &word[3..])
                && has_order(&[&left[..at], &left[at + 1..]].concat(), &values)
        })
}

#[test]
fn random_histories_are_sequential_exactly_if_an_order_exists() {
    let mut counts = [0; 2];
    for seed in 0..3_000 {
        let (mut rng, mut words) = (Rng::new(seed, "levels"), Vec::new());
        let mut written = [vec![0], vec![0]];
        for nth in 1..=8 {
            let (client, key) = (rng.below(3), rng.below(2) as usize);
            let kind = *rng.pick(&["r", "r", "r", "w", "w", "u"]);
            if kind != "r" {
                // Half of the histories repeat values.
                written[key].push(if seed % 2 == 0 { nth } else { nth % 2 + 1 });
            }
            let value =
                if kind == "r" { rng.pick(&written[key]) } else { written[key].last().unwrap() };
            words.push(format!("{client}{kind}{}{value}", ["x", "y"][key]));
        }
        let (text, words) = (words.join(" "), Vec::from_iter(words.iter().map(String::as_str)));
        let expected = has_order(&words, &BTreeMap::new());
        counts[usize::from(expected)] += 1;
        match &verdicts(&text)[&Sequential] {
            LevelVerdict::Violated(_, ops) => {
                let mut ops = ops.clone();
                ops.sort();
                ops.dedup();
                let part = Vec::from_iter(ops.iter().map(|op| words[op.0]));
                assert!(!expected && !has_order(&part, &BTreeMap::new()), "{text}: {part:?}");
            }
            verdict => assert!(expected && *verdict == LevelVerdict::Holds, "{text}: {verdict:?}"),
        }
    }
    assert!(counts.iter().all(|count| *count > 300), "{counts:?}");
}
