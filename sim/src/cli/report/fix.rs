//! Judges a fix: how many new seeds must pass before it can be trusted.
//!
//! A failure that occurs once in a thousand runs is absent from most samples of a hundred runs,
//! fixed or not. So the number of seeds follows from the failure rate before the fix. If that rate
//! is an estimate from a campaign, the calculation uses the lower end of its confidence interval.

use super::{Merged, Usage, series_name};
use crate::campaign::{failure_interval, format_count, format_probability, passes_needed};
use std::fmt::Write as _;
use std::str::FromStr;

/// More runs than any campaign has.
const MOST: u64 = 1_000_000_000_000_000;

/// The failure rate before a fix.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Rate {
    /// Failed runs, and all runs.
    Counted(u64, u64),
    /// A known probability.
    Known(f64),
}

pub struct FixVerdict {
    pub text: String,
    /// True if a run failed after the fix, or if too few seeds have passed.
    pub is_inconclusive: bool,
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Rate, String> {
        let number = |text: &str| text.trim().replace(['_', ','], "").parse::<u64>().ok();
        let rate = match text.split_once('/') {
            Some((failed, runs)) => {
                number(failed).zip(number(runs)).map(|(failed, runs)| Rate::Counted(failed, runs))
            }
            None => match text.trim().strip_suffix('%') {
                Some(percent) => percent.trim().parse().ok().map(|it: f64| Rate::Known(it / 100.0)),
                None => text.trim().parse().ok().map(Rate::Known),
            },
        };
        match rate {
            Some(Rate::Counted(failed, runs)) if 1 <= failed && failed <= runs.min(MOST) => {
                Ok(Rate::Counted(failed, runs))
            }
            Some(Rate::Known(p)) if (1e-15..1.0).contains(&p) => Ok(Rate::Known(p)),
            _ => Err(format!("`{text}` is not a failure rate; write 3/1000, 0.3% or 0.003")),
        }
    }
}

impl Rate {
    /// The known rate, or the lower end of the confidence interval of a counted one.
    fn low(self) -> f64 {
        match self {
            Rate::Counted(failed, runs) => failure_interval(failed, runs).0,
            Rate::Known(p) => p,
        }
    }

    /// Returns how many runs in a row must pass before the fix can be trusted.
    fn needed(self) -> u64 {
        passes_needed(self.low()).expect("a failure rate is above zero")
    }

    /// The rate as text, and how many runs must pass.
    fn rate_text(self) -> String {
        let low = format_probability(self.low());
        let needed = format_count(self.needed(), "run");
        let before = match self {
            Rate::Counted(failed, runs) => {
                format!(
                    "{failed} of {} failed, so the failure rate was at least {low}",
                    format_count(runs, "run")
                )
            }
            Rate::Known(p) => format!("the failure rate was {}", format_probability(p)),
        };
        format!("{before}; at that rate, {needed} in a row pass with a probability of at most 5 %")
    }

    /// Says how many seeds must pass, for a fix that has no results yet.
    pub fn needed_text(self) -> String {
        format!(
            "{}: {} must pass to show at 95 % confidence that the rate fell\n",
            self.rate_text(),
            format_count(self.needed(), "clean seed")
        )
    }

    /// Judges a fix by all runs of `after`.
    pub fn judge(self, after: &Merged) -> FixVerdict {
        let mut fixed =
            FixVerdict { text: String::from("After the fix:\n"), is_inconclusive: false };
        let runs = || after.runs().values().flat_map(|runs| runs.values());
        let failed = runs().filter(|run| run.is_failure()).count() as u64;
        let clean = runs().filter(|run| run.has_passed()).count() as u64;
        fixed.add(self, failed, clean, 0);
        fixed
    }
}

