//! How a user describes a service: its servers, its client, and the load.

use crate::client::{ClientCode, ServiceResult, UserFn};
use crate::system::{ServiceNode, TokioSystem};
use crate::{ServerFault, testing};
use futures::TryFutureExt;
use sim::prelude::{BlackBoxUnderTest, BugInfo, SimDuration, Suite};
use sim_streams::internal::{APPEND, DELETE, GET, PUT, STORE_CALLS, SWAP, ServerWorkload, plans};
use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

/// Servers on tokio, with a client of the type `C`.
///
/// An operation that fails or times out may still take effect, at any later time. The next
/// operation then gets a new client. A setting panics if its value is out of range.
#[must_use = "call `test` to run the service"]
pub struct TokioService<C> {
    name: &'static str,
    workload: ServerWorkload,
    serve: UserFn<ServiceNode, ()>,
    client: ClientCode<C>,
    bugs: Vec<BugInfo>,
}

#[track_caller]
fn check_range(what: &str, value: impl Into<u128>, range: RangeInclusive<u128>) {
    let value = value.into();
    let least = range.start();
    let most = range.end();
    assert!(range.contains(&value), "{what} is {value}; use {least} to {most}");
}

fn done((): ()) -> Option<String> {
    Some(String::new())
}

impl<C: Clone + Send + 'static> TokioService<C> {
    /// `serve` runs at each boot of a server, and must not return. `connect` creates a client from
    /// the names of all servers, of which it should try the first one first.
    pub fn new<S, F>(
        name: &'static str,
        serve: impl Fn(ServiceNode) -> S + Send + Sync + 'static,
        connect: impl Fn(Vec<String>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        S: Future<Output = ServiceResult> + Send + 'static,
        F: Future<Output = ServiceResult<C>> + Send + 'static,
    {
        let workload = ServerWorkload {
            name: name.into(),
            nodes: 1,
            servers_talk: true,
            faults: ServerFault::usually_survived(),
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
        };
        let client = ClientCode {
            connect: Box::new(move |hosts| Box::pin(connect(hosts))),
            methods: BTreeMap::new(),
            timeout: Duration::from_secs(1),
        };
        let serve: UserFn<_, _> = Box::new(move |node| Box::pin(serve(node)));
        TokioService { name, workload, serve, client, bugs: Vec::new() }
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

    /// The number of servers, from 1 to 9. The default is 1.
    pub fn servers(mut self, count: u32) -> Self {
        check_range("`servers`", count, 1..=9);
        self.workload.nodes = count;
        self
    }

    /// Accepts servers that never talk to each other.
    pub fn independent_servers(mut self) -> Self {
        self.workload.servers_talk = false;
        self
    }

    /// The number of clients, from 1 to 20. The default is 3.
    pub fn clients(mut self, count: u32) -> Self {
        check_range("`clients`", count, 1..=20);
        self.workload.clients = count;
        self
    }

    /// Leaves out these kinds of faults. `Kills` stands for every kind that ends a process.
    pub fn does_not_survive(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults.retain(|kind| !kind.is_excluded_by(kinds));
        self
    }

    /// Adds kinds of faults. `AddressChanges`, `Corruption` and `LostDisks` are off by default.
    pub fn also_survives(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults.extend(kinds);
        self
    }

    /// Injects only these kinds of faults.
    pub fn faults(mut self, kinds: &[ServerFault]) -> Self {
        self.workload.faults = kinds.into();
        self
    }

    /// When clients and faults are active. The default is from 1 s to 5 s. The load starts within
    /// 120 s, and lasts between 1 s and 600 s.
    pub fn load(mut self, time: Range<Duration>) -> Self {
        let length = time.end.saturating_sub(time.start);
        check_range("the start of `load` in ms", time.start.as_millis(), 0..=120_000);
        check_range("the length of `load` in ms", length.as_millis(), 1_000..=600_000);
        (self.workload.start.0, self.workload.duration.0) = (time.start, length);
        self
    }

    /// How long a client waits for an operation, from 10 ms to 20 s. The default is 1 s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        check_range("`timeout` in ms", timeout.as_millis(), 10..=20_000);
        self.client.timeout = timeout;
        self
    }

    /// Declares a bug that a run can plant: see [`ServiceNode::has_bug`].
    pub fn bug(mut self, name: &'static str, about: &'static str) -> Self {
        self.bugs.push(BugInfo { name, about, directed: None, classification: None });
        self
    }

    /// The scenarios, for `sim::cli::main`.
    ///
    /// # Panics
    /// If the operations leave nothing to check.
    pub fn suite(self) -> Suite {
        let TokioService { name, workload, serve, client, bugs } = self;
        let has = |name: &str| workload.operations.contains_key(name);
        let is_store = workload.operations.is_empty() || STORE_CALLS.into_iter().any(has);
        assert!(
            !is_store || (has(GET) && (has(PUT) || has(APPEND))),
            "no result of `{name}` would be checked; it needs `get`, and `put` or `append`"
        );
        let scenarios = plans::scenarios(&workload, "Mix the faults.");
        let system =
            TokioSystem { name, workload, serve: serve.into(), client: client.into(), bugs };
        Suite::of(Arc::new(BlackBoxUnderTest(system)), scenarios.iter())
    }

    /// Runs the service without faults, and then under mixed faults and with failing disks for this
    /// many seeds. `SHARDLAB_SEEDS` selects other seeds.
    ///
    /// # Panics
    /// With the report of the first run that fails. Its plan, a shrunk plan and a page are then in
    /// the directory `failures`. Also if a run of the first seed does not repeat.
    #[track_caller]
    pub fn test(self, seeds: u64) {
        if let Some(report) = testing::first_failure(&self.suite(), None, seeds) {
            panic!("{report}");
        }
    }

    /// Like [`test`](Self::test) with a planted bug. Returns the report of the failure.
    ///
    /// # Panics
    /// If no run fails, if the run also fails without the bug, or if there is no such bug.
    #[track_caller]
    pub fn detect(self, bug: &str, seeds: u64) -> String {
        assert!(self.bugs.iter().any(|it| it.name == bug), "declare `{bug}` with `bug` first");
        match testing::first_failure(&self.suite(), Some(bug), seeds) {
            Some(report) => report,
            None => panic!("no run detects `{bug}`; try more seeds"),
        }
    }

    /// Runs a saved plan, given as JSON.
    ///
    /// # Panics
    /// With a report if the run fails, or if the plan does not fit the service.
    pub fn replay(self, plan: &str) {
        testing::replay(&self.suite(), plan);
    }
}
