//! The grader's side of a worker: starts it, talks to it, and stops it if it hangs.
//!
//! The time that a worker waits for a free core does not count. So a busy machine does not turn a
//! correct submission into one that hangs.

use crate::limits::ChildLimits;
use rustix::process::Signal;
use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tester::worker::{self, WorkerReply};

/// How often the grader looks at a silent worker.
const POLL: Duration = Duration::from_millis(50);
/// The unit of the times in `/proc`.
const TICK: Duration = Duration::from_millis(10);
/// No submitted code runs before the first message, so this limit can be generous.
const START_WITHIN: Duration = Duration::from_secs(60);
const MAX_REPLY_BYTES: u64 = 64 << 20;

/// Why a worker has given no answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WorkerLoss {
    /// It has used up its time.
    Hung,
    /// A signal has ended it.
    Aborted,
    /// Its runs together have used up its CPU time.
    TooSlow,
    /// It has exited, or sent something that is no answer.
    Exited,
    /// The grader has no more time for it. This says nothing about the run.
    OutOfTime,
}

/// A running worker. Dropping it kills the process.
pub struct SandboxedWorker {
    child: Child,
    socket: BufReader<UnixStream>,
    limits: ChildLimits,
}

impl SandboxedWorker {
    /// Starts a worker that may use this much CPU in its life, and waits until it is confined.
    pub fn start(
        executable: &Path,
        cpu: Duration,
        limits: ChildLimits,
    ) -> Result<SandboxedWorker, String> {
        let spawn = || {
            let (ours, theirs) = UnixStream::pair()?;
            ours.set_read_timeout(Some(POLL))?;
            ours.set_write_timeout(Some(START_WITHIN))?;
            let child = Command::new(executable)
                .args([worker::ARGUMENT, &(cpu.as_secs() + 1).to_string()])
                .env_clear()
                .current_dir("/")
                .stdin(OwnedFd::from(theirs))
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .spawn()?;
            let (socket, limits) = (BufReader::new(ours), ChildLimits::default());
            std::io::Result::Ok(SandboxedWorker { child, socket, limits })
        };
        let mut worker = spawn().map_err(|why| format!("cannot start a worker: {why}"))?;
        match worker.receive(START_WITHIN) {
            Ok(WorkerReply::Ready(Ok(()))) => {
                (limits.limit_allocations(&worker.child))
                    .map_err(|why| format!("cannot limit the memory of a worker: {why}"))?;
                worker.limits = limits;
                Ok(worker)
            }
            Ok(WorkerReply::Ready(Err(why))) => Err(format!(
                "cannot set up the sandbox: {why} (grade on Linux, with seccomp available)"
            )),
            _ => {
                Err("a worker has not started (build this program from the kit's checkout)".into())
            }
        }
    }

    /// Sends a request, and waits until the worker has answered or has spent `limit`.
    pub fn ask(
        &mut self,
        request: &impl serde::Serialize,
        limit: Duration,
    ) -> Result<WorkerReply, WorkerLoss> {
        if self.limits.is_out_of_time() {
            return Err(WorkerLoss::OutOfTime);
        }
        let line = serde_json::to_string(request).expect("a plan is JSON") + "\n";
        match self.socket.get_mut().write_all(line.as_bytes()) {
            Ok(()) => self.receive(limit),
            Err(_) => Err(self.cause_of_end()),
        }
    }

    fn receive(&mut self, limit: Duration) -> Result<WorkerReply, WorkerLoss> {
        let (cpu_before, mut blocked) = (self.cpu_time(), Duration::ZERO);
        let mut line = Vec::new();
        loop {
            let room = MAX_REPLY_BYTES - line.len() as u64;
            // `read_until` alone would start its timeout again whenever this process is continued,
            // which a tool that throttles it does many times in a second.
            let arrived = self.socket.fill_buf().map(drop);
            match arrived
                .and_then(|()| self.socket.by_ref().take(room).read_until(b'\n', &mut line))
            {
                Ok(_) if line.ends_with(b"\n") => {
                    return serde_json::from_slice(&line).map_err(|_| WorkerLoss::Exited);
                }
                Err(why)
                    if matches!(why.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                _ => return Err(self.cause_of_end()),
            }
            // A deadlock uses no CPU.
            if !self.is_runnable() {
                blocked += POLL;
            }
            if self.cpu_time().saturating_sub(cpu_before) + blocked > limit {
                return Err(WorkerLoss::Hung);
            }
            if self.limits.is_out_of_time() {
                return Err(WorkerLoss::OutOfTime);
            }
        }
    }

    /// A process that has closed its socket by ending keeps its status, despite the kill.
    fn cause_of_end(&mut self) -> WorkerLoss {
        let _ = self.child.kill();
        match self.child.wait().ok().and_then(|status| status.signal()) {
            Some(signal) if signal == Signal::XCPU.as_raw() => WorkerLoss::TooSlow,
            Some(_) => WorkerLoss::Aborted,
            None => WorkerLoss::Exited,
        }
    }

    fn cpu_time(&self) -> Duration {
        let fields = stat_fields(Path::new(&format!("/proc/{}", self.child.id())));
        // `utime` and `stime` of proc_pid_stat(5).
        let ticks = fields.split(' ').skip(11).take(2).filter_map(|it| it.parse::<u32>().ok());
        TICK * ticks.sum()
    }

    /// Whether a thread is running, or waits for a core or for the disk.
    fn is_runnable(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.child.id()));
        let mut threads = threads.into_iter().flatten().flatten();
        threads.any(|thread| stat_fields(&thread.path()).starts_with(['R', 'D']))
    }
}

impl Drop for SandboxedWorker {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The fields of a process or a thread after its name, beginning with its state.
fn stat_fields(dir: &Path) -> String {
    let stat = fs::read_to_string(dir.join("stat")).unwrap_or_default();
    stat.rsplit_once(") ").map_or(String::new(), |(_, fields)| fields.into())
}
