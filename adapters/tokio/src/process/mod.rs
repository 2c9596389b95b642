//! A process on a simulated node: its threads, and the answers to their system calls.
//!
//! Each thread is a task of the simulator, which therefore chooses their order, pauses them with
//! their node, and drops them at a crash. `sim-posix` has the rules for files and sockets.

mod calls;
mod descriptors;
mod errors;
mod file_locks;
mod file_names;
mod files;
mod futexes;
mod mappings;
mod objects;
mod paths;
mod pipes;
mod polling;
mod socket_addresses;
mod socket_options;
mod sockets;
mod transfers;
mod watchers;

pub(crate) use calls::sigterm_handler;

use crate::counts::SharedCounts;
use crate::os::{self, Ending, Fiber, GuestClocks, Request, ThreadStart};
use crate::settings::MachineOptions;
use crate::{logs, stacks};
use descriptors::DescriptorTable;
use errors::{Answer, CallError};
use files::ProcessFiles;
use futexes::Futexes;
use futures::FutureExt;
use futures::channel::oneshot;
use futures::future::{AbortHandle, abortable};
use labrpc::sim::{is_inspected, show_threads};
use labrpc::{Env, Rng, Time, lock};
use sim_posix::{FileMetadata, GuestSockets};
use sim_streams::StreamHost;
use std::backtrace::Backtrace;
use std::collections::BTreeMap;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

/// Computing takes no time. But a process that has made this many calls within a [`TICK`] waits
/// for the next one, so that time passes while it polls.
const CALLS_PER_TICK: u32 = 500;
const TICK: Duration = Duration::from_millis(1);
/// Before one in this many calls, a thread lets the others go first.
const CALLS_PER_SWITCH: u64 = 8;
/// The most that one write to another node takes, of which each process draws one. Machines differ
/// in `tcp_wmem`.
const WRITE_BYTES: [usize; 4] = [4 << 10, 16 << 10, usize::MAX, usize::MAX];

/// What the processes of a run share. They share their memory too, so a lock or a waker can
/// connect any two.
#[derive(Default)]
pub(crate) struct Cluster {
    pub(crate) servers: u32,
    pub(crate) options: Arc<MachineOptions>,
    pub(crate) counts: SharedCounts,
    descriptors: DescriptorTable,
    futexes: Futexes,
    processes: AtomicU32,
}

impl Cluster {
    pub(crate) fn new(servers: u32, options: Arc<MachineOptions>, counts: SharedCounts) -> Cluster {
        Cluster { servers, options, counts, ..Cluster::default() }
    }
}

/// One boot of a node.
#[derive(Clone)]
pub(crate) struct Machine {
    pub(crate) env: Env,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) streams: StreamHost,
    pub(crate) metadata: FileMetadata,
    /// The nanoseconds from the node's clock to Unix time, apart from later steps of the wall
    /// clock.
    pub(crate) date_offset: i64,
}

impl Machine {
    /// As in the trace.
    pub(crate) fn name(&self) -> String {
        match self.env.id().0.checked_sub(self.cluster.servers) {
            None | Some(0) => self.env.id().to_string(),
            Some(client) => format!("C{client}"),
        }
    }
}

/// How a process has ended, and the calls of the thread that has ended it.
pub(crate) type ProcessEnd = (Ending, Backtrace);

pub(crate) struct Process {
    machine: Machine,
    id: u32,
    pub(crate) clocks: Arc<GuestClocks>,
    files: futures::lock::Mutex<ProcessFiles>,
    /// The files that were closed while a thread had those above.
    closed_files: Mutex<Vec<u32>>,
    has_mappings: AtomicBool,
    /// The descriptors of the real files that it has opened.
    real_files: Mutex<Vec<i32>>,
    /// Ends with `/`.
    directory: Mutex<String>,
    sockets: Mutex<GuestSockets>,
    longest_write: usize,
    entropy: Mutex<Rng>,
    pace: Mutex<Pace>,
    /// By their `pthread_t`.
    threads: Mutex<BTreeMap<usize, ThreadHandle>>,
    /// `None` once it has ended.
    end: Mutex<Option<oneshot::Sender<ProcessEnd>>>,
}

struct ThreadHandle {
    task: AbortHandle,
    result: Option<oneshot::Receiver<usize>>,
}

struct Pace {
    tick_ends: Time,
    calls: u32,
    switches: Rng,
}

/// A real file may hold a lock.
impl Drop for Process {
    fn drop(&mut self) {
        lock(&self.real_files).drain(..).for_each(os::close_real);
    }
}

impl Process {
    /// The process has no thread yet.
    pub(crate) fn new(machine: Machine) -> (Arc<Process>, oneshot::Receiver<ProcessEnd>) {
        let id = 100 + machine.cluster.processes.fetch_add(1, Relaxed);
        let rng = |purpose| machine.env.rng(&format!("{purpose} of process {id}"));
        let (end, ended) = oneshot::channel();
        let process = Process {
            id,
            clocks: Arc::default(),
            files: ProcessFiles::new(&machine).into(),
            closed_files: Mutex::default(),
            has_mappings: AtomicBool::default(),
            real_files: Mutex::default(),
            directory: Mutex::new("/".into()),
            sockets: Mutex::default(),
            longest_write: *rng("writes").pick(&WRITE_BYTES),
            entropy: rng("entropy").into(),
            pace: Pace { tick_ends: Time::ZERO, calls: 0, switches: rng("switches") }.into(),
            threads: Mutex::default(),
            end: Some(end).into(),
            machine,
        };
        (process.into(), ended)
    }

