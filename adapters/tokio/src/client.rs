//! Calls the user's client, in the process of a client's node.

use crate::checks::AVAILABILITY;
use crate::counts::SharedCounts;
use crate::nodes;
use crate::os::on_host;
use crate::process::Machine;
use crate::user_code::{ClientCode, NotExecuted, ServiceResult};
use bytes::Bytes;
use futures::StreamExt;
use futures::channel::{mpsc, oneshot};
use futures::future::BoxFuture;
use labrpc::lock;
use sim_model::system::black_box::Referee;
use sim_streams::{MethodCall, MethodCaller, MethodOutcome, STORE_CALLS, ServerLoad, shown};
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::ops::RangeFrom;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// An application gives up on a client after this many errors in a row.
const ERRORS_OF_BROKEN_CLIENT: u32 = 3;
/// Times the number of a node, this is beyond the numbers of all other values.
const RECOVERY_VALUES: u64 = 2_000_000;
const RECOVERY_PAUSE: Duration = Duration::from_millis(500);

enum Failure {
    Timeout,
    Error(Box<dyn Error + Send + Sync>),
}

/// A client, as its own process sees it. That memory is never freed, so it must not keep the run
/// alive.
struct TokioClient<C> {
    code: Arc<ClientCode<C>>,
    counts: SharedCounts,
    load: Weak<ServerLoad>,
    referee: Weak<dyn Referee>,
    /// By hosts, with the number of its latest errors.
    connected: Mutex<BTreeMap<Vec<String>, (C, u32)>>,
    /// The hosts and the name of each method whose latest call has failed.
    failing: Mutex<BTreeSet<(Vec<String>, String)>>,
}

impl<C: Clone + Send + 'static> TokioClient<C> {
    fn with_run<T: Send>(&self, ask: impl FnOnce(&dyn Referee, &ServerLoad) -> T + Send) -> T {
        let run = || self.referee.upgrade().zip(self.load.upgrade());
        on_host(async {
            let (referee, load) = run().expect("a node runs only within its run");
            ask(&*referee, &load)
        })
    }

    /// A client that looks after itself gets more time, but must return after the faults have
    /// ended.
    async fn until<T>(
        &self,
        mut deadline: Instant,
        name: &str,
        mut call: BoxFuture<'_, ServiceResult<T>>,
    ) -> Result<T, Failure> {
        let start = self.code.is_never_replaced.then(|| self.with_run(|it, _| it.now()));
        loop {
            if let Ok(result) = timeout_at(deadline, &mut call).await {
                return result.map_err(Failure::Error);
            }
            let start = start.ok_or(Failure::Timeout)?;
            let may_go_on = self.with_run(|referee, load| {
                let may_go_on = referee.server_out_of_service().is_none();
                if may_go_on && load.is_overdue(start) {
                    let waited = referee.now().since(start).as_secs();
                    let detail = format!(
                        "all faults have long ended, but a client's `{name}` has not returned for \
                         {waited} s; it needs a timeout of its own"
                    );
                    referee.violate(AVAILABILITY, detail);
                    return false;
                }
                may_go_on
            });
            if !may_go_on {
                return Err(Failure::Timeout);
            }
            deadline += Duration::from_secs(1);
        }
    }

    /// See [`ClientProcess::recover`].
    async fn recover(&self, mut numbers: RangeFrom<u64>) {
        let failing = std::mem::take(&mut *lock(&self.failing));
        for (hosts, name) in failing {
            let start = self.with_run(|it, _| it.now());
            for number in &mut numbers {
                let words = ["k0".into(), String::new(), format!("v{number}e")];
                let (outcome, why) = self.answer(hosts.clone(), &name, words).await;
                let is_excused = || self.with_run(|it, _| it.server_out_of_service().is_some());
                if !is_failure(outcome) || is_excused() {
                    break;
                }
                if self.with_run(|_, load| load.is_overdue(start)) {
                    let why = shown(&why);
                    let detail = format!(
                        "a new client works, but `{name}` of an old one still fails: {why}"
                    );
                    return self.with_run(|it, _| it.violate(AVAILABILITY, detail));
                }
                tokio::time::sleep(RECOVERY_PAUSE).await;
            }
        }
    }

    async fn call(
        &self,
        hosts: Vec<String>,
        name: &str,
        words: [String; 3],
    ) -> Result<Option<String>, (MethodOutcome, Failure)> {
        let deadline = Instant::now() + self.code.timeout;
        let known = lock(&self.connected).remove(&hosts);
        let (client, errors) = match known {
            Some(known) => known,
            None => {
                let client =
                    self.until(deadline, "connect", (self.code.connect)(hosts.clone())).await;
                (client.map_err(|why| (MethodOutcome::NotExecuted, why))?, 0)
            }
        };
        let result =
            self.until(deadline, name, self.code.methods[name]((client.clone(), words))).await;
        let errors = if result.is_ok() { 0 } else { errors + 1 };
        let is_kept = match result {
            Ok(_) => true,
            // The operation was cancelled from outside, so the client had no chance to clean up.
            Err(Failure::Timeout) => false,
            Err(Failure::Error(_)) => {
                self.code.is_never_replaced || errors < ERRORS_OF_BROKEN_CLIENT
            }
        };
        lock(&self.connected).extend(is_kept.then_some((hosts, (client, errors))));
        result.map_err(|failure| match &failure {
            Failure::Error(why) if why.is::<NotExecuted>() => (MethodOutcome::NotExecuted, failure),
            _ => (MethodOutcome::Unknown, failure),
        })
    }

    async fn answer(
        &self,
        hosts: Vec<String>,
        name: &str,
        mut words: [String; 3],
    ) -> (MethodOutcome, Bytes) {
        let padding = self.code.padding.filter(|_| STORE_CALLS.contains(&name));
        if let Some(padding) = padding {
            words[1..].iter_mut().for_each(|value| *value = padding.add(value));
        }
        let method = (hosts.clone(), name.to_owned());
        let result = self.call(hosts, name, words).await;
        match result {
            Ok(_) => lock(&self.failing).remove(&method),
            Err(_) => lock(&self.failing).insert(method),
        };
        let has_timed_out = matches!(result, Err((_, Failure::Timeout)));
        let (outcome, text) = match result {
            Ok(Some(value)) => {
                let plain = padding.map(|it| it.remove(&value));
                (MethodOutcome::Done, plain.unwrap_or(value))
            }
            Ok(None) => (MethodOutcome::Negative, String::new()),
            Err((outcome, Failure::Timeout)) => (outcome, "no answer within the timeout".into()),
            Err((outcome, Failure::Error(why))) => (outcome, with_causes(&*why)),
        };
        let counts = &mut *lock(&self.counts);
        match is_failure(outcome) {
            true if has_timed_out => counts.timed_out += 1,
            true => counts.failed += 1,
            false => counts.succeeded += 1,
        }
        (outcome, text.into())
    }
}

