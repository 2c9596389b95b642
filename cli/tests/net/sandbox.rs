//! A directory for the real cluster of each test. The `shardlab` command starts, uses and stops the
//! cluster.

use crate::machine::{Company, MachineLock, lock_machine};
use std::fs::{self, File};
use std::io::Write;
use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};
pub use testkit::tool::has_tool;

/// Timeout for each condition that a test waits for. Long, because the machine can be busy.
pub const TIMEOUT: Duration = Duration::from_secs(90);

/// Splits a command at its spaces.
pub fn args(command: &str) -> Vec<&str> {
    command.split_whitespace().collect()
}

/// The ports for the clusters of one test. If tests shared ports, one could take the port of
/// another's node while that node is down.
struct PortBlock {
    range: RangeInclusive<u16>,
    /// Holds the port before the range, which reserves the block, also against other processes.
    _reservation: TcpListener,
}

impl PortBlock {
    fn reserve() -> PortBlock {
        // Above Linux's default range for outgoing connections.
        let blocks = (61_000..65_500).step_by(100);
        wait_until("a block of ports is free", || {
            blocks.clone().find_map(|port: u16| {
                let _reservation = TcpListener::bind(("127.0.0.1", port)).ok()?;
                Some(PortBlock { range: port + 1..=port + 99, _reservation })
            })
        })
    }
}

/// The directory of a test and the processes in it. Dropping the sandbox kills these processes.
pub struct Sandbox {
    pub root: PathBuf,
    children: Vec<Child>,
    ports: PortBlock,
    _lock: MachineLock,
}

impl Sandbox {
    pub fn new(test: &str) -> Sandbox {
        Sandbox::beside(Company::Clusters, test)
    }

    /// Creates a sandbox while there is no other one.
    pub fn exclusive(test: &str) -> Sandbox {
        Sandbox::beside(Company::Alone, test)
    }

    /// Creates a sandbox while only rings run.
    pub fn for_ring(test: &str) -> Sandbox {
        Sandbox::beside(Company::Rings, test)
    }

    fn beside(company: Company, test: &str) -> Sandbox {
        let lock = lock_machine(company);
        let root = Path::new(env!("CARGO_TARGET_TMPDIR"))
            .join(format!("net-{test}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&root);
        fs::create_dir_all(&root).unwrap();
        Sandbox { root, children: Vec::new(), ports: PortBlock::reserve(), _lock: lock }
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = self.program(env!("CARGO_BIN_EXE_shardlab"));
        command.args(args);
        command
    }

    /// The ports that only this test uses.
    pub fn ports(&self) -> RangeInclusive<u16> {
        self.ports.range.clone()
    }

    /// Creates a command that runs any program in the directory of the test.
    fn program(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.root).stdin(Stdio::null());
        // The commands must not use the cluster of the person who runs the tests.
        for name in ["SHARDLAB_DIR", "SHARDLAB_ENDPOINT", "SHARDLAB_SECRET"] {
            command.env_remove(name);
        }
        // The clusters of parallel tests would compete for the usual ports of Redis and memcached.
        command.env("SHARDLAB_ANY_PORTS", "true");
        let (first, last) = self.ports().into_inner();
        command.env("SHARDLAB_PORT_RANGE", format!("{first}-{last}"));
        command
    }

    pub fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().unwrap()
    }

    /// Runs a command with this standard input.
    pub fn run_with_input(&self, args: &[&str], input: &str) -> Output {
        let mut command = self.command(args);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        // Dropping the pipe closes it.
        child.stdin.take().unwrap().write_all(input.as_bytes()).unwrap();
        child.wait_with_output().unwrap()
    }

