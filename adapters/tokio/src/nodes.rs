//! Starts the process of a server or a client, and judges how it ends.

use crate::checks::{ENDLESS_LOOP, SERVER_RUNS, STAYS_SIMULATED};
use crate::live_tasks::LiveTasks;
use crate::os::{self, Ending, LOOP_SECONDS, ThreadStart};
use crate::process::{Machine, Process, ProcessEnd, sigterm_handler};
use crate::{logs, stacks};
use futures::FutureExt;
use futures::future::{Either, select};
use labrpc::sim::{is_inspected, is_traced, show_threads};
use labrpc::{Time, lock};
use sim_model::checks::ViolationFacts;
use sim_model::system::black_box::Referee;
use sim_streams::ServerLoad;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Once, OnceLock};
use std::time::Duration;
use tokio::runtime::{Builder, RngSeed, Runtime};

/// A server that has not ended this long after SIGTERM is killed, as it would be by Docker.
const GRACE: Duration = Duration::from_secs(10);
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// The main future counts as waiting after this many polls, because it may only be yielding.
const POLLS_PER_TURN: u32 = 64;

/// Prepares the real thread of a run.
///
/// # Errors
/// Why this machine cannot run a service.
pub(crate) fn prepare() -> Result<(), String> {
    // tidy: allow(pure): these statics must belong to no node.
    static STATICS: Once = Once::new();
    STATICS.call_once(|| {
        logs::prepare();
        // The first runtime opens the sockets through which all later ones get their signals.
        drop(Builder::new_current_thread().enable_all().build());
    });
    os::check_linking().and_then(|()| os::watch_this_thread())
}

/// Starts a process whose main thread has a runtime with this many workers.
pub(crate) fn start(
    machine: &Machine,
    workers: usize,
    main: impl FnOnce(Runtime) + Send + 'static,
) -> (Arc<Process>, impl Future<Output = ProcessEnd> + Send + 'static) {
    let (process, mut ended) = Process::new(machine.clone());
    let env = machine.env.clone();
    let tasks = LiveTasks::default();
    let seed = env.rng(&format!("tokio at {:?}", env.now())).below(u64::MAX).to_le_bytes();
    let followed = is_traced().then(|| (tasks.clone(), process.clocks.clone()));
    let start = ThreadStart::new(move || {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(workers).enable_all().rng_seed(RngSeed::from_bytes(&seed));
        followed.into_iter().for_each(|(tasks, clocks)| tasks.follow(&mut builder, clocks));
        main(builder.build().expect("a new process can start a runtime"));
    });
    process.spawn(start).expect("the real machine can start a thread");
    let end = async move {
        let end = poll_fn(|context| {
            if is_inspected() {
                tasks.show(&env);
            }
            ended.poll_unpin(context)
        });
        // The process has been killed.
        let Ok(end) = end.await else { return pending().await };
        end
    };
    (process, end)
}

/// Runs the main function of a server, and ends its process.
pub(crate) fn run_main(
    runtime: Runtime,
    main: impl Future<Output = Result<(), String>>,
    signal: &Sigterm,
) {
    let mut main = pin!(main);
    let mut polls = 0_u32;
    let result = runtime.block_on(poll_fn(|context| {
        polls += 1;
        if polls.is_multiple_of(POLLS_PER_TURN) {
            os::yield_turn();
        }
        main.as_mut().poll(context)
    }));
    // As after `#[tokio::main]`, this drops the tasks and waits for the blocking ones.
    if signal.sent.get().is_some() {
        drop(runtime);
    }
    os::end(Ending::Return(result))
}

/// The one SIGTERM of a run. All servers get it at once, because tokio keeps the listeners of all
/// nodes in one static.
#[derive(Default)]
pub(crate) struct Sigterm {
    pub(crate) due: Option<Time>,
    sent: OnceLock<Time>,
}

impl Sigterm {
    pub(crate) fn at(due: Option<Time>) -> Sigterm {
        Sigterm { due, sent: OnceLock::new() }
    }
}

/// Keeps a server running for one boot.
pub(crate) struct Supervisor {
    pub(crate) machine: Machine,
    pub(crate) referee: Arc<dyn Referee>,
    pub(crate) load: Arc<ServerLoad>,
    pub(crate) sigterm: Arc<Sigterm>,
}

