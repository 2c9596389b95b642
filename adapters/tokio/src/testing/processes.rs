//! Gives each run a fresh process, so that all runs begin with the same statics and addresses, and
//! the memory of crashed nodes is freed.
//!
//! A service consists of closures, which only its test can create. So the test starts its own
//! program again, which executes that one test up to the same call. There it stops, and forks for
//! each run. The first process cannot fork, because other tests hold locks in it and change its
//! statics.

use super::execute::{Detail, FinishedRun, HANG_AFTER, StoppedRun, execute};
use super::{SEEDS_VARIABLE, ServiceTest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sim_model::plan::Plan;
use sim_triage::worker_process::{
    WorkerProcess, in_copy_of_process, message_prefix, send_to_parent,
};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::AsFd;
use std::os::unix::process::ExitStatusExt;
use std::panic::resume_unwind;
use std::process::{Command, ExitStatus, exit};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{LazyLock, Mutex};

/// Set in the second process, to the prefix of its messages.
const WORKER_VARIABLE: &str = "SHARDLAB_TOKIO_WORKER";

/// What the second process and its copies tell the first.
#[derive(Serialize, Deserialize)]
enum WorkerMessage {
    /// The test has reached its call for the service of this name.
    Reached(String),
    Answer(Box<Result<FinishedRun, StoppedRun>>),
    /// The process of a run has ended with this status.
    Ended(i32),
}

/// What a call of `test`, `detect` or `replay` has returned, or the message of its panic.
type CallResult = Result<String, String>;

thread_local! {
    /// The results of the calls that this test has made.
    static EARLIER_CALLS: RefCell<Vec<CallResult>> = const { RefCell::new(Vec::new()) };
}

/// The first process, as the second sees it.
struct Parent {
    prefix: String,
    /// Standard input without its buffer, which the copies could not share.
    tasks: File,
    /// The results of the calls that the second process has yet to skip.
    earlier_calls: Mutex<VecDeque<CallResult>>,
}

static PARENT: LazyLock<Option<Parent>> = LazyLock::new(|| {
    let prefix = std::env::var(WORKER_VARIABLE).ok()?;
    let tasks = io::stdin().as_fd().try_clone_to_owned().map_or_else(|_| exit(1), File::from);
    let earlier_calls = Mutex::new(receive(&tasks));
    Some(Parent { prefix, tasks, earlier_calls })
});

/// Makes one call of a test, or takes its place in the second process.
///
/// # Panics
/// With the error of the call.
#[track_caller]
pub(super) fn call_of_test(test: &ServiceTest, call: impl FnOnce() -> CallResult) -> String {
    let result = match &*PARENT {
        Some(parent) => {
            let skipped = labrpc::lock(&parent.earlier_calls).pop_front();
            skipped.unwrap_or_else(|| serve(test, parent))
        }
        None => call(),
    };
    EARLIER_CALLS.with_borrow_mut(|calls| calls.push(result.clone()));
    match result {
        Ok(found) => found,
        // The first process has already printed this message.
        Err(message) if PARENT.is_some() => resume_unwind(Box::new(message)),
        Err(message) => panic!("{message}"),
    }
}

/// The second process, as the test sees it.
pub(super) struct RunProcesses {
    worker: WorkerProcess,
    messages: Receiver<Option<WorkerMessage>>,
}

/// The test then counts the CPU time of its runs.
impl Drop for RunProcesses {
    fn drop(&mut self) {
        self.worker.close();
        self.worker.wait();
    }
}

impl RunProcesses {
    pub(super) fn start(service: &str) -> io::Result<RunProcesses> {
        let (sender, messages) = channel();
        let mut worker = WorkerProcess::start(&mut own_test()?, move |it| sender.send(it).is_ok())?;
        // If the process has ended, the next message says so.
        _ = EARLIER_CALLS.with_borrow(|calls| worker.send(calls));
        match messages.recv_timeout(HANG_AFTER) {
            Ok(Some(WorkerMessage::Reached(name))) if name == service => {
                Ok(RunProcesses { worker, messages })
            }
            _ => {
                Err(io::Error::other("a second process of this test does not reach the same call"))
            }
        }
    }

    pub(super) fn run(&mut self, plan: &Plan, detail: Detail) -> Result<FinishedRun, StoppedRun> {
        self.ask(plan, detail).unwrap_or_else(|why| {
            let Plan { suite, scenario, seed, .. } = plan;
            let run = format!("{suite} {scenario}, seed {seed}");
            let story = format!("DIED  {run}\n  the run's process died: {why}\n");
            Err(StoppedRun { story, page: None })
        })
    }

    fn ask(&mut self, plan: &Plan, detail: Detail) -> io::Result<Result<FinishedRun, StoppedRun>> {
        // The first line asks for a process, which reads the second. The detail is a single digit,
        // so that it cannot change an address.
        self.worker.send(&0)?;
        self.worker.send(&(plan.to_json(), detail as u8))?;
        let mut answer = None;
        loop {
            match self.messages.recv().ok().flatten() {
                Some(WorkerMessage::Answer(run)) => answer = Some(*run),
                Some(WorkerMessage::Ended(status)) => {
                    return answer
                        .ok_or_else(|| io::Error::other(ExitStatus::from_raw(status).to_string()));
                }
                _ => return Err(io::Error::other(self.worker.wait().0)),
            }
        }
    }
}

/// The command that runs only the current test. The harness names each thread after its test.
fn own_test() -> io::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    match std::thread::current().name() {
        Some("main") => command.args(std::env::args_os().skip(1)),
        Some(test) => command.args([test, "--exact", "--include-ignored", "--nocapture"]),
        None => return Err(io::Error::other("the test calls the service from another thread")),
    };
    command.env(WORKER_VARIABLE, message_prefix());
    command.env_remove(SEEDS_VARIABLE);
    // Keeps OpenSSL and its forks, such as aws-lc, from the random numbers of the processor.
    command.env("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");
    // Some hash tables take their seeds from addresses. Where Linux refuses this, as it does within
    // Docker, their runs repeat only within one `cargo test`.
    crate::os::keep_addresses(&mut command);
    Ok(command)
}

/// Forks for each run until the first process closes the pipe. The loop allocates nothing.
fn serve(test: &ServiceTest, parent: &Parent) -> ! {
    _ = send_to_parent(&parent.prefix, &WorkerMessage::Reached(test.suite.name.into()));
    crate::os::allocate_only_from_heaps();
    // The copy has only this thread, so nothing changes its memory between two runs.
    in_copy_of_process(|| {
        while (&parent.tasks).read_exact(&mut [0; "0\n".len()]).is_ok() {
            let status = in_copy_of_process(|| answer(test, parent).is_ok());
            _ = send_to_parent(&parent.prefix, &WorkerMessage::Ended(status.into_raw()));
        }
        true
    });
    exit(0)
}

fn answer(test: &ServiceTest, parent: &Parent) -> io::Result<()> {
    let (json, detail): (String, usize) = receive(&parent.tasks);
    let detail = [Detail::Summary, Detail::Trace, Detail::Report][detail];
    // The shrinker may set a time limit that no file could have.
    let plan = Plan::parse(&json).expect("the first process has written it");
    send_to_parent(&parent.prefix, &WorkerMessage::Answer(Box::new(execute(test, &plan, detail))))
}

/// The other side sends nothing more until it has an answer, so the buffer takes only this line.
fn receive<Task: DeserializeOwned>(tasks: &File) -> Task {
    let line = BufReader::new(tasks).lines().next().and_then(Result::ok);
    line.and_then(|line| serde_json::from_str(&line).ok()).unwrap_or_else(|| exit(1))
}
