//! The environment of one boot of one node.
//!
//! `Env` is a concrete type that dispatches to its backend, so protocols need no type parameter for
//! the backend.

use crate::blocking::BlockingDisk;
use crate::disk_op::{DiskError, DiskOp};
use crate::event::{Event, SourceLine};
use crate::id::{Boot, NodeId};
use crate::message::{CallError, Kind, OneWayMessage, Request};
#[cfg(feature = "net")]
use crate::net::{NetBlockingDisk, NetEnv, NetSleep};
use crate::pending_call::{CallBackend, PendingCall};
use crate::rng::Rng;
#[cfg(feature = "sim")]
use crate::sim::{SimBlockingDisk, SimEnv, SimSleep};
use crate::time::Time;
use crate::tuning::Tuning;
use bytes::Bytes;
use std::future::{Future, poll_fn};
use std::panic::Location;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// A node's access to the outside world. A clone refers to the same environment.
///
/// * [`Env::send`], [`Env::reply`] and [`Env::emit`] never wait. If a queue is full, the message is
///   dropped.
/// * The futures of [`Env::recv`] and [`Env::accept`] are cancel-safe: dropping one loses no
///   message. If the future of an [`Env::call`] is dropped, its reply is discarded, but the request
///   may still be executed.
/// * After the boot has ended, its operations have no effect, and waiting for a message, a timer or
///   the disk never ends. This also holds for operations in `Drop`.
#[derive(Clone)]
pub struct Env {
    backend: Backend,
}

#[derive(Clone)]
enum Backend {
    #[cfg(feature = "sim")]
    Sim(Arc<SimEnv>),
    #[cfg(feature = "net")]
    Net(Arc<NetEnv>),
}

impl Env {
    #[cfg(feature = "sim")]
    pub(crate) fn simulated(env: SimEnv) -> Env {
        Env { backend: Backend::Sim(Arc::new(env)) }
    }

    /// The environment of the simulated node whose task is running, for a library whose runtime has
    /// only static functions.
    ///
    /// # Panics
    /// Outside the tasks of simulated nodes.
    #[cfg(feature = "sim")]
    pub fn current() -> Env {
        crate::sim::current_env().expect("`Env::current` needs a task of a simulated node")
    }

    #[cfg(feature = "net")]
    pub(crate) fn real(env: Arc<NetEnv>) -> Env {
        Env { backend: Backend::Net(env) }
    }

    #[cfg(feature = "sim")]
    pub(crate) fn sim_boot_id(&self) -> crate::sim::BootId {
        match &self.backend {
            Backend::Sim(env) => env.boot_id,
            #[cfg(feature = "net")]
            Backend::Net(_) => {
                panic!("expected a simulated node, but this node runs on the `net` backend")
            }
        }
    }

