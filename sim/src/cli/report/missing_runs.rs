//! Finds runs whose results are missing, for example because the file of one machine was forgotten.

use super::Merged;
use crate::campaign::{format_count, gaps};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;

/// How many gaps and scenarios are shown. A lost partition leaves a gap every few seeds.
const SHOWN: usize = 6;

/// The suites and scenarios that have runs.
pub fn scenarios_with_runs(merged: &Merged) -> Vec<(String, String)> {
    let seen: BTreeSet<_> = merged
        .runs()
        .keys()
        .map(|series| (series.suite.clone(), series.scenario.clone()))
        .collect();
    seen.into_iter().collect()
}

/// Reports which runs of these scenarios and seeds are missing. Returns `None` if there are none. A
/// run with a planted bug counts like any other. `chosen` must be in the order of the campaign,
/// because the order determines the partition of each run.
pub fn describe_missing(
    merged: &Merged,
    chosen: &[(String, String)],
    seeds: &Range<u64>,
    partitions: Option<u64>,
) -> Option<String> {
    let mut present: BTreeMap<(&str, &str), BTreeSet<u64>> = BTreeMap::new();
    for (series, runs) in merged.runs() {
        present.entry((&series.suite, &series.scenario)).or_default().extend(runs.keys());
    }
    let none = BTreeSet::new();
    let gaps_of = |(suite, scenario): &(String, String)| {
        gaps(seeds, present.get(&(suite.as_str(), scenario.as_str())).unwrap_or(&none).iter())
    };
    let missing_seeds: Vec<(usize, Vec<Range<u64>>)> =
        (0..).zip(chosen.iter().map(gaps_of)).collect();
    let count: u128 = missing_seeds.iter().map(|(_, gaps)| size(gaps)).sum();
    let all = u128::from(seeds.end - seeds.start) * chosen.len() as u128;
    if count == 0 {
        return None;
    }
    let mut text = format!("MISSING: {count} of {}\n", format_count(all, "run"));
    if let Some(partitions) = partitions {
        let missing = by_partition(&missing_seeds, chosen.len() as u64, seeds.start, partitions);
        for (partition, missing) in (0u128..).zip(missing).filter(|(_, missing)| *missing > 0) {
            let its = all.saturating_sub(partition).div_ceil(u128::from(partitions));
            let what = if missing == its { "all".into() } else { missing.to_string() };
            let _ = writeln!(
                text,
                "    partition {}/{partitions}: {what} of its {}",
                partition + 1,
                format_count(its, "run")
            );
        }
    }
    let missing_seeds = missing_seeds
        .iter()
        .filter(|(_, gaps)| !gaps.is_empty())
        .map(|(nth, gaps)| (&chosen[*nth], gaps));
    text.push_str(&gaps_text(
        missing_seeds
            .map(|((suite, scenario), gaps)| (format!("{suite} {scenario}"), gaps.as_slice())),
    ));
    Some(text)
}

/// Reports the gaps between the first and the last seed of each series. Without the seeds of the
/// campaign, other missing runs cannot be found.
pub fn gaps_between(merged: &Merged) -> String {
    let missing_seeds: Vec<(String, Vec<Range<u64>>)> = merged
        .runs()
        .iter()
        .filter_map(|(series, runs)| {
            let whole = *runs.keys().next()?..*runs.keys().next_back()?;
            Some((super::series_name(series), gaps(&whole, runs.keys())))
        })
        .filter(|(_, gaps)| !gaps.is_empty())
        .collect();
    if missing_seeds.is_empty() {
        return String::new();
    }
    let text = "gaps between the first and the last seed (use --seeds and --of to report them as \
                missing):\n";
    text.to_string()
        + &gaps_text(missing_seeds.iter().map(|(name, gaps)| (name.clone(), gaps.as_slice())))
}

fn size(gaps: &[Range<u64>]) -> u128 {
    gaps.iter().map(|gap| u128::from(gap.end - gap.start)).sum()
}

fn gaps_text<'a>(missing_seeds: impl Iterator<Item = (String, &'a [Range<u64>])>) -> String {
    let mut text = String::new();
    let mut more = 0;
    for (nth, (name, gaps)) in missing_seeds.enumerate() {
        if nth >= SHOWN {
            more += 1;
            continue;
        }
        let shown: Vec<String> = gaps.iter().take(SHOWN).map(range).collect();
        let dots = if gaps.len() > SHOWN { ", ..." } else { "" };
        let seeds = format_count(size(gaps), "seed");
        let _ = writeln!(text, "    {name}: {seeds}: {}{dots}", shown.join(", "));
    }
    if more > 0 {
        let _ = writeln!(text, "    and seeds of {}", format_count(more, "more scenario"));
    }
    text
}

fn range(gap: &Range<u64>) -> String {
    if gap.end - gap.start == 1 {
        gap.start.to_string()
    } else {
        format!("{}..{}", gap.start, gap.end)
    }
}

/// The number of missing runs in each partition. Run n of a campaign, counted from 0, belongs to
/// element n modulo `partitions` of the result.
fn by_partition(
    missing_seeds: &[(usize, Vec<Range<u64>>)],
    scenarios: u64,
    first_seed: u64,
    partitions: u64,
) -> Vec<u128> {
    let mut missing = vec![0; partitions as usize];
    for (nth, gaps) in missing_seeds {
        for gap in gaps {
            // Two seeds of a scenario are in the same partition if they differ by a multiple of
            // `partitions`.
            let length = gap.end - gap.start;
            for from in 0..length.min(partitions) {
                let run = u128::from(gap.start - first_seed + from) * u128::from(scenarios)
                    + *nth as u128;
                missing[(run % u128::from(partitions)) as usize] +=
                    u128::from((length - from).div_ceil(partitions));
            }
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The result must equal a count of the individual runs.
    #[test]
    fn missing_runs_are_counted_by_partition() {
        for (scenarios, partitions) in [(1, 3), (4, 2), (3, 5), (5, 1), (2, 40)] {
            let gaps = |nth: u64| vec![10 + nth..15 + nth, 20..21, 25..60];
            let missing_seeds: Vec<_> =
                (0..scenarios).map(|nth| (nth as usize, gaps(nth))).collect();
            let mut expected = vec![0; partitions as usize];
            for run in 0..50 * scenarios {
                let (seed, nth) = (10 + run / scenarios, run % scenarios);
                if gaps(nth).iter().any(|gap| gap.contains(&seed)) {
                    expected[(run % partitions) as usize] += 1;
                }
            }
            assert_eq!(
                by_partition(&missing_seeds, scenarios, 10, partitions),
                expected,
                "{scenarios} scenarios, {partitions} partitions"
            );
        }
    }
}
