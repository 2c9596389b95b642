//! Formats the measurements as a table and as a page of the documentation.

use super::column::{Method, RunLimits};
use super::distance::JumpDistance;
use super::measure::Measurement;
use super::waits::{detection_gaps, median};
use crate::campaign::failure_interval;
use crate::system::{BugClassification, BugInfo, Difficulty};
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The summary counts the bugs that are detected within each of these numbers of runs.
const WITHIN: [u64; 3] = [20, 500, 5_000];

/// A bug and its measurements.
pub struct Row {
    /// The name of the suite.
    pub suite: &'static str,
    /// The bug.
    pub bug: BugInfo,
    /// One measurement for each column.
    pub cells: Vec<Measurement>,
    /// How close `explain` comes to the bug.
    pub distance: JumpDistance,
}

impl Row {
    fn class(&self) -> Difficulty {
        self.bug
            .classification
            .map_or_else(Difficulty::default, |BugClassification { difficulty, .. }| difficulty)
    }

    fn cell(&self, column: Method) -> Option<&Measurement> {
        self.cells.iter().find(|cell| cell.column == column)
    }
}

/// How well a bug is detected in a column.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Detectability {
    /// Detected, after this median number of runs.
    Detected(u64),
    /// Not detected in this number of runs.
    Undetected(u64),
    /// The bug had no effect in any compared run.
    Untested,
}

impl Measurement {
    fn detectability(&self) -> Detectability {
        let mut waits =
            detection_gaps(&self.detections.iter().map(|seen| seen.nth).collect::<Vec<u64>>());
        match median(&mut waits) {
            Some(runs) => Detectability::Detected(runs),
            None if self.active == 0 => Detectability::Untested,
            None => Detectability::Undetected(self.runs),
        }
    }

    /// The check that detected the bug most often.
    fn check(&self) -> Option<&str> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for seen in &self.detections {
            *counts.entry(&seen.check).or_default() += 1;
        }
        // If two checks detected the bug equally often, the first one to detect it counts.
        let first = |check: &str| self.detections.iter().position(|seen| seen.check == check);
        let best = counts
            .into_iter()
            .max_by_key(|(check, count)| (*count, std::cmp::Reverse(first(check))));
        best.map(|(check, _)| check)
    }

    /// The measurement as a table cell.
    fn text(&self) -> String {
        let seen = self.detections.len() as u64;
        let runs = self.runs;
        let share = seen as f64 / runs.max(1) as f64;
        let (low, high) = failure_interval(seen, runs);
        let active = format!("active in {} of {}", self.active, self.compared);
        let dismissed = match self.dismissed {
            0 => String::new(),
            count => format!(", {count} also fail without it"),
        };
        let interval = format!("{} ({} to {})", percent(share), percent(low), percent(high));
        match self.detectability() {
            Detectability::Untested => {
                format!("UNTESTED: no effect in {} runs{dismissed}", self.compared)
            }
            Detectability::Undetected(_) => {
                format!("not detected in {runs} runs: {interval}; {active}{dismissed}")
            }
            Detectability::Detected(median) => {
                let seconds = self.nanos as f64 / 1e9 / seen as f64;
                let check = self.check().unwrap_or_default();
                let unit = if median == 1 { "run" } else { "runs" };
                format!(
                    "{seen} of {runs}: {interval}; median {median} {unit}, {seconds:.0} s; \
                     `{check}`; {active}{dismissed}"
                )
            }
        }
    }
}

fn percent(p: f64) -> String {
    let digits = if p == 0.0 || p >= 0.1 { 0 } else { 1 + usize::from(p < 0.01) };
    format!("{:.digits$} %", 100.0 * p)
}

/// The table of all bugs, and a summary.
pub fn table(rows: &[Row]) -> String {
    tables(rows, list_of_late_bugs)
}

/// `late` describes the bugs that need more runs than expected.
fn tables(rows: &[Row], late: fn(&[String]) -> String) -> String {
    let mut text = String::new();
    let mut suite = "";
    for row in rows {
        if row.suite != suite {
            suite = row.suite;
            let _ = writeln!(
                text,
                "\n## {suite}\n\n| bug | difficulty | the course's scenarios | `hunt` | distance |"
            );
            text.push_str("|-----|------------|------------------------|--------|---------:|\n");
        }
        let cell = |column| row.cell(column).map_or("not measured".into(), Measurement::text);
        let course = cell(Method::Course);
        let hunt = cell(Method::Hunt);
        let _ = writeln!(
            text,
            "| `{}` | {} | {course} | {hunt} | {} |",
            row.bug.name,
            row.class().name(),
            row.distance
        );
    }
    text + &verdict(rows, late) + &distances(rows)
}

