//! `view`: writes a run as a page, or in the format of another viewer.

use super::debug::{check_event, for_page};
use super::event_files::{EventFiles, has_events};
use super::source::{ChosenRun, SourceArgs, protect};
use super::{OK, Usage, show, write};
use crate::campaign::{excerpt_of, format_count};
use crate::scenario::Suite;
use clap::ValueEnum;
use std::path::PathBuf;
use timeline::Excerpt;
use timeline::page::RunPage;
use timeline::{Timeline, export, lines};

#[derive(clap::Args)]
pub struct ViewArgs {
    /// Scenario, plan or failure directory to show. You can also pass event files, which are merged
    /// into one timeline. They can come from `node start --events`, `replay --trace=json` or
    /// another system.
    #[arg(required = true)]
    what: Vec<String>,
    #[command(flatten)]
    source: SourceArgs,
    /// Show a second run below the first, loaded from a plan, failure directory or event file. If
    /// you omit the value, the same run is shown without its planted bug.
    #[arg(long, value_name = "RUN")]
    against: Option<Option<String>>,
    /// Add the state, stacks and files of all nodes after this event, such as e4711, to the page.
    /// You can repeat this option. The page always has them for the event at which a run fails.
    #[arg(long, value_name = "EVENT", value_parser = super::replay::event_number)]
    at: Vec<u64>,
    /// Output format, either an HTML page or input for another tool.
    #[arg(long, value_enum, default_value = "html")]
    format: ViewFormat,
    /// Write to this file [default: run.html, run.jsonl, run.pftrace or run.log].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum ViewFormat {
    Html,
    Json,
    Perfetto,
    Shiviz,
}

/// Events from files, or a run that has yet to be executed.
enum ViewInput<'a> {
    Events(Box<Timeline>),
    Run(Box<ChosenRun<'a>>),
}

impl ViewInput<'_> {
    /// If the run hangs, reports that and sets the exit code.
    fn into_timeline(self, code: &mut u8) -> Timeline {
        match self {
            ViewInput::Events(timeline) => *timeline,
            ViewInput::Run(run) => match run.record() {
                Ok(report) => report.timeline(),
                Err(stuck) => {
                    *code = run.report_hang(&stuck);
                    stuck.timeline
                }
            },
        }
    }
}

pub fn view(suites: &[Suite], args: &ViewArgs) -> Result<u8, Usage> {
    let out = output(args)?;
    let files = &mut EventFiles::default();
    let first = input(suites, &args.what, &args.source, files)?;
    let seed = if let ViewInput::Run(run) = &first { Some(run.plan.seed) } else { None };
    let second = second_input(suites, args, seed, files)?;
    let commands = if let ViewInput::Run(run) = &first { Some(run.commands.clone()) } else { None };
    let is_page = args.format == ViewFormat::Html;
    let replayed = match &first {
        ViewInput::Run(run) if is_page => Some((&run.suite.system, run.plan.clone(), run.timeout)),
        _ if args.at.is_empty() => None,
        _ if is_page => return Err(Usage("event files are not executed; leave out --at".into())),
        _ => {
            return Err(Usage("only a page can show the nodes; leave out --at or --format".into()));
        }
    };
    let mut code = OK;
    let run = first.into_timeline(&mut code);
    let last = run.skipped + run.events.len() as u64;
    args.at.iter().try_for_each(|event| check_event(*event, last))?;
    let failure = run.violation.as_ref().filter(|it| !it.is_stop()).map(|it| run.number(it.event));
    let inspect = |event| {
        let (system, plan, timeout) = replayed.as_ref()?;
        for_page((system, plan), event, *timeout)
    };
    let chosen = args.at.iter().map(|&event| {
        inspect(event)
            .ok_or_else(|| Usage(format!("no node shows anything at e{event}; try `debug`")))
    });
    let mut inspected = chosen.collect::<Result<Vec<_>, _>>()?;
    inspected.extend(failure.filter(|it| !args.at.contains(it)).and_then(inspect));
    let against = second.map(|second| second.into_timeline(&mut code));
    let excerpt = if commands.is_some() { excerpt_of(&run) } else { Excerpt::of(&run) };
    let commands = commands.map_or(Vec::new(), |commands| commands.for_page(&run));
    let page = RunPage { against: against.as_ref(), commands, inspected, ..RunPage::of(&run) };
    let bytes = match args.format {
        ViewFormat::Html => page.to_html_with(excerpt.as_ref()).into(),
        ViewFormat::Json => lines::write(&run).into(),
        ViewFormat::Perfetto => export::perfetto(&run),
        ViewFormat::Shiviz => shiviz(&run)?.into(),
    };
    write(&out, &bytes)?;
    let verdict = match &run.violation {
        Some(stop) if stop.is_stop() => stop.check.to_uppercase(),
        Some(violation) => format!("VIOLATED {}", violation.check),
        None => if run.is_checked { "ok" } else { "not checked" }.into(),
    };
    show(format_args!("{}: {verdict}\n", run.title));
    against.iter().for_each(|other| show(format_args!("against {}\n", other.title)));
    match against.map(|other| run.first_difference(&other)) {
        Some(Some(at)) => show(format_args!("The runs first differ at e{}.\n", run.number(at))),
        Some(None) => show("Both runs have the same events.\n"),
        None => {}
    }
    let events = format_count(run.events.len(), "event");
    let size = bytes.len().div_ceil(1_000);
    let last = if run.skipped > 0 { "the last " } else { "" };
    show(format_args!("Wrote {}: {last}{events}, {size} kB\n", out.display()));
    Ok(code)
}

