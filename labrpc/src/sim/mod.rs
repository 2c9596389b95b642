//! The simulated world: a backend of [`crate::Env`] with virtual time, in which messages, disks,
//! clocks and nodes can fail.
//!
//! ```text
//!   nodes (Env)          the driver of the run (SimHandle, Observer)
//!        \                  /
//!         World: one lock, one queue of events, one digest
//!           |- net: links, rules, conditions      (net, rule, conditions, hash_rng)
//!           |- disks: pending until synced        (disk, disk_ops)
//!           |- clocks: a rate and offset each     (clock)
//!           |- boots: state lost in a crash       (node, env)
//!           `- what peers know about a node       (identity)
//!        madsim: executor, virtual time, scheduling order, libc's clock and entropy
//! ```
//!
//! A run is a function of its [`Setup`], the code of its nodes, and the commands of its driver. The
//! setup contains two seeds. The first seed determines the outcome of each message and disk
//! operation independently (see `hash_rng`). The *schedule* seed determines the order of tasks that
//! are ready at the same time.
//!
//! The network is implemented here because madsim's cannot duplicate messages, hides message sizes
//! and adds a millisecond to each hop. The disks are implemented here because madsim's cannot lose
//! data.

mod any_report;
mod blocking;
mod clock;
mod conditions;
mod control;
mod crash_points;
mod deferred;
mod digest;
mod directories;
mod disk;
mod disk_ops;
mod duration;
mod env;
mod file_content;
mod file_names;
mod fork;
mod hash_rng;
mod identity;
mod inode;
mod inspection;
mod limits;
mod madsim_timer;
mod net;
mod node;
mod observe;
mod output;
mod panic_guard;
pub mod paths;
mod probe;
mod queue;
mod rule;
mod task_stacks;
mod tasks;
mod traffic;
mod view;
mod world;

pub use any_report::AnyReport;
pub(crate) use blocking::SimBlockingDisk;
pub use clock::TRUE_RATE;
pub use conditions::{DiskConditions, LatencyTail, NetConditions};
pub use digest::Digest;
pub use disk::{DiskVersion, DiskView, FileLoss};
pub use duration::{DurationRange, SimDuration};
pub(crate) use env::{OpenCall, SimEnv, SimSleep};
pub use fork::{Fork, ForkChoice};
pub use identity::REFUSED_BY_PEER;
pub use inspection::{
    InspectedThreads, Inspection, inspect_future, is_inspected, is_paused, show_field, show_threads,
};
pub(crate) use inspection::{locate, mark_state};
pub use limits::{Counters, Ending, RunLimits};
pub use node::BootFn;
pub use observe::{
    CrashPoint, CrashTiming, DiskAct, DropReason, Effect, EventTime, LazyText, NoObserver,
    Observed, Observer, Packet, SendOutcome, SimCommand,
};
pub use output::print;
pub(crate) use probe::current_env;
pub use probe::{Activity, RunProbe, count_instructions, is_traced, within};
pub use rule::{MessageAction, NodeSet, Rule};
pub use view::View;

use crate::env::Env;
use crate::id::NodeId;
use crate::rng::Reseed;
use crate::settings::{self, FileSystem};
use crate::time::Time;
use crate::tuning::Tuning;
use futures::future::LocalBoxFuture;
use madsim::runtime::{Handle, Runtime};
use std::any::Any;
use std::fmt;
use std::future::{Future, poll_fn};
use std::hash::Hash;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll};
use std::time::Duration;
pub(crate) use world::BootId;
use world::{SharedWorld, World};

/// The parameters of a run.
pub struct Setup {
    /// Determines the outcomes of messages and disk operations, the initial values of the clocks,
    /// and the random numbers of the nodes.
    pub seed: u64,
    /// Determines the order of tasks that are ready at the same time.
    pub schedule: u64,
    /// The initial network conditions.
    pub net: NetConditions,
    /// The limits of the run.
    pub limits: RunLimits,
    /// Receives every event.
    pub observer: Box<dyn Observer>,
}

/// The result of a run.
pub struct Finished<T> {
    /// The return value of the main task, or the reason why the task did not complete.
    pub outcome: Result<T, Ending>,
    /// The observer, with everything that it recorded.
    pub observer: Box<dyn Observer>,
    /// The digest of all events.
    pub digest: u64,
    /// The counters of the run.
    pub counters: Counters,
    /// Elapsed virtual time.
    pub elapsed: Duration,
}

/// Runs `main` in a new world until `main` completes or the run ends, whichever comes first.
///
/// Call this on a thread that has run nothing else. std draws its hash keys once per thread, so a
/// second run on the same thread would have different keys from the first.
///
/// # Panics
/// If `main` itself panics: that is a bug in the driver, not in a node.
pub fn run<T, F: Future<Output = T>>(
    setup: Setup,
    main: impl FnOnce(SimHandle) -> F,
) -> Finished<T> {
    let mut output = None;
    let finished =
        run_boxed(setup, Box::new(|sim| Box::pin(async { output = Some(main(sim).await) })));
    let Finished { outcome, observer, digest, counters, elapsed } = finished;
    let outcome = outcome.map(|()| output.expect("the main task completed"));
    Finished { outcome, observer, digest, counters, elapsed }
}

