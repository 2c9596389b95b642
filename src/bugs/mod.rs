//! The table of all planted bugs.
//!
//! A bug with a targeted scenario has its row in its lab's `bugs` module. Each file in this folder
//! has the bugs that need one kind of situation, and measures whether the swarms reach it.
//! [`crate::bug_macros`] explains the rows.

mod commands;
mod damage;
mod defaults;
mod limits;
mod links;
mod operations;
mod pairs;
mod pipelines;
mod procedures;
mod room;
mod space;
mod stale;
mod syncs;
mod transactions;
mod work;

pub(crate) use crate::bug_macros::bug;
use crate::{raft, ring, rsm, shardkv, shardmaster};

const TABLE: &[&[BugRow]] = &[
    raft::bugs::ROWS,
    raft::bugs::membership::ROWS,
    rsm::bugs::ROWS,
    shardmaster::bugs::ROWS,
    shardkv::bugs::ROWS,
    ring::bugs::ROWS,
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
    defaults::ROWS,
    transactions::ROWS,
];

/// A mistake that can be planted in the labs. It has an effect only with the feature `zoo`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash, serde::Serialize)]
pub struct Bug(&'static str);

/// What the table says about a bug.
pub(crate) struct BugRow {
    pub bug: Bug,
    pub suite: &'static str,
    /// The targeted scenario and its check, if there is one.
    pub directed: &'static [(&'static str, &'static str)],
    #[cfg(feature = "sim")]
    pub about: &'static str,
    #[cfg(feature = "sim")]
    pub classification: sim_model::system::BugClassification,
}

fn rows() -> impl Iterator<Item = &'static BugRow> {
    TABLE.iter().copied().flatten()
}

impl Bug {
    pub(crate) const fn new(name: &'static str) -> Bug {
        Bug(name)
    }

    /// The name on the command line and in plans.
    pub const fn name(self) -> &'static str {
        self.0
    }

    /// The bug with this name.
    pub fn named(name: &str) -> Option<Bug> {
        rows().map(|row| row.bug).find(|bug| bug.name() == name)
    }

    /// The bugs for which this suite has a targeted scenario.
    pub fn targeted_in(suite: &str) -> impl Iterator<Item = Bug> {
        rows().filter(move |row| row.suite == suite && !row.directed.is_empty()).map(|row| row.bug)
    }

    /// Whether this suite finds the bug.
    pub fn is_of(self, suite: &str) -> bool {
        rows().any(|row| row.bug == self && row.suite == suite)
    }

    /// Whether the bug is in the package `protocols`, where only the simulator plants bugs.
    pub fn is_of_connections(self) -> bool {
        self != Bug::BatchReadsOldState && pipelines::ROWS.iter().any(|row| row.bug == self)
    }

    /// Whether the bug is in the client that a command or a gateway uses, and not in a server.
    pub fn is_of_client_procedures(self) -> bool {
        self != Bug::EarlierReplyCountsAsAlive && procedures::ROWS.iter().any(|row| row.bug == self)
    }
}

/// The bugs of a suite, as the laboratory lists them. Without the feature `zoo`, there are none.
#[cfg(feature = "sim")]
pub(crate) fn cards(suite: &str) -> Vec<sim_model::system::BugInfo> {
    let card = |row: &BugRow| sim_model::system::BugInfo {
        name: row.bug.name(),
        about: row.about.trim(),
        directed: row.directed.first().copied(),
        classification: Some(row.classification),
    };
    rows().filter(|row| cfg!(feature = "zoo") && row.suite == suite).map(card).collect()
}
