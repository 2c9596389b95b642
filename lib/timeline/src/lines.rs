//! Events as JSON lines (`docs/reference/event-format.md`), and the merging of several files.
//!
//! The clocks of nodes differ, so times alone cannot order their events. The merge keeps the order
//! of each node, and puts each event after its cause. Only then do the times decide.

use crate::{
    DeliveryOutcome, EventKind, FailedCheck, NodeLane, StateChange, Timeline, TimelineEvent,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// The name and version of the format.
pub const FORMAT: &str = "shardlab-events/1";

/// The version of the format that a header names.
fn version(format: &str) -> Option<u64> {
    format.strip_prefix("shardlab-events/")?.parse().ok()
}

/// Why a file is refused if it has a header of a later release. Its other lines may be unreadable.
fn newer_format(name: &str, text: &str) -> Option<String> {
    text.lines().zip(1..).find_map(|(line, number)| {
        let header: serde_json::Value = serde_json::from_str(line).ok()?;
        let format = header["format"].as_str().filter(|it| version(it) > version(FORMAT))?;
        Some(format!(
            "`{name}`, line {number}: the events have the format `{format}`, which is newer than \
             this version reads (`{FORMAT}`); upgrade shardlab"
        ))
    })
}

/// A page with more lanes could not be drawn.
pub const MAX_NODES: usize = 256;

/// A line that describes the run and its nodes. A file may have any number of them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderLine {
    format: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(default)]
    nodes: Vec<NodeLane>,
    #[serde(default)]
    skipped: u32,
    #[serde(default)]
    checked: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    violation: Option<FailedCheck<String>>,
}

/// A line with an event. In contrast to a [`TimelineEvent`], it refers to other events by id.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EventLine {
    /// Unique in all files. Needed only if another line refers to this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    time: u64,
    #[serde(default, skip_serializing_if = "str::is_empty")]
    node: Arc<str>,
    #[serde(default)]
    kind: EventKind,
    text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    peer: Option<Arc<str>>,
    /// The id of [the cause](TimelineEvent::cause).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    outcome: Option<DeliveryOutcome>,
    #[serde(skip_serializing_if = "Option::is_none")]
    point: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    changes: Vec<StateChange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<Arc<str>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    marks: Vec<String>,
}

impl EventLine {
    /// The line for an event of a node, without any ids.
    pub fn new(node: Arc<str>, event: TimelineEvent) -> EventLine {
        let TimelineEvent { time, kind, text, peer, outcome, changes, source, marks, .. } = event;
        let (id, cause, point) = (None, None, None);
        EventLine {
            id,
            time,
            node,
            kind,
            text,
            peer,
            cause,
            outcome,
            point,
            changes,
            source,
            marks,
        }
    }

    /// The line as text, with its line break.
    pub fn to_json(&self) -> String {
        json_line(self)
    }
}

fn json_line(line: &impl Serialize) -> String {
    serde_json::to_string(line).expect("a line has no maps") + "\n"
}

/// The first line of the file of one node.
pub fn header(node: NodeLane) -> String {
    json_line(&HeaderLine { format: FORMAT.into(), nodes: vec![node], ..HeaderLine::default() })
}

/// A timeline as the text of a file. The id of each event is its number, as in `e4711`.
pub fn write(timeline: &Timeline) -> String {
    let id = |event: usize| format!("e{}", timeline.number(event));
    let mut text = json_line(&HeaderLine {
        format: FORMAT.into(),
        title: timeline.title.clone(),
        nodes: timeline.lanes[1..].to_vec(),
        skipped: timeline.skipped.try_into().unwrap_or(u32::MAX),
        checked: timeline.is_checked,
        violation: timeline.violation.clone().map(|violation| violation.map_events(id)),
    });
    for (at, event) in timeline.events.iter().enumerate() {
        let line = EventLine::new(timeline.lanes[event.lane].name.clone(), event.clone());
        let (cause, point) = (event.cause.map(id), event.point.map(id));
        text += &EventLine { id: Some(id(at)), cause, point, ..line }.to_json();
    }
    text
}

