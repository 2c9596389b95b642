//! Old names of items. Each module here has the names that the public module of the same name
//! re-exports; `a_b` stands for `a::b`.

pub mod campaign {
    use crate::campaign::{Job, RunCommands};
    use crate::compat::api::lab::{AnySystem, Report};
    use crate::plan::Plan;
    use crate::runner::Record;
    use crate::scenario::Suite;
    use std::collections::BTreeMap;
    use std::sync::Arc;
    use std::time::Duration;

    #[deprecated(note = "use `BadLine`")]
    pub type Bad = crate::campaign::BadLine;
    #[deprecated(note = "use `Finding`")]
    pub use crate::campaign::Finding as Found;
    #[deprecated(note = "use `FileSummary`")]
    pub type Read = crate::campaign::FileSummary;
    #[deprecated(note = "use `CampaignSummary`")]
    pub type Results = crate::campaign::CampaignSummary;
    #[deprecated(note = "use `Partition`")]
    pub type Shard = crate::campaign::Partition;
    #[deprecated(note = "use `Series`")]
    pub type Which = crate::campaign::Series;

    #[deprecated(note = "use `passes_needed`")]
    pub fn clean_needed(p: f64) -> Option<u64> {
        crate::campaign::passes_needed(p)
    }

    #[deprecated(note = "use `failure_interval`")]
    pub fn interval(failed: u64, runs: u64) -> (f64, f64) {
        crate::campaign::failure_interval(failed, runs)
    }

    #[deprecated(note = "use `coverage_notes`")]
    pub fn remarks(
        skipped: u64,
        waived: &BTreeMap<String, u64>,
        not_checked: &BTreeMap<String, u64>,
    ) -> String {
        crate::campaign::coverage_notes(skipped, waived, not_checked)
    }

    #[deprecated(note = "use `conclusion`")]
    pub fn statement(failed: u64, undecided: u64, runs: u64) -> String {
        crate::campaign::conclusion(failed, undecided, runs)
    }

    #[deprecated(note = "use `run_worker`")]
    pub fn work(suites: &[Suite]) -> bool {
        crate::campaign::run_worker(suites)
    }

    #[deprecated(note = "use the upper end of `failure_interval`, which is two-sided")]
    pub fn bound(runs: u64) -> f64 {
        crate::campaign::failure_bound(runs)
    }

    #[deprecated(note = "use `RunCommands`")]
    pub fn replay_command(program: &str, job: &Job) -> String {
        RunCommands::of_job(program, job).of("replay")
    }

    #[deprecated(note = "use `run_with_timeout`")]
    pub fn watched(
        system: &Arc<impl AnySystem + ?Sized>,
        plan: &Plan,
        record: Record,
        timeout: Duration,
    ) -> Option<Report> {
        crate::campaign::run_with_timeout(&system.clone().current(), plan, record, timeout)
            .map(Report::from)
    }
}

pub mod cli {
    use crate::scenario::Suite;
    use std::process::ExitCode;

    #[deprecated(note = "use `INCONCLUSIVE`")]
    pub const UNKNOWN: u8 = crate::cli::INCONCLUSIVE;

    #[deprecated(note = "use `main_with_help`")]
    pub fn main_beside(suites: &[Suite], others: &str) -> ExitCode {
        crate::cli::main_with_help(suites, others)
    }
}

pub mod lab {

    #[deprecated(note = "use `sim::runner::Record`")]
    pub use crate::runner::Record;
    #[deprecated(note = "use `sim::runner::RunOutcome`")]
    pub use crate::runner::RunOutcome as Outcome;
    #[deprecated(note = "use `sim::runner::RunSummary`")]
    pub type Summary = crate::runner::RunSummary;
}

pub mod lin {

    #[deprecated(note = "use `ContentInterner`")]
    pub use crate::lin::ContentInterner as Contents;
    #[deprecated(note = "use `KeyAccess`")]
    pub use crate::lin::KeyAccess as What;
    #[deprecated(note = "use `Partition`")]
    pub use crate::lin::Partition as Part;
    #[deprecated(note = "use `PartitionOp`")]
    pub use crate::lin::PartitionOp as PartOp;
    #[deprecated(note = "use `Partitions`")]
    pub use crate::lin::Partitions as Parts;
    #[deprecated(note = "use `SearchResult`")]
    pub use crate::lin::SearchResult as Searched;
    #[deprecated(note = "use `Counterexample`")]
    pub type Window = crate::lin::Counterexample;
    #[deprecated(note = "use `WrittenValue`")]
    pub use crate::lin::WrittenValue as Written;
}