impl FixVerdict {
    fn add(&mut self, rate: Rate, failed: u64, clean: u64, seen: u64) {
        let needed = rate.needed();
        let _ = write!(self.text, "    {}: ", rate.rate_text());
        self.text.push_str(&match (failed, needed.saturating_sub(clean)) {
            (1.., _) => {
                format!(
                    "NOT FIXED: {failed} of {} failed",
                    format_count(failed + clean, "new seed")
                )
            }
            (0, 0) => {
                format!("FIXED at 95 % confidence: {} passed", format_count(clean, "new seed"))
            }
            (0, more) => {
                format!(
                    "NOT YET: {} passed, {more} more must pass",
                    format_count(clean, "new seed")
                )
            }
        });
        if seen > 0 {
            let _ = write!(self.text, " (not counted: {seen} that also ran before the fix)");
        }
        self.text.push('\n');
        self.is_inconclusive |= failed > 0 || clean < needed;
    }
}

/// Judges a fix, separately for each scenario that failed before it. Only new seeds count as
/// passes. An old seed either guided the fix or already passed without the fix. Returns an error if
/// nothing failed before the fix.
pub fn judge(before: &Merged, after: &Merged) -> Result<FixVerdict, Usage> {
    let mut fixed = FixVerdict { text: String::from("After the fix:\n"), is_inconclusive: false };
    let mut has_failed = false;
    for (series, runs) in before.runs() {
        let failed = runs.values().filter(|run| run.is_failure()).count() as u64;
        if failed == 0 {
            continue;
        }
        has_failed = true;
        let _ = writeln!(fixed.text, "  {}", series_name(series));
        let mut failed_since = 0;
        let mut clean = 0;
        let mut seen = 0;
        for (seed, run) in after.runs().get(series).into_iter().flatten() {
            if run.is_failure() {
                failed_since += 1;
            } else if runs.contains_key(seed) {
                seen += 1;
            } else if run.has_passed() {
                clean += 1;
            }
        }
        fixed.add(Rate::Counted(failed, runs.len() as u64), failed_since, clean, seen);
    }
    if !has_failed {
        return Err(Usage(
            "nothing failed before the fix, so there is no failure rate to compare with".into(),
        ));
    }
    Ok(fixed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_count_or_a_probability() {
        assert_eq!("3/1_000".parse(), Ok(Rate::Counted(3, 1_000)));
        assert_eq!("3e-3".parse(), Ok(Rate::Known(0.003)));
        for wrong in ["0/10", "11/10", "1/0", "0", "1", "nan", "-0.1", "often", "1/x"] {
            assert!(
                wrong.parse::<Rate>().unwrap_err().contains("is not a failure rate"),
                "{wrong}"
            );
        }
    }

    /// One failure in a hundred runs may have been bad luck, so the true failure rate may be far
    /// below 1 %.
    #[test]
    fn fewer_known_failures_need_more_seeds() {
        let needed = |text: &str| text.parse::<Rate>().expect("a rate").needed();
        assert_eq!(needed("0.01"), 299);
        assert!(
            needed("1/100") > 10_000 && needed("10/1000") < 700,
            "{} {}",
            needed("1/100"),
            needed("10/1000")
        );
    }

    #[test]
    fn a_fix_is_confirmed_by_enough_seeds_and_refuted_by_one_failure() {
        let text = |failed, clean| {
            let mut fixed = FixVerdict { text: String::new(), is_inconclusive: false };
            fixed.add(Rate::Known(0.01), failed, clean, 0);
            (fixed.text, fixed.is_inconclusive)
        };
        let (says, is_inconclusive) = text(0, 298);
        assert!(
            says.contains("NOT YET: 298 new seeds passed, 1 more must pass") && is_inconclusive,
            "{says}"
        );
        let (says, is_inconclusive) = text(0, 299);
        assert!(says.contains("FIXED at 95 %") && !is_inconclusive, "{says}");
        let (says, is_inconclusive) = text(1, 5_000);
        assert!(says.contains("NOT FIXED: 1 of 5001") && is_inconclusive, "{says}");
    }
}