    /// The id of this node.
    pub fn id(&self) -> NodeId {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.id,
            #[cfg(feature = "net")]
            Backend::Net(env) => env.id,
        }
    }

    /// The number of this boot.
    pub fn boot(&self) -> Boot {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => Boot(env.boot_id.boot),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.boot,
        }
    }

    /// From now on, the node refuses a peer whose disk does not contain the latest boot from which
    /// the node has heard. Such a peer may have forgotten what it promised. Call this if the
    /// protocol relies on its disk. Real hosts refuse such peers even without this call.
    pub fn refuse_outdated_peers(&self) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.refuse_outdated_peers(),
            #[cfg(feature = "net")]
            Backend::Net(_) => {}
        }
    }

    /// From now on, the node accepts each peer with a higher boot number than it knows, even if the
    /// disk of the peer is outdated. This is a bug, planted to test the checks of the simulator.
    /// Real hosts ignore this call.
    pub fn plant_boot_number_bug(&self) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.plant_boot_number_bug(),
            #[cfg(feature = "net")]
            Backend::Net(_) => {}
        }
    }

    /// The limits that a simulation has lowered, and the planted bug. A real node has no such
    /// limits.
    pub fn tuning(&self) -> Tuning {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.shared.lock_without_time().tuning.clone(),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.tuning.clone(),
        }
    }

    /// Writes a line on a transfer of data to the log of a real node. A simulation does not even
    /// format the line, because its recording has every message.
    pub fn log_transfer(&self, _line: std::fmt::Arguments<'_>) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(_) => {}
            #[cfg(feature = "net")]
            Backend::Net(env) => {
                tracing::info!(target: "shardlab::transfer", node = %env.id, "{_line}");
            }
        }
    }

    // --- clock

    /// The current time of the node's monotonic clock. Times of different nodes or boots cannot be
    /// compared.
    #[inline]
    pub fn now(&self) -> Time {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.now(),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.now(),
        }
    }

    /// Waits until the node's clock shows `until`.
    pub fn sleep_until(&self, until: Time) -> Sleep {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => Sleep(SleepBackend::Sim(env.sleep_until(until))),
            #[cfg(feature = "net")]
            Backend::Net(env) => Sleep(SleepBackend::Net(env.sleep_until(until))),
        }
    }

    /// Waits for a duration, measured by the node's clock.
    pub fn sleep(&self, span: Duration) -> Sleep {
        self.sleep_until(self.now() + span)
    }

    // --- tasks and randomness

    /// Spawns a task that runs until it completes or the boot ends. If the task panics, a real node
    /// halts, and a simulation ends.
    #[track_caller]
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.spawn(Box::pin(task)),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.spawn(Box::pin(task)),
        }
    }

    /// Spawns a task that stands for the operating system, and so keeps running while the node is
    /// paused. When the boot ends, the task is not dropped, but this `Env` never wakes it again.
    #[cfg(feature = "sim")]
    #[track_caller]
    pub fn spawn_in_kernel(&self, task: impl Future<Output = ()> + Send + 'static) {
        match &self.backend {
            Backend::Sim(env) => env.spawn_in_kernel(Box::pin(task)),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.spawn(Box::pin(task)),
        }
    }

    /// The time since 1970 by the node's wall clock. Unlike [`Env::now`], it is comparable between
    /// boots and nodes, but it may be wrong or step back. A simulated one is exact, apart from the
    /// jumps that the setting `wall_clock_steps` directs at it.
    pub fn wall_time(&self) -> Duration {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.wall_time(),
            #[cfg(feature = "net")]
            Backend::Net(_) => std::time::UNIX_EPOCH.elapsed().unwrap_or_default(),
        }
    }

    /// How many nanoseconds faults have moved the node's wall clock without moving [`Env::now`].
    #[cfg(feature = "sim")]
    pub fn wall_clock_offset(&self) -> i64 {
        match &self.backend {
            Backend::Sim(env) => env.wall_clock_offset(),
            #[cfg(feature = "net")]
            Backend::Net(_) => 0,
        }
    }

    /// Returns a number that is unique within this boot: 1, 2, and so on.
    pub fn next_id_in_boot(&self) -> u64 {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.next_id_in_boot(),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.next_id_in_boot(),
        }
    }

    /// The random stream for one purpose in this boot. Every call with the same purpose returns
    /// this stream from its start.
    pub fn rng(&self, purpose: &str) -> Rng {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.rng(purpose),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.rng(purpose),
        }
    }

    // --- network

    /// Sends a one-way message. The network may lose, delay, reorder or duplicate it.
    #[track_caller]
    pub fn send(&self, to: NodeId, kind: Kind, body: impl Into<Bytes>) {
        self.send_from(to, kind, body, Location::caller());
    }

    /// Like [`send`](Self::send), for a driver that sends on behalf of another line of code.
    /// Recordings of simulated runs show this line.
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    pub fn send_from(&self, to: NodeId, kind: Kind, body: impl Into<Bytes>, source: SourceLine) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.send(to, kind, body.into(), source),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.send(to, kind, body.into()),
        }
    }

    /// Waits for the next one-way message. Only one task of a node may receive messages.
    pub async fn recv(&self) -> OneWayMessage {
        poll_fn(|context| self.poll_recv(context)).await
    }

    /// Polls for the next one-way message, for callers that wait for several events.
    #[inline]
    pub fn poll_recv(&self, context: &mut Context<'_>) -> Poll<OneWayMessage> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.poll_recv(context),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.poll_recv(context),
        }
    }

    /// Returns the next one-way message if one has arrived.
    pub fn try_recv(&self) -> Option<OneWayMessage> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.try_recv(),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.try_recv(),
        }
    }

    /// Sends a request and waits for its reply until the node's clock shows `deadline`.
    ///
    /// # Errors
    /// [`CallError::Deadline`]: the outcome is unknown, since the request may have been executed.
    #[track_caller]
    pub fn call(
        &self,
        to: NodeId,
        kind: Kind,
        body: impl Into<Bytes>,
        deadline: Time,
    ) -> impl Future<Output = Result<Bytes, CallError>> {
        let source = Location::caller();
        async move {
            let body = body.into();
            self.locate(source);
            self.start_call(to, kind, body, deadline).await
        }
    }

    /// Like [`call`](Self::call), but sends the request at once, and lets the caller move the
    /// deadline.
    #[inline]
    #[track_caller]
    pub fn start_call(
        &self,
        to: NodeId,
        kind: Kind,
        body: impl Into<Bytes>,
        deadline: Time,
    ) -> PendingCall<'_> {
        PendingCall(match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.call(to, kind, body.into(), deadline).map(CallBackend::Sim),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.call(to, kind, body.into(), deadline).map(CallBackend::Net),
        })
    }

    /// The nodes of which a message has arrived in part, and still makes progress. Their later
    /// messages wait behind it. This is a hint for timers: it may lag by a moment.
    pub fn receiving_from(&self) -> Vec<NodeId> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.shared.lock().receiving_from(env.boot_id.node),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.router.partial_messages.senders(env.now()),
        }
    }

    /// Waits for the next request. Only one task of a node may accept requests; any task may reply.
    pub async fn accept(&self) -> Request {
        poll_fn(|context| self.poll_accept(context)).await
    }

    /// Polls for the next request, for callers that wait for several events.
    #[inline]
    pub fn poll_accept(&self, context: &mut Context<'_>) -> Poll<Request> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.poll_accept(context),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.poll_accept(context),
        }
    }

    /// Sends the reply to a request. The network may lose, delay or duplicate the reply.
    #[track_caller]
    pub fn reply(&self, request: &Request, body: impl Into<Bytes>) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.reply(request, body.into()),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.reply(request, body.into()),
        }
    }

    // --- observation

    /// Reports an event: to the observer of a simulation, or to the log and the counters of a real
    /// node.
    #[track_caller]
    pub fn emit(&self, event: &Event) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.emit(event),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.emit(event),
        }
    }

    /// Reports an event on behalf of another line of code. `None`: the line is unknown.
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    pub fn emit_from(&self, event: &Event, source: Option<SourceLine>) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.emit_all(std::slice::from_ref(event), &[], source),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.emit(event),
        }
    }

    /// Reports several events, in this order.
    #[track_caller]
    #[inline]
    pub fn emit_all(&self, events: &[Event]) {
        self.emit_with_sources(events, &[]);
    }

    /// Reports the events that a pure core has collected, each with the line of code that caused
    /// it. Recordings of simulated runs show these lines.
    #[track_caller]
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    #[inline]
    pub fn emit_with_sources(&self, events: &[Event], sources: &[SourceLine]) {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.emit_all(events, sources, Some(Location::caller())),
            #[cfg(feature = "net")]
            Backend::Net(env) => events.iter().for_each(|event| env.emit(event)),
        }
    }

    /// Ends this boot immediately, for errors after which the node must not continue, such as a
    /// failed disk. `why` says what happened and what to do about it. The process of a real node
    /// should then exit.
    pub async fn halt(&self, why: &str) -> std::convert::Infallible {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.halt(why),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.halt(why),
        }
        std::future::pending().await
    }

    // --- disk

    /// From now on, this node has the files of another one, as two processes of one machine do.
    /// Crash points and latencies still apply to the node that issues an operation.
    ///
    /// # Panics
    /// On a real node.
    #[cfg(feature = "sim")]
    pub fn use_disk_of(&self, owner: NodeId) {
        match &self.backend {
            Backend::Sim(env) => env.use_disk_of(owner),
            #[cfg(feature = "net")]
            Backend::Net(_) => panic!("only simulated nodes can share a disk"),
        }
    }

    /// The node's disk, with operations that block.
    pub fn blocking_disk(&self) -> BlockingDisk {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => BlockingDisk(Arc::new(SimBlockingDisk(env.clone()))),
            #[cfg(feature = "net")]
            Backend::Net(env) => BlockingDisk(Arc::new(NetBlockingDisk(env.clone()))),
        }
    }

    /// Runs a job that uses a [`BlockingDisk`], while the other tasks of the node continue. A real
    /// node runs it on another thread. A simulated node waits as long as a sync would take, and
    /// then runs the job at once. If the future is dropped, the job may or may not run.
    pub async fn run_blocking<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.run_blocking(job).await,
            #[cfg(feature = "net")]
            Backend::Net(env) => env.run_blocking(job).await,
        }
    }

    /// Runs a computation that may outlast a heartbeat. If a real node has only one worker thread,
    /// another thread takes over its other tasks.
    #[inline]
    pub fn run_long<T>(&self, job: impl FnOnce() -> T) -> T {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(_) => job(),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.run_long(job),
        }
    }

    pub(crate) async fn disk_op(&self, op: DiskOp<'_>) -> Result<(), DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.disk(op).await,
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk(op).await,
        }
    }

    /// Executes the operations in sequence and stops at the first failure.
    pub(crate) async fn disk_ops<const N: usize>(
        &self,
        ops: [DiskOp<'_>; N],
    ) -> Result<(), DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => {
                for op in ops {
                    env.disk(op).await?;
                }
                Ok(())
            }
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk_ops(ops.map(DiskOp::into_owned).into()).await,
        }
    }

    pub(crate) async fn disk_read(&self, file: &str) -> Result<Vec<u8>, DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => {
                env.begin_read(file)?;
                env.read(|disk| disk.read_from_device(file)).await
            }
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk_read(file).await,
        }
    }

    pub(crate) async fn disk_len(&self, file: &str) -> Result<u64, DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => env.read(|disk| disk.current_len(file)).await,
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk_len(file).await,
        }
    }

    pub(crate) async fn disk_list(&self) -> Result<Vec<String>, DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(env) => {
                Ok(env.read(|disk| disk.files().map(String::from).collect()).await)
            }
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk_list().await,
        }
    }

    pub(crate) async fn disk_lock(&self) -> Result<(), DiskError> {
        match &self.backend {
            #[cfg(feature = "sim")]
            Backend::Sim(_) => Ok(()),
            #[cfg(feature = "net")]
            Backend::Net(env) => env.disk_lock().await,
        }
    }
}