/// A client, as the host sees it.
pub(crate) struct ClientProcess<C: Send + 'static> {
    client: Arc<TokioClient<C>>,
    node: labrpc::NodeId,
    tasks: mpsc::UnboundedSender<BoxFuture<'static, ()>>,
}

impl<C: Clone + Send + 'static> ClientProcess<C> {
    pub(crate) fn start(
        machine: Machine,
        code: Arc<ClientCode<C>>,
        load: &Arc<ServerLoad>,
        referee: Arc<dyn Referee>,
    ) -> ClientProcess<C> {
        let client = Arc::new(TokioClient {
            code,
            counts: machine.cluster.counts.clone(),
            load: Arc::downgrade(load),
            referee: Arc::downgrade(&referee),
            connected: Mutex::default(),
            failing: Mutex::default(),
        });
        let (tasks, mut wanted) = mpsc::unbounded();
        let kept = client.clone();
        let (_, end) = nodes::start(&machine, 1, move |runtime| {
            // The host must not be the one to drop the values of a node.
            let _kept = kept;
            while let Some(task) = on_host(wanted.next()) {
                runtime.spawn(task);
            }
            on_host(std::future::pending())
        });
        let env = machine.env.clone();
        env.spawn(async move { nodes::judge(&machine, &*referee, end.await) });
        ClientProcess { client, node: env.id(), tasks }
    }

    /// Runs a task in the process. If that ends, so does the run.
    fn run<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> BoxFuture<'static, T> {
        let (sender, result) = oneshot::channel();
        _ = self.tasks.unbounded_send(Box::pin(async {
            let result = task.await;
            on_host(async { _ = sender.send(result) });
        }));
        Box::pin(async {
            let Ok(result) = result.await else { return std::future::pending().await };
            result
        })
    }

    /// Repeats each method whose latest call has failed until it succeeds. Call this after a new
    /// client has verified the run, because the history does not have these calls.
    pub(crate) fn recover(&self) -> BoxFuture<'static, ()> {
        let client = self.client.clone();
        let numbers = u64::from(self.node.0) * RECOVERY_VALUES..;
        self.run(async move { client.recover(numbers).await })
    }
}

/// The destructor of a client often spawns a task, for example to end its session.
impl<C: Send + 'static> Drop for ClientProcess<C> {
    fn drop(&mut self) {
        let client = self.client.clone();
        _ = self.tasks.unbounded_send(Box::pin(async move {
            let clients = std::mem::take(&mut *lock(&client.connected));
            drop(clients);
        }));
    }
}

impl<C: Clone + Send + 'static> MethodCaller for ClientProcess<C> {
    fn ask(
        &self,
        _: u32,
        hosts: Vec<String>,
        op: &MethodCall,
        old: &[u8],
    ) -> BoxFuture<'static, (MethodOutcome, Bytes)> {
        let client = self.client.clone();
        let name = op.call.clone();
        let words = [op.key.clone(), String::from_utf8_lossy(old).into(), op.value.clone()];
        self.run(async move { client.answer(hosts, &name, words).await })
    }
}

fn is_failure(outcome: MethodOutcome) -> bool {
    ![MethodOutcome::Done, MethodOutcome::Negative].contains(&outcome)
}

/// The errors of hyper and tonic say little without their sources.
pub(crate) fn with_causes(error: &dyn Error) -> String {
    let (text, cause) = (error.to_string(), error.source().map(with_causes).unwrap_or_default());
    if text.contains(&cause) { text } else { format!("{text}: {cause}") }
}
