//! Checks each meaning that a file may have. It gets a verdict only if they agree.

use super::input::{HistoryInput, MemoryShares};
use super::progress::CheckProgress;
use super::report::{HistoryReport, word};
use super::{CheckHistoryArgs, evidence, linearizability, transactions};
use crate::check_history::output::{INCONCLUSIVE, OK, USAGE, VIOLATION};
use history::Outcome;
use history::file::{Doubt, DoubtTopic, HistoryError, HistoryFile, HistoryOptions};
use sim_check::lin::Limits;
use std::cell::LazyCell;
use std::io::ErrorKind;
use std::path::Path;

/// Why a file gets no verdict.
pub enum NoVerdict {
    Invalid(String),
    Unclear(String),
    LimitReached(String),
}

impl NoVerdict {
    pub fn code_and_reason(self) -> (u8, String) {
        match self {
            NoVerdict::Invalid(why) => (USAGE, why),
            NoVerdict::Unclear(why) => (USAGE, format!("no verdict: {why}")),
            NoVerdict::LimitReached(why) => (INCONCLUSIVE, why),
        }
    }
}

pub struct FileCheck<'a> {
    pub name: &'a str,
    pub args: &'a CheckHistoryArgs,
    pub progress: &'a CheckProgress,
    pub needs_page: bool,
    pub shares: MemoryShares,
}

impl FileCheck<'_> {
    pub fn run(&self, path: &Path) -> Result<HistoryReport, NoVerdict> {
        let input = HistoryInput::open(path, self.shares, &self.progress.watch);
        self.settle(&input.map_err(|error| self.refusal(error))?, &self.args.options(), None)
    }

    pub fn limits(&self, file: &HistoryFile) -> Limits {
        self.shares.search(file)
    }

    /// The details of an unknown verdict.
    pub fn undecided(&self, why: &str) -> String {
        let advice = match self.progress.watch.is_stopped() {
            true => "The check has reached its `--timeout`",
            false => "That is the share of the search in `--memory`",
        };
        format!("  {why}\n  {advice}: raise the limit.\n")
    }

    fn refusal(&self, error: HistoryError) -> NoVerdict {
        match error {
            HistoryError::TooLarge(place) => NoVerdict::LimitReached(format!(
                "the history needs more than {} MiB, which are full at {place}; raise `--memory`",
                self.shares.total()
            )),
            HistoryError::Unreadable(error) if error.kind() == ErrorKind::TimedOut => {
                NoVerdict::LimitReached("the file was not read in time; raise `--timeout`".into())
            }
            other => NoVerdict::Invalid(other.to_string()),
        }
    }

    /// Checks one meaning, and those that differ from it in a topic after `settled`.
    fn settle(
        &self,
        input: &HistoryInput<'_>,
        options: &HistoryOptions,
        settled: Option<DoubtTopic>,
    ) -> Result<HistoryReport, NoVerdict> {
        let file = input.read(options).map_err(|error| self.refusal(error))?;
        let (mut report, doubts) = self.check(&file, options, settled.is_none())?;
        drop(file);
        for doubt in doubts.into_iter().filter(|doubt| Some(doubt.topic) > settled) {
            // The meanings of the other topics are more lenient, so they cannot change a pass.
            let can_fail = matches!(
                doubt.topic,
                DoubtTopic::Order | DoubtTopic::Tuples | DoubtTopic::KeyField
            );
            if report.code == INCONCLUSIVE {
                report
                    .notes
                    .extend(doubt.choices.map(|it| format!("{}; see `{}`", doubt.reason, it[1])));
                continue;
            } else if report.code == OK && !can_fail {
                continue;
            }
            let Some(other) = &doubt.other else { return Err(NoVerdict::Unclear(doubt.reason)) };
            // A note is worth only the smallest search.
            let brief = FileCheck { shares: MemoryShares(Some(0)), needs_page: false, ..*self };
            let check = if doubt.topic == DoubtTopic::Unlikely { &brief } else { self };
            match check.settle(input, other, Some(doubt.topic)) {
                // A counterexample must not rest on the doubt. This one settles later topics.
                Ok(mut other)
                    if other.code == VIOLATION
                        && !can_fail
                        && doubt.topic != DoubtTopic::Unlikely =>
                {
                    let choice = doubt.choices.filter(|_| doubt.topic != DoubtTopic::Versions);
                    other.notes.extend(choice.map(|it| {
                        format!(
                            "the report assumes `{}`; the history also fails without that",
                            it[1]
                        )
                    }));
                    other.notes.append(&mut report.notes);
                    other.notes.sort();
                    other.notes.dedup();
                    return Ok(other);
                }
                other => report.notes.extend(compare(report.code, other.map(|it| it.code), doubt)?),
            }
        }
        Ok(report)
    }

    fn check(
        &self,
        file: &HistoryFile,
        options: &HistoryOptions,
        is_first: bool,
    ) -> Result<(HistoryReport, Vec<Doubt>), NoVerdict> {
        let operations = &file.history.operations[file.initial_writes..];
        if !operations.iter().any(|operation| matches!(operation.outcome, Outcome::Ok { .. })) {
            return Err(NoVerdict::Invalid(match operations.len() {
                0 => "the file has no operations (see docs/reference/history-format.md)".into(),
                1 => "there is nothing to check: the only operation has no reply".into(),
                count => {
                    format!("there is nothing to check: none of the {count} operations has a reply")
                }
            }));
        }
        let notes = file.notes.iter().map(|note| note.to_string()).collect();
        let mut report =
            HistoryReport { operations: operations.len(), notes, ..HistoryReport::default() };
        let if_violated = LazyCell::new(|| {
            let doubts = file.doubts.iter().cloned().chain(file.doubts_about_values(options));
            Vec::from_iter(doubts.filter_map(|doubt| evidence::weigh(doubt, &file.history)))
        });
        let is_certain =
            || is_first && if_violated.iter().all(|it| it.topic == DoubtTopic::Unlikely);
        match &file.txns {
            Some(txns) => transactions::check(self, file, txns, &mut report)?,
            None if self.args.consistency.is_some() => {
                let why = "`--consistency` needs the transactions of Elle; use `--levels`";
                return Err(NoVerdict::Invalid(why.into()));
            }
            None => linearizability::check(self, file, &is_certain, &mut report),
        }
        let doubts = if report.code == VIOLATION { &*if_violated } else { &file.doubts };
        Ok((report, doubts.clone()))
    }
}

