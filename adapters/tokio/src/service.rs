//! How a user describes a service: its servers, its client, and the load.

use crate::ServerFault;
use crate::settings::{MachineOptions, RunOptions};
use crate::user_code::{ClientCode, ServerFn, ServiceNode, ServiceResult, UserFn};
use futures::TryFutureExt;
use labrpc::sim::SimDuration;
use sim_model::system::BugInfo;
use sim_streams::{APPEND, DELETE, GET, PUT, STORE_CALLS, SWAP};
use sim_streams::{ForbiddenErrors, ServerWorkload};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Servers on tokio, with a client of the type `C`.
///
/// An operation that fails or times out may still take effect, at any later time, unless its
/// error is [`NotExecuted`](crate::NotExecuted). A client lives on after an error. It is replaced
/// after three errors in a row, or if the [`timeout`](Self::timeout) cancels its operation.
///
/// A setting panics if its value is out of range.
#[must_use = "call `test` to run the service"]
pub struct TokioService<C> {
    pub(crate) name: &'static str,
    pub(crate) serve: Arc<ServerFn>,
    pub(crate) workload: ServerWorkload,
    pub(crate) client: ClientCode<C>,
    pub(crate) bugs: Vec<BugInfo>,
    pub(crate) options: RunOptions,
    pub(crate) machine: MachineOptions,
}

fn done((): ()) -> Option<String> {
    Some(String::new())
}

impl<C: Clone + Send + 'static> TokioService<C> {
    /// `serve` runs at each boot of a server, and returns only after SIGTERM. `connect` creates a
    /// client from the names of all servers, of which it should try the first one first.
    pub fn new<S, F>(
        name: &'static str,
        serve: impl Fn(ServiceNode) -> S + Send + Sync + 'static,
        connect: impl Fn(Vec<String>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        S: Future<Output = ServiceResult> + 'static,
        F: Future<Output = ServiceResult<C>> + Send + 'static,
    {
        let workload = ServerWorkload {
            name: name.into(),
            nodes: 1,
            servers_talk: true,
            faults: ServerFault::usually_survived(),
            targets: Default::default(),
            strict_disk: true,
            operations: BTreeMap::new(),
            ready: Vec::new(),
            setup: Vec::new(),
            finally: Vec::new(),
            clients: 3,
            keys: 4,
            rate: 30,
            start: SimDuration::secs(1),
            duration: SimDuration::secs(4),
            quorum: None,
            available_within: ServerWorkload::AVAILABLE_WITHIN,
            forbidden_errors: ForbiddenErrors::All,
        };
        let client = ClientCode {
            connect: Box::new(move |hosts| Box::pin(connect(hosts))),
            methods: BTreeMap::new(),
            timeout: Duration::from_secs(1),
            padding: None,
            is_never_replaced: false,
        };
        let serve: Arc<ServerFn> = Arc::new(move |node| Box::pin(serve(node)));
        TokioService {
            name,
            workload,
            serve,
            client,
            bugs: Vec::new(),
            options: RunOptions::default(),
            machine: MachineOptions::default(),
        }
    }

    fn method<F>(
        mut self,
        name: &str,
        call: impl Fn(C, [String; 3]) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = ServiceResult<Option<String>>> + Send + 'static,
    {
        self.workload.operations.insert(name.into(), 1);
        let call: UserFn<_, _> = Box::new(move |(client, words)| Box::pin(call(client, words)));
        self.client.methods.insert(name.into(), call);
        self
    }

    /// `|client, key|` returns the value, or `None` if the key does not exist.
    pub fn get<F>(self, call: impl Fn(C, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult<Option<String>>> + Send + 'static,
    {
        self.method(GET, move |client, [key, ..]| call(client, key))
    }

    /// `|client, key, value|` creates the key, or replaces its value.
    pub fn put<F>(self, call: impl Fn(C, String, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        self.method(PUT, move |client, [key, _, value]| call(client, key, value).map_ok(done))
    }

    /// `|client, key, value|` creates the key, or extends its value.
    pub fn append<F>(self, call: impl Fn(C, String, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        self.method(APPEND, move |client, [key, _, value]| call(client, key, value).map_ok(done))
    }

    /// `|client, key|` removes the key, if it exists.
    pub fn delete<F>(self, call: impl Fn(C, String) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        self.method(DELETE, move |client, [key, ..]| call(client, key).map_ok(done))
    }

    /// `|client, key, old, new|` writes `new` if the value is `old`, and returns whether it did.
    pub fn compare_and_swap<F>(
        self,
        call: impl Fn(C, String, String, String) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = ServiceResult<bool>> + Send + 'static,
    {
        self.method(SWAP, move |client, [key, old, new]| {
            call(client, key, old, new).map_ok(|has_swapped| has_swapped.then(String::new))
        })
    }

    /// `|client, key, unique_value|` is an operation outside the history. It checks its own result
    /// with assertions, and must not change what `get` returns.
    ///
    /// # Panics
    /// If the name is that of an operation in the history, such as `Get`.
    pub fn operation<F>(
        self,
        name: &str,
        call: impl Fn(C, String, String) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        assert!(!STORE_CALLS.contains(&name), "the history uses `{name}`; choose another name");
        self.method(name, move |client, [key, _, value]| {
            call(client, key, value).map_ok(|()| Some("ok".into()))
        })
    }

    /// `|client|` prepares the service before the first operation, for example by creating a table.
    /// It is retried until it succeeds, so it must be safe to call twice.
    pub fn setup<F>(mut self, call: impl Fn(C) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        let name = format!("setup {}", self.workload.setup.len() + 1);
        self.workload.setup.push(name.clone());
        self.hook(name, call)
    }

    /// `|client|` is a final assertion, for example that all replicas agree. It runs after the
    /// faults have ended, and is retried for a minute while it returns an error. A panic fails the
    /// run at once.
    pub fn finally<F>(mut self, call: impl Fn(C) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        let name = format!("finally {}", self.workload.finally.len() + 1);
        self.workload.finally.push(name.clone());
        self.hook(name, call)
    }

    /// Adds a method that the workload does not call.
    fn hook<F>(self, name: String, call: impl Fn(C) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = ServiceResult> + Send + 'static,
    {
        let mut service = self.operation(&name, move |client, _, _| call(client));
        service.workload.operations.remove(&name);
        service
    }
}
