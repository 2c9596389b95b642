//! What a system tells the simulator about itself.

use super::ring::RingCapabilities;
use super::{Capabilities, Dialect, OwnSetting};
use crate::checks::NEED_DISKS;
use labrpc::settings::FileSystem;
use std::time::Duration;

/// What a system supports, and how the simulator should treat it.
///
/// Every kind of system returns this type from its `options` method. Later releases may add
/// fields, so start from the default and change what you need:
///
/// ```
/// # use sim_model::system::SystemOptions;
/// let mut options = SystemOptions::default();
/// options.capabilities.snapshots = true;
/// options.survives_fork = true;
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SystemOptions {
    /// The optional features of a Raft, or of a service on top of one. The default is none.
    pub capabilities: Capabilities,
    /// The optional features of a ring, whose suite skips the scenarios that need others. The
    /// default is all features. Other kinds of system ignore this field.
    pub ring_capabilities: RingCapabilities,
    /// How this Raft differs from the one in the thesis.
    pub dialect: Dialect,
    /// The [settings](crate::plan::SETTINGS) that the system honours or tolerates. Swarms leave
    /// out the limits and faults that need any other setting.
    pub supported_settings: Vec<&'static str>,
    /// Settings that only this system has. Swarms draw their values, and plans record them.
    pub own_settings: &'static [OwnSetting],
    /// Whether [`recover`](super::SystemUnderTest::recover) understands the disk format. If not,
    /// it should return `Recovered::default()`, and the checks that need a server's log or vote are
    /// skipped. The default is `true`.
    pub reads_disks: bool,
    /// Whether [`decode`](super::SystemUnderTest::decode) is implemented. If not, the checks that
    /// need message contents are skipped. The default is `false`.
    pub decodes_messages: bool,
    /// Set this if a single poll of a task never needs seconds, or hundreds of megabytes. A poll
    /// that does is then reported as a hang, long before the run times out.
    pub has_short_steps: bool,
    /// Set this if a run continues unchanged in a copy of its process, which makes `explain`
    /// faster. Leave it off if the system uses `rand::thread_rng`, because that generator takes a
    /// new seed after `fork(2)`.
    pub survives_fork: bool,
    /// Set this if a run leaves memory or statics behind. A worker then makes a copy of its process
    /// for each run.
    pub spoils_process: bool,
    /// The file system of the nodes' disks, for programs that use paths. Each plan then draws how
    /// much unsynced data survives a power failure. `None` gives one flat directory.
    pub file_system: Option<FileSystem>,
    /// About the CPU time that a run needs for each of its events. `shrink` and `explain` make
    /// fewer runs if it is high. The default is half a microsecond.
    pub event_cost: Duration,
}

impl Default for SystemOptions {
    fn default() -> SystemOptions {
        SystemOptions {
            capabilities: Capabilities::default(),
            ring_capabilities: RingCapabilities::ALL,
            dialect: Dialect::default(),
            supported_settings: Vec::new(),
            own_settings: &[],
            reads_disks: true,
            decodes_messages: false,
            event_cost: Duration::from_nanos(500),
            has_short_steps: false,
            survives_fork: false,
            spoils_process: false,
            file_system: None,
        }
    }
}

impl SystemOptions {
    /// The checks that a run skips and reports as not checked.
    pub fn inapplicable_checks(&self) -> Vec<&'static str> {
        if self.reads_disks { Vec::new() } else { NEED_DISKS.to_vec() }
    }
}