    /// Runs a command that must succeed. Returns its output.
    pub fn run_ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        let (out, err) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{args:?} failed with {}: {out}{err}", output.status);
        out
    }

    /// Runs a script that must succeed. In the script, `shardlab` is the tested program.
    pub fn run_script(&self, script: &str) {
        let folder = Path::new(env!("CARGO_BIN_EXE_shardlab")).parent().unwrap();
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        let mut command = self.program("bash");
        command.args(["-e", "-o", "pipefail", "-c", script]).env("PATH", path);
        let output = command.output().unwrap();
        let (out, err) = (text(&output.stdout), text(&output.stderr));
        assert!(output.status.success(), "{script} failed with {}: {out}{err}", output.status);
    }

    /// Runs a command that must print exactly one line that starts with `error: `. Returns the exit
    /// code and that line.
    pub fn run_err(&self, args: &[&str]) -> (i32, String) {
        let output = self.run(args);
        let err = text(&output.stderr);
        let lines: Vec<&str> = err.lines().filter(|line| line.starts_with("error: ")).collect();
        assert_eq!(lines.len(), 1, "{args:?} must print one error: {err}");
        assert!(
            output.stdout.is_empty() || args.contains(&"status"),
            "{args:?} must print no other output"
        );
        (output.status.code().expect("no signal ends the command"), lines[0].into())
    }

    /// Starts a command in the background, with its output in a file. Returns the number of the
    /// command, for `wait` and `stop`.
    pub fn spawn(&mut self, args: &[&str], output: &str) -> usize {
        self.spawn_command(self.command(args), output)
    }

    /// Starts a command in the background after a shell has run `limits`, for example `ulimit`.
    pub fn spawn_with_limits(&mut self, limits: &str, args: &[&str], output: &str) -> usize {
        let mut command = self.program("sh");
        let program = env!("CARGO_BIN_EXE_shardlab");
        command.args(["-c", &format!("{limits}; exec \"$0\" \"$@\""), program]).args(args);
        self.spawn_command(command, output)
    }

    /// Starts any command in the background, as [`Sandbox::spawn`] does.
    pub fn spawn_command(&mut self, mut command: Command, output: &str) -> usize {
        let out = File::create(self.root.join(output)).unwrap();
        let child = command.stderr(out.try_clone().unwrap()).stdout(out).spawn().unwrap();
        self.children.push(child);
        self.children.len() - 1
    }

    pub fn has_exited(&mut self, child: usize) -> bool {
        self.children[child].try_wait().unwrap().is_some()
    }

    /// Waits until a background command exits.
    pub fn wait(&mut self, child: usize) -> ExitStatus {
        let child = &mut self.children[child];
        wait_until("the command exits", || child.try_wait().unwrap())
    }

    /// Runs `cluster up` in the background and waits until the cluster is up.
    pub fn start_cluster(&mut self, args: &[&str], output: &str) -> usize {
        let child = self.spawn(args, output);
        self.wait_until_up(child, output);
        child
    }

    /// Waits until a `cluster up` in the background reports that the cluster is up.
    pub fn wait_until_up(&mut self, child: usize, output: &str) {
        wait_until("the cluster is up", || {
            let printed = self.read(output);
            let exited = self.children[child].try_wait().unwrap();
            assert!(exited.is_none(), "the command exited with {exited:?}: {printed}");
            printed.contains(" is up: ").then_some(())
        });
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.root.join(name)).unwrap_or_default()
    }

    /// A size from `/proc/PID/status`, such as `VmHWM`, for a node of the cluster in `data`.
    pub fn memory_bytes(&self, node: &str, field: &str) -> u64 {
        let pid = self.read(&format!("data/{node}/pid"));
        let status = self.read(&format!("/proc/{}/status", pid.trim()));
        let (_, rest) = status.split_once(&format!("{field}:")).unwrap();
        rest.split_whitespace().next().unwrap().parse::<u64>().unwrap() << 10
    }

    /// Sends a signal to a background command and waits until it exits.
    pub fn stop(&mut self, child: usize, signal: &str) -> ExitStatus {
        let pid = self.children[child].id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
        self.wait(child)
    }

    /// Returns the cells of the status table: node, group, address, state, and so on.
    pub fn status_rows(&self, dir: &str) -> Vec<Vec<String>> {
        let table = self.run_ok(&["cluster", "status", "--dir", dir]);
        let columns = |line: &str| {
            line.split("  ")
                .map(str::trim)
                .filter(|cell| !cell.is_empty())
                .map(String::from)
                .collect()
        };
        table.lines().skip(1).map(columns).collect()
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Nodes that `cluster up` started are not child processes of the test: find them by their
        // data directories.
        let dirs = fs::read_dir(&self.root)
            .into_iter()
            .flatten()
            .flatten()
            .flat_map(|dir| fs::read_dir(dir.path()));
        for data_dir in dirs.flatten().flatten() {
            if data_dir.path().with_file_name(server::ring::RING_FILE).exists() {
                _ = server::processes::signal_in(&data_dir.path(), rustix::process::Signal::KILL);
            }
            if let Ok(config) =
                server::ClusterConfig::load(&data_dir.path().with_file_name("cluster.toml"))
            {
                config.nodes.values().for_each(|node| _ = server::processes::kill(node));
            }
        }
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.root);
        }
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Polls until `check` returns a value. Panics after [`TIMEOUT`].
pub fn wait_until<T>(condition: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = check() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out waiting until {condition}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

pub fn free_port() -> u16 {
    server::processes::free_ports(1).unwrap()[0]
}

/// Finds a port that 19 free ports follow, for `cluster up --http`. The ports are below those that
/// nodes use for each other.
pub fn free_http_ports() -> u16 {
    const COUNT: u16 = 20;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = (std::process::id() % 300) as u16;
    loop {
        // Tests of the same process get different ports.
        let port = 3_000 + (start + NEXT.fetch_add(1, Ordering::Relaxed)) % 300 * COUNT;
        // Browsers refuse these ports.
        let is_banned =
            |port| matches!(port, 3659 | 4045 | 4190 | 5060 | 6000 | 6566 | 6665 | 6697);
        let is_free = |port| !is_banned(port) && TcpListener::bind(("127.0.0.1", port)).is_ok();
        if (port..port + COUNT).all(is_free) {
            return port;
        }
    }
}