/// Says for how many bugs the point of no return is close to the first effect.
fn distances(rows: &[Row]) -> String {
    let count =
        |is: &dyn Fn(JumpDistance) -> bool| rows.iter().filter(|it| is(it.distance)).count();
    let within = |most| count(&|it| matches!(it, JumpDistance::Steps(steps) if steps <= most));
    match count(&|it| it != JumpDistance::NotMeasured) {
        0 => String::new(),
        all => format!(
            "\nOf {all} measured distances, {} are at most 3 steps and {} at most 10. {} runs have no jump.\n",
            within(3),
            within(10),
            count(&|it| it == JumpDistance::NoJump)
        ),
    }
}

/// Says how many bugs are detected within how many runs, and which ones need more runs than
/// expected.
fn verdict(rows: &[Row], late: fn(&[String]) -> String) -> String {
    let mut text = String::from("\n## Summary\n");
    let is_measured = |column: &Method| rows.iter().any(|row| row.cell(*column).is_some());
    for column in Method::ALL.into_iter().filter(is_measured) {
        let _ = writeln!(text, "\nWith {}:\n", column.name());
        text.push_str(
            "| difficulty | bugs | within 20 runs | within 500 | within 5,000 | not detected | \
             untested |\n",
        );
        text.push_str(
            "|------------|-----:|---------------:|-----------:|-------------:|-------------:|\
             ---------:|\n",
        );
        let mut short = Vec::new();
        for class in Difficulty::ALL {
            let of_class = rows.iter().filter(|row| row.class() == class);
            let known: Vec<(&str, Detectability)> = of_class
                .filter_map(|row| Some((row.bug.name, row.cell(column)?.detectability())))
                .collect();
            let count = |is: &dyn Fn(Detectability) -> bool| {
                known.iter().filter(|(_, detectability)| is(*detectability)).count()
            };
            let within = |most: u64| {
                count(&|result| matches!(result, Detectability::Detected(runs) if runs <= most))
            };
            let [first, second, third] = WITHIN.map(within);
            let unseen =
                count(&|detectability| matches!(detectability, Detectability::Undetected(_)));
            let untested = count(&|detectability| detectability == Detectability::Untested);
            let name = class.name();
            let all = known.len();
            let _ = writeln!(
                text,
                "| {name} | {all} | {first} | {second} | {third} | {unseen} | {untested} |"
            );
            short.extend(
                known
                    .iter()
                    .filter_map(|(bug, detectability)| falls_short(bug, class, *detectability)),
            );
        }
        match short.as_slice() {
            [] => text.push_str("\nEvery bug is detected within its expected number of runs.\n"),
            short => text += &late(short),
        }
    }
    text
}

fn list_of_late_bugs(bugs: &[String]) -> String {
    format!(
        "\nThese bugs were detected later than expected, or never. For each detected bug, the list \
         gives the\nmedian number of runs:\n\n- {}\n",
        bugs.join("\n- ")
    )
}

fn number_of_late_bugs(bugs: &[String]) -> String {
    format!("\nBugs that are detected later than expected, or never: {}.\n", bugs.len())
}

fn falls_short(bug: &str, class: Difficulty, detectability: Detectability) -> Option<String> {
    let name = class.name();
    let within = class.max_runs();
    match detectability {
        Detectability::Detected(runs) if runs <= within => None,
        Detectability::Detected(runs) => Some(format!("`{bug}` ({name}, {runs} runs)")),
        Detectability::Undetected(runs) if runs < within => {
            Some(format!("`{bug}` ({name}, not in {runs} runs, where the measurement stopped)"))
        }
        Detectability::Undetected(runs) => Some(format!("`{bug}` ({name}, not in {runs} runs)")),
        Detectability::Untested => Some(format!("`{bug}` ({name}, untested)")),
    }
}

