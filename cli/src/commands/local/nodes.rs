//! The supervisor of node processes on this machine. It does not know which store they run.
//!
//! Any command finds a node by the lock on its data directory. A new process has no lock yet, so
//! the supervisor also keeps the processes that it has started.

use crate::commands::CliError;
use crate::commands::progress::note;
use bytesize::ByteSize;
use labrpc::net::create_dir_durably;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use server::processes;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::time::{Duration, Instant};

pub const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How much of a log to search for the last error, in bytes.
const LOG_TAIL: u64 = 8 << 10;
/// With less free space than this, a node may be unable to start or to log why.
const START_BYTES: u64 = 16 << 10;
/// The file that `up` locks. It contains the process id of that command.
const UP_LOCK: &str = "up";

/// A node of either store.
#[derive(Clone, PartialEq, Eq)]
pub struct LocalNode {
    pub name: String,
    /// The data directory.
    pub dir: PathBuf,
}

impl LocalNode {
    /// Whether a process has locked the data directory.
    pub fn is_running(&self) -> Result<bool, CliError> {
        Ok(processes::running_pid_in(&self.dir).map_err(CliError::failed)?.is_some())
    }
}

/// Starts nodes, waits for them, stops them and reaps them. The nodes outlive this value.
pub struct LocalNodes {
    children: Vec<(LocalNode, Child)>,
    stop_timeout: Duration,
    still_running: fn(&str, Signal) -> CliError,
}

impl LocalNodes {
    /// `still_running` makes the error for a named node that survives a signal for `stop_timeout`.
    pub fn new(stop_timeout: Duration, still_running: fn(&str, Signal) -> CliError) -> LocalNodes {
        LocalNodes { children: Vec::new(), stop_timeout, still_running }
    }

    /// Starts a node with `spawn`, which gets the path of this program. Returns false if the node
    /// is already running.
    pub fn start(
        &mut self,
        node: LocalNode,
        spawn: impl FnOnce(&Path) -> io::Result<Child>,
    ) -> Result<bool, CliError> {
        if node.is_running()? {
            return Ok(false);
        }
        let program = std::env::current_exe().map_err(CliError::failed)?;
        let child = spawn(&program)
            .map_err(|error| CliError::failed(format!("cannot start {}: {error}", node.name)))?;
        self.children.push((node, child));
        Ok(true)
    }

