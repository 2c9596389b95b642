//! Snapshot isolation: its known anomalies, and a comparison with all schedules of a database.

use super::{TxnCheck, TxnVerdict};
use crate::SearchWatch;
use crate::lin::Limits;
use history::ObjectModel;
use history::file::{HistoryFile, HistoryOptions};
use labrpc::Rng;

fn verdict(txns: &[impl AsRef<str>]) -> TxnVerdict {
    let line = |steps: &str| format!("{{:process 0 :type :ok :value [{steps}]}}\n");
    let text = String::from_iter(txns.iter().map(|steps| line(steps.as_ref())));
    let mut options = HistoryOptions::new(ObjectModel::Kv);
    options.workload = Some(history::file::TxnWorkload::ListAppend);
    let file = HistoryFile::read(&|| Ok(Box::new(text.as_bytes())), &options).unwrap();
    let check = TxnCheck::new(&file.history, file.txns.as_ref().unwrap(), &|_| String::new());
    check.run_snapshots(Limits::default(), &SearchWatch::default()).unwrap()
}

fn title(txns: &[impl AsRef<str>]) -> &'static str {
    match verdict(txns) {
        TxnVerdict::Violated(found) => found.title,
        TxnVerdict::Ok => "ok",
        other => panic!("{other:?}"),
    }
}

#[test]
fn write_skew_passes_and_each_forbidden_anomaly_has_its_name() {
    assert_eq!(title(&["[:r 1 []] [:append 2 1]", "[:r 2 []] [:append 1 1]"]), "ok");
    assert_eq!(title(&["[:r 1 []] [:append 1 1]", "[:r 1 []] [:append 1 2]"]), "lost update");
    assert!(
        title(&["[:append 1 1] [:append 2 1]", "[:r 1 [1]] [:r 2 []]"]).starts_with("G-single")
    );
    let skew = ["[:r 1 []] [:append 2 1] [:append 3 1]", "[:r 2 []] [:append 1 1] [:append 3 2]"];
    assert_eq!(title(&skew), "concurrent writes");
    let fork = ["[:append 1 1]", "[:append 2 1]", "[:r 1 [1]] [:r 2 []]", "[:r 1 []] [:r 2 [1]]"];
    let TxnVerdict::Violated(found) = verdict(&fork) else { panic!("a long fork passes") };
    assert!(found.title.starts_with("G-nonadjacent"), "{found:?}");
    assert_eq!(found.evidence.matches(" is before ").count(), 4, "{}", found.evidence);
}

const KEYS: usize = 3;

/// For each key: the list that a transaction reads, and whether it then appends its own number.
type Txn = [(Option<Vec<usize>>, bool); KEYS];
type Lists = [Vec<usize>; KEYS];

fn text((number, txn): (usize, &Txn)) -> String {
    let step = |(key, (read, appends)): (usize, &(Option<Vec<usize>>, bool))| {
        let read = read.as_ref().map_or(String::new(), |list| format!("[:r {key} {list:?}]"));
        read + &if *appends { format!("[:append {key} {number}]") } else { String::new() }
    };
    txn.iter().enumerate().map(step).collect()
}

/// Tries every order of starts and commits. A transaction is new, open or done: 0, 1 or 2.
fn has_schedule(txns: &[Txn], stages: &mut [u8], lists: &Lists) -> bool {
    let clashes = |one: &Txn, other: &Txn| one.iter().zip(other).any(|(a, b)| a.1 && b.1);
    stages.iter().all(|stage| *stage == 2)
        || txns.iter().enumerate().any(|(number, txn)| {
            let mut lists = lists.clone();
            let sees =
                txn.iter().zip(&lists).all(|(it, list)| it.0.as_ref().is_none_or(|it| it == list));
            let is_alone =
                txns.iter().zip(&*stages).all(|(it, stage)| *stage != 1 || !clashes(it, txn));
            match stages[number] {
                0 if sees && is_alone => {}
                1 => (0..KEYS).filter(|key| txn[*key].1).for_each(|key| lists[key].push(number)),
                _ => return false,
            }
            stages[number] += 1;
            let is_found = has_schedule(txns, stages, &lists);
            stages[number] -= 1;
            is_found
        })
}

/// Each read finds any earlier state of its key.
fn draw(rng: &mut Rng, count: usize) -> Vec<Txn> {
    let mut lists = Lists::default();
    let txn = |number| {
        lists.each_mut().map(|list| {
            let seen = list.len().saturating_sub(rng.below(4) as usize);
            let (read, appends) =
                (rng.chance(400_000).then(|| list[..seen].to_vec()), rng.chance(400_000));
            list.extend(appends.then_some(number));
            (read, appends)
        })
    };
    (0..count).map(txn).collect()
}

#[test]
fn the_verdict_is_that_of_a_search_over_all_schedules() {
    let (mut rng, mut titles) = (Rng::new(1, "snapshots"), std::collections::BTreeSet::new());
    for _ in 0..3_000 {
        let txns = draw(&mut rng, 5);
        let texts = Vec::from_iter(txns.iter().enumerate().map(text));
        let holds = has_schedule(&txns, &mut [0; 5], &Lists::default());
        assert_eq!(title(&texts) == "ok", holds, "{texts:#?}");
        titles.insert(title(&texts));
    }
    assert!(titles.len() >= 5, "{titles:?}");
}

#[test]
fn two_concurrent_writers_are_found_behind_many_writers_without_an_order() {
    let pair = |key: usize| {
        let (one, other) = (key + 1, key + 2);
        [
            format!("[:r {one} []] [:append {key} 1] [:append {other} 1]"),
            format!("[:append {key} 2]"),
            format!("[:r {other} []] [:append {one} 1] [:append {key} 3] [:append 0 {key}]"),
        ]
    };
    let mut txns = Vec::from_iter((1..100).flat_map(|nth| pair(3 * nth)[..2].to_vec()));
    assert_eq!(title(&txns), "ok");
    txns.extend(pair(1_000));
    assert_eq!(title(&txns), "concurrent writes");
}