/// The page. `command` is the command that writes it.
pub fn page(rows: &[Row], limits: &RunLimits, command: &str) -> String {
    let [easy, medium, hard] = limits.hunt;
    let course = limits.course;
    let detections = limits.detections;
    let sample = limits.sample;
    let checks: Vec<String> =
        Method::client_side_checks().map(|check| format!("`{check}`")).collect();
    let checks = join_and_wrap(&checks);
    let tables = tables(rows, number_of_late_bugs);
    let count = rows.len();
    let bugs: String = rows.iter().map(|row| catalogue_row(row.suite, &row.bug)).collect();
    format!(
        "# Planted bugs

A planted bug is a known mistake that you can enable (`--bug NAME`), to measure what the checks
detect. Each bug sits next to the correct code, where people make that mistake. Without the
feature `zoo`, the program contains no planted bugs. `cargo xtask strip-bugs --out DIR` copies the
source code to `DIR` and removes the bugs from the copy.

`{command}` generates this page.
It measures {count} bugs.

Each bug has two measurements:

- One measurement uses *the course's scenarios*. This measurement checks only what clients and
  services observe:
  {checks}.
  These checks detect about as much as the tests of the course.
- The other measurement uses *the scenarios of `hunt`*, which draw their faults from the seed. This
  measurement runs all checks.

A run is one seed of one scenario. A measurement runs all scenarios with the first seed, then all
with the second seed, and so on. The order of the scenarios does not depend on the bug.

Each bug has an estimated difficulty. The checks should detect an easy bug within 20 runs, a medium
one within 500, and a hard one within 5,000. The estimates assume random faults of all kinds, three
to five servers, and several clients. Where possible, an estimate precedes the planting of its bug.
No estimate is adjusted to a measurement.

A measurement stops after {detections} detections, or at a limit of runs. With the course's
scenarios, the limit is {course} runs. With `hunt`, the limit is {easy} runs for an easy bug,
{medium} for a medium one and {hard} for a hard one.

A cell contains:

- the numbers of detections and of runs;
- the detection rate, with its exact 95 % confidence interval (Clopper and Pearson);
- the median number of runs from one detection (or the start) to the next detection;
- the virtual time of all runs, divided by the number of detections;
- the check that detected the bug most often;
- the number of runs, among the first {sample}, in which the bug was *active*. A bug is active if
  it changes at least one event. A bug that was never active is untested.

A failed run counts as a detection if the same run passes without the bug. If a measurement stops
because it has enough detections, its last run is always a detection. Such a measurement slightly
overestimates the rate.

The *distance* says how close `explain` comes to the bug. It is the number of causal steps between
the first event that the bug changes and the point of no return. It is
measured in the targeted scenario of the bug, with seed 0 and 1,000 forks.
{tables}
## The bugs

Most bugs have a scenario that targets them. `cargo test` runs this scenario with a few seeds. With
the bug, the first check that fails must be the one in the last column below. Without the bug, the
scenario must pass. A hunt of 150 seeds must detect each bug without a scenario.

| bug | what is wrong | where | rule | difficulty | scenario | check |
|-----|---------------|-------|------|------------|----------|-------|
{bugs}"
    )
}

/// Joins names with commas, for indented text with lines of at most 100 columns.
fn join_and_wrap(names: &[String]) -> String {
    let options = textwrap::Options::new(100)
        .initial_indent("  ")
        .subsequent_indent("  ")
        .word_splitter(textwrap::WordSplitter::NoHyphenation);
    textwrap::fill(&names.join(", "), options).trim_start().into()
}

