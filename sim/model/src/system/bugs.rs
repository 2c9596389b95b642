//! Descriptions of planted bugs, with an estimate of how hard each is to find.

/// A bug that can be planted in a system under test.
#[derive(Clone, Debug)]
pub struct BugInfo {
    /// The name, as `--bug` expects it.
    pub name: &'static str,
    /// The mistake, in one or two sentences.
    pub about: &'static str,
    /// The targeted scenario that exposes the bug, and the check that must fail first in it.
    pub directed: Option<(&'static str, &'static str)>,
    /// The classification of the bug, made before any measurement.
    pub classification: Option<BugClassification>,
}

/// The layer of a planted bug, the rule that it breaks, and its expected difficulty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BugClassification {
    /// The part of the system that contains the bug.
    pub layer: Layer,
    /// The expected difficulty of finding it.
    pub difficulty: Difficulty,
    /// The rule that the bug breaks, with its section in the paper or thesis.
    pub rule: &'static str,
    /// Why the difficulty was chosen. `None`: the estimate is older than the bug.
    pub rationale: Option<&'static str>,
}

impl BugClassification {
    /// A classification whose difficulty was estimated before the bug existed.
    pub const fn new(
        layer: Layer,
        difficulty: Difficulty,
        rule: &'static str,
    ) -> BugClassification {
        BugClassification { layer, difficulty, rule, rationale: None }
    }

    /// Adds the reason for a difficulty that was chosen together with the bug.
    pub const fn with_rationale(self, rationale: &'static str) -> BugClassification {
        BugClassification { rationale: Some(rationale), ..self }
    }
}

/// A part of a system under test.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Layer {
    /// Raft: elections.
    Election,
    /// Raft: log replication, the commit index, and reads, which depend on it.
    Replication,
    /// Raft: persistent state.
    Persistence,
    /// Raft: snapshots.
    Snapshot,
    /// Raft: membership changes.
    Membership,
    /// A replicated service and its clients.
    Service,
    /// A shard controller.
    Controller,
    /// A sharded key/value service.
    Shards,
    /// A ring.
    Ring,
}

impl Layer {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Layer::Election => "Raft, election",
            Layer::Replication => "Raft, replication",
            Layer::Persistence => "Raft, persistence",
            Layer::Snapshot => "Raft, snapshots",
            Layer::Membership => "Raft, membership",
            Layer::Service => "service",
            Layer::Controller => "shard controller",
            Layer::Shards => "shards",
            Layer::Ring => "ring",
        }
    }
}

/// How many runs should suffice to find a bug with the checks of this simulator. This is an
/// estimate, not a measurement.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Difficulty {
    /// At most 20 runs.
    Easy,
    /// At most 500 runs.
    #[default]
    Medium,
    /// At most 5,000 runs.
    Hard,
}

impl Difficulty {
    /// All difficulties, the easiest first.
    pub const ALL: [Difficulty; 3] = [Difficulty::Easy, Difficulty::Medium, Difficulty::Hard];

    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Difficulty::Easy => "easy",
            Difficulty::Medium => "medium",
            Difficulty::Hard => "hard",
        }
    }

    /// The number of runs that should suffice.
    pub fn max_runs(self) -> u64 {
        match self {
            Difficulty::Easy => 20,
            Difficulty::Medium => 500,
            Difficulty::Hard => 5_000,
        }
    }
}