pub mod oracle {
    use crate::compat::api::checks::{current_name, with_old_names};
    use crate::oracle::{CheckInfo, Violation};
    use labrpc::EntryPayload;
    use labrpc::sim::EventTime;

    #[deprecated(note = "use `CheckInfo`")]
    pub type Card = crate::oracle::CheckInfo;
    #[deprecated(note = "use `RUNNER_CHECKS`")]
    pub const DEMANDS: &[CheckInfo] = crate::oracle::RUNNER_CHECKS;
    #[deprecated(note = "use `INITIAL_STATE_DIGEST`")]
    pub const EMPTY_DIGEST: u64 = crate::oracle::INITIAL_STATE_DIGEST;
    #[deprecated(note = "use `Configuration`")]
    pub type Electorate = crate::oracle::Configuration;
    #[deprecated(note = "use `GroupIndex`")]
    pub use crate::oracle::GroupIndex as GroupAt;
    #[deprecated(note = "use `EntryDigest`")]
    pub type Item = crate::oracle::EntryDigest;
    #[deprecated(note = "use `GhostState`")]
    pub type Known = crate::oracle::GhostState;
    #[deprecated(note = "use `MarkCounts`")]
    pub type Marks = crate::oracle::MarkCounts;
    #[deprecated(note = "use `GroupLoad`")]
    pub type Messages = crate::oracle::GroupLoad;
    #[deprecated(note = "use `GhostServer`")]
    pub type Server = crate::oracle::GhostServer;
    #[deprecated(note = "use `FactKind`")]
    pub use crate::oracle::FactKind as Sort;
    #[deprecated(note = "use `CheckResult`")]
    pub type Verdict = crate::oracle::CheckResult;

    #[deprecated(note = "use `extend_state_digest`")]
    pub fn extend_digest(digest: u64, hash: u64) -> u64 {
        crate::oracle::extend_state_digest(digest, hash)
    }

    #[deprecated(note = "use `hash_of_payload`")]
    pub fn hash_of(content: &EntryPayload) -> u64 {
        crate::oracle::hash_of_payload(content)
    }

    #[deprecated(note = "use `recovery_violation`")]
    pub fn recovery_violated(detail: String, stamp: EventTime) -> Violation {
        crate::oracle::recovery_violation(detail, stamp)
    }

    #[deprecated(note = "use `all_checks`")]
    pub fn cards() -> Vec<&'static CheckInfo> {
        with_old_names().iter().collect()
    }

    #[deprecated(note = "use `runner_check`")]
    pub fn demand(id: &str) -> &'static CheckInfo {
        crate::oracle::runner_check(current_name(id))
    }

    #[deprecated(note = "use `runner_violation`")]
    pub fn violated(check: &str, detail: String, stamp: EventTime) -> Violation {
        crate::oracle::runner_violation(current_name(check), detail, stamp)
    }
}

pub mod plan {

    #[deprecated(note = "use `Action`")]
    pub use crate::plan::Action as Act;
    #[deprecated(note = "use `TriggerEvent`")]
    pub use crate::plan::TriggerEvent as Cue;
    #[deprecated(note = "use `FinalPhase`")]
    pub type Finale = crate::plan::FinalPhase;
    #[deprecated(note = "use `Condition`")]
    pub use crate::plan::Condition as Moment;
    #[deprecated(note = "use `OnTimeout`")]
    pub use crate::plan::OnTimeout as Otherwise;
    #[deprecated(note = "use `DelayedAction`")]
    pub type Reaction = crate::plan::DelayedAction;
    #[deprecated(note = "use `RuleAction`")]
    pub use crate::plan::RuleAction as What;
}

pub mod scenario {

    #[deprecated(note = "use `Origin`")]
    pub use crate::scenario::Origin as Group;
}

pub mod scenario_raft {
    use crate::plan::Knobs;

    #[deprecated(note = "use `sim::scenario::PlanBuilder`")]
    pub type Draw = crate::scenario::PlanBuilder;

    #[deprecated(note = "read `Plan::waived`")]
    pub use sim_scenarios::waivers::Expectation as Demand;