/// The row of a bug in the catalogue: everything that is known about the bug without a measurement.
pub fn catalogue_row(suite: &str, bug: &BugInfo) -> String {
    let (scenario, check) = bug.directed.unwrap_or(("none", "none"));
    let (layer, difficulty, rule) = match bug.classification {
        None => (suite, String::new(), ""),
        Some(BugClassification { layer, difficulty, rule, rationale }) => {
            let rationale = rationale.map_or(String::new(), |why| format!(": {why}"));
            (layer.name(), format!("{}{rationale}", difficulty.name()), rule)
        }
    };
    let name = bug.name;
    let about = bug.about;
    format!("| `{name}` | {about} | {layer} | {rule} | {difficulty} | `{scenario}` | `{check}` |\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::Layer;
    use crate::zoo::Detection;

    fn cell(column: Method, runs: u64, detections: &[(u64, &str)], active: u64) -> Measurement {
        let seen = |(nth, check): &(u64, &str)| Detection {
            nth: *nth,
            scenario: "s".into(),
            seed: 0,
            check: (*check).into(),
            nanos: 0,
        };
        let build = String::new();
        let suite = "raft".into();
        let bug = "x".into();
        let detections = detections.iter().map(seen).collect();
        let cap = 200;
        let wanted = 5;
        let sample = 200;
        let dismissed = 0;
        let compared = runs;
        let nanos = runs * 1_000_000_000;
        Measurement {
            build,
            suite,
            bug,
            column,
            cap,
            wanted,
            sample,
            runs,
            detections,
            dismissed,
            compared,
            active,
            nanos,
        }
    }

    fn row(name: &'static str, class: Difficulty, cells: Vec<Measurement>) -> Row {
        let classification = Some(BugClassification::new(Layer::Election, class, "a rule"));
        Row {
            suite: "raft",
            bug: BugInfo {
                name,
                about: "It is wrong.",
                directed: Some(("d", "c")),
                classification,
            },
            cells,
            distance: JumpDistance::NotMeasured,
        }
    }

    #[test]
    fn the_most_frequent_check_is_named() {
        let of = |detections: &[(u64, &str)]| {
            cell(Method::Hunt, 9, detections, 9).check().map(String::from)
        };
        assert_eq!(of(&[(1, "b"), (2, "a"), (3, "a")]), Some("a".into()));
        assert_eq!(of(&[(1, "b"), (2, "a")]), Some("b".into()));
        assert_eq!(of(&[]), None);
    }

    #[test]
    fn a_bug_without_effect_is_untested() {
        assert_eq!(cell(Method::Hunt, 20, &[], 0).detectability(), Detectability::Untested);
        assert_eq!(cell(Method::Hunt, 20, &[], 1).detectability(), Detectability::Undetected(20));
        assert_eq!(
            cell(Method::Hunt, 20, &[(3, "a"), (4, "a"), (20, "a")], 9).detectability(),
            Detectability::Detected(3)
        );
    }

    #[test]
    fn bugs_that_need_more_runs_than_expected_are_named() {
        let hunt = |runs, detections: &[(u64, &str)], active| {
            vec![cell(Method::Hunt, runs, detections, active)]
        };
        let rows = [
            row("fine", Difficulty::Easy, hunt(20, &[(20, "a")], 3)),
            row("slow", Difficulty::Easy, hunt(21, &[(21, "a")], 3)),
            row("fine-too", Difficulty::Medium, hunt(500, &[(500, "a")], 3)),
            row("missed", Difficulty::Medium, hunt(2_000, &[], 3)),
            row("given-up", Difficulty::Hard, hunt(20, &[], 3)),
            row("dead", Difficulty::Hard, hunt(20, &[], 0)),
        ];
        let text = table(&rows);
        assert!(text.contains("| easy | 2 | 1 | 2 | 2 | 0 | 0 |"), "{text}");
        assert!(text.contains("| medium | 2 | 0 | 1 | 1 | 1 | 0 |"), "{text}");
        assert!(text.contains("| hard | 2 | 0 | 0 | 0 | 1 | 1 |"), "{text}");
        let short = "median number of runs:\n\n- `slow` (easy, 21 runs)\n\
                     - `missed` (medium, not in 2000 runs)\n\
                     - `given-up` (hard, not in 20 runs, where the measurement stopped)\n\
                     - `dead` (hard, untested)\n";
        assert!(text.contains(short), "{text}");
        let text = tables(&rows, number_of_late_bugs);
        assert!(text.ends_with("or never: 4.\n"), "{text}");
    }

    #[test]
    fn a_cell_has_the_detection_rate_and_its_interval() {
        let text = cell(Method::Course, 10, &[(3, "a"), (10, "a")], 7).text();
        assert_eq!(
            text,
            "2 of 10: 20 % (2.5 % to 56 %); median 3 runs, 5 s; `a`; active in 7 of 10"
        );
        let text = cell(Method::Course, 10, &[], 7).text();
        assert_eq!(text, "not detected in 10 runs: 0 % (0 % to 31 %); active in 7 of 10");
    }
}