/// An upper bound for the number of JSON values in a text, without parsing it.
pub fn most_values(text: &str) -> usize {
    1 + text.bytes().filter(|byte| matches!(byte, b',' | b'{' | b'[')).count()
}

/// Why files of events cannot be read, as one line for the user.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct EventFileError(String);

/// Merges files, given as name and text. Also returns warnings: about incomplete lines, as a killed
/// node leaves them, and about causes that no file contains.
///
/// # Errors
/// If a file has a newer format, a line is malformed, two events have the same id, the causes form
/// a cycle, or there are no events or too many nodes.
pub fn read(files: &[(String, String)]) -> Result<(Timeline, Vec<String>), EventFileError> {
    let names: Vec<&str> = files.iter().map(|(name, _)| name.as_str()).collect();
    let mut merger = Merger {
        timeline: Timeline::new(names.join(", ")),
        queues: vec![VecDeque::new()],
        positions: BTreeMap::new(),
        violation: None,
        count: 0,
    };
    let mut warnings = Vec::new();
    for (name, text) in files {
        for (line, number) in text.lines().zip(1..) {
            match merger.add(line) {
                Ok(true) => {}
                Ok(false) => {
                    warnings.push(format!("`{name}`, line {number}: skipped an incomplete line"))
                }
                Err(why) => {
                    let advice = "see docs/reference/event-format.md";
                    let malformed = format!("`{name}`, line {number}: {why} ({advice})");
                    return Err(EventFileError(newer_format(name, text).unwrap_or(malformed)));
                }
            }
        }
    }
    warnings.extend(merger.missing_causes());
    let failed = |why| EventFileError(format!("`{}`: {why}", names.join("`, `")));
    Ok((merger.finish().map_err(failed)?, warnings))
}

struct Merger {
    timeline: Timeline,
    /// For each lane, the events that wait for their place, with their ranks in the input. In
    /// boxes, the spare capacity of a queue costs little.
    queues: Vec<VecDeque<(usize, Box<EventLine>)>>,
    /// All ids, with the position of each event that has its place.
    positions: BTreeMap<String, Option<usize>>,
    violation: Option<FailedCheck<String>>,
    count: usize,
}

impl Merger {
    fn lane(&mut self, name: &Arc<str>) -> Result<usize, String> {
        let lanes = &mut self.timeline.lanes;
        if let Some(lane) = lanes.iter().position(|lane| lane.name == *name) {
            return Ok(lane);
        }
        if lanes.len() > MAX_NODES {
            return Err(format!("there are more than {MAX_NODES} nodes"));
        }
        lanes.push(NodeLane { name: name.clone(), ..NodeLane::default() });
        self.queues.push(VecDeque::new());
        Ok(lanes.len() - 1)
    }

    /// Returns false if the line ends too early.
    fn add(&mut self, line: &str) -> Result<bool, String> {
        let reason = |error: serde_json::Error| error.to_string().replace("at line 1 ", "at ");
        let event: EventLine = match serde_json::from_str(line) {
            Ok(event) => event,
            Err(_) if line.trim().is_empty() => return Ok(true),
            Err(error) => {
                return match serde_json::from_str::<serde_json::Value>(line) {
                    Err(error) if error.is_eof() => Ok(false),
                    Ok(value) if value.get("process").is_some() => {
                        Err("this is a history and not an event; use `check-history --html`".into())
                    }
                    Ok(value) if value.get("format").is_some() => self
                        .add_header(serde_json::from_value(value).map_err(reason)?)
                        .map(|()| true),
                    _ => Err(reason(error)),
                };
            }
        };
        if let Some(id) = &event.id
            && self.positions.insert(id.clone(), None).is_some()
        {
            return Err(format!(
                "an earlier event has the id `{id}`; pass no file twice, and use new files for a new cluster"
            ));
        }
        let lane = self.lane(&event.node)?;
        for change in &event.changes {
            if let StateChange::Set { node: Some(node), .. } = change {
                self.lane(node)?;
            }
        }
        self.queues[lane].push_back((self.count, Box::new(event)));
        self.count += 1;
        Ok(true)
    }

