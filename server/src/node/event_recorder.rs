//! Records the events and messages of a node: the last minute in memory, and on request all of them
//! in a file.
//!
//! The node only copies each event, and never waits for the file. Keys and values may be
//! confidential, so a recording has only the sizes of commands and messages.

use crate::cluster::admin;
use crate::cluster::config::NodeConfig;
use crate::cluster::status::DiskSpace;
use crate::files::ConfigError;
use crate::metrics;
use bytes::Bytes;
use labrpc::net::frame::FramedMessage;
use labrpc::net::{EventObserver, FIRST_CLIENT};
use labrpc::{Direction, EntryPayload, Event, Kind, NodeId, lock};
use std::collections::{BTreeMap, VecDeque};
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};
use timeline::lines::{EventLine, header};
use timeline::protocol::Translator;
use timeline::{EventKind, NodeLane, StateChange, TimelineEvent};

const RECENT_SPAN: Duration = Duration::from_secs(60);
/// A busy node keeps less than a minute. These events take about 1.5 MB.
const RECENT_EVENTS: usize = 16_384;
/// If more events wait for the file, further ones are dropped, and the file says so.
const FILE_BACKLOG: usize = 65_536;
/// A killed node loses the events of about this time.
const WRITE_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Clone, Debug)]
enum NodeActivity {
    /// With the size of its command.
    Emitted(Event, usize),
    FramedMessage {
        is_sent: bool,
        peer: NodeId,
        kind: Kind,
        direction: Direction,
        call: u64,
        size: usize,
    },
    Dropped(u64),
    Note(String),
}

type TimedActivity = (SystemTime, NodeActivity);

#[derive(Debug)]
pub(crate) struct EventRecorder(Mutex<RecorderState>);

#[derive(Debug)]
struct RecorderState {
    recent: VecDeque<TimedActivity>,
    /// Has translated the events before `recent` that have lasting effects.
    formatter: LineFormatter,
    /// The last change that these events made to each field.
    fields: BTreeMap<String, StateChange>,
    /// The last evicted events that moved the commit index and the applied index.
    indexes: [Option<Event>; 2],
    file: Option<(SyncSender<TimedActivity>, JoinHandle<()>)>,
    /// The events that the file lacks since its last one.
    dropped: u64,
}

impl EventRecorder {
    /// Appends to `file`, so that one file holds all boots of the node.
    pub fn new(node: &NodeConfig, file: Option<&Path>) -> Result<EventRecorder, ConfigError> {
        let names = (node.name.clone(), node.role.to_string());
        EventRecorder::of(node.id, names, metrics::messages::kinds(), file)
    }

    /// For a node of any store, with the kinds of its messages.
    pub fn of(
        id: NodeId,
        (alias, group): (String, String),
        kinds: Vec<Kind>,
        file: Option<&Path>,
    ) -> Result<EventRecorder, ConfigError> {
        let lane = NodeLane { name: id.to_string().into(), group, alias, client: false };
        let translator = Translator::default();
        let formatter = LineFormatter { id, lane, kinds, translator, knows_shards: true };
        let start = |path| {
            start_writer(path, formatter.clone()).map_err(|error| ConfigError {
                location: path.display().to_string(),
                problem: format!("cannot write the events: {error}; choose another file"),
            })
        };
        let file = file.map(start).transpose()?;
        let (recent, fields, indexes) = Default::default();
        Ok(EventRecorder(Mutex::new(RecorderState {
            recent,
            formatter,
            fields,
            indexes,
            file,
            dropped: 0,
        })))
    }

    fn add(&self, activity: NodeActivity) {
        let state = &mut *lock(&self.0);
        let now = SystemTime::now();
        if let Some((file, _)) = &state.file {
            let send = |activity| file.try_send((now, activity)).is_ok();
            if state.dropped > 0 && send(NodeActivity::Dropped(state.dropped)) {
                state.dropped = 0;
            }
            state.dropped += u64::from(state.dropped > 0 || !send(activity.clone()));
        }
        if state.recent.len() == RECENT_EVENTS {
            state.evict();
        }
        state.recent.push_back((now, activity));
    }

    pub fn note(&self, text: String) {
        self.add(NodeActivity::Note(text));
    }

    fn add_message(&self, is_sent: bool, peer: NodeId, message: &FramedMessage) {
        let FramedMessage { kind, direction, call, ref body } = *message;
        if kind != admin::KIND {
            self.add(NodeActivity::FramedMessage {
                is_sent,
                peer,
                kind,
                direction,
                call,
                size: body.len(),
            });
        }
    }

