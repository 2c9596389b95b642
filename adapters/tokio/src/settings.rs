//! The settings of a service: its cluster, its faults, its workload and its test.

use crate::padding::Padding;
use crate::{ServerFault, TokioService};
use sim_model::system::BugInfo;
use sim_streams::ForbiddenErrors;
use std::ops::{Range, RangeInclusive};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::AtomicBool;
// tidy: allow(pure): a date is a plain value.
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The clocks of a node count nanoseconds in 64 bits.
const LAST_YEAR: u128 = 2_500;
const SECONDS_PER_YEAR: u64 = 31_556_952;

#[derive(Clone, Copy, Default)]
pub(crate) struct RunOptions {
    pub(crate) has_fixed_rate: bool,
    pub(crate) has_fixed_clients: bool,
    pub(crate) shares_localhost: bool,
    pub(crate) is_without_replay: bool,
}

/// The settings of a service that concern its processes.
#[derive(Default)]
pub(crate) struct MachineOptions {
    /// The wall clock at the start of a run.
    pub(crate) date: Option<SystemTime>,
    /// The real files and directories that nodes may use.
    pub(crate) real_paths: Vec<PathBuf>,
    /// Set while nobody reads the report of a run. To find the lines of a stack takes a second.
    pub(crate) omits_stacks: AtomicBool,
}

impl MachineOptions {
    pub(crate) fn allows(&self, real: &Path) -> bool {
        self.real_paths.iter().any(|it| real.starts_with(it))
    }
}

/// An absolute path without `..`, so that its start says where it leads. A relative one begins in
/// the working directory of the test.
pub(crate) fn normalized(path: &Path) -> PathBuf {
    let mut plain = PathBuf::from("/");
    for part in std::path::absolute(Path::new(".").join(path)).unwrap_or_default().components() {
        match part {
            Component::ParentDir => _ = plain.pop(),
            Component::Normal(name) => plain.push(name),
            _ => {}
        }
    }
    plain
}

#[track_caller]
fn check_range(what: &str, value: impl Into<u128>, range: RangeInclusive<u128>) {
    let value = value.into();
    let least = range.start();
    let most = range.end();
    assert!(range.contains(&value), "{what} is {value}; use {least} to {most}");
}

impl<C> TokioService<C> {
    /// The number of servers, from 1 to 9. The default is 1.
    pub fn servers(mut self, count: u32) -> Self {
        check_range("`servers`", count, 1..=9);
        self.workload.nodes = count;
        self
    }

    /// Accepts servers that never talk to each other. By default, clients then need all of them.
    pub fn independent_servers(mut self) -> Self {
        self.workload.servers_talk = false;
        self
    }

    /// How many healthy, connected servers the service needs in order to answer. The default is a
    /// majority.
    pub fn quorum(mut self, servers: u32) -> Self {
        check_range("`quorum`", servers, 1..=9);
        self.workload.quorum = Some(servers);
        self
    }

    /// How long a [`quorum`](Self::quorum) may take to answer after a fault, from 100 ms to 5
    /// minutes. The default is 30 s.
    pub fn available_within(mut self, bound: Duration) -> Self {
        check_range("`available_within` in ms", bound.as_millis(), 100..=300_000);
        self.workload.available_within.0 = bound;
        self
    }

    /// The number of clients, from 1 to 20. The default is 3, and up to 10 if the seed draws a high
    /// [`rate`](Self::rate).
    pub fn clients(mut self, count: u32) -> Self {
        check_range("`clients`", count, 1..=20);
        self.workload.clients = count;
        self.options.has_fixed_clients = true;
        self
    }

    /// Leaves out these kinds of faults. `Kills` stands for every kind that ends a process.
    pub fn does_not_survive(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults.retain(|kind| !kind.is_excluded_by(kinds));
        self
    }

    /// Adds kinds of faults. `AddressChanges`, `Corruption`, `TruncatedFiles` and `LostDisks` are
    /// off by default.
    pub fn also_survives(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults.extend(kinds);
        self
    }

    /// Aims `Corruption` and `TruncatedFiles` at the files that match one of these patterns.
    pub fn corrupt_files(mut self, patterns: &[&str]) -> Self {
        self.workload.targets.files = patterns.iter().map(|it| it.to_string()).collect();
        self
    }