    fn add_header(&mut self, header: HeaderLine) -> Result<(), String> {
        if header.format != FORMAT {
            return Err(format!(
                "the format is `{}`, but this version reads `{FORMAT}`",
                header.format
            ));
        }
        for node in header.nodes {
            let lane = self.lane(&node.name)?;
            self.timeline.lanes[lane] = node;
        }
        if !header.title.is_empty() {
            self.timeline.title = header.title;
        }
        self.timeline.skipped += u64::from(header.skipped);
        self.timeline.is_checked |= header.checked;
        self.violation = self.violation.take().or(header.violation);
        Ok(())
    }

    /// A warning about unknown ids. They are expected for messages of nodes without a file.
    fn missing_causes(&self) -> Option<String> {
        let has_lane = |peer: &Arc<str>| self.timeline.lanes.iter().any(|lane| lane.name == *peer);
        let lines = self.queues.iter().flatten().map(|(_, line)| line);
        let lines = lines.filter(|line| line.peer.as_ref().is_none_or(has_lane));
        let ids = lines.flat_map(|line| line.cause.iter().chain(&line.point));
        let mut missing = ids.filter(|id| !self.positions.contains_key(*id));
        let (first, count) = (missing.next()?, missing.count() + 1);
        Some(format!(
            "events refer to ids that no file contains, such as `{first}` ({count} in all)"
        ))
    }

    fn finish(mut self) -> Result<Timeline, String> {
        let heads = self.queues.iter().filter_map(VecDeque::front);
        let start = heads.map(|(_, line)| line.time).min().ok_or("there are no events")?;
        // The simulator's times count from the start of the run already.
        let start = if self.timeline.is_checked { 0 } else { start };
        // How far the clock of each node is known to be behind.
        let mut lags = vec![0; self.queues.len()];
        let mut now = start;
        self.timeline.events.reserve_exact(self.count);
        for position in 0..self.count {
            let (time, lane) = self.next(&lags)?;
            let (_, line) = self.queues[lane].pop_front().expect("the lane has an event");
            now = now.max(time);
            lags[lane] += now - time;
            let find = |id: Option<String>| *self.positions.get(&id?)?;
            let (cause, point) = (find(line.cause), find(line.point));
            let EventLine { id, kind, text, peer, outcome, changes, source, marks, .. } = *line;
            self.positions.extend(id.map(|id| (id, Some(position))));
            let time = now - start;
            let event = TimelineEvent {
                time,
                lane,
                kind,
                text,
                peer,
                cause,
                outcome,
                point,
                changes,
                source,
                marks,
            };
            self.timeline.events.push(event);
        }
        let mut unknown = None;
        let find = |id: String| {
            let position = self.positions.get(&id).copied().flatten();
            position.unwrap_or_else(|| {
                unknown = Some(format!("the violation names the id `{id}`, which no event has"));
                0
            })
        };
        self.timeline.violation = self.violation.map(|violation| violation.map_events(find));
        self.timeline.derive_outcomes();
        unknown.map_or(Ok(self.timeline), Err)
    }

    /// The time and the lane of the earliest event that does not wait for its cause.
    fn next(&self, lags: &[u64]) -> Result<(u64, usize), String> {
        let heads =
            self.queues.iter().enumerate().filter_map(|(lane, queue)| Some((lane, queue.front()?)));
        let waits = |line: &EventLine| {
            line.cause.iter().chain(&line.point).any(|id| self.positions.get(id) == Some(&None))
        };
        let ready = heads.clone().filter(|(_, (_, line))| !waits(line));
        let first = ready
            .map(|(lane, (rank, line))| (line.time.saturating_add(lags[lane]), rank, lane))
            .min();
        first.map(|(time, _, lane)| (time, lane)).ok_or_else(|| {
            let id =
                heads.clone().find_map(|(_, (_, line))| line.cause.clone()).unwrap_or_default();
            format!("the causes form a cycle before `{id}`; list the events of each node in order")
        })
    }
}