    /// The last minute, as the text of a file of events. Takes some milliseconds.
    pub fn last_minute(&self) -> String {
        let mut state = lock(&self.0);
        let start = SystemTime::now() - RECENT_SPAN;
        while state.recent.front().is_some_and(|(time, _)| *time < start) {
            state.evict();
        }
        state.update_fields(None);
        let (recent, mut formatter) = (state.recent.clone(), state.formatter.clone());
        let changes = state.fields.values().cloned().collect();
        drop(state);
        let begins = TimelineEvent {
            changes,
            ..TimelineEvent::new(0, EventKind::Note, "the recording begins")
        };
        let start = recent.front().map_or(start, |(time, _)| *time);
        let text = header(formatter.lane.clone()) + &formatter.line(start, begins).to_json();
        recent.iter().fold(text, |text, activity| text + &formatter.format(activity))
    }

    /// Waits until the file has all events.
    pub fn close(&self) {
        let mut state = lock(&self.0);
        let Some((file, writer)) = state.file.take() else { return };
        if state.dropped > 0 {
            let _ = file.send((SystemTime::now(), NodeActivity::Dropped(state.dropped)));
        }
        drop((file, state));
        let _ = writer.join();
    }
}

impl RecorderState {
    /// This runs for each event of a busy node, so it translates only rare events.
    fn evict(&mut self) {
        let Some((_, NodeActivity::Emitted(event, _))) = self.recent.pop_front() else { return };
        match event {
            Event::Committed { .. } => self.indexes[0] = Some(event),
            Event::Applied { .. } => self.indexes[1] = Some(event),
            Event::Recovered { .. }
            | Event::Term { .. }
            | Event::Role { .. }
            | Event::Installed { .. }
            | Event::Appended { content: EntryPayload::Membership(_), .. }
            | Event::ConfigAdopted { .. }
            | Event::Shard { .. } => self.update_fields(Some(event)),
            _ => {}
        }
    }

    /// Adds the last evicted indexes to the fields, and then a later event.
    fn update_fields(&mut self, later: Option<Event>) {
        for event in std::mem::take(&mut self.indexes).into_iter().flatten().chain(later) {
            for change in self.formatter.translate(&event, 0).changes {
                match &change {
                    StateChange::Set { field, .. } => _ = self.fields.insert(field.clone(), change),
                    StateChange::Clear { prefix } => {
                        self.fields.retain(|it, _| !it.starts_with(prefix))
                    }
                    _ => {}
                }
            }
        }
    }
}

impl EventObserver for EventRecorder {
    fn on_event(&self, event: &Event) {
        self.add(match *event {
            Event::Appended { index, term, content: EntryPayload::Command(ref command) } => {
                let content = EntryPayload::Command(Bytes::new());
                NodeActivity::Emitted(Event::Appended { index, term, content }, command.len())
            }
            _ => NodeActivity::Emitted(event.clone(), 0),
        });
    }

    fn on_send(&self, to: NodeId, message: &FramedMessage) {
        self.add_message(true, to, message);
    }

    fn on_receive(&self, from: NodeId, message: &FramedMessage) {
        self.add_message(false, from, message);
    }
}

fn start_writer(
    path: &Path,
    formatter: LineFormatter,
) -> io::Result<(SyncSender<TimedActivity>, JoinHandle<()>)> {
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    // The last boot may have ended within a line.
    let gap = if file.metadata()?.len() > 0 { "\n" } else { "" };
    let starts = TimelineEvent {
        changes: vec![StateChange::Forget],
        ..TimelineEvent::new(0, EventKind::Recover, "BOOT")
    };
    let starts = formatter.line(SystemTime::now(), starts).to_json();
    write!(file, "{gap}{}{starts}", header(formatter.lane.clone()))?;
    let (sender, receiver) = sync_channel(FILE_BACKLOG);
    let path = path.to_owned();
    let writer = std::thread::Builder::new().name("events".into()).spawn(move || {
        if let Err(error) = write_all(BufWriter::new(file), &path, &receiver, formatter) {
            let name = path.display();
            tracing::error!(target: "shardlab::node", "cannot write `{name}`, so it gets no more events: {error}");
        }
    })?;
    Ok((sender, writer))
}