/// The main task of a run, as a type that does not depend on the caller. The simulator is then
/// compiled only once, not for each call to [`run`].
type Main<'a> = Box<dyn FnOnce(SimHandle) -> LocalBoxFuture<'a, ()> + 'a>;

fn run_boxed(setup: Setup, main: Main<'_>) -> Finished<()> {
    let watch = panic_guard::watch_this_thread();
    let probe = probe::ProbeInUse::begin();
    let runtime = Runtime::with_seed_and_config(setup.schedule, madsim::Config::default());
    let world = run_world(setup, main, probe.0.clone());
    let outcome = std::panic::catch_unwind(AssertUnwindSafe(|| runtime.block_on(world)));
    drop(watch);
    match outcome {
        Ok(finished) => finished,
        Err(payload) => {
            panic!("the driver of the simulation panicked: {}", panic_guard::describe(&*payload).0)
        }
    }
}

async fn run_world(setup: Setup, main: Main<'_>, probe: Arc<RunProbe>) -> Finished<()> {
    let handle = Handle::current();
    let machine = handle.create_node().build();
    let world = World::new(
        setup.seed,
        madsim_timer::Timer::new(),
        net::Network::new(setup.net),
        setup.limits,
        setup.observer,
    );
    let shared = SharedWorld::new(world, probe);
    let boot_id = {
        let mut world = shared.lock();
        // This event guarantees that madsim always has a timer and never reports a deadlock.
        world.schedule(setup.limits.time.nanos(), world::Scheduled::TimeLimit);
        world.grow(NodeId(0));
        world.nodes[0] = node::Node::new(0);
        world.nodes[0].state = node::NodeState::Up;
        world.driver = Some(machine.clone());
        BootId { node: NodeId(0), boot: 0 }
    };
    tasks::spawn(&shared, &machine, None, Box::pin(deferred::pump(shared.clone(), handle.clone())));
    let sim = SimHandle {
        env: Arc::new(SimEnv {
            shared: shared.clone(),
            id: boot_id.node,
            boot_id,
            machine: machine.clone(),
            unique_numbers: Default::default(),
        }),
    };
    let outcome = {
        let mut main = main(sim);
        let activity = Some(Activity::task(NodeId(0), None));
        let mut poll = |context: &mut Context<'_>| {
            {
                let mut world = shared.lock();
                if let Some(ending) = &world.ended {
                    return Poll::Ready(Err(ending.clone()));
                }
                node::store_waker(&mut world.end_waiter, context);
            }
            main.as_mut().poll(context).map(Ok)
        };
        poll_fn(|context| tasks::probed(&shared, activity, || poll(context))).await
    };
    finish(&shared, &handle, &machine, outcome).await
}

/// Drops all tasks, so that the memory of a campaign does not grow with each run.
async fn finish(
    shared: &Arc<SharedWorld>,
    handle: &Handle,
    machine: &madsim::runtime::NodeHandle,
    outcome: Result<(), Ending>,
) -> Finished<()> {
    shared.lock().end(Ending::Observer);
    if let Some(inspection) = inspection::inspect(shared) {
        shared.lock().hook_mut().inspected(inspection);
    }
    let (machines, gone) = {
        let mut world = shared.lock();
        world.shut_down()
    };
    drop(gone);
    shared.probe.boots.lock().clear();
    for machine in machines.iter().chain([machine]) {
        handle.kill(machine.id());
    }
    // madsim drops a killed task when the executor polls it next. Each yield lets the executor poll
    // some of these tasks.
    for _ in 0..10_000 {
        if Arc::strong_count(shared) == 1 {
            break;
        }
        madsim::task::yield_now().await;
    }
    let mut world = shared.lock();
    Finished {
        outcome,
        observer: world.take_hook(),
        digest: world.digest(),
        counters: Counters {
            instructions: shared.probe.instructions.load(Relaxed),
            ..world.counters
        },
        elapsed: Duration::from_nanos(world.now),
    }
}

/// Controls the world from outside the nodes. The clock of this handle shows the virtual time.
#[derive(Clone)]
pub struct SimHandle {
    env: Arc<SimEnv>,
}

impl SimHandle {
    /// Adds a node, which is initially down. `boot_fn` runs at each start.
    pub fn add_node(&self, node: NodeId, disk: DiskConditions, boot_fn: BootFn) {
        let mut world = self.env.shared.lock();
        world.grow(node);
        world.nodes[node.slot()].boot_fn = Some(boot_fn);
        world.nodes[node.slot()].disk_conditions = disk;
    }

    /// Gives settings to the world and to all nodes. Call this before the first node starts.
    pub fn tune(&self, tuning: Tuning) {
        let mut world = self.env.shared.lock();
        world.net.queue_bytes = settings::LINK_QUEUE_BYTES.get(&tuning);
        world.tuning = tuning;
    }

    /// Gives all disks a tree of directories instead of a single one, for programs that use paths.
    /// Call this before the first node starts.
    pub fn use_file_system(&self, model: FileSystem) {
        let mut world = self.env.shared.lock();
        world.file_system = Some(model);
        for node in &mut world.nodes {
            node.disk.use_file_system(model);
        }
    }

