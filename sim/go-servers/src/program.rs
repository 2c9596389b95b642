//! A described system whose modules are ready to run.

use crate::description::SystemFile;
use crate::situations::AwaitedSituations;
use labrpc::{NodeId, Time};
use sim::internal::LockPlace;
use sim::oracle::CheckInfo;
use sim_streams::internal::{StreamHost, host_name};
use sim_wasm::internal::{GuestMachine, ProgramProbes};
use sim_wasm::{GuestChannel, GuestModule, GuestSetup};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct ServerProgram {
    pub(crate) file: SystemFile,
    /// Those of the client.
    pub(crate) checks: Vec<CheckInfo>,
    /// `None` for a command that only lists what the system has.
    pub(crate) built: Option<BuiltPrograms>,
}

pub(crate) struct BuiltPrograms {
    /// By node.
    pub(crate) servers: Vec<(GuestModule, ProgramProbes)>,
    pub(crate) client: GuestModule,
    /// Those of all servers.
    pub(crate) locks: Vec<LockPlace>,
    /// A hash of all that changes the run of a plan.
    pub(crate) identity: String,
}

impl ServerProgram {
    pub(crate) fn servers(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.file.nodes).map(NodeId)
    }

    pub(crate) fn built(&self) -> &BuiltPrograms {
        self.built.as_ref().expect("each command that makes runs builds the programs")
    }

    pub(crate) fn machine(
        &self,
        streams: StreamHost,
        situations: &Arc<AwaitedSituations>,
    ) -> GuestMachine {
        let situations = situations.clone();
        GuestMachine {
            streams,
            hosts: self.servers().map(|it| (host_name(it), it)).collect(),
            files: Vec::new(),
            has_typical_disk: !self.file.server.strict_disk,
            last_wall_time: Default::default(),
            earlier_starts: 0,
            log_reader: Arc::new(move |line| situations.read(line)),
        }
    }
}

/// With frames as the channel, standard output is a part of the log.
pub(crate) fn guest_setup(name: String, now: Time) -> GuestSetup {
    GuestSetup {
        name,
        channel: GuestChannel::Frames,
        wall_clock: now.since(Time::ZERO),
        // Programs use the time as an id or a version.
        wall_clock_step: Duration::from_micros(1),
        ..GuestSetup::default()
    }
}
