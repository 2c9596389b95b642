//! The two measurements of each bug: which scenarios run in which order, and with which checks.

use crate::oracle::{ALWAYS_ENABLED, all_checks};
use crate::scenario::{Origin, Suite};
use crate::system::Difficulty;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Checks that need only what clients and services see, or what can be measured from outside.
///
/// `committed-immutable` is included because no other check compares what different services apply.
/// It also uses the commits that servers report shortly before the services apply them.
/// `checker-inconclusive` is not included, because it says nothing about the system.
const CLIENT_SIDE: [&str; 10] = [
    "committed-immutable",
    "apply-order",
    "agreement",
    "progress",
    "message-count",
    "disk-size",
    "linearizability",
    "availability",
    "configurations",
    "recovery-refused",
];

/// A way to measure a bug. Each way is a column in the tables.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Method {
    /// The scenarios of the course, with the client-side checks.
    Course,
    /// The swarm scenarios, with all checks.
    Hunt,
}

impl Method {
    /// Both ways, in the order of the columns.
    pub const ALL: [Method; 2] = [Method::Course, Method::Hunt];

    /// The heading of the column.
    pub fn name(self) -> &'static str {
        match self {
            Method::Course => "the course's scenarios",
            Method::Hunt => "`hunt`",
        }
    }

    /// The scenarios of a suite that run for this column, in an order that depends only on their
    /// names.
    pub fn scenarios(self, suite: &Suite) -> Vec<&'static str> {
        let chosen = suite.scenarios.iter().filter(|scenario| match self {
            Method::Course => scenario.origin == Origin::Course,
            Method::Hunt => scenario.is_hunted(),
        });
        let mut names: Vec<&'static str> = chosen.map(|scenario| scenario.name).collect();
        names.sort_by_key(|name| (xxh3_64(name.as_bytes()), *name));
        names
    }

    /// The checks that are disabled for this column.
    pub fn disabled_checks(self) -> Vec<String> {
        let is_on = |id: &str| match self {
            Method::Course => CLIENT_SIDE.contains(&id) || ALWAYS_ENABLED.contains(&id),
            Method::Hunt => true,
        };
        all_checks().iter().filter(|card| !is_on(card.id)).map(|card| card.id.into()).collect()
    }

    /// The checks that can find a bug in [`Method::Course`]. `not-written` is enabled too, but it
    /// reports missing code, not a bug.
    pub fn client_side_checks() -> impl Iterator<Item = &'static str> {
        CLIENT_SIDE.into_iter().chain(ALWAYS_ENABLED.into_iter().filter(|id| *id != "not-written"))
    }
}

/// The limits of the measurements.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RunLimits {
    /// The maximum number of runs with [`Method::Course`].
    pub course: u64,
    /// The maximum number of runs with [`Method::Hunt`], for easy, medium and hard bugs.
    pub hunt: [u64; 3],
    /// The measurement stops after this many detections.
    pub detections: u64,
    /// How many of the first runs are repeated without the bug, to see whether the bug has any
    /// effect.
    pub sample: u64,
}

impl RunLimits {
    /// The limits of `zoo`.
    pub const FULL: RunLimits =
        RunLimits { course: 1_000, hunt: [200, 2_000, 5_000], detections: 5, sample: 200 };
    /// The limits of `zoo --quick`.
    pub const QUICK: RunLimits = RunLimits { course: 20, hunt: [20; 3], detections: 1, sample: 20 };

    /// The maximum number of runs for a bug.
    pub fn runs(&self, column: Method, class: Difficulty) -> u64 {
        match column {
            Method::Course => self.course,
            Method::Hunt => self.hunt[class as usize],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_course_column_has_only_client_side_checks() {
        assert!(Method::Hunt.disabled_checks().is_empty());
        let (muted, all) = (Method::Course.disabled_checks(), all_checks().len());
        assert_eq!(
            muted.len() + Method::client_side_checks().chain(["not-written"]).count(),
            all,
            "`CLIENT_SIDE` names a check that does not exist"
        );
        assert!(
            muted.iter().any(|id| id == "election-safety")
                && muted.iter().any(|id| id == "reply-matches-log")
        );
        assert!(!muted.iter().any(|id| id == "linearizability" || id == "panic"));
    }

    #[test]
    fn each_difficulty_has_its_limit() {
        let runs = |column| Difficulty::ALL.map(|class| RunLimits::FULL.runs(column, class));
        assert_eq!((runs(Method::Course), runs(Method::Hunt)), ([1_000; 3], [200, 2_000, 5_000]));
    }
}