    /// Returns the `pthread_t` of the new thread.
    pub(crate) fn spawn(self: &Arc<Self>, mut start: ThreadStart) -> Result<usize, i32> {
        let body = start.body;
        start.body = Box::new(|| logs::in_trace(body));
        let fiber = Fiber::new(start, self.clocks.clone())?;
        let handle = fiber.handle;
        self.machine.cluster.futexes.add_owner([fiber.owner_id, handle as u32]);
        let (finished, result) = oneshot::channel();
        let (thread, task) = abortable(self.clone().run_thread(fiber, finished));
        lock(&self.threads).insert(handle, ThreadHandle { task, result: Some(result) });
        self.machine.env.spawn(thread.map(drop));
        Ok(handle)
    }

    /// Stops all threads where they are, and closes the sockets.
    pub(crate) fn kill(&self) {
        lock(&self.end).take();
        std::mem::take(&mut *lock(&self.threads)).values().for_each(|it| it.task.abort());
        drop(std::mem::take(&mut *lock(&self.sockets)));
    }

    /// After the end of a boot or of the run, not even a timer in the past fires.
    fn may_run(&self) -> bool {
        !is_inspected() && self.machine.env.sleep_until(Time::ZERO).now_or_never().is_some()
    }

    async fn run_thread(self: Arc<Self>, mut fiber: Fiber, finished: oneshot::Sender<usize>) {
        let env = &self.machine.env;
        let mut answer = 0;
        let ending = loop {
            let now = env.now();
            self.clocks.monotonic.fetch_max(now.nanos(), Relaxed);
            let offset = self.machine.date_offset + env.wall_clock_offset();
            self.clocks.wall_offset.store(offset, Relaxed);
            // A crash can strike within a call, of which a dead process must not see the result.
            let request = self.may_run().then(|| fiber.answer(answer));
            let request = match request {
                Some(Request::Finish(result)) => return finished.send(result).unwrap_or_default(),
                Some(Request::End(ending)) => break *ending,
                request => request,
            };
            let awaited = stacks::Awaited::of(request.as_ref());
            let mut work = pin!(self.answer(request));
            let outcome = poll_fn(|context| {
                if !is_inspected() {
                    return work.as_mut().poll(context);
                } else if !self.machine.cluster.options.omits_stacks.load(Relaxed) {
                    let idle = env.now().since(now);
                    show_threads(Vec::from_iter(awaited.thread(env.id(), &fiber.stack(), idle)));
                }
                Poll::Pending
            });
            answer = match outcome.await {
                Ok(number) => number as isize,
                Err(CallError::Errno(errno)) => -errno as isize,
                Err(CallError::Unsupported(what)) => break Ending::Unsupported(what),
            };
        };
        let end = lock(&self.end).take();
        self.files.try_lock().into_iter().for_each(|mut it| it.write_mappings_back());
        self.kill();
        end.into_iter().zip([(ending, fiber.stack())]).for_each(|(end, how)| _ = end.send(how));
    }

    async fn answer(self: &Arc<Self>, request: Option<Request>) -> Answer {
        match request {
            Some(Request::Call(call)) => self.system_call(call.in_current_form()).await,
            Some(Request::Spawn(start)) => {
                let thread = self.spawn(start)?;
                self.take_turns(1).await;
                Ok(thread)
            }
            Some(Request::Join(thread)) => {
                let result = lock(&self.threads).get_mut(&thread).and_then(|it| it.result.take());
                let what = "joins a thread that another node or an earlier boot has started";
                result.ok_or(CallError::unsupported(what))?.await.or(Err(libc::ESRCH.into()))
            }
            Some(Request::Resolve(name)) => {
                self.take_turns(1).await;
                self.resolve(&name)
            }
            Some(Request::Await(work)) => work.map(|()| Ok(0)).await,
            Some(Request::Finish(_) | Request::End(_)) | None => pending().await,
        }
    }

    /// Counts as this many calls, and may let other threads run or time pass.
    async fn take_turns(&self, calls: u32) {
        let now = self.machine.env.now();
        let (wait_until, switches) = {
            let pace = &mut *lock(&self.pace);
            if now >= pace.tick_ends {
                pace.tick_ends = now + TICK;
                pace.calls = 0;
            }
            pace.calls += calls;
            let wait_until = (pace.calls > CALLS_PER_TICK).then_some(pace.tick_ends);
            (wait_until, calls > 1 || pace.switches.below(CALLS_PER_SWITCH) == 0)
        };
        match wait_until {
            Some(time) => self.machine.env.sleep_until(time).await,
            None if switches => madsim::task::yield_now().await,
            None => {}
        }
    }

    /// The time on the node's clock after a span from what the process has last read.
    fn deadline_after(&self, span: Option<Duration>) -> Time {
        let shown = self.clocks.monotonic.load(Relaxed);
        let nanos =
            span.and_then(|it| u64::try_from(it.as_nanos()).ok()).filter(|it| *it < 1 << 60);
        nanos.map_or(Time::NEVER, |it| Time::from_nanos(shown + it))
    }

    /// `None` if the deadline comes first.
    async fn wait_until<T>(
        &self,
        deadline: Time,
        mut poll: impl FnMut(&mut Context<'_>) -> Poll<T>,
    ) -> Option<T> {
        let mut timer = None;
        poll_fn(|context| match poll(context) {
            Poll::Ready(value) => Poll::Ready(Some(value)),
            Poll::Pending if deadline == Time::NEVER => Poll::Pending,
            Poll::Pending => {
                let timer = timer.get_or_insert_with(|| self.machine.env.sleep_until(deadline));
                timer.poll_unpin(context).map(|()| None)
            }
        })
        .await
    }
}
