//! `debug` stops a run at an event, and shows or exports what its nodes have there.

use super::replay::event_number;
use super::source::SourceArgs;
use super::{OK, Usage, show, suggest};
use crate::campaign::hang::{run_or_report, run_with_timeout};
use crate::campaign::layout::{format_count, joined, wrapped};
use crate::plan::Plan;
use crate::runner::{Record, RunReport};
use crate::scenario::Suite;
use crate::system::System;
use labrpc::NodeId;
use labrpc::sim::paths::is_directory;
use labrpc::sim::{DiskVersion, DiskView, Inspection};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use timeline::{Timeline, shown_source, threads};

#[derive(clap::Args)]
pub(super) struct DebugArgs {
    /// Scenario, plan or failure directory to inspect.
    what: String,
    #[command(flatten)]
    source: SourceArgs,
    /// Stop the run after this event, such as e4711 [default: the last event].
    #[arg(long, value_name = "EVENT", value_parser = event_number)]
    at: Option<u64>,
    /// Inspect only this node, such as S2 [default: all nodes].
    #[arg(long, value_name = "NAME")]
    node: Option<String>,
    /// Show only this view [default: all three].
    #[arg(long, value_enum, value_name = "VIEW", conflicts_with = "export")]
    only: Option<InspectedView>,
    /// Copy the files of each node to a new directory below this one, such as DIR/S2.
    #[arg(long, value_name = "DIR")]
    export: Option<PathBuf>,
    /// Export the files as a power failure would leave them if it lost all unsynced changes.
    #[arg(long, requires = "export")]
    synced: bool,
}

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
enum InspectedView {
    State,
    Stacks,
    Files,
}

/// A run that has stopped.
struct StoppedRun {
    timeline: Timeline,
    inspection: Arc<Inspection>,
}

pub(super) fn debug(suites: &[Suite], args: &DebugArgs) -> Result<u8, Usage> {
    let run = args.source.choose(suites, &args.what)?;
    let record = Record::Inspected(args.at.unwrap_or(u64::MAX));
    let report = match run_or_report(&run.suite.system, &run.plan, record, run.timeout) {
        Ok(report) => report,
        Err(stuck) => return Ok(run.report_hang(&stuck)),
    };
    args.at.into_iter().try_for_each(|event| check_event(event, report.events))?;
    let run = StoppedRun::of(&report);
    let lanes = run.lanes(args.node.as_deref())?;
    let text = match &args.export {
        Some(directory) => {
            let version = if args.synced { DiskVersion::Durable } else { DiskVersion::Current };
            run.export(&lanes, version, directory)?
        }
        None => {
            let views = run.views(&lanes, args.only)?.into_iter();
            Vec::from_iter(views.map(|[title, text]| format!("{title}:\n{text}"))).join("\n")
        }
    };
    show(format_args!("{}\n{text}", run.heading()));
    Ok(OK)
}

/// Refuses an event that a run with this last one does not have.
pub(super) fn check_event(event: u64, last: u64) -> Result<(), Usage> {
    match event {
        0 => Err(Usage("there is no event e0; the first one is e1".into())),
        _ if event > last => {
            Err(Usage(format!("there is no event e{event}; the run ends at e{last}")))
        }
        _ => Ok(()),
    }
}

/// What a page shows of the nodes after an event. `None` if they show nothing, or the run hangs.
pub(super) fn for_page(
    (system, plan): (&System, &Plan),
    event: u64,
    timeout: Duration,
) -> Option<(u64, Vec<[String; 2]>)> {
    let run = StoppedRun::of(&run_with_timeout(system, plan, Record::Inspected(event), timeout)?);
    Some((event, run.views(&run.lanes(None).ok()?, None).ok()?))
}

impl StoppedRun {
    fn of(report: &RunReport) -> StoppedRun {
        let inspection = report.recording.as_ref().and_then(|it| it.inspection.clone());
        let inspection = inspection.expect("the run was asked for an inspection");
        StoppedRun { timeline: report.timeline(), inspection }
    }

    fn heading(&self) -> String {
        let Timeline { title, events, .. } = &self.timeline;
        let Some(last) = events.len().checked_sub(1) else { return format!("{title}\n") };
        let (number, seconds) = (self.timeline.number(last), events[last].time as f64 / 1e9);
        let event = wrapped("  ", 4, &self.timeline.sentence(last));
        format!("{title}, after e{number} at {seconds:.3} s:\n{}", joined(event))
    }

    fn lanes(&self, chosen: Option<&str>) -> Result<Vec<usize>, Usage> {
        let lanes = &self.timeline.lanes;
        let Some(name) = chosen else { return Ok((1..lanes.len()).collect()) };
        let lane = (1..lanes.len()).find(|it| lanes[*it].name.eq_ignore_ascii_case(name));
        let names = lanes[1..].iter().map(|it| &*it.name);
        Ok(vec![lane.ok_or_else(|| suggest::unknown_name("node", name, names))?])
    }

    fn views(
        &self,
        lanes: &[usize],
        only: Option<InspectedView>,
    ) -> Result<Vec<[String; 2]>, Usage> {
        use InspectedView::*;
        let views = [(State, "state"), (Stacks, "stacks"), (Files, "files")];
        let views = Vec::from_iter(views.into_iter().filter(|it| only.is_none_or(|v| v == it.0)));
        let mut sections = Vec::new();
        for &lane in lanes {
            for (view, name) in &views {
                let lines = match view {
                    State => self.state(lane),
                    Stacks => threads::stacks(&self.timeline, lane),
                    Files => self.files(lane),
                };
                let title = format!("{}, {name}", self.timeline.lanes[lane].name);
                sections.extend((!lines.is_empty()).then(|| [title, joined(lines)]));
            }
        }
        match (sections.is_empty(), &*views) {
            (true, [(_, name)]) => Err(self.lacks(lanes, name)),
            (true, _) => Err(self.lacks(lanes, "state, stacks or files")),
            (false, _) => Ok(sections),
        }
    }

