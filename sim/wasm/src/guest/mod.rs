//! One boot of a guest: its instance, and the state behind the functions that it imports.

mod channel;
mod clock;
mod control;
mod failure;
mod goroutines;
mod imports;
mod inspection;
mod machine;
mod poll;
mod probes;
mod streams;

pub use channel::{GuestChannel, GuestFrame, GuestInput};
pub use control::{FailpointAction, INJECTED_ERROR, ProcessControl};
pub use failure::{ENDLESS_LOOP, GUEST_CHECKS, GuestFailure, MEMORY_LIMIT};
pub use imports::link;
pub(crate) use inspection::with_inspection_exports;
pub use machine::GuestMachine;
pub use probes::{DATA_RACE, GuestProbes};
pub use sim_posix::{DiskSharing, FileMetadata};
pub use streams::OutputReader;

use bytes::Bytes;
use failure::{GuestStop, LastWords};
use labrpc::{Env, Rng};
use sim_model::checks::ViolationFacts;
use sim_posix::{GuestFiles, GuestMemory, GuestSockets, WriteMode};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wasmtime::{InstancePre, Memory, Store};

/// About as many instructions may pass between two waits of a guest.
const FUEL: u64 = 2_000_000_000;
/// A large guest gets this much for each byte of its memory instead, to collect its garbage.
/// Go needs more than 90 for a heap that consists of pointers.
const FUEL_OF_BYTE: u64 = 256;
/// The bytes of memory that a guest may have, and as many of files.
const ROOM: usize = 256 << 20;
const ROOM_ON_MACHINE: usize = 1 << 30;

type MessageSink = Box<dyn FnMut(Bytes) -> Result<(), GuestFailure> + Send>;

/// All that a guest learns from outside its node.
#[derive(Clone, Default)]
pub struct GuestSetup {
    /// The name of the node in a failure.
    pub name: String,
    /// The arguments after the name of the program.
    pub arguments: Vec<String>,
    /// The variables, each as `NAME=value`.
    pub environment: Vec<String>,
    /// How messages enter and leave.
    pub channel: GuestChannel,
    /// The messages for the guest.
    pub input: GuestInput,
    /// What the wall clock shows at the start, counted from 2026-01-01.
    pub wall_clock: Duration,
    /// What each reading adds to the wall clock. With zero, a new line in the program's log changes
    /// no later time. With more, times can serve as unique ids.
    pub wall_clock_step: Duration,
}

pub struct GuestHost {
    env: Env,
    name: String,
    probes: Option<GuestProbes>,
    arguments: Vec<String>,
    environment: Vec<String>,
    memory: Option<Memory>,
    limits: failure::GrowthLimits,
    /// What the guest got after its last wait.
    fuel: u64,
    entropy: Rng,
    clock: clock::GuestClock,
    streams: streams::GuestStreams,
    files: GuestFiles,
    sockets: GuestSockets,
    machine: Option<GuestMachine>,
    lock_visits: BTreeMap<u32, machine::LockVisits>,
    /// What the guest has asked for, although it is not simulated.
    unsupported: BTreeSet<String>,
    inspection: inspection::GuestInspection,
}

/// How a guest has ended.
pub struct GuestEnd {
    /// The end as a finding.
    pub failure: GuestFailure,
    /// What tells this end from others.
    pub facts: ViolationFacts,
    /// `None` unless the program has called `exit` or returned, without a panic.
    pub exit_code: Option<u32>,
    /// Whether an armed failpoint has killed it.
    pub is_killed: bool,
}

pub async fn run(
    linked: &InstancePre<GuestHost>,
    env: Env,
    (setup, probes, machine): (GuestSetup, Option<GuestProbes>, Option<GuestMachine>),
    receive: MessageSink,
) -> GuestEnd {
    let (room, entropy) = match &machine {
        Some(it) => (ROOM_ON_MACHINE, format!("start {}", it.earlier_starts)),
        None => (ROOM, "guest".into()),
    };
    let last_wall_time = machine.as_ref().map(|it| it.last_wall_time.clone());
    let reader = machine.as_ref().map(|it| it.reader.clone());
    let mut clock = clock::GuestClock::new(&env, &setup, last_wall_time.unwrap_or_default());
    if machine.is_some() {
        clock.make_readings_distinct();
    }
    let metadata = machine.as_ref().map(|it| it.metadata.clone()).unwrap_or_default();
    let sharing = machine.as_ref().and_then(|it| it.sharing.as_ref());
    let mut files = GuestFiles::new(&env, room as u64, metadata, sharing);
    if machine.as_ref().is_some_and(|it| it.has_typical_disk) {
        files.writes = WriteMode::Pages;
    }
    let host = GuestHost {
        clock,
        arguments: [vec!["node".into()], setup.arguments].concat(),
        environment: setup.environment,
        name: setup.name.clone(),
        probes,
        memory: None,
        limits: failure::GrowthLimits(room),
        fuel: FUEL,
        entropy: env.rng(&entropy),
        streams: streams::GuestStreams::new(setup.channel, setup.input, receive, reader),
        files,
        sockets: GuestSockets::default(),
        machine,
        lock_visits: BTreeMap::new(),
        unsupported: BTreeSet::new(),
        inspection: Default::default(),
        env: env.clone(),
    };
    let mut store = Store::new(linked.module().engine(), host);
    store.limiter(|host| &mut host.limits);
    let error = start(linked, &mut store).await.err();
    labrpc::sim::count_instructions(
        store.data().fuel.saturating_sub(store.get_fuel().unwrap_or(0)),
    );
    if let Some(memory) = store.data().memory {
        let (bytes, host) = memory.data_and_store_mut(&mut store);
        host.files.write_back(&mut GuestMemory::new(bytes));
    }
    // This never returns if the node has crashed in the guest's last step.
    _ = env.disk().list().await;
    let words = store.data_mut().streams.last_words();
    let stop = error.as_ref().map_or(Some(&GuestStop::Exit(0)), |it| it.downcast_ref());
    let exit_code = match (stop, &words) {
        (Some(GuestStop::Exit(code)), LastWords::Line(_)) => Some(*code),
        _ => None,
    };
    let is_killed = matches!(stop, Some(GuestStop::Failpoint(_)));
    let (failure, facts) = failure::explain(&setup.name, error, words);
    GuestEnd { failure, facts, exit_code, is_killed }
}

async fn start(
    linked: &InstancePre<GuestHost>,
    store: &mut Store<GuestHost>,
) -> wasmtime::Result<()> {
    for (path, content) in store.data().machine.iter().flat_map(|it| &it.files) {
        let failed = |_| wasmtime::Error::msg(format!("its disk refuses the file {path}"));
        store.data().files.provide(path, content).map_err(failed)?;
    }
    store.set_fuel(FUEL)?;
    let instance = linked.instantiate_async(&mut *store).await?;
    store.data_mut().memory = instance.get_memory(&mut *store, "memory");
    instance.get_typed_func(&mut *store, "_start")?.call_async(store, ()).await
}
