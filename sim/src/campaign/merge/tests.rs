//! Tests of merging, with lines in memory.

use super::*;

fn summary(seed: u64, digest: u64, check: Option<&str>) -> String {
    let violation = check.map(|check| {
        serde_json::json!({
            "check": check, "property": "", "source": "", "lesson": "", "detail": "",
            "event": 3, "at": 5,
        })
    });
    let marks = vec![2; MARKS.len()];
    let digest = format!("{digest:016x}");
    serde_json::json!({
        "suite": "raft", "scenario": "chaos", "seed": seed, "schedule": 1,
        "violation": violation, "digest": digest, "events": 1, "messages": 10, "bytes": 1,
        "virtual_nanos": 2_000_000_000u64, "commits": 1, "marks": marks,
    })
    .to_string()
}

fn found(word: &str, seed: u64) -> String {
    serde_json::json!({
        "found": word, "suite": "raft", "scenario": "chaos", "seed": seed,
        "detail": "the reason",
    })
    .to_string()
}

fn merged(files: &[&[String]]) -> (Merged, Vec<FileSummary>) {
    let mut merged = Merged::default();
    let take = |(nth, lines): (usize, &&[String])| {
        merged
            .take(Path::new(&format!("{nth}.json")), lines.join("\n").as_bytes())
            .expect("memory can be read")
    };
    let read = files.iter().enumerate().map(take).collect();
    (merged, read)
}

fn only(merged: &Merged, seed: u64) -> &Run {
    &merged.runs.values().next().expect("there are runs")[&seed]
}

#[test]
fn the_totals_count_the_newest_format_of_a_run_in_any_order() {
    let mut old: Value = serde_json::from_str(&summary(1, 8, None)).unwrap();
    (old["marks"], old["waived"]) = (vec![1; 42].into(), vec!["once"].into());
    let (old, new) = ([old.to_string()], [summary(1, 7, None)]);
    assert_eq!(merged(&[&old]).0.waived.len(), 1);
    for (merged, _) in [merged(&[&old, &new]), merged(&[&new, &old])] {
        assert_eq!(merged.marks, vec![(1, 2); MARKS.len()]);
        assert_eq!((merged.messages, merged.virtual_seconds, merged.waived.len()), (10, 2.0, 0));
    }
}

#[test]
fn a_run_that_occurs_twice_counts_once() {
    let (merged, read) =
        merged(&[&[summary(1, 7, None)], &[summary(1, 7, None), summary(2, 8, None)]]);
    assert_eq!((merged.len(), merged.messages, merged.marks[0]), (2, 20, (2, 4)));
    assert_eq!((read[1].fresh, read[1].again), (1, 1));
    assert!(
        merged
            .runs
            .values()
            .flat_map(BTreeMap::values)
            .all(|run| !run.is_failure() && !run.is_inconclusive())
    );
}

#[test]
fn a_run_with_two_digests_diverged() {
    let (merged, _) = merged(&[
        &[summary(1, 7, None)],
        &[summary(1, 9, None), summary(1, 7, None), summary(1, 9, None)],
    ]);
    assert!(only(&merged, 1).is_failure());
    assert_eq!(
        merged.digests(only(&merged, 1)),
        ["0000000000000007  0.json:1", "0000000000000009  1.json:1"]
    );
    assert_eq!(merged.messages, 10);
}

#[test]
fn a_run_that_ended_in_one_file_did_not_hang() {
    let (merged, _) = merged(&[&[found("hung", 1), found("died", 2)], &[summary(1, 7, None)]]);
    assert!(!only(&merged, 1).is_inconclusive() && only(&merged, 1).findings().next().is_none());
    assert!(only(&merged, 2).is_inconclusive());
    assert_eq!(only(&merged, 2).findings().collect::<Vec<_>>(), [("DIED", "the reason")]);
}

#[test]
fn a_run_with_two_findings_is_one_failure() {
    let lines = [summary(1, 7, Some("progress")), found("diverged", 1)];
    let (merged, read) = merged(&[&lines]);
    assert_eq!((merged.len(), read[0].fresh, read[0].again), (1, 1, 0));
    let wrong: Vec<_> = only(&merged, 1).findings().collect();
    assert_eq!(wrong, [("VIOLATED", "progress"), ("DIVERGED", "the reason")]);
}

#[test]
fn runs_with_other_bugs_or_disabled_checks_are_separate() {
    let with = |field: &str, value: &str| {
        summary(1, 9, None).replacen('{', &format!("{{\"{field}\":{value},"), 1)
    };
    let lines = [
        summary(1, 7, None),
        with("bug", "\"no-fsync\""),
        with("disabled_checks", "[\"progress\"]"),
    ];
    let (merged, read) = merged(&[&lines]);
    assert!(read[0].bad.is_empty(), "{:?}", read[0].bad);
    assert_eq!((merged.len(), merged.runs.len()), (3, 3));
    assert!(merged.runs.values().flat_map(BTreeMap::values).all(|run| !run.is_failure()));
}

#[test]
fn unreadable_lines_are_reported_and_the_rest_counts() {
    let whole = summary(4, 7, None);
    let lines = [
        whole[..whole.len() / 2].to_string(),
        whole.replace("\"seed\":4", "\"seed\":\"four\""),
        whole.replace("0000000000000007", "seven"),
        whole.replace("[2,", "["),
        found("lost", 1),
        whole.replace("chaos", "\\u001b[31m"),
        String::new(),
        "\u{1}".into(),
        whole.clone(),
    ];
    let (merged, read) = merged(&[&lines]);
    assert_eq!(merged.len(), 1);
    let bad: Vec<(u64, &str)> =
        read[0].bad.iter().map(|bad| (bad.line, bad.why.as_str())).collect();
    let says = [
        "line is incomplete",
        "\"four\"",
        "`seven` is not a digest",
        "another version",
        "`lost`",
        "control character",
    ];
    for (nth, says) in says.iter().enumerate() {
        assert!(bad[nth].0 == nth as u64 + 1 && bad[nth].1.contains(says), "{bad:?}");
    }
    assert_eq!((bad.len(), bad[6].0), (7, 8), "{bad:?}");
}

#[test]
fn gaps_are_the_missing_seeds_as_ranges() {
    assert_eq!(gaps(&(0..10), [2, 3, 7, 12].iter()), [0..2, 4..7, 8..10]);
    assert_eq!(gaps(&(2..4), [2, 3].iter()), []);
    assert_eq!(gaps(&(5..7), [].iter()).first(), Some(&(5..7)));
}