/// A future that completes when the node's clock shows a given time. [`Sleep::reset`] changes this
/// time.
pub struct Sleep(SleepBackend);

enum SleepBackend {
    #[cfg(feature = "sim")]
    Sim(SimSleep),
    #[cfg(feature = "net")]
    Net(NetSleep),
}

impl Sleep {
    /// Changes the wake-up time to `until`. Takes effect when the future is polled again.
    #[inline]
    pub fn reset(&mut self, until: Time) {
        match &mut self.0 {
            #[cfg(feature = "sim")]
            SleepBackend::Sim(sleep) => sleep.reset(until),
            #[cfg(feature = "net")]
            SleepBackend::Net(sleep) => sleep.reset(until),
        }
    }

    /// The wake-up time.
    #[inline]
    pub fn deadline(&self) -> Time {
        match &self.0 {
            #[cfg(feature = "sim")]
            SleepBackend::Sim(sleep) => sleep.deadline(),
            #[cfg(feature = "net")]
            SleepBackend::Net(sleep) => sleep.deadline(),
        }
    }
}

impl Future for Sleep {
    type Output = ();

    #[inline]
    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.0 {
            #[cfg(feature = "sim")]
            SleepBackend::Sim(sleep) => Pin::new(sleep).poll(context),
            #[cfg(feature = "net")]
            SleepBackend::Net(sleep) => Pin::new(sleep).poll(context),
        }
    }
}