    /// Makes this run a fork of the run with the same setup. Call this before the first event. The
    /// driver's own random streams can [follow](crate::Rng::following) the returned signal.
    pub fn fork(&self, fork: Fork) -> Reseed {
        self.fork_by(fork, None)
    }

    /// Like [`fork`](Self::fork). `choice` replaces the fork when its event is reached.
    pub fn fork_by(&self, fork: Fork, choice: Option<ForkChoice>) -> Reseed {
        self.env.shared.lock().set_fork(fork, choice)
    }

    /// Executes a command.
    ///
    /// # Panics
    /// If the command changes a node that does not exist, or sets a clock rate of zero.
    pub fn execute(&self, command: SimCommand) {
        let mut world = self.env.shared.lock();
        world.execute(command);
        world.run_commands();
    }

    /// The virtual time since the start of the run. The clocks of the nodes can differ from it.
    pub fn now(&self) -> Time {
        Time::from_nanos(self.env.shared.lock().now)
    }

    /// Waits for a duration of virtual time.
    pub async fn sleep(&self, span: Duration) {
        self.env.sleep_until(self.now() + span).await;
    }

    /// Waits until the virtual time is `at`.
    pub async fn sleep_until(&self, at: Time) {
        self.env.sleep_until(at).await;
    }

    /// Spawns a task alongside the main one. If the task panics, the run ends with
    /// [`Ending::Panic`] for node 0, which stands for the driver.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let activity = Activity::task(NodeId(0), None);
        tasks::spawn(&self.env.shared, &self.env.machine, Some(activity), Box::pin(task));
    }

    /// Keeps track of the [`Activity`] from now on, which takes a little time at each poll. An
    /// [`Inspection`] finds only the tasks that start after this call.
    pub fn trace_activity(&self) {
        probe::IS_TRACED.set(true);
    }

    /// Adds a note to the trace.
    pub fn note(&self, node: Option<NodeId>, text: &str) {
        self.note_lazy(node, xxhash_rust::xxh3::xxh3_64(text.as_bytes()), &text);
    }

    /// Adds a note that is formatted only if a trace is written. Notes with equal text must have
    /// equal hashes.
    pub fn note_lazy(&self, node: Option<NodeId>, hash: u64, text: &dyn fmt::Display) {
        let mut world = self.env.shared.lock();
        world.record(&Observed::Note { node, text: LazyText { hash, text } });
        world.run_commands();
    }

    /// Shows the observer a step of a client.
    pub fn report<T: Any + Hash>(&self, report: &T) {
        let mut world = self.env.shared.lock();
        world.record(&Observed::Reported { node: None, report: AnyReport::new(report) });
        world.run_commands();
    }

    /// Shows the observer a step of the service on the node of `env`. Returns false if the boot of
    /// `env` has ended: before the report, or because the observer responded with a crash.
    ///
    /// # Panics
    /// If `env` belongs to a node of the `net` backend.
    pub fn report_from<T: Any + Hash>(&self, env: &Env, report: &T) -> bool {
        let boot_id = env.sim_boot_id();
        let mut world = self.env.shared.lock();
        if !world.is_running(boot_id) {
            return false;
        }
        world.record(&Observed::Reported {
            node: Some(boot_id.node),
            report: AnyReport::new(report),
        });
        world.run_commands();
        world.is_running(boot_id)
    }

    /// Like [`report_from`](Self::report_from), for an event that changes nothing in the run, as a
    /// [printed line](print()) does.
    ///
    /// # Panics
    /// If `env` belongs to a node of the `net` backend.
    pub fn remark_from(&self, env: &Env, remark: &dyn Any) -> bool {
        let boot_id = env.sim_boot_id();
        let mut world = self.env.shared.lock();
        let is_running = world.is_running(boot_id);
        if is_running {
            world.record_aside(&mut |hook, stamp| hook.remarked(stamp, boot_id.node, remark));
        }
        is_running
    }

    /// Whether `env` belongs to the second process of a node: see [`SimCommand::StartSecond`].
    ///
    /// # Panics
    /// If `env` belongs to a node of the `net` backend.
    pub fn is_second_process(&self, env: &Env) -> bool {
        env.sim_boot_id().node != env.id()
    }

    /// Calls a function with the observer, which must be of type `H`.
    ///
    /// # Panics
    /// If the observer is not an `H`.
    pub fn with_observer<H: Observer, T>(&self, talk: impl FnOnce(&mut H) -> T) -> T {
        let mut world = self.env.shared.lock_without_time();
        let hook: &mut dyn Any = world.hook_mut();
        talk(hook.downcast_mut().expect("the observer has the requested type"))
    }

    /// Calls a function with a view of the world.
    pub fn view<T>(&self, look: impl FnOnce(&View<'_>) -> T) -> T {
        look(&View(&self.env.shared.lock()))
    }

    /// The digest of all events so far.
    pub fn digest(&self) -> u64 {
        self.env.shared.lock().digest()
    }
}
