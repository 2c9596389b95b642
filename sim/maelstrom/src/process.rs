//! One process of the program under test. Knows nothing about messages.
//!
//! A simulation cannot start threads, so no pipe blocks and the caller polls. Every buffer has a
//! bound, because the program may write without end or never read.

use rustix::process::{Pid, Signal, kill_process_group};
use sim::timeline::SimulatorNote;
use std::collections::VecDeque;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, ChildStderr, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};

/// The longest line that a program may write, in bytes.
pub const MAX_LINE: usize = 4 << 20;
/// Unread input in bytes above which further lines are lost, as in a full socket buffer.
pub const MAX_BACKLOG: usize = 16 << 20;
pub const LOST_INPUT: &str = "drops a message, because the program has not read 16 MiB of input";
/// The bytes of standard error that a log keeps.
const MAX_LOG: usize = 1 << 20;
/// The most bytes that one poll takes from a pipe.
const READ_BYTES: u64 = 256 << 10;

/// Kills a process group when its input ends. The input ends when the laboratory does, even by
/// SIGKILL, which no destructor sees.
const WATCHDOG: &str = r#"read -r line; kill -s KILL -- "-$0""#;

/// The program under test.
pub struct NodeProgram {
    pub file: PathBuf,
    pub arguments: Vec<OsString>,
    pub logs: crate::plans::options::ConsoleLogs,
}

/// The end of what a server has written to standard error, in all its boots.
#[derive(Default)]
pub struct StderrLog {
    tail: VecDeque<u8>,
    dropped: usize,
}

impl StderrLog {
    pub fn push(&mut self, bytes: &[u8]) {
        self.tail.extend(bytes);
        let excess = self.tail.len().saturating_sub(MAX_LOG);
        self.tail.drain(..excess);
        self.dropped += excess;
    }

    pub fn contents(&self) -> Vec<u8> {
        let notice = match self.dropped {
            0 => String::new(),
            bytes => format!("[the first {bytes} bytes are not kept]\n"),
        };
        notice.bytes().chain(self.tail.iter().copied()).collect()
    }
}

/// The leader of a process group. Dropping it kills the group, so also the children of a script.
struct ProcessGroup(Child);

impl ProcessGroup {
    fn spawn(command: &mut Command) -> io::Result<ProcessGroup> {
        command.process_group(0).spawn().map(ProcessGroup)
    }

    fn signal(&self, signal: Signal) {
        // This fails only if the group has ended, which the next poll reports.
        let _ = kill_process_group(Pid::from_child(&self.0), signal);
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
        // The leader may have left its group.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A running process.
pub struct NodeProcess {
    group: ProcessGroup,
    _watchdog: ProcessGroup,
    stdin: ChildStdin,
    stdout: ChildStdout,
    stderr: ChildStderr,
    backlog: VecDeque<u8>,
    /// The output after the last newline.
    partial: Vec<u8>,
    is_paused: bool,
}

impl NodeProcess {
    pub fn spawn(program: &NodeProgram) -> io::Result<NodeProcess> {
        let mut command = Command::new(&program.file);
        command.args(&program.arguments);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut group = ProcessGroup::spawn(&mut command)?;
        let mut watchdog = Command::new("/bin/sh");
        watchdog.args(["-c", WATCHDOG, &group.0.id().to_string()]);
        watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(NodeProcess {
            _watchdog: ProcessGroup::spawn(&mut watchdog)?,
            stdin: non_blocking(group.0.stdin.take())?,
            stdout: non_blocking(group.0.stdout.take())?,
            stderr: non_blocking(group.0.stderr.take())?,
            group,
            backlog: VecDeque::new(),
            partial: Vec::new(),
            is_paused: false,
        })
    }

    /// Stops or continues the process, and with it the threads that serve its timers.
    pub fn set_paused(&mut self, is_paused: bool) {
        if std::mem::replace(&mut self.is_paused, is_paused) != is_paused {
            self.group.signal(if is_paused { Signal::STOP } else { Signal::CONT });
        }
    }

    /// Queues a line for [`flush`](Self::flush).
    pub fn queue_line(&mut self, line: &[u8]) {
        if self.backlog.len() < MAX_BACKLOG {
            self.backlog.extend(line);
            self.backlog.push_back(b'\n');
        } else {
            labrpc::sim::print(format_args!("{}\n", SimulatorNote::Tester(LOST_INPUT)));
        }
    }

    /// Writes as much of the queued input as the pipe takes.
    pub fn flush(&mut self) {
        while !self.backlog.is_empty()
            && let Ok(written @ 1..) = self.stdin.write(self.backlog.as_slices().0)
        {
            self.backlog.drain(..written);
        }
    }

    /// The lines that the process has completed since the last call.
    pub fn read_lines(&mut self) -> Vec<Vec<u8>> {
        let mut lines = Vec::new();
        for piece in available(&mut self.stdout).split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend(piece);
            if self.partial.pop_if(|byte| *byte == b'\n').is_some() {
                lines.push(std::mem::take(&mut self.partial));
            }
        }
        lines
    }

    /// The length of the line that the process has begun, in bytes.
    pub fn partial_len(&self) -> usize {
        self.partial.len()
    }

    pub fn read_stderr(&mut self) -> Vec<u8> {
        available(&mut self.stderr)
    }

    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.group.0.try_wait().ok().flatten()
    }
}

fn non_blocking<Pipe: AsFd>(pipe: Option<Pipe>) -> io::Result<Pipe> {
    let pipe = pipe.expect("the command has asked for this pipe");
    rustix::io::ioctl_fionbio(&pipe, true)?;
    Ok(pipe)
}

fn available(pipe: &mut impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    // An empty pipe ends the read with an error, and the bytes before the error are kept.
    let _ = pipe.take(READ_BYTES).read_to_end(&mut bytes);
    bytes
}
