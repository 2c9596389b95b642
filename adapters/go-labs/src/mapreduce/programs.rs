//! Runs the coordinator and the workers as processes of one machine, and handles their frames.

use crate::lessons::LAB_INTERFACE;
use crate::process::ENVIRONMENT;
use crate::program::GoPart;
use bytes::Bytes;
use shardlab_labs::mapreduce::{FileAction, FileUse, WorkerHost};
use sim::prelude::*;
use sim::system::ServiceObserver;
use sim_streams::{StreamHost, StreamNetwork};
use sim_wasm::{DiskSharing, FileMetadata, GuestEnd, GuestMachine, GuestProbes, OutputReader};
use sim_wasm::{GuestChannel, GuestFailure, GuestFrame, GuestInput, GuestSetup};
use std::sync::Arc;
use std::time::Duration;
use tester::{COORDINATOR, JobProcess, JobProgram, JobPrograms, JobRules, ProcessEnd};

// The data of each frame is a list of texts in JSON. From a program, the first is a line of code.
/// From a worker: a name and its contents. To it: nanoseconds, and keys and values in turn.
const MAP: u8 = b'm';
/// From a worker: a key and its values. To it: nanoseconds, and the result.
const REDUCE: u8 = b'r';
/// Whether it has succeeded; an operation, a name, and the new name of a rename.
const FILE: u8 = b'f';
/// The words for any other step, such as a call that has returned.
const STEP: u8 = b's';
/// `Done` has returned true. This frame has no texts.
const DONE: u8 = b'd';

const INPUT_DIRECTORY: &str = "src/main/";
/// The skeletons put their socket here.
const SOCKET_DIRECTORY: &str = "var/tmp/";

pub(super) struct GoPrograms {
    part: GoPart,
    bug: Option<String>,
    referee: Arc<dyn Referee>,
    network: StreamNetwork,
    metadata: FileMetadata,
    sharing: DiskSharing,
}

impl GoPrograms {
    pub(super) fn new(part: GoPart, bug: Option<String>, referee: Arc<dyn Referee>) -> GoPrograms {
        let network = StreamNetwork::default();
        network.share_localhost();
        referee.add_checker(Box::new(NetworkWatcher(network.clone())));
        let metadata = FileMetadata::default();
        GoPrograms { part, bug, referee, network, metadata, sharing: DiskSharing::default() }
    }

    fn setup(&self, process: &JobProcess) -> GuestSetup {
        let node = process.env.id();
        let mut arguments = vec!["worker".to_owned()];
        let mut directory = self.rules().directory;
        if node == COORDINATOR {
            directory = self.part.checkout.job_year.coordinator_directory();
            arguments = vec!["coordinator".into(), process.reduce_tasks().to_string()];
            arguments.extend(process.inputs().iter().map(|it| it.0.clone()));
        }
        let mut environment = Vec::from(ENVIRONMENT.map(String::from));
        for (name, value) in [("PWD", directory), ("SHARDLAB_WORKERS", self.rules().directory)] {
            environment.push(format!("{name}=/{}", value.trim_end_matches('/')));
        }
        environment.extend(self.bug.iter().map(|bug| format!("SHARDLAB_BUG={bug}")));
        GuestSetup {
            name: node.to_string(),
            arguments,
            environment,
            channel: GuestChannel::Frames,
            input: GuestInput::default(),
            wall_clock: self.referee.now().since(Time::ZERO),
            // Programs use the time as an id.
            wall_clock_step: Duration::from_micros(1),
        }
    }

    fn machine(&self, process: &JobProcess, streams: StreamHost) -> GuestMachine {
        let mut files = Vec::new();
        if process.env.id() == COORDINATOR {
            let JobRules { directory, input_prefix, .. } = self.rules();
            files.extend([directory, SOCKET_DIRECTORY].map(|it| (it.into(), String::new())));
            files.extend(process.inputs().iter().map(|(name, text)| {
                (name.replacen(input_prefix, INPUT_DIRECTORY, 1), text.clone())
            }));
        }
        GuestMachine {
            streams,
            hosts: Vec::new(),
            files,
            has_typical_disk: false,
            last_wall_time: Arc::default(),
            earlier_starts: process.earlier_starts,
            metadata: self.metadata.clone(),
            sharing: Some(self.sharing.clone()),
            reader: Arc::new(Unread),
            control: None,
        }
    }

