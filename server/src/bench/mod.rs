//! A load test for a running cluster or ring. It measures throughput and latency, and can record a
//! history.
//!
//! * `settings`: the settings, and the operations that they determine;
//! * `store`: the operations on a cluster and on a ring;
//! * `keys`: the distribution of operations over keys;
//! * `schedule`: due times in an open loop; `arrivals` waits for them;
//! * `tally`: the counters of the clients; `report`: the results.
//!
//! In a *closed loop* each client starts its next operation when the previous one completes. If the
//! cluster stalls for a second, each client measures one slow operation and sends nothing else. The
//! percentiles miss all operations that users would have sent in that second (*coordinated
//! omission*). In an *open loop*, operations have due times that do not depend on replies. Latency
//! is measured from the due time, even if no client was free to send the operation.

mod arrivals;
mod keys;
mod report;
mod schedule;
mod settings;
mod store;
mod tally;

pub use keys::Popularity;
pub use report::Report;
pub use schedule::Pace;
pub use settings::{InvalidSettings, MAX_HISTORY_KEYS, MIN_HISTORY_VALUE_SIZE, Settings};
pub use store::BenchStore;
pub use tally::{OperationStats, Tally};

use crate::stop::{StopSignal, with_stop};
use arrivals::Arrivals;
use bytes::Bytes;
use futures::StreamExt;
use futures::channel::oneshot;
use futures::future::{BoxFuture, Either, join_all, select};
use futures::lock::Mutex as AsyncMutex;
use history::{Call, History, OperationError, Recorder, Reply};
use keys::Keys;
use labrpc::{Env, Time};
use schedule::Schedule;
use settings::{Operation, OperationKind, Workload};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use tally::{OperationOutcome, Window};

pub struct BenchResult {
    pub report: Report,
    /// The history, if the settings ask for one.
    pub history: Option<History>,
}

#[derive(Debug, thiserror::Error)]
pub enum BenchError {
    #[error(transparent)]
    Settings(#[from] InvalidSettings),
    #[error(
        "keys with prefix `{0}` already exist, but a recorded history must start empty: use another prefix, or \
         delete the keys"
    )]
    NotEmpty(String),
    #[error("stopped before the measurement started")]
    StoppedEarly,
    #[error("cannot prepare the keys: {0}")]
    Setup(String),
    #[error("each write would add a sibling to a key with prefix `{0}`: use a prefix under `lww/`")]
    Siblings(String),
}

/// Runs a load test until its time is up or `stop` completes. The report counts failed operations.
///
/// # Errors
/// [`BenchError`] if the settings are invalid, if the keys cannot be prepared, or if `stop`
/// completes before the measurement starts.
pub async fn bench(
    store: BenchStore,
    settings: Settings,
    stop: impl Future<Output = ()>,
) -> Result<BenchResult, BenchError> {
    with_stop(stop, |stop| run_boxed(store, settings, stop)).await
}

#[inline(never)]
fn run_boxed(
    store: BenchStore,
    settings: Settings,
    stop: StopSignal,
) -> BoxFuture<'static, Result<BenchResult, BenchError>> {
    Box::pin(run(store, settings, stop))
}

async fn run(
    store: BenchStore,
    settings: Settings,
    mut stop: StopSignal,
) -> Result<BenchResult, BenchError> {
    settings.check()?;
    let store = store.fit(&settings)?;
    match select(pin!(prepare_keys(&store, &settings)), &mut stop).await {
        Either::Left((prepared, _)) => prepared?,
        Either::Right(_) => return Err(BenchError::StoppedEarly),
    }
    let env = store.env();
    let keys = Arc::new(Keys::new(settings.keys, settings.popularity));
    let start = env.now();
    let from = start + settings.warm_up;
    let window = Window { from, to: from + settings.duration };
    let stopped = Arc::new(AtomicBool::new(false));
    let workload = Workload::new(&settings, keys.clone(), "all clients");
    let schedule = Schedule::new(settings.pace, settings.seed);
    let arrivals = Arrivals::new(env.clone(), schedule, workload, start, window, stopped.clone());
    let test = Arc::new(LoadTest {
        tallies: (0..settings.clients).map(|_| Mutex::default()).collect(),
        recorder: Mutex::new(settings.history.then(Recorder::default)),
        arrivals: AsyncMutex::new(arrivals),
        store,
        env,
        settings,
        keys,
        start,
        window,
        stopped,
    });
    let clients = pin!(test.clone().run_clients());
    let ended_early = matches!(select(clients, stop).await, Either::Right(_));
    test.stopped.store(true, Relaxed);
    test.finish(ended_early).await
}

/// Writes every key once, if the settings ask for it. With a history, verifies instead that no key
/// with the prefix exists.
async fn prepare_keys(store: &BenchStore, settings: &Settings) -> Result<(), BenchError> {
    if settings.history {
        if !store.is_empty(settings).await? {
            return Err(BenchError::NotEmpty(settings.prefix.clone()));
        }
    } else if settings.load {
        let put = |number| async move {
            let attempt = || store.put(settings.key(number), settings.value(0, number));
            // A ring does not repeat a write whose outcome is unknown, but here that is harmless.
            match attempt().await {
                Err(error) if error.may_have_executed && matches!(store, BenchStore::Ring(_)) => {
                    attempt().await
                }
                result => result,
            }
        };
        let mut puts = futures::stream::iter((0..settings.keys).map(put))
            .buffer_unordered(settings.clients as usize);
        while let Some(done) = puts.next().await {
            done?;
        }
    }
    Ok(())
}

