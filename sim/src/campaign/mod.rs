//! Campaigns: many runs on all cores, and a verdict.
//!
//! Runs execute in worker *processes*, each run on a fresh thread. A worker whose run hangs
//! describes that run, and is replaced. A worker that dies loses one run.
//!
//! Runs of real processes need no such guard, and execute in the process of the campaign.

mod brief_report;
mod commands;
mod determinism;
mod diagnosis;
mod failure_report;
mod finding;
pub(crate) mod guest;
pub(crate) mod hang;
mod interrupt;
mod isolated;
mod known;
pub(crate) mod layout;
mod merge;
mod parallel;
mod pool;
mod process;
mod progress;
mod result_file;
mod result_line;
mod seeds;
mod situations;
mod source_text;
mod statistics;
mod summary;
mod tested;
mod worker;

pub use commands::RunCommands;
pub use failure_report::failure_report;
pub use finding::{Divergence, Finding};
pub use guest::{guest_of_worker, select_guest};
pub use hang::{StuckRun, run_or_stop, run_with_timeout};
pub use interrupt::handle_interrupts;
pub use pool::{Options, run};
pub use seeds::{Partition, Seeds};
pub use summary::{CampaignSummary, CutShort};
pub(crate) use summary::{idle_note, waivers_text};
pub use worker::{WORKER, run_worker};

#[doc(hidden)]
pub use {
    failure_report::heading,
    interrupt::INTERRUPTED,
    merge::{BadLine, FileSummary, Merged, Run, Series, gaps},
    parallel::parallel_map,
    statistics::{conclusion, failure_interval, format_count, format_probability, passes_needed},
    summary::{coverage_notes, marks_text},
};

pub(crate) use crate::signature::{ANY_CHECK, Signature};
pub(crate) use brief_report::{ReportStyle, brief_text, detail_lines};
pub(crate) use commands::{cargo_run, program_command};
pub(crate) use failure_report::{divergence_report, finding_text, stuck_report};
pub(crate) use hang::{HangLimits, record_last_run, run_spec_or_stop, run_watched};
pub(crate) use interrupt::is_interrupted;
pub(crate) use isolated::IsolatedRuns;
pub(crate) use known::{AsideCounts, KnownRuns, SetAside, conclusion_with_known};
pub(crate) use pool::{CampaignRules, HangPolicy, RunPlace, describe_crash, run_in};
pub(crate) use source_text::excerpt_of;
pub(crate) use statistics::failure_bound;
pub(crate) use tested::{Tested, name_version};

use crate::internal::RunSpec;
use crate::scenario::{Scenario, Suite};
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::compat::api::items::campaign::*;

/// A run to execute.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Job {
    /// The name of the suite.
    pub suite: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The name of the bug to plant.
    #[serde(default)]
    pub bug: Option<String>,
    /// The names of the checks to disable.
    #[serde(default)]
    pub disabled_checks: Vec<String>,
}

impl Job {
    /// The job with the name and the options of a plan.
    pub fn of(plan: &crate::plan::Plan) -> Job {
        Job {
            suite: plan.suite.clone(),
            scenario: plan.scenario.clone(),
            seed: plan.seed,
            bug: plan.bug.clone(),
            disabled_checks: plan.disabled_checks.clone(),
        }
    }

    /// The suite and the scenario of the job. `None` if `suites` lacks either.
    pub fn find<'a>(&self, suites: &'a [Suite]) -> Option<(&'a Suite, &'a Scenario)> {
        let suite = suites.iter().find(|suite| suite.name == self.suite)?;
        Some((suite, suite.scenario(&self.scenario)?))
    }

    /// The plan of the run.
    ///
    /// # Panics
    /// If the suites have no such scenario.
    pub fn plan(&self, suites: &[Suite]) -> crate::plan::Plan {
        self.spec(suites).into_plan()
    }

    pub(crate) fn spec(&self, suites: &[Suite]) -> RunSpec {
        let (suite, scenario) = self.find(suites).expect("the suites have the scenario of the job");
        let mut spec = suite.spec(scenario, self.seed, self.bug.as_deref());
        spec.plan_mut().disabled_checks = self.disabled_checks.clone();
        spec
    }
}
