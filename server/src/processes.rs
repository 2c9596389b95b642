//! Node processes on this machine. The data directory of a node contains its process id, so other
//! processes can find and stop the node. All functions return the I/O errors of the system.

use crate::cluster::config::NodeConfig;
use crate::files;
use labrpc::net::create_dir_durably;
use rustix::process::{Pid, Signal, kill_process};
use std::fs::OpenOptions;
use std::io;
use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Returns the process id of a node, or `None` if the node is not running.
pub fn running_pid(node: &NodeConfig) -> io::Result<Option<i32>> {
    running_pid_in(&node.dir)
}

/// Like [`running_pid`], for the node with this data directory.
pub fn running_pid_in(dir: &Path) -> io::Result<Option<i32>> {
    files::running_pid(dir)
}

/// Starts a node in the background with `program`, the `shardlab` command. The node outlives this
/// process, and Ctrl-C does not reach it. Its output goes to the file `log` in its data directory.
pub fn start(program: &Path, config_file: &Path, node: &NodeConfig) -> io::Result<Child> {
    let mut command = Command::new(program);
    command.args(["node", "start", "--name", &node.name, "--config"]).arg(config_file);
    start_in(&node.dir, command)
}

/// Like [`start`], for any command that runs the node with this data directory.
pub fn start_in(dir: &Path, mut command: Command) -> io::Result<Child> {
    create_dir_durably(dir)?;
    let log = OpenOptions::new().create(true).append(true).mode(0o600).open(dir.join("log"))?;
    command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0).spawn()
}

/// Sends SIGTERM, which stops a node gracefully. Returns false if the node is not running.
pub fn terminate(node: &NodeConfig) -> io::Result<bool> {
    signal_in(&node.dir, Signal::TERM)
}

/// Sends SIGKILL. Returns false if the node is not running.
pub fn kill(node: &NodeConfig) -> io::Result<bool> {
    signal_in(&node.dir, Signal::KILL)
}

/// Sends a signal to the node with this data directory. Returns false if it is not running.
pub fn signal_in(dir: &Path, signal: Signal) -> io::Result<bool> {
    let Some(pid) = running_pid_in(dir)?.and_then(Pid::from_raw) else { return Ok(false) };
    match kill_process(pid, signal) {
        Ok(()) => Ok(true),
        // The process has just exited.
        Err(rustix::io::Errno::SRCH) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// The ports for nodes: below Linux's default range for outgoing connections. Otherwise such a
/// connection could take the port of a node that is down.
pub const PORTS: RangeInclusive<u16> = 10_000..=32_767;

/// The free ports in a range, from a random start. Tests each port only on demand.
pub fn free_ports_in(range: RangeInclusive<u16>) -> io::Result<impl Iterator<Item = u16>> {
    let mut seed = [0; 2];
    getrandom::fill(&mut seed).map_err(|error| io::Error::other(error.to_string()))?;
    let span = range.len();
    let candidates = range.cycle().skip(usize::from(u16::from_le_bytes(seed))).take(span);
    Ok(candidates.filter(|&port| TcpListener::bind(("127.0.0.1", port)).is_ok()))
}

/// Finds free ports on this machine. Fails if there are fewer than `count`. Another process can
/// take a port before the caller uses it.
pub fn free_ports(count: usize) -> io::Result<Vec<u16>> {
    let ports: Vec<u16> = free_ports_in(PORTS)?.take(count).collect();
    if ports.len() < count {
        Err(io::Error::other(format!(
            "{count} free ports are needed, but there are only {}",
            ports.len()
        )))
    } else {
        Ok(ports)
    }
}
