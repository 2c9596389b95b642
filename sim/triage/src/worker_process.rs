//! A worker process, which takes tasks and returns messages as lines of JSON.
//!
//! The code under test may print to the same pipes from other threads. So a worker locks standard
//! output for only one line at a time, and its messages start with a prefix from the parent.

use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::{Child, ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How much of a worker's standard error is kept, in bytes.
const KEPT_BYTES: usize = 4096;
/// How long a worker may take to exit after it closes its output, and how long its standard error
/// may stay open after that.
const GRACE: Duration = Duration::from_secs(1);

static IS_COPY: AtomicBool = AtomicBool::new(false);

/// Calls the function in a copy of this process, which has only this thread. The copy succeeds if
/// the function returns true. No other thread may hold a lock that the function needs.
#[allow(unsafe_code, reason = "the standard library cannot copy a process")]
pub fn in_copy_of_process(work: impl FnOnce() -> bool) -> ExitStatus {
    let mut status = 1 << 8;
    // SAFETY: `status` is valid for the write. A lock of another thread only hangs the copy.
    unsafe {
        match libc::fork() {
            -1 => {}
            0 => {
                #[cfg(target_os = "linux")]
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                IS_COPY.store(true, Relaxed);
                libc::_exit(catch_unwind(AssertUnwindSafe(work)).map_or(101, |it| (!it).into()))
            }
            copy => {
                let is_interrupted = || Error::last_os_error().kind() == ErrorKind::Interrupted;
                while libc::waitpid(copy, &raw mut status, 0) < 0 && is_interrupted() {}
            }
        }
    }
    ExitStatus::from_raw(status)
}

/// Whether this code runs within [`in_copy_of_process`].
pub fn is_copy_of_process() -> bool {
    IS_COPY.load(Relaxed)
}

/// A worker process. It is killed when this value is dropped.
pub struct WorkerProcess {
    child: Child,
    stdin: Option<ChildStdin>,
    errors: Option<StderrTail>,
}

impl WorkerProcess {
    /// Starts a worker, to which the command must pass [`message_prefix`]. Calls `on_message` with
    /// each message, and with `None` when no message can follow. `on_message` returns whether to
    /// continue. If the command pipes standard error, its end is kept.
    pub fn start<Message: DeserializeOwned>(
        command: &mut Command,
        on_message: impl FnMut(Option<Message>) -> bool + Send + 'static,
    ) -> std::io::Result<WorkerProcess> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().expect("it is piped");
        let errors = child.stderr.take().map(StderrTail::of);
        std::thread::spawn(move || read_messages(stdout, on_message));
        Ok(WorkerProcess { child, stdin, errors })
    }

    /// Sends a task. Does nothing after [`close`](WorkerProcess::close).
    pub fn send(&mut self, task: &impl Serialize) -> std::io::Result<()> {
        let mut line = serde_json::to_vec(task)?;
        line.push(b'\n');
        self.stdin.as_mut().map_or(Ok(()), |stdin| stdin.write_all(&line))
    }

    /// Closes the pipe, which ends the worker after its last task.
    pub fn close(&mut self) {
        self.stdin = None;
    }

    /// Kills the process. Returns what its current run wrote to standard error last.
    pub fn kill(&mut self) -> String {
        let _ = self.child.kill();
        let _ = self.child.wait();
        self.errors.as_ref().map(StderrTail::text).unwrap_or_default()
    }

    /// Waits until a worker that closed its output exits, and kills it after a second. Returns the
    /// exit status, and what the current run wrote to standard error last.
    pub fn wait(&mut self) -> (String, String) {
        let since = Instant::now();
        let status = loop {
            match self.child.try_wait() {
                Ok(Some(status)) => break status.to_string(),
                Ok(None) if since.elapsed() > GRACE => {
                    break "it closed its output and was killed".into();
                }
                Ok(None) => std::thread::sleep(Duration::from_millis(5)),
                Err(error) => break error.to_string(),
            }
        };
        (status, self.kill())
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The prefix of worker messages, which cannot occur in other output by chance. Its length is
/// constant, so that it does not move a worker's addresses.
pub fn message_prefix() -> &'static str {
    static PREFIX: OnceLock<String> = OnceLock::new();
    PREFIX.get_or_init(|| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos());
        format!("worker-{:08x}-{now:016x}:", std::process::id())
    })
}

/// Sends a message from a worker to its parent. It begins with a line break, because the code under
/// test may have printed an incomplete line. Only the first call allocates memory.
pub fn send_to_parent(prefix: &str, message: &impl Serialize) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    write!(out, "\n{prefix}")?;
    serde_json::to_writer(&mut out, message)?;
    writeln!(out)?;
    out.flush()
}

/// Reads the messages of a worker and skips all other output.
fn read_messages<Message: DeserializeOwned>(
    stdout: ChildStdout,
    mut on_message: impl FnMut(Option<Message>) -> bool,
) {
    let mut stdout = BufReader::new(stdout);
    let mut line = Vec::new();
    loop {
        line.clear();
        if !stdout.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
            break;
        }
        let Some(message) = line.strip_prefix(message_prefix().as_bytes()) else { continue };
        // After a damaged message the parent cannot know what was done.
        let Ok(message) = serde_json::from_slice(message) else { break };
        if !on_message(Some(message)) {
            return;
        }
    }
    on_message(None);
}

/// The end of what a worker wrote to standard error.
struct StderrTail {
    kept: Arc<Mutex<Vec<u8>>>,
    /// Disconnected when the thread that reads standard error ends.
    open: Receiver<()>,
}

impl StderrTail {
    fn of(mut stderr: impl Read + Send + 'static) -> StderrTail {
        let kept = Arc::new(Mutex::new(Vec::new()));
        let (reading, open) = channel::<()>();
        let shared = kept.clone();
        std::thread::spawn(move || {
            let _reading = reading;
            let mut chunk = [0; KEPT_BYTES];
            while let Ok(count @ 1..) = stderr.read(&mut chunk) {
                let mut kept = shared.lock().unwrap_or_else(PoisonError::into_inner);
                kept.extend_from_slice(&chunk[..count]);
                let surplus = kept.len().saturating_sub(KEPT_BYTES);
                kept.drain(..surplus);
            }
        });
        StderrTail { kept, open }
    }

    /// Returns what the current run wrote. Call this after the process has ended. The children of
    /// the process may keep the pipe open, so this waits for at most [`GRACE`].
    fn text(&self) -> String {
        let _ = self.open.recv_timeout(GRACE);
        let kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
        let text = String::from_utf8_lossy(&kept);
        text.rsplit(message_prefix()).next().unwrap_or_default().trim().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_the_last_run_s_stderr_is_kept() {
        let of = |text: String| StderrTail::of(std::io::Cursor::new(text)).text();
        assert_eq!(of(format!("earlier\n{}\nlater\n", message_prefix())), "later");
        let long = of(format!("{}\nfirst{}last", message_prefix(), "x".repeat(2 * KEPT_BYTES)));
        assert!(long.len() == KEPT_BYTES && long.ends_with("xlast"), "{} bytes", long.len());
    }
}
