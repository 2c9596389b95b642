//! Three planted bugs: typical student mistakes in elections, persistence and snapshots.

/// A planted bug.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Bug {
    /// Elections: the first candidate that asks gets the vote, whatever its log contains.
    VotesWithoutComparingLogs,
    /// Persistence: replies do not wait for the disk.
    AnswersBeforeDurable,
    /// Snapshots: a delayed snapshot resets the service to an earlier state.
    RestoresLateSnapshots,
}

impl Bug {
    /// All planted bugs.
    pub const ALL: [Bug; 3] =
        [Bug::VotesWithoutComparingLogs, Bug::AnswersBeforeDurable, Bug::RestoresLateSnapshots];

    /// The name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Bug::VotesWithoutComparingLogs => "votes-without-comparing-logs",
            Bug::AnswersBeforeDurable => "answers-before-durable",
            Bug::RestoresLateSnapshots => "restores-late-snapshots",
        }
    }

    /// The mistake, in one sentence.
    pub fn about(self) -> &'static str {
        match self {
            Bug::VotesWithoutComparingLogs => {
                "Grants a vote without checking the candidate's log (§5.4.1)."
            }
            Bug::AnswersBeforeDurable => {
                "Sends votes and acknowledgements before they are durable (Figure 2)."
            }
            Bug::RestoresLateSnapshots => {
                "Restores a snapshot that is older than the service's state (Figure 13)."
            }
        }
    }

    /// The targeted scenario that reveals the bug, and the check that detects the bug there. Since
    /// this Raft emits no events, the check uses the disk or the applied entries.
    pub fn directed(self) -> (&'static str, &'static str) {
        match self {
            Bug::VotesWithoutComparingLogs => {
                ("candidate-without-the-last-commit", "acked-entry-retained")
            }
            Bug::AnswersBeforeDurable => ("acknowledged-from-memory", "commit-quorum"),
            Bug::RestoresLateSnapshots => ("snapshot-that-comes-twice", "apply-order"),
        }
    }

    /// The bug with this name.
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.into_iter().find(|bug| bug.name() == name)
    }
}