    /// Spares a majority of the servers all power failures, for a service that relies on its
    /// replicas instead of syncs.
    pub fn only_minority_loses_power(mut self) -> Self {
        self.workload.targets.only_minority_loses_power = true;
        self
    }

    /// Injects only these kinds of faults.
    pub fn faults(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults = kinds.into();
        self
    }

    /// When clients and faults are active. The default is from 1 s to 5 s. The load starts within
    /// 120 s, and lasts between 1 s and 600 s.
    pub fn load(mut self, time: Range<Duration>) -> Self {
        let length = time.end.saturating_sub(time.start);
        check_range("the start of `load` in ms", time.start.as_millis(), 0..=120_000);
        check_range("the length of `load` in ms", length.as_millis(), 1_000..=600_000);
        (self.workload.start.0, self.workload.duration.0) = (time.start, length);
        self
    }

    /// How long a client waits for an operation, from 10 ms to 20 s. The default is 1 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        check_range("`timeout` in ms", timeout.as_millis(), 10..=20_000);
        self.client.timeout = timeout;
        self
    }

    /// Declares a bug that a run can plant: see
    /// [`ServiceNode::has_bug`](crate::ServiceNode::has_bug).
    pub fn bug(mut self, name: &'static str, about: &'static str) -> Self {
        self.bugs.push(BugInfo { name, about, directed: None, classification: None });
        self
    }

    /// The operations per second of all clients together, from 1 to 100,000. A client has one
    /// operation at a time, so a slow service gets fewer. By default, each seed draws a rate
    /// between 10 and 500.
    pub fn rate(mut self, per_second: u32) -> Self {
        check_range("`rate`", per_second, 1..=100_000);
        self.workload.rate = per_second;
        self.options.has_fixed_rate = true;
        self
    }

    /// The number of keys, from 1 to 1,000. The default is 4.
    pub fn keys(mut self, count: u32) -> Self {
        check_range("`keys`", count, 1..=1_000);
        self.workload.keys = count;
        self
    }

    /// Writes values of many lengths up to this one, from 16 bytes to 1 MiB. They consist of
    /// letters and digits. By default, a value has fewer than 16 bytes.
    pub fn max_value_bytes(mut self, bytes: usize) -> Self {
        check_range("`max_value_bytes`", bytes as u64, 16..=1 << 20);
        self.client.padding = Some(Padding(bytes));
        self
    }

    /// For a client with timeouts of its own. The test then neither replaces it nor cancels its
    /// operations, and it must work again within three minutes after the faults have ended. Only
    /// while a server refuses to run on a corrupt or lost disk does the timeout still apply.
    pub fn never_replace_clients(mut self) -> Self {
        self.client.is_never_replaced = true;
        self
    }

    /// Accepts operations that fail in the run without faults.
    pub fn allow_errors_without_faults(mut self) -> Self {
        self.workload.forbidden_errors = ForbiddenErrors::None;
        self
    }

    /// Lets `localhost` reach whichever node listens at the port, for a service with fixed
    /// addresses.
    pub fn share_localhost(mut self) -> Self {
        self.options.shares_localhost = true;
        self
    }

    /// The wall clock at the start of each run, for example one at which your certificates are
    /// valid. By default, the seed chooses a day in 2022. A saved plan does not contain this date.
    pub fn date(mut self, start: SystemTime) -> Self {
        let seconds = start.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        check_range("the year of `date`", 1970 + seconds / SECONDS_PER_YEAR, 1971..=LAST_YEAR);
        self.machine.date = Some(start);
        self
    }

    /// Lets nodes read and change this real file or directory, which no fault reaches. They find it
    /// under the same path as the test does. It must not contain the working directory.
    pub fn allow_real_path(mut self, path: impl AsRef<Path>) -> Self {
        let path = normalized(path.as_ref());
        assert!(
            !normalized(Path::new(".")).starts_with(&path),
            "`allow_real_path` would put all files of the nodes into `{}`; name something within it",
            path.display()
        );
        self.machine.real_paths.push(path);
        self
    }

    /// Asks for what a test always does: each run has a process of its own.
    pub fn process_per_run(self) -> Self {
        self
    }

    /// Accepts runs that do not repeat. A failure is then reported and saved, but not shrunk.
    pub fn without_replay(mut self) -> Self {
        self.options.is_without_replay = true;
        self
    }
}
