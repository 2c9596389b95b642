//! `explain`: finds the point of no return of a failing run.

use super::source::{SourceArgs, protect};
use super::{DEFAULT_COST, INCONCLUSIVE, OK, Usage, jobs, show, write};
use crate::explain::{self, ExplainError, ExplainOptions, MIN_FORKS, explanation_text};
use crate::scenario::Suite;
use std::io::IsTerminal;
use std::path::PathBuf;
use timeline::page::RunPage;

#[derive(clap::Args)]
pub struct ExplainArgs {
    /// Explain the failing run of this scenario, plan or failure directory.
    what: String,
    #[command(flatten)]
    source: SourceArgs,
    /// Maximum number of times to fork the run when estimating how likely it is to fail. With more
    /// forks, the command can detect smaller changes in that probability [default: 1500, or as few
    /// as 180 if runs are slow].
    #[arg(long, value_name = "N")]
    forks: Option<usize>,
    /// Number of threads to use. This does not affect the result [default: the number of cores].
    #[arg(long)]
    jobs: Option<usize>,
    /// Print the result as JSON.
    #[arg(long)]
    json: bool,
    /// Also write the run's HTML page, including the failure probability curves, to this file.
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

const MAX_FORKS: usize = 10_000_000;

pub fn explain(suites: &[Suite], args: &ExplainArgs) -> Result<u8, Usage> {
    let run = args.source.choose(suites, &args.what)?;
    args.out.iter().try_for_each(|out| protect(&args.what, out))?;
    if let Some(forks) = args.forks.filter(|it| !(MIN_FORKS..=MAX_FORKS).contains(it)) {
        return Err(Usage(format!("--forks is {forks}; use {MIN_FORKS} to {MAX_FORKS}")));
    }
    let jobs = jobs(args.jobs)?;
    let report = match run.record() {
        Ok(report) => report,
        Err(stuck) => return Ok(run.report_hang(&stuck)),
    };
    let usual = report.runs_within(DEFAULT_COST, MIN_FORKS as u64..=1_500) as usize;
    let forks = args.forks.unwrap_or(usual);
    let options = ExplainOptions { forks, jobs, hang_after: run.timeout };
    let timeline = report.timeline();
    let Some(violation) = &timeline.violation else {
        return Err(Usage(format!("{}: {}", timeline.title, ExplainError::Passes)));
    };
    if !args.json {
        let check = &violation.check;
        let event = timeline.number(violation.event);
        show(format_args!(
            "VIOLATED  {check}  at e{event} of {}\n  {}\n\n",
            timeline.title, violation.detail
        ));
    }
    if std::io::stderr().is_terminal() {
        userio::errln!("Forking the run up to {forks} times...\n");
    }
    let explanation = match explain::explain(&run.suite.system, &run.plan, &timeline, options) {
        Ok(explanation) => explanation,
        Err(error) => {
            userio::errln!("error: {error}");
            return Ok(INCONCLUSIVE);
        }
    };
    if args.json {
        super::print(&format!("{:#}\n", serde_json::json!(explanation)));
    } else {
        let event = explanation.largest_jump().map_or(explanation.event, |jump| jump.after.event);
        show(explanation_text(&explanation));
        show(format_args!("\nLook closer:  {} --around e{event}\n", run.commands.of("replay")));
    }
    if let Some(path) = &args.out {
        let explanation = Some(&explanation);
        let commands = run.commands.for_page(&timeline);
        let page = RunPage { explanation, commands, ..RunPage::of(&timeline) };
        write(path, page.to_html_with(crate::campaign::excerpt_of(&timeline).as_ref()))?;
        userio::errln!("Wrote {}", path.display());
    }
    Ok(OK)
}
