//! The table of all planted bugs, and the bugs that code selects by name, through
//! [`labrpc::Tuning`].
//!
//! Programs match on the enums `Bug` of the labs, so those cannot gain a variant. A new bug is a
//! row in a file of this folder. The rules of [`crate::bug_macros`] hold here too. Each file has
//! the bugs that need one kind of situation. They have no targeted scenario: they measure whether
//! the swarms reach that situation.

use crate::{raft, ring, rsm, shardkv, shardmaster};

/// Declares a constant with the name of each bug, and the list `ROWS`. `suite` is the suite whose
/// swarm finds the bug.
macro_rules! named_bugs {
    ($($(#[doc = $doc:expr])+ $name:ident = $label:literal {
        suite: $suite:literal,
        layer: $layer:ident,
        difficulty: $difficulty:tt,
        rule: $rule:literal,
    })*) => {
        $($(#[doc = $doc])+ pub(crate) const $name: &str = $label;)*

        pub(super) const ROWS: &[super::NamedBug] = &[$(super::NamedBug {
            name: $name,
            suite: $suite,
            #[cfg(feature = "sim")]
            about: concat!($($doc),+),
            #[cfg(feature = "sim")]
            classification: $crate::bug_macros::classification!($layer, $difficulty, $rule),
        }),*];
    };
}

/// A bug that code selects by its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NamedBug {
    name: &'static str,
    suite: &'static str,
    #[cfg(feature = "sim")]
    about: &'static str,
    #[cfg(feature = "sim")]
    classification: sim_model::system::BugClassification,
}

/// Any planted bug. Each node gets its name in its [`labrpc::Tuning`]. A bug of an enum must also
/// be in the configuration of its lab.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BugId {
    Raft(raft::Bug),
    Service(rsm::Bug),
    Controller(shardmaster::Bug),
    Group(shardkv::Bug),
    Ring(ring::Bug),
    Named(&'static NamedBug),
}

impl BugId {
    /// The table. Without the feature `zoo`, it is empty.
    pub fn all() -> impl Iterator<Item = BugId> {
        let named = [
            limits::ROWS,
            damage::ROWS,
            stale::ROWS,
            pairs::ROWS,
            work::ROWS,
            syncs::ROWS,
            links::ROWS,
            commands::ROWS,
            space::ROWS,
            operations::ROWS,
            pipelines::ROWS,
            room::ROWS,
            procedures::ROWS,
        ];
        (raft::Bug::all().map(BugId::Raft))
            .chain(rsm::Bug::OF_REQUESTS.iter().copied().map(BugId::Service))
            .chain(shardmaster::Bug::ALL.iter().copied().map(BugId::Controller))
            .chain(shardkv::Bug::ALL.iter().copied().map(BugId::Group))
            .chain(ring::Bug::ALL.iter().copied().map(BugId::Ring))
            .chain(named.into_iter().flatten().map(BugId::Named))
            .filter(|_| cfg!(feature = "zoo"))
    }

    /// The name on the command line and in plans.
    pub const fn name(self) -> &'static str {
        match self {
            BugId::Raft(bug) => bug.name(),
            BugId::Service(bug) => bug.name(),
            BugId::Controller(bug) => bug.name(),
            BugId::Group(bug) => bug.name(),
            BugId::Ring(bug) => bug.name(),
            BugId::Named(row) => row.name,
        }
    }

    /// Whether the bug is in the package `protocols`, where only the simulator plants bugs.
    pub fn is_of_connections(self) -> bool {
        let name = self.name();
        name != pipelines::BATCH_READS_OLD_STATE
            && pipelines::ROWS.iter().any(|row| row.name == name)
    }

    /// Whether the bug is in the client that a command or a gateway uses, and not in a server.
    pub fn is_of_client_procedures(self) -> bool {
        let name = self.name();
        ![procedures::EARLIER_REPLY_COUNTS_AS_ALIVE, procedures::ROLLOUT_SKIPS_SILENT_NODE]
            .contains(&name)
            && procedures::ROWS.iter().any(|row| row.name == name)
    }

    /// Whether the bug is one of the ring, and not of Raft or a service on it.
    pub fn is_of_ring(self) -> bool {
        matches!(self, BugId::Ring(_) | BugId::Named(NamedBug { suite: "ring", .. }))
    }
}

pub(crate) mod commands;
pub(crate) mod damage;
pub(crate) mod limits;
pub(crate) mod links;
pub(crate) mod operations;
pub(crate) mod pairs;
pub(crate) mod pipelines;
pub(crate) mod procedures;
pub(crate) mod room;
pub(crate) mod space;
pub(crate) mod stale;
pub(crate) mod syncs;
pub(crate) mod work;

/// True if the run plants this bug: `bug!(tuning, limits::NAME)`. The macros of the labs accept the
/// same names, and [`crate::bug_macros`] explains the forms with `=>`.
#[allow(unused_macro_rules, reason = "it has the same forms as the macros of the labs")]
macro_rules! bug {
    ($tuning:expr, $kind:ident :: $name:ident => let $value:ident = $wrong:expr) => {
        let $value = if bug!($tuning, $kind::$name) { $wrong } else { $value };
    };
    ($tuning:expr, $kind:ident :: $name:ident => $wrong:expr) => {
        if bug!($tuning, $kind::$name) {
            $wrong;
        }
    };
    ($tuning:expr, $kind:ident :: $name:ident) => {
        cfg!(feature = "zoo") && $tuning.plants($crate::bugs::$kind::$name)
    };
}
pub(crate) use bug;

/// The named bugs of a suite, as the laboratory lists them. Without the feature `zoo`, there are
/// none.
#[cfg(feature = "sim")]
pub(crate) fn cards(suite: &str) -> Vec<sim_model::system::BugInfo> {
    let card = |bug| match bug {
        BugId::Named(row) if row.suite == suite => Some(sim_model::system::BugInfo {
            name: row.name,
            about: row.about.trim(),
            directed: None,
            classification: Some(row.classification),
        }),
        _ => None,
    };
    BugId::all().filter_map(card).collect()
}
