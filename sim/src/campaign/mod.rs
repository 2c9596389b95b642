//! Campaigns: many runs on all cores, and a verdict.
//!
//! Runs execute in worker *processes*, each run on a fresh thread. A worker whose run hangs
//! describes that run, and is replaced. A worker that dies loses one run.
//!
//! Runs of real processes need no such guard, and execute in the process of the campaign.

mod determinism;
mod faults;
mod interrupt;
mod isolated;
mod known;
mod merge;
mod pool;
mod progress;
mod result_file;
mod result_line;
mod situations;
mod statistics;
mod summary;
mod tested;
mod worker;

use sim_triage::{brief_report, commands, diagnosis, finding, parallel, seeds, source_text};
pub(crate) use sim_triage::{guest, hang, layout};

pub use commands::RunCommands;
pub(crate) use faults::faults_text;
pub use finding::{Divergence, Finding};
pub use guest::{WORKER, guest_of_worker, select_guest};
pub use hang::{StuckRun, run_or_stop, run_with_timeout};
pub use interrupt::handle_interrupts;
pub use pool::{Options, run};
pub use seeds::{Partition, Seeds};
pub use sim_triage::Job;
pub use sim_triage::failure_report::failure_report;
pub use summary::{CampaignSummary, CutShort};
pub(crate) use summary::{conclusion_or_doubt, idle_note, waivers_text};
pub use worker::run_worker;

pub use {
    interrupt::INTERRUPTED,
    merge::{BadLine, FileSummary, Merged, Run, Series, gaps},
    parallel::parallel_map,
    sim_triage::failure_report::heading,
    statistics::{conclusion, failure_interval, format_count, format_probability, passes_needed},
    summary::{coverage_notes, marks_text},
};

pub(crate) use brief_report::{ReportStyle, brief_text, detail_lines};
pub(crate) use commands::{cargo_run, program_command};
pub(crate) use hang::{HangLimits, record_last_run, run_watched};
pub(crate) use interrupt::is_interrupted;
pub(crate) use isolated::IsolatedRuns;
pub(crate) use known::{AsideCounts, KnownRuns, SetAside};
pub(crate) use pool::{CampaignRules, HangPolicy, RunPlace, describe_crash, run_in};
pub(crate) use sim_model::checks::signature::{ANY_CHECK, Signature};
pub(crate) use sim_triage::failure_report::{divergence_report, finding_text, stuck_report};
pub(crate) use source_text::excerpt_of;
pub(crate) use tested::{Tested, name_version};