    /// Repeats `probe` until it returns a value. Fails if the node exits, or after the deadline,
    /// with the last error in the log of the node.
    pub async fn wait_until<T>(
        &mut self,
        node: &LocalNode,
        deadline: Instant,
        probe: impl AsyncFn() -> Result<Option<T>, CliError>,
    ) -> Result<T, CliError> {
        let describe = |problem| format!("{} {problem}{}", node.name, last_error(&node.dir));
        loop {
            if let Some(found) = probe().await? {
                return Ok(found);
            } else if self.has_exited(node)? {
                return Err(CliError::failed(describe("did not start")));
            } else if Instant::now() >= deadline {
                return Err(CliError::unknown(describe("does not reply")));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Ends the process of a node, and waits for that. Returns false if it was not running.
    pub async fn stop(&mut self, node: LocalNode, signal: Signal) -> Result<bool, CliError> {
        let was_running = self.signal(&node, signal)?;
        if was_running {
            self.wait_for_exit(&node, signal).await?;
        }
        Ok(was_running)
    }

    /// Gracefully stops these nodes, and all that this supervisor has started, at the same time.
    /// Returns how many were running.
    pub async fn stop_all(&mut self, mut nodes: Vec<LocalNode>) -> Result<usize, CliError> {
        nodes.extend(self.children.iter().map(|(node, _)| node.clone()));
        let mut stopping = Vec::new();
        for node in nodes {
            if !stopping.contains(&node) && self.signal(&node, Signal::TERM)? {
                stopping.push(node);
            }
        }
        for node in &stopping {
            self.wait_for_exit(node, Signal::TERM).await?;
        }
        Ok(stopping.len())
    }

    /// Forgets the processes that have exited, which would otherwise remain as zombies.
    pub fn reap(&mut self) {
        self.children.retain_mut(|(_, child)| matches!(child.try_wait(), Ok(None)));
    }

    /// The live process that this supervisor has started for a node. The system cannot reuse its id
    /// before the next `reap`.
    fn child(&mut self, node: &LocalNode) -> Option<Pid> {
        self.reap();
        self.children.iter().find(|(own, _)| own == node).map(|(_, child)| Pid::from_child(child))
    }

    fn has_exited(&mut self, node: &LocalNode) -> Result<bool, CliError> {
        Ok(self.child(node).is_none() && !node.is_running()?)
    }

    /// Returns false if the node has no process.
    fn signal(&mut self, node: &LocalNode, signal: Signal) -> Result<bool, CliError> {
        let child = self.child(node);
        if let Some(child) = child {
            kill_process(child, signal).map_err(CliError::failed)?;
        }
        // Another command may have started the node too. A second signal does no harm.
        Ok(processes::signal_in(&node.dir, signal).map_err(CliError::failed)? || child.is_some())
    }

    async fn wait_for_exit(&mut self, node: &LocalNode, signal: Signal) -> Result<(), CliError> {
        let deadline = Instant::now() + self.stop_timeout;
        while !self.has_exited(node)? {
            if Instant::now() >= deadline {
                return Err((self.still_running)(&node.name, signal));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Creates the directory, and prevents a second such `command` in it: both would start and stop the
/// same nodes.
pub fn lock_for_up(dir: &Path, command: &str) -> Result<UpLock, CliError> {
    let failed = |path: &Path, error| {
        CliError::failed(format!("cannot create `{}`: {error}", path.display()))
    };
    create_dir_durably(dir).map_err(|error| failed(dir, error))?;
    // A node does this when it starts, but removed and replaced nodes never start again.
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    for node in entries.filter(|path| path.join("pid").exists() && path.join("disk").exists()) {
        _ = userio::make_private(&node);
    }
    let path = dir.join(UP_LOCK);
    let file = File::options().create(true).append(true).open(&path);
    let mut file = file.map_err(|error| failed(&path, error))?;
    if flock(&file, FlockOperation::NonBlockingLockExclusive).is_err() {
        let dir = dir.display();
        return Err(CliError::usage(format!("another `{command}` is running in `{dir}`")));
    }
    file.set_len(0).map_err(|error| failed(&path, error))?;
    // Only `end_up` needs the process id, so a full disk must not prevent the start.
    _ = file.write_all(format!("{}\n", std::process::id()).as_bytes());
    Ok(UpLock(file))
}

/// The lock of [`lock_for_up`]. Its file is empty again when the command ends.
pub struct UpLock(File);

impl Drop for UpLock {
    fn drop(&mut self) {
        _ = self.0.set_len(0);
    }
}

/// Ends the `command` that holds the lock of [`lock_for_up`], if any, and waits for that.
pub async fn end_up(dir: &Path, command: &str, timeout: Duration) {
    let Ok(file) = File::open(dir.join(UP_LOCK)) else { return };
    let is_running =
        || flock(&file, FlockOperation::NonBlockingLockShared) == Err(Errno::WOULDBLOCK);
    if !is_running() {
        return;
    }
    let pid = io::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
    let pid = pid.filter(|pid: &i32| *pid > 0).and_then(Pid::from_raw);
    let is_signalled = pid.is_some_and(|pid| kill_process(pid, Signal::TERM).is_ok());
    let deadline = Instant::now() + timeout;
    while is_running() {
        if !is_signalled || Instant::now() >= deadline {
            note(&format!("warning: `{command}` is still running: stop it with Ctrl-C"));
            break;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub fn describe_stopped(nodes: usize) -> String {
    match nodes {
        0 => "no node was running\n".into(),
        1 => "1 node has stopped\n".into(),
        _ => format!("{nodes} nodes have stopped\n"),
    }
}

/// The end of a message about a node that is down: the error with which the node exited, and the
/// path of its log. The paths in the error are relative to the data directory. Empty if there is no
/// log and the disk has space.
pub fn last_error(data_dir: &Path) -> String {
    // On a full disk, the node cannot log its error, and the last one may be from an earlier run.
    if let Some(shortage) = describe_full_disk(data_dir) {
        return format!(": {shortage}");
    }
    let path = data_dir.join("log");
    let Ok(log) = tail(&path) else { return String::new() };
    // A node prints its error last.
    let error = log.lines().next_back().and_then(|line| line.strip_prefix("error: "));
    let error = error.map(|error| error.replace(&format!("{}/", data_dir.display()), ""));
    let reason = error.map_or(String::new(), |error| format!(": {error}"));
    format!("{reason} (see `{}`)", path.display())
}

/// `None` unless the disk is too full for the small files that a node writes when it starts.
fn describe_full_disk(data_dir: &Path) -> Option<String> {
    let found = rustix::fs::statvfs(data_dir).ok()?;
    let free = found.f_bavail.saturating_mul(found.f_frsize);
    // Some file systems report no size, or no number of inodes.
    let left = if found.f_blocks > 0 && free < START_BYTES {
        format!("{} free", ByteSize(free))
    } else if found.f_files > 0 && found.f_favail == 0 {
        "no free inodes".into()
    } else {
        return None;
    };
    Some(format!(
        "its disk is full (`{}` has {left}): free up space without deleting the node's files, and \
         start it again",
        data_dir.display()
    ))
}

fn tail(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let start = file.metadata()?.len().saturating_sub(LOG_TAIL);
    file.seek(SeekFrom::Start(start))?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Refuses an option that running nodes would ignore, because they read their file only once.
pub fn require_stopped(
    nodes: impl IntoIterator<Item = LocalNode>,
    option: &str,
    stop_command: &str,
) -> Result<(), CliError> {
    for node in nodes {
        if node.is_running()? {
            let name = node.name;
            return Err(CliError::failed(format!(
                "{name} is running and would ignore {option}: first stop all nodes with `{stop_command}`, \
                 which keeps their data, and then repeat this command"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::block_on;
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_that_has_not_locked_its_directory_stops_and_counts_once() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("absent");
        let node = |name: &str| LocalNode { name: name.into(), dir: dir.join(name) };
        let mut nodes = LocalNodes::new(Duration::from_secs(60), |name, _| CliError::failed(name));
        let result = block_on(async {
            for name in ["listed", "unlisted"] {
                nodes.start(node(name), |_| Command::new("cat").stdin(Stdio::piped()).spawn())?;
            }
            assert_eq!(nodes.stop_all(vec![node("listed"), node("down")]).await?, 2);
            Ok(())
        });
        assert_eq!(result.as_ref().map_err(CliError::message), Ok(&()));
        assert!(nodes.children.is_empty());
    }
}