fn write_all(
    mut file: BufWriter<File>,
    path: &Path,
    events: &Receiver<TimedActivity>,
    mut formatter: LineFormatter,
) -> io::Result<()> {
    while let Ok(first) = events.recv() {
        if DiskSpace::would_fill(path, 0) {
            return Err(io::Error::other("it would fill the disk"));
        }
        for activity in std::iter::once(first).chain(events.try_iter()).take(FILE_BACKLOG) {
            file.write_all(formatter.format(&activity).as_bytes())?;
        }
        file.flush()?;
        // Otherwise the node would have to wake this thread for almost every event.
        std::thread::sleep(WRITE_INTERVAL);
    }
    Ok(())
}

#[derive(Clone, Debug)]
struct LineFormatter {
    id: NodeId,
    lane: NodeLane,
    /// A received message has only the hash of its kind.
    kinds: Vec<Kind>,
    translator: Translator,
    /// False after a snapshot, which replaces the shards without an event for each.
    knows_shards: bool,
}

impl LineFormatter {
    fn line(&self, time: SystemTime, event: TimelineEvent) -> EventLine {
        let time = time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |it| it.as_nanos() as u64);
        EventLine::new(self.lane.name.clone(), TimelineEvent { time, ..event })
    }

    /// `size` is that of the event's command.
    fn translate(&mut self, emitted: &Event, size: usize) -> TimelineEvent {
        let mut event = self.translator.translate(0, emitted, |_| format!(" {size} bytes"));
        match *emitted {
            Event::Applied { index } => event.changes.push(StateChange::set("applied", index)),
            Event::Recovered { snapshot: (index, _), .. } | Event::Installed { index, .. }
                if index.0 > 0 =>
            {
                self.knows_shards = false;
                let unknown = ["shards ", "configuration", "members"];
                event.changes.extend(unknown.map(|it| StateChange::Clear { prefix: it.into() }));
            }
            Event::ConfigAdopted { config, .. } if !self.knows_shards => {
                event.changes = vec![StateChange::set("configuration", config)]
            }
            Event::Shard { .. } if !self.knows_shards => event.changes.clear(),
            _ => {}
        }
        event
    }

    fn format(&mut self, (time, activity): &TimedActivity) -> String {
        match *activity {
            NodeActivity::Emitted(ref emitted, size) => {
                let event = self.translate(emitted, size);
                self.line(*time, event).to_json()
            }
            NodeActivity::Note(ref text) => {
                self.line(*time, TimelineEvent::new(0, EventKind::Note, text.clone())).to_json()
            }
            NodeActivity::Dropped(count) => {
                let text =
                    format!("{count} events are MISSING here, because the file was too slow");
                self.line(*time, TimelineEvent::new(0, EventKind::Note, text)).to_json()
            }
            NodeActivity::FramedMessage { is_sent, peer, kind, direction, call, size } => {
                let name = self.kinds.iter().find(|known| **known == kind).unwrap_or(&kind);
                let reply = if direction == Direction::Reply { " reply" } else { "" };
                let kind = if is_sent { EventKind::Send } else { EventKind::Receive };
                let mut event = TimelineEvent::new(0, kind, format!("{name}{reply}, {size} bytes"));
                let is_node = peer.0 < FIRST_CLIENT;
                event.peer =
                    Some(if is_node { peer.to_string().into() } else { "a client".into() });
                let mut line = self.line(*time, event);
                let id = |from, to| is_node.then(|| format!("{from}-{to}-{call:x}{reply}"));
                if is_sent {
                    line.id = id(self.id, peer);
                } else {
                    line.cause = id(peer, self.id);
                }
                line.to_json()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterConfig;
    use labrpc::{Index, Role, Term};

    #[test]
    fn the_last_minute_is_bounded_keeps_the_role_and_has_no_commands() {
        let mut cluster = ClusterConfig::new(1);
        cluster.add_named("m1", "127.0.0.1:1", "data".into(), false).unwrap();
        let recorder = EventRecorder::new(cluster.find("m1").unwrap(), None).unwrap();
        let term = Term(3);
        recorder.on_event(&Event::Role { role: Role::Leader, term });
        recorder.on_event(&Event::Committed { index: Index(0) });
        for index in (1..=RECENT_EVENTS as u64 + 5).map(Index) {
            let content = EntryPayload::Command("secret".into());
            recorder.on_event(&Event::Appended { index, term, content });
        }
        let (run, _) = timeline::lines::read(&[("m1".into(), recorder.last_minute())]).unwrap();
        assert_eq!(run.events.len(), RECENT_EVENTS + 1);
        assert_eq!(
            ["role", "commit"].map(|it| run.events[0].sets(it)),
            [Some("leader"), Some("#0")]
        );
        assert_eq!(run.events[1].text, "appends #6@T3 6 bytes");
    }
}