fn output(args: &ViewArgs) -> Result<PathBuf, Usage> {
    let default = match args.format {
        ViewFormat::Html => "run.html",
        ViewFormat::Json => "run.jsonl",
        ViewFormat::Perfetto => "run.pftrace",
        ViewFormat::Shiviz => "run.log",
    };
    let out = args.out.clone().unwrap_or(default.into());
    args.what.iter().chain(args.against.iter().flatten()).try_for_each(|it| protect(it, &out))?;
    Ok(out)
}

fn second_input<'a>(
    suites: &'a [Suite],
    args: &ViewArgs,
    seed: Option<u64>,
    files: &mut EventFiles,
) -> Result<Option<ViewInput<'a>>, Usage> {
    match &args.against {
        None => Ok(None),
        Some(_) if args.format != ViewFormat::Html => {
            Err(Usage("only a page can show two runs; leave out --against or --format".into()))
        }
        Some(Some(other)) => input(
            suites,
            std::slice::from_ref(other),
            &args.source.for_other_run(other, seed),
            files,
        )
        .map(Some),
        Some(None) => match input(suites, &args.what, &args.source, files)? {
            ViewInput::Run(mut run) if run.plan.bug.is_some() => {
                run.plan.bug = None;
                Ok(Some(ViewInput::Run(run)))
            }
            _ => {
                Err(Usage("the run has no planted bug; name the second run: --against RUN".into()))
            }
        },
    }
}

fn input<'a>(
    suites: &'a [Suite],
    what: &[String],
    source: &SourceArgs,
    files: &mut EventFiles,
) -> Result<ViewInput<'a>, Usage> {
    if let [what] = what
        && !has_events(what)
    {
        return Ok(ViewInput::Run(Box::new(source.choose(suites, what)?)));
    }
    if source.seed.is_some() || source.bug.is_some() || !source.disabled_checks.is_empty() {
        return Err(Usage(
            "event files are not executed; leave out --seed, --bug and --disable".into(),
        ));
    }
    Ok(ViewInput::Events(Box::new(files.merge(what)?)))
}

/// Each event of this format has a clock that names all nodes, so the log can dwarf its input.
fn shiviz(run: &Timeline) -> Result<String, Usage> {
    const MAX_CLOCK_BYTES: usize = 512 << 20;
    let clock: usize = run.lanes.iter().map(|lane| lane.name.len() + 10).sum();
    match MAX_CLOCK_BYTES / clock {
        most if run.events.len() > most => Err(Usage(format!(
            "with these nodes, the limit for ShiViz is {most} events; choose another --format"
        ))),
        _ => Ok(export::shiviz(run)),
    }
}
