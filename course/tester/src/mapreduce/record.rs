//! What the processes of a run have done so far.

use labrpc::{NodeId, Time};
use shardlab_labs::mapreduce::FileAction;

/// An index into [`JobRecord::processes`].
pub(super) type ProcessId = usize;

#[derive(Default)]
pub(super) struct JobRecord {
    pub(super) processes: Vec<ProcessRecord>,
    pub(super) maps: Vec<FunctionCall>,
    pub(super) reduces: Vec<FunctionCall>,
    pub(super) file_events: Vec<FileEvent>,
    /// When an input was last mapped, or a key reduced, for the first time.
    pub(super) last_progress: Time,
    /// Whether a worker has crashed or paused.
    pub(super) has_faults: bool,
    pub(super) is_done: bool,
    /// The first worker that has exited while the output was incomplete, as a sentence.
    pub(super) early_exit: Option<String>,
}

pub(super) struct ProcessRecord {
    pub(super) node: NodeId,
    pub(super) has_paused: bool,
    pub(super) end: Option<(Time, Ending)>,
}

pub(super) enum Ending {
    Crash,
    /// With a sentence about it.
    Exit(String),
}

/// A call of the map or the reduce function.
pub(super) struct FunctionCall {
    pub(super) process: ProcessId,
    pub(super) start: Time,
    /// When it returns, unless its process is interrupted.
    pub(super) end: Time,
    /// The input or the key.
    pub(super) subject: String,
    /// Those of a reduce, sorted.
    pub(super) values: Vec<String>,
}

pub(super) struct FileEvent {
    pub(super) process: ProcessId,
    pub(super) at: Time,
    pub(super) action: FileAction,
    pub(super) name: String,
    pub(super) has_succeeded: bool,
    pub(super) line: Option<String>,
}

impl FileEvent {
    pub(super) fn changes_file(&self) -> bool {
        self.has_succeeded && self.action != FileAction::Read
    }
}

/// A time as reports show it.
pub(super) fn seconds(time: Time) -> String {
    format!("{:.3} s", time.since(Time::ZERO).as_secs_f64())
}

impl JobRecord {
    pub(super) fn node(&self, process: ProcessId) -> NodeId {
        self.processes[process].node
    }

    pub(super) fn running_on(&mut self, node: NodeId) -> Option<&mut ProcessRecord> {
        self.processes.iter_mut().find(|it| it.node == node && it.end.is_none())
    }

    pub(super) fn crash_time(&self, process: ProcessId) -> Option<Time> {
        match self.processes[process].end {
            Some((at, Ending::Crash)) => Some(at),
            _ => None,
        }
    }

    /// The running processes that are in a call of the map or the reduce function.
    pub(super) fn computing(&self, now: Time) -> impl Iterator<Item = ProcessId> {
        let open = self.maps.iter().chain(&self.reduces).filter(move |it| it.end > now);
        open.map(|it| it.process).filter(|it| self.processes[*it].end.is_none())
    }

    /// Whether a process has crashed before it could do anything else with a file.
    pub(super) fn is_cut_short(&self, event: &FileEvent) -> bool {
        let last = self.file_events.iter().rfind(|it| it.process == event.process);
        self.crash_time(event.process).is_some() && last.is_some_and(|it| it.at == event.at)
    }

    /// Whether the process has changed a file after this call, and no later than `until`.
    pub(super) fn has_stored(&self, call: &FunctionCall, until: Time) -> bool {
        let mut later = self.file_events.iter().filter(|it| (call.end..=until).contains(&it.at));
        later.any(|it| it.process == call.process && it.changes_file())
    }

    /// The last change of a file, no later than `until`.
    pub(super) fn last_change(&self, name: &str, until: Time) -> Option<&FileEvent> {
        self.file_events.iter().rfind(|it| it.name == name && it.at <= until && it.changes_file())
    }

    /// The reads that have preceded a call of the reduce function, back to the first of its task.
    pub(super) fn reads_before(&self, call: &FunctionCall) -> Vec<&FileEvent> {
        let own = self.file_events.iter().rev().filter(|it| it.process == call.process);
        let is_read = |it: &&FileEvent| it.action == FileAction::Read;
        own.skip_while(|it| it.at > call.start || !is_read(it)).take_while(is_read).collect()
    }
}

/// Whether two workers have been in these calls at the same time.
pub(super) fn has_overlap(calls: &[FunctionCall]) -> bool {
    let overlap = |earlier: &FunctionCall, later: &FunctionCall| {
        earlier.process != later.process && later.start < earlier.end
    };
    calls.iter().enumerate().any(|(nth, later)| calls[..nth].iter().any(|it| overlap(it, later)))
}