/// Compares the exit codes of two meanings. Returns a note if the first one stands.
fn compare(
    code: u8,
    other: Result<u8, NoVerdict>,
    doubt: Doubt,
) -> Result<Option<String>, NoVerdict> {
    let Doubt { topic, reason, choices, .. } = doubt;
    let Some([this, that]) = choices else {
        return Err(other.err().unwrap_or(NoVerdict::Unclear(reason)));
    };
    // The line avoids the words of verdicts, for which scripts search.
    let choose = |outcome: &str| {
        let first = if code == OK { "passes" } else { "fails" };
        format!(
            "{reason}; the history {first} with `{this}` and {outcome} with `{that}`, so add the \
             option that is true"
        )
    };
    match (topic, other) {
        (DoubtTopic::Unlikely, Ok(OK)) => {
            Ok(Some(format!("the check assumes that {reason}; it passes with `{that}`")))
        }
        (DoubtTopic::Unlikely, _) => Ok(None),
        (DoubtTopic::Order, Ok(other)) if other == code => {
            Ok(Some(format!("{reason}, but the verdict is also {} with `{that}`", word(code))))
        }
        (_, Ok(other)) if other == code => Ok(None),
        (_, Ok(OK)) => Err(NoVerdict::Unclear(choose("passes"))),
        (_, Ok(VIOLATION)) => Err(NoVerdict::Unclear(choose("fails"))),
        (_, Ok(_) | Err(NoVerdict::LimitReached(_))) => {
            Err(NoVerdict::LimitReached(choose("reaches `--memory` or `--timeout`")))
        }
        (DoubtTopic::Order, Err(NoVerdict::Invalid(why))) => {
            Err(NoVerdict::Unclear(choose(&format!("is invalid ({why})"))))
        }
        (_, Err(NoVerdict::Invalid(_))) => Ok(None),
        (_, Err(NoVerdict::Unclear(why))) => {
            Err(NoVerdict::Unclear(format!("{reason} (add `{this}` or `{that}`), and {why}")))
        }
    }
}
