//! A simulator for distributed systems: it executes thousands of runs under faults, each drawn from
//! a seed.
//!
//! * [`plan`]: a run as data, drawn from a scenario and a seed or written by hand;
//! * [`runner`]: executes one plan;
//! * [`oracle`]: the checks, and what they know about all servers;
//! * [`system`]: the interface that a system under test implements;
//! * [`shard`]: the interface that a shard controller implements, and the checks of configurations
//!   and shards;
//! * [`history`], [`lin`]: what clients observed, and the check that it is linearizable;
//! * [`levels`], [`serializability`]: the checks of weaker levels, and of transactions;
//! * [`scenario`]: the scenarios;
//! * [`campaign`]: many runs in parallel, with their progress and results;
//! * [`zoo`]: measures how many runs it takes to find each planted bug;
//! * [`shrink`]: reduces a failing plan to a smaller one that still fails;
//! * [`explain`]: forks a failing run to find its point of no return;
//! * [`cli`]: the command line, for any system under test;
//! * [`testing`]: scenarios as tests for `cargo test`.
//!
//! This package depends on no particular implementation. To test one, implement
//! [`SystemUnderTest`](system::SystemUnderTest). The [`prelude`] has the names that you need.

#![warn(missing_docs)]

pub mod campaign;
mod check_history;
pub mod cli;
pub mod explain;
pub mod history;
pub mod prelude;
pub mod scenario;
pub mod shrink;
pub mod testing;
pub mod zoo;

pub use labrpc;
#[doc(inline)]
pub use sim_check::{levels, serializability};
#[doc(inline)]
pub use sim_model::system;
pub use timeline;

pub use campaign::guest::replace_handover;
pub use campaign::hang::record_last_run;
pub use check_history::ConsistencyModel;
pub use explain::shared_prefix::run as run_with_shared_prefix;
pub use sim_check::{KafkaLog, SetElements, check_store};
pub use sim_model::{
    CodeAct, CodeEvent, CodeObserver, CodeRemark, LockDelay, LockPlace, PlannedCall, UserProgram,
    missed_situation,
};
pub use sim_scenarios::{Episode, FaultDraw, FaultKind, FaultProfile, FaultTargets, SystemShape};

/// A linearizability checker: see [`sim_check::lin`].
pub mod lin {
    pub use sim_check::lin::{
        Counterexample, Decision, Execution, Kv, Limits, Model, NEVER, Register, Search,
        SearchResult, Spec, Timed, Verdict, check, check_watched, check_with_hints, sort,
    };
}

/// The checks that are made at every event of a run: see [`sim_oracle`].
pub mod oracle {
    pub use sim_model::checks::{Symptom, ViolationFacts};
    pub use sim_oracle::{
        ALWAYS_ENABLED, CheckInfo, CheckResult, Committed, Configuration, Durable, EntryDigest,
        Fact, FactKind, GhostServer, GhostState, GroupLoad, Invariant, LogView, MARKS, Mark,
        Memory, Needs, Quorums, RUNNER_CHECKS, ServiceSnapshot, Violation, When, all_checks, pairs,
        ring, runner_check, shard,
    };
}

/// A run as data, which can be printed, saved, edited and replayed.
pub mod plan {
    pub use sim_model::plan::{
        Action, Client, ClientProtocol, Condition, DelayedAction, Engines, FORMAT, Fault,
        FinalPhase, Knobs, KvOp, MessageClass, OnTimeout, Op, OwnSetting, Plan, PlanError,
        PlannedCondition, PlannedOp, PlannedTtl, PlannedTxn, ReadMode, RuleAction, SETTINGS,
        Selector, SettingInfo, Step, Trigger, TriggerEvent, Verb,
    };
    pub use sim_model::{ClusterProcedure, Operator, OperatorCommand, Procedure, RingProcedure};
}

/// Runs one plan: see [`sim_runner`].
pub mod runner {
    pub use sim_runner::{
        Record, Recording, RunFork, RunOutcome, RunReport, RunSummary, StateSample, commit_unit,
        inspect_failure, missing_history, replicated_log, run_fork_here, run_here, run_plan,
    };
}

/// The interface of a shard controller, and the checks of configurations and shards.
pub mod shard {
    pub use sim_model::system::controller::{
        Controller, ControllerReply, ControllerRequest, ControllerSystem, ObservedConfig,
    };
    pub use sim_oracle::shard::{ConfigError, ConfigHistory, Ownership};
}
