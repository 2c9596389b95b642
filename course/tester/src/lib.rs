//! The scenarios and checks of each part of the course, for any [`Submission`].
//!
//! Each part is a suite of the laboratory, and each of its scenarios is one test of the course. The
//! tester contains no solution, so students get all of it.

#![warn(missing_docs)]

mod common;
mod exact_put;
mod key_group;
mod kvraft;
mod kvsrv;
pub mod lessons;
pub mod preflight;
mod raft;
mod sandbox;
pub mod scan;
mod service_faults;
mod services;
mod shard;
mod submitted;
mod txn;
pub mod worker;
pub mod workload;

#[doc(hidden)]
pub use raft::raft_scenarios;
pub use sim::serializability;

/// For the packages of shardlab. These items may change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::exact_put::ExactPut;
    pub use crate::key_group::KeyGroup;
    pub use crate::kvraft::counter::{CounterOp, CounterRun, CounterServer};
    pub use crate::kvraft::sizes::StoredSizes;
    pub use crate::kvraft::{TESTS as REPLICATED_TESTS, store::ReplicatedKvOp};
    pub use crate::kvsrv::{LockStep, SingleKvOp, TESTS as SINGLE_TESTS};
    pub use crate::lessons::name_shard;
    pub use crate::service_faults::{FaultSeries, millis_in, without_replies};
    pub use crate::services::{
        ControllerHandle, KeyClient, KeyStore, LockHandle, ServerRole, ServiceRun, ServiceTests,
        Services,
    };
    pub use crate::shard::{
        CONFIG_STORE, FIRST_GROUP, KEY_GROUP, TESTS as SHARDED_TESTS, ops::ShardOp,
    };
}

use shardlab_labs::Submission;
use sim::scenario::Suite;
use std::process::ExitCode;

/// A part of the course.
#[derive(Clone, Copy)]
pub struct CoursePart {
    /// The name, such as `3B`. The order of the names is the order of the course.
    pub name: &'static str,
    /// What students build.
    pub title: &'static str,
    suite: fn(&'static str, Submission) -> Suite,
}

impl CoursePart {
    /// The tests of this part for a submission. The suite has the name of the part.
    pub fn suite(&self, submission: Submission) -> Suite {
        (self.suite)(self.name, submission)
    }
}

/// All parts, in the order of the course.
pub const PARTS: &[CoursePart] = &[
    CoursePart { name: "2", title: "Key/value server and lock", suite: kvsrv::suite },
    CoursePart { name: "3A", title: "Raft: leader election", suite: raft::suite },
    CoursePart { name: "3B", title: "Raft: log replication", suite: raft::suite },
    CoursePart { name: "3C", title: "Raft: persistence", suite: raft::suite },
    CoursePart { name: "3D", title: "Raft: log compaction", suite: raft::suite },
    CoursePart { name: "4A", title: "Replicated state machine", suite: kvraft::suite },
    CoursePart { name: "4B", title: "Key/value service on Raft", suite: kvraft::suite },
    CoursePart { name: "4C", title: "Key/value service with snapshots", suite: kvraft::suite },
    CoursePart { name: "5A", title: "Sharded store: moving shards", suite: shard::suite },
    CoursePart { name: "5B", title: "Sharded store: a failed controller", suite: shard::suite },
    CoursePart { name: "5C", title: "Sharded store: concurrent controllers", suite: shard::suite },
    CoursePart { name: "5D", title: "Leases, ranges and transactions", suite: txn::suite },
];

/// The suites of all parts.
pub fn suites(submission: Submission) -> Vec<Suite> {
    PARTS.iter().map(|part| part.suite(submission)).collect()
}

/// The command line of a student: `run 3A`, `replay`, `view` and the other commands of the
/// laboratory.
pub fn main(submission: Submission) -> ExitCode {
    if std::env::args_os().nth(1).is_some_and(|first| first == worker::ARGUMENT) {
        return worker::main(submission);
    }
    sim::cli::main(&suites(submission))
}

/// Like [`main`], but applies the grader's rules to the source, and `run` repeats its first seed.
/// `sources` has the name and the text of each file of the submission.
pub fn main_with_sources(submission: Submission, sources: &[(&str, &str)]) -> ExitCode {
    let first = std::env::args_os().nth(1).unwrap_or_default();
    if first == sim::campaign::WORKER || first == worker::ARGUMENT {
        return main(submission);
    }
    if let Err(refusal) = sources.iter().try_for_each(|(name, text)| scan::check(name, text)) {
        userio::errln!("error: the grader would refuse this submission: {refusal}");
        return ExitCode::from(sim::cli::USAGE);
    }
    let repeating = sim::cli::command_named_by_file()
        .mut_subcommand("run", |run| run.mut_arg("repeat_seeds", |it| it.default_value("1")));
    let code = sim::cli::execute(&suites(submission), &sim::cli::parse(repeating))
        .expect("the program has only the laboratory's commands");
    if first != "run" && first != "hunt" {
        return code;
    }
    // The warnings come last, where a student looks for the result.
    let warnings = preflight::warnings(preflight::course_directory().as_deref(), sources);
    for warning in &warnings {
        userio::errln!("warning: {}", warning.text);
    }
    if !warnings.iter().any(|warning| warning.is_fatal) {
        return code;
    }
    userio::errln!("error: the grader could not build this submission, and would give no points");
    if code == ExitCode::SUCCESS { ExitCode::from(sim::cli::VIOLATION) } else { code }
}