    async fn run(self: Arc<Self>, process: Arc<JobProcess>, streams: StreamHost) -> ProcessEnd {
        let env = process.env.clone();
        let checkout = self.part.checkout;
        let observer = ServiceObserver::of_code(&self.referee, &env);
        let probes = GuestProbes::new(observer, |it| checkout.path_of(it)).showing_state();
        let setup = self.setup(&process);
        let machine = self.machine(&process, streams);
        let frames = JobFrames { part: self.part, process, input: setup.input.clone() };
        let receive = move |message| {
            frames.handle(message).ok_or_else(|| GuestFailure {
                check: LAB_INTERFACE,
                detail: format!(
                    "{} writes to the descriptor of the laboratory",
                    frames.process.env.id()
                ),
            })
        };
        let module = self.part.module().expect("a command builds each part that it runs");
        let end = module.run_on_machine(env, (setup, Some(probes), machine), receive).await;
        let GuestEnd { failure: GuestFailure { check, detail }, exit_code, .. } = end;
        match exit_code {
            Some(code) => ProcessEnd::Exited { is_clean: code == 0, detail },
            None => ProcessEnd::Failed(check, detail),
        }
    }
}

impl JobPrograms for GoPrograms {
    fn rules(&self) -> JobRules {
        self.part.checkout.job_year.rules()
    }

    fn boot(self: Arc<Self>, env: &Env) -> JobProgram {
        let streams = self.network.attach(env);
        Box::new(move |process| Box::pin(self.clone().run(process, streams.clone())))
    }
}

struct JobFrames {
    part: GoPart,
    process: Arc<JobProcess>,
    input: GuestInput,
}

impl JobFrames {
    /// `None` if the frame is malformed.
    fn handle(&self, message: Bytes) -> Option<()> {
        let GuestFrame { kind, numbers, data } = GuestFrame::decode(message)?;
        let texts: Vec<String> = serde_json::from_slice(&data).ok()?;
        let line =
            texts.first().filter(|it| !it.is_empty()).map(|it| self.part.checkout.path_of(it));
        let line = line.as_deref();
        match (kind, texts.get(1..).unwrap_or_default()) {
            (MAP, [name, contents]) => {
                let (pairs, duration) = self.process.map(name, contents, line);
                self.answer(
                    duration,
                    pairs.into_iter().flat_map(|it| [it.key, it.value]).collect(),
                );
            }
            (REDUCE, [key, values @ ..]) => {
                let (result, duration) = self.process.reduce(key, values, line);
                self.answer(duration, vec![result]);
            }
            (FILE, [operation, name, new_name]) => {
                let action = action_of(operation)?;
                let old_name = (action == FileAction::Rename).then_some(name.as_str());
                let name = if old_name.is_some() { new_name } else { name };
                let has_succeeded = numbers == [1];
                self.process.record(FileUse { action, name, old_name, has_succeeded, line });
            }
            (STEP, [text]) => self.process.show(text.clone(), line),
            (DONE, []) => self.process.report_done(),
            _ => return None,
        }
        Some(())
    }

    fn answer(&self, duration: Duration, texts: Vec<String>) {
        let data = serde_json::to_vec(&texts).expect("texts are JSON");
        self.input.send_frame(0, &[duration.as_nanos() as u64], &data);
    }
}

fn action_of(operation: &str) -> Option<FileAction> {
    Some(match operation {
        "read" => FileAction::Read,
        "write" => FileAction::Write,
        "append" => FileAction::Append,
        "rename" => FileAction::Rename,
        "remove" => FileAction::Remove,
        _ => return None,
    })
}

/// The log of a program is only a part of the trace.
struct Unread;

impl OutputReader for Unread {}

/// Closes the connections of a process that has crashed.
struct NetworkWatcher(StreamNetwork);

impl RunChecker for NetworkWatcher {
    fn checks(&self) -> Vec<&'static CheckInfo> {
        Vec::new()
    }

    fn observe(&mut self, _: Time, seen: &Observed<'_>, world: &View<'_>, _: &mut CheckFailures) {
        self.0.observe(seen, world);
    }
}