    #[deprecated(note = "read `Plan::waived`")]
    pub fn waiver(demand: Demand, knobs: &Knobs) -> Option<&'static str> {
        sim_scenarios::waivers::waiver(demand, knobs)
    }
}

pub mod scenario_swarm {
    use crate::plan::Plan;
    use crate::scenario::{Scenario, Suite};

    #[deprecated(note = "use `KV_SWARMS`")]
    pub const KV: &[Scenario] = crate::scenario::swarm::KV_SWARMS;
    #[deprecated(note = "use `MASTER_SWARMS`")]
    pub const MASTER: &[Scenario] = crate::scenario::swarm::MASTER_SWARMS;
    #[deprecated(note = "use `RAFT_SWARMS`")]
    pub const RAFT: &[Scenario] = crate::scenario::swarm::RAFT_SWARMS;
    #[deprecated(note = "use `SHARD_SWARMS`")]
    pub const SHARDS: &[Scenario] = crate::scenario::swarm::SHARD_SWARMS;

    #[deprecated(note = "use `single_nemesis`")]
    pub fn alone(suite: &Suite, nemesis: &str, seed: u64) -> Option<Plan> {
        crate::scenario::swarm::single_nemesis(suite, nemesis, seed)
    }

    #[deprecated(note = "use `nemesis_descriptions`")]
    pub fn nemeses() -> impl Iterator<Item = (&'static str, &'static str)> {
        crate::scenario::swarm::nemesis_descriptions()
    }
}

pub mod shard {

    #[deprecated(note = "use `ControllerReply`")]
    pub use crate::shard::ControllerReply as Answer;
    #[deprecated(note = "use `ControllerRequest`")]
    pub use crate::shard::ControllerRequest as Ask;
    #[deprecated(note = "use `ObservedConfig`")]
    pub type Config = crate::shard::ObservedConfig;
    #[deprecated(note = "use `ConfigHistory`")]
    pub type Configs = crate::shard::ConfigHistory;
}

pub mod shrink {

    #[deprecated(note = "use `FairnessGuard`")]
    pub use crate::shrink::FairnessGuard as Care;
    #[deprecated(note = "use `ShrinkError`")]
    pub use crate::shrink::ShrinkError as Lost;
    #[deprecated(note = "use `Tester`")]
    pub use crate::shrink::Tester as Oracle;
}

pub mod zoo {

    #[deprecated(note = "use `RunLimits`")]
    pub type Caps = crate::zoo::RunLimits;
    #[deprecated(note = "use `Measurement`")]
    pub type Cell = crate::zoo::Measurement;
    #[deprecated(note = "use `Baseline`")]
    pub type Clean = crate::zoo::Baseline;
    #[deprecated(note = "use `Method`")]
    pub use crate::zoo::Method as Column;

    #[deprecated(note = "use `build_id`")]
    pub fn build() -> std::io::Result<String> {
        crate::zoo::build_id()
    }

    #[deprecated(note = "use `detection_gaps`")]
    pub fn waits(detections: &[u64]) -> Vec<u64> {
        crate::zoo::detection_gaps(detections)
    }
}

pub mod root {
    #[deprecated(note = "use `sim::system::kv`")]
    pub use crate::compat::api::kv;
    #[deprecated(note = "use `sim::runner`")]
    pub use crate::compat::api::lab;
    #[deprecated(note = "use `sim::system`")]
    pub use crate::compat::api::raft;
}

pub mod testing {
    use crate::compat::api::checks::current_name;
    use crate::compat::api::lab::{AnySystem, Report};
    use crate::plan::Plan;
    use crate::runner::Record;
    use crate::scenario::Suite;
    use std::ops::Range;
    use std::sync::Arc;

    #[deprecated(note = "use `detects`")]
    pub fn kills(suite: &Suite, bug: &str, scenario: &str, check: &str, seeds: Range<u64>) {
        crate::testing::detects(suite, bug, scenario, current_name(check), seeds);
    }

    #[deprecated(note = "use `execute_plan`")]
    pub fn run_watched(
        system: &Arc<impl AnySystem + ?Sized>,
        plan: &Plan,
        record: Record,
    ) -> Report {
        crate::testing::execute_plan(&system.clone().current(), plan, record).into()
    }
}