/// The state that all clients share.
struct LoadTest {
    store: BenchStore,
    env: Env,
    settings: Settings,
    keys: Arc<Keys>,
    start: Time,
    window: Window,
    /// Tells the clients to start no further operations.
    stopped: Arc<AtomicBool>,
    /// The results so far, separately for each client.
    tallies: Vec<Mutex<Tally>>,
    /// `None` without a history, or after the end.
    recorder: Mutex<Option<Recorder>>,
    /// A client holds this lock while it waits for the next operation. The other clients queue for
    /// the lock.
    arrivals: AsyncMutex<Arrivals>,
}

struct ClientState {
    number: u32,
    /// The client's process id in the history. The id changes after each unknown outcome: that
    /// operation may still be executed, and a process executes one operation at a time.
    process: u32,
    /// The number of operations so far.
    operations: u64,
}

impl LoadTest {
    /// Runs all clients until the end of the measurement and the last reply.
    async fn run_clients(self: Arc<Self>) {
        let clients = (0..self.settings.clients).map(|number| {
            let (done, is_done) = oneshot::channel();
            let (test, state) =
                (self.clone(), ClientState { number, process: number, operations: 0 });
            self.env.spawn(async move {
                match test.settings.pace {
                    Pace::Closed => test.closed_loop(state).await,
                    Pace::Fixed(_) | Pace::Poisson(_) => test.open_loop(state).await,
                }
                // After an early end there is no receiver.
                let _ = done.send(());
            });
            is_done
        });
        let clients: Vec<oneshot::Receiver<()>> = clients.collect();
        join_all(clients).await;
    }

    async fn closed_loop(&self, mut state: ClientState) {
        let mut workload =
            Workload::new(&self.settings, self.keys.clone(), &format!("client {}", state.number));
        loop {
            let due = self.env.now();
            if due >= self.window.to || self.stopped.load(Relaxed) {
                return;
            }
            self.execute(&mut state, workload.draw(), due).await;
        }
    }

    async fn open_loop(&self, mut state: ClientState) {
        loop {
            let next = self.arrivals.lock().await.next().await;
            let Some((operation, due)) = next else { return };
            self.execute(&mut state, operation, due).await;
        }
    }

    /// Executes and records one operation.
    async fn execute(&self, state: &mut ClientState, operation: Operation, due: Time) {
        state.operations += 1;
        let key = self.settings.key(operation.key);
        let value = self.settings.value(state.number, state.operations);
        self.tally(state).record_start(due, self.window);
        let call = match operation.kind {
            OperationKind::Read => Call::Get { key: key.clone() },
            OperationKind::Write => Call::Put { key: key.clone(), value: value.clone() },
        };
        if let Some(recorder) = self.recorder().as_mut() {
            recorder.invoke(state.process, call, recorder.next_at(self.nanos()));
        }
        let (outcome, known) = self.send(operation.kind, key, value).await;
        let now = self.env.now();
        if let Some(recorder) = self.recorder().as_mut() {
            recorder.complete(state.process, known, recorder.next_at(self.nanos()));
        }
        if outcome == OperationOutcome::Unknown {
            state.process = state.process.wrapping_add(self.settings.clients);
        }
        self.tally(state).record_outcome(operation.kind, outcome, due, now, self.window);
    }

    async fn send(
        &self,
        kind: OperationKind,
        key: Bytes,
        value: Bytes,
    ) -> (OperationOutcome, Result<Reply, OperationError>) {
        let result = match kind {
            OperationKind::Read => self.store.read(key).await,
            OperationKind::Write => self.store.put(key, value).await,
        };
        match (result, kind) {
            (Ok(reply), _) => (OperationOutcome::Replied, Ok(reply)),
            (Err(_), OperationKind::Read) => {
                (OperationOutcome::TimedOut, Err(OperationError::NotExecuted))
            }
            (Err(error), OperationKind::Write) if error.may_have_executed => {
                (OperationOutcome::Unknown, Err(OperationError::Unknown))
            }
            (Err(_), OperationKind::Write) => {
                (OperationOutcome::Refused, Err(OperationError::NotExecuted))
            }
        }
    }

    /// Sums up the results. Operations in flight continue, but the results do not include their
    /// outcomes.
    async fn finish(&self, ended_early: bool) -> Result<BenchResult, BenchError> {
        let end = self.env.now().min(self.window.to);
        if end <= self.window.from {
            return Err(BenchError::StoppedEarly);
        }
        let not_started = match self.settings.pace {
            Pace::Closed => 0,
            Pace::Fixed(_) | Pace::Poisson(_) => self.arrivals.lock().await.not_started(end),
        };
        let history = self.recorder().take().map(|recorder| recorder.history);
        let mut tally = Tally::default();
        self.tallies.iter().for_each(|client| tally += &*lock(client));
        let report = Report {
            settings: self.settings.clone(),
            duration: end.since(self.window.from),
            tally,
            not_started,
            ended_early: ended_early && end < self.window.to,
        };
        Ok(BenchResult { report, history })
    }

    fn tally(&self, state: &ClientState) -> MutexGuard<'_, Tally> {
        lock(&self.tallies[state.number as usize])
    }

    fn recorder(&self) -> MutexGuard<'_, Option<Recorder>> {
        lock(&self.recorder)
    }

    /// Returns the time since the start in nanoseconds.
    fn nanos(&self) -> u64 {
        self.env.now().since(self.start).as_nanos() as u64
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it holds the lock")
}