    fn lacks(&self, lanes: &[usize], what: &str) -> Usage {
        Usage(match lanes {
            [lane] => format!("{} shows no {what} at this event", self.timeline.lanes[*lane].name),
            _ => format!("no node of this system shows any {what} at this event"),
        })
    }

    /// The fields that the events have set, and those that the node has shown.
    fn state(&self, lane: usize) -> Vec<String> {
        let shown =
            Vec::from_iter(self.inspection.fields.iter().filter(|it| it.node.slot() == lane));
        // The events have only short forms of a program's own fields, whose names have a dot.
        let has_own = shown.iter().any(|it| it.name.contains('.'));
        let mut rows = Vec::new();
        for (name, (value, at)) in self.timeline.last_fields(lane) {
            let place = shown_source(&self.timeline.events[at]).map(|it| format!(", {it}"));
            let origin = format!("e{}{}", self.timeline.number(at), place.unwrap_or_default());
            rows.extend((!has_own || !name.contains('.')).then_some((name, value, Some(origin))));
        }
        rows.extend(shown.iter().map(|it| (&*it.name, &*it.value, it.place.clone())));
        let width = rows.iter().map(|it| it.0.chars().count()).max().unwrap_or(0).min(30);
        let lines = rows.into_iter().flat_map(|(name, value, origin)| {
            let origin = origin.map_or(String::new(), |it| format!("  [{it}]"));
            wrapped(
                &format!("  {name:width$}  "),
                width + 4,
                &format!("{}{origin}", with_short_texts(value)),
            )
        });
        lines.collect()
    }

    /// `None` if the node has no files.
    fn disk(&self, lane: usize, version: DiskVersion) -> Option<DiskView<'_>> {
        let disk = self.inspection.disk(NodeId(lane as u32), version)?;
        disk.files().next().map(|_| disk)
    }

    fn files(&self, lane: usize) -> Vec<String> {
        let Some(disk) = self.disk(lane, DiskVersion::Current) else { return Vec::new() };
        let synced = self.disk(lane, DiskVersion::Durable);
        let lines = disk.files().filter(|name| !is_directory(name)).filter_map(|name| {
            let content = disk.read(name)?;
            let remark = match synced.and_then(|it| it.read(name)) {
                None => "; the name is not synced",
                Some(old) if old != content => "; has changes that are not synced",
                Some(_) => "",
            };
            Some(format!("  {name}  ({}{remark})", format_count(content.len(), "byte")))
        });
        lines.collect()
    }

    /// Writes nothing if the directory of any node exists.
    fn export(&self, lanes: &[usize], version: DiskVersion, to: &Path) -> Result<String, Usage> {
        let has_files = |lane: &&usize| {
            self.disk(**lane, version).or(self.disk(**lane, DiskVersion::Current)).is_some()
        };
        let targets = lanes.iter().filter(has_files);
        let targets =
            Vec::from_iter(targets.map(|it| (*it, to.join(&*self.timeline.lanes[*it].name))));
        if targets.is_empty() {
            return Err(self.lacks(lanes, "files"));
        } else if let Some((_, old)) = targets.iter().find(|it| it.1.symlink_metadata().is_ok()) {
            return Err(Usage(format!("`{}` exists; export to another directory", old.display())));
        }
        let mut text = String::new();
        for (lane, directory) in targets {
            let place = directory.display();
            let count = copy_files(self.disk(lane, version), &directory)
                .map_err(|why| Usage(format!("cannot write to `{place}`: {why}")))?;
            text += &format!("Wrote {} to {place}\n", format_count(count, "file"));
        }
        Ok(text)
    }
}

/// Shortens the long texts between quotes, which would hide the rest of a state.
fn with_short_texts(value: &str) -> String {
    const SHOWN: usize = 60;
    let shorten = |(nth, part): (usize, &str)| match part.char_indices().nth(SHOWN) {
        Some((end, _)) if nth % 2 == 1 => format!("{}...", &part[..end]),
        _ => part.to_owned(),
    };
    let mut is_escaped = false;
    let is_quote = move |letter| {
        let is_quote = letter == '"' && !is_escaped;
        is_escaped = letter == '\\' && !is_escaped;
        is_quote
    };
    Vec::from_iter(value.split(is_quote).enumerate().map(shorten)).join("\"")
}

/// Returns the number of files.
fn copy_files(disk: Option<DiskView<'_>>, to: &Path) -> std::io::Result<usize> {
    std::fs::create_dir_all(to)?;
    let Some(disk) = disk else { return Ok(0) };
    for name in disk.files() {
        // The program under test has chosen the name.
        if !Path::new(name).components().all(|it| matches!(it, Component::Normal(_))) {
            return Err(std::io::Error::other(format!("`{name}` is no path inside it")));
        }
        std::fs::create_dir_all(to.join(name.rsplit_once('/').map_or("", |it| it.0)))?;
        if !is_directory(name) {
            std::fs::write(to.join(name), disk.read(name).unwrap_or_default())?;
        }
    }
    Ok(disk.files().filter(|name| !is_directory(name)).count())
}

#[test]
fn only_long_texts_are_shortened() {
    let text = "é".repeat(70);
    let list = "1, ".repeat(30);
    let shown = with_short_texts(&format!(r#"{{"a\"b": "{text}", c: [{list}]}}"#));
    assert_eq!(shown, format!(r#"{{"a\"b": "{}...", c: [{list}]}}"#, "é".repeat(60)));
}