impl Supervisor {
    pub(crate) async fn run(
        self,
        workers: usize,
        main: impl FnOnce(Runtime) + Clone + Send + 'static,
    ) {
        let Supervisor { machine, referee, load, .. } = &self;
        let node = machine.env.id();
        loop {
            let started = referee.now();
            load.set_running(node, true);
            let (process, end) = start(machine, workers, main.clone());
            let why = match select(pin!(end), pin!(self.terminate(&process, started))).await {
                Either::Left((end, _)) => {
                    if !self.has_obeyed_signal(started, &end.0) {
                        return judge(machine, &**referee, end);
                    }
                    describe(&end.0)
                }
                Either::Right(_) => {
                    format!("is killed, because it still runs {GRACE:?} after SIGTERM")
                }
            };
            process.kill();
            load.set_running(node, false);
            referee.note(Some(node), &format!("RESTART in {RESTART_AFTER:?}: {node} {why}"));
            machine.env.sleep(RESTART_AFTER).await;
        }
    }

    fn has_obeyed_signal(&self, started: Time, ending: &Ending) -> bool {
        let Some(&sent) = self.sigterm.sent.get() else { return false };
        match ending {
            Ending::Return(_) | Ending::Exit(_) if started <= sent => true,
            // If the earlier process was too busy to take the signal, the next one gets it.
            Ending::Return(Ok(())) | Ending::Exit(0) => self.referee.now() < sent + GRACE,
            _ => false,
        }
    }

    /// Sends the signal when it is due. Returns if the process does not end in time.
    async fn terminate(&self, process: &Arc<Process>, started: Time) {
        let Supervisor { machine, referee, load, sigterm } = self;
        let due = sigterm.due.filter(|due| started < *due && sigterm.sent.get().is_none());
        let Some(due) = due else { return pending().await };
        machine.env.sleep(due.since(referee.now())).await;
        // Without a handler, the signal would only be another kill.
        let Some(handler) = sigterm_handler() else { return pending().await };
        if sigterm.sent.set(referee.now()).is_ok() {
            referee.note(None, "SIGTERM to all servers");
            lock(&machine.cluster.counts).add_fault("SIGTERM");
            let thread = process.spawn(ThreadStart::new(move || handler.call(libc::SIGTERM)));
            thread.expect("the real machine can start a thread");
        }
        load.set_running(machine.env.id(), false);
        machine.env.sleep(GRACE).await;
    }
}

/// As the end of a sentence about the node.
fn describe(ending: &Ending) -> String {
    match ending {
        Ending::Return(Ok(())) => "has returned without an error".into(),
        Ending::Return(Err(why)) => format!("has returned the error: {why}"),
        Ending::Unsupported(what) => what.clone(),
        Ending::Exit(status) => format!("has exited with status {status}"),
        Ending::Panic { message, place: Some(place), .. } => {
            format!("panicked: {message} (at {place})")
        }
        Ending::Panic { message, .. } => format!("panicked: {message}"),
        Ending::Abort => "has aborted".into(),
        Ending::StackOverflow => "has overflowed its stack".into(),
        Ending::Signal(name) => format!("has crashed with {name}"),
        Ending::EndlessLoop => format!("computes for {LOOP_SECONDS} s without a system call"),
    }
}

/// Fails the run, unless a fault of the disk excuses the end.
pub(crate) fn judge(machine: &Machine, referee: &dyn Referee, (ending, stack): ProcessEnd) {
    let node = machine.env.id();
    let mut detail = format!("{} {}", machine.name(), describe(&ending));
    let is_server = node.0 <= machine.cluster.servers;
    let may_be_excused = matches!(
        ending,
        Ending::Return(_) | Ending::Exit(_) | Ending::Panic { .. } | Ending::Abort
    );
    if is_server && may_be_excused && referee.excuses_exit(&machine.env, &detail) {
        return;
    }
    let check = match ending {
        Ending::Return(_) | Ending::Exit(_) if is_server => SERVER_RUNS,
        Ending::Unsupported(_) => STAYS_SIMULATED,
        Ending::EndlessLoop => ENDLESS_LOOP,
        _ => sim_oracle::runner_check("panic"),
    };
    let mut facts = ViolationFacts::default();
    facts.node = Some(node);
    let stack = match ending {
        Ending::Return(_) => None,
        Ending::Panic { place, stack, .. } => {
            facts.place = place;
            Some(stack)
        }
        _ => Some(stack),
    };
    if let Some(stack) = stack.filter(|_| !machine.cluster.options.omits_stacks.load(Relaxed)) {
        if facts.place.as_deref().is_none_or(stacks::is_foreign) {
            detail.extend(stacks::last_call_of_user(&stack).map(|it| format!("; {it}")));
        }
        show_threads(Vec::from_iter(stacks::panicking(node, &stack)));
    }
    referee.violate_with(check, detail, facts);
}
