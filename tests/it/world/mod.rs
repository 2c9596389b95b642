//! A simulated cluster of one service, with its clients, for tests without plans or an oracle.

pub mod controller;

use labrpc::sim::{
    BootFn, DiskConditions, DurationRange, Finished, MessageAction, NetConditions, NoObserver,
    Rule, RunLimits, Setup, SimCommand, SimDuration, SimHandle, run as simulate,
};
use labrpc::{Env, Index, NodeId};
use shardlab::raft::{self, Node};
use shardlab::rsm::{self, Observation, Observer, RetryPolicy};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The service under test.
pub trait Service: 'static {
    /// The client of the service.
    type Clerk: Send + 'static;
    /// The planted bugs of the service.
    type Bug: Copy + Send + Sync + 'static;

    /// Starts a server.
    fn boot(
        env: Env,
        parts: Parts<Self::Bug>,
        observer: Observer,
    ) -> impl Future<Output = Node> + Send;

    /// Creates a client of these servers.
    fn clerk(env: Env, servers: Vec<NodeId>, patience: RetryPolicy) -> Self::Clerk;
}

/// Settings that all services share.
#[derive(Clone)]
pub struct Parts<B> {
    pub raft: raft::Config,
    pub options: raft::DriverOptions,
    pub service: rsm::ServiceConfig,
    pub bug: Option<B>,
}

/// Executes a simulation on a separate thread and returns the result of `main`.
pub fn run<T, F>(
    seed: u64,
    net: NetConditions,
    main: impl FnOnce(SimHandle) -> F + Send + 'static,
) -> T
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    run_observed(seed, net, NoObserver, main)
}

/// Like [`run`], with an observer of all events.
pub fn run_observed<T: Send + 'static, F: Future<Output = T>>(
    seed: u64,
    net: NetConditions,
    observer: impl labrpc::sim::Observer,
    main: impl FnOnce(SimHandle) -> F + Send + 'static,
) -> T {
    let thread = std::thread::spawn(move || {
        let setup = Setup {
            seed,
            schedule: seed,
            net,
            limits: RunLimits::default(),
            observer: Box::new(observer),
        };
        let Finished { outcome, .. } = simulate(setup, main);
        outcome.unwrap_or_else(|ending| panic!("seed {seed}: {ending:?}"))
    });
    thread.join().unwrap_or_else(|payload| std::panic::resume_unwind(payload))
}

/// A network that delivers most requests and loses many replies.
pub fn lossy_replies() -> NetConditions {
    NetConditions {
        drop_reply: 300_000,
        drop: 50_000,
        duplicate: 50_000,
        ..NetConditions::default()
    }
}

/// Rules that delay the replies of followers to a leader, and drop the messages that would tell
/// this leader of a later one.
pub fn delay_replies_and_drop_appends(leader: NodeId, delay: SimDuration) -> [Rule; 2] {
    let rule = |kind: &str, verdict| Rule {
        to: leader.into(),
        kinds: vec![kind.into()],
        ..Rule::new(format!("{kind} to {leader}"), verdict)
    };
    [
        rule("append-reply", MessageAction::Delay(DurationRange::exactly(delay))),
        rule("append", MessageAction::Drop),
    ]
}

/// What the observer of a server has recorded. The counts of snapshots and restores span all boots.
#[derive(Default)]
pub struct Seen {
    pub index: Index,
    pub digest: u64,
    pub snapshots: u32,
    pub restores: u32,
}

/// Servers with consecutive ids, and clients that are added on demand.
pub struct Cluster<S: Service> {
    lab: SimHandle,
    first: u32,
    size: u32,
    /// Clients get the ids after this one.
    pub before_clients: u32,
    pub service: rsm::ServiceConfig,
    pub lease: Option<raft::Drift>,
    pub bug: Option<S::Bug>,
    nodes: Arc<Mutex<Vec<Option<Node>>>>,
    seen: Arc<Mutex<Vec<Seen>>>,
    clients: Mutex<u32>,
}

impl<S: Service> Cluster<S> {
    /// A cluster of servers 1 to `size`. Clients get the ids after them.
    pub fn of(lab: &SimHandle, size: u32) -> Cluster<S> {
        Cluster::from(lab, 1, size)
    }

    /// A cluster of `size` servers, starting at id `first`. Clients get the ids after them.
    pub fn from(lab: &SimHandle, first: u32, size: u32) -> Cluster<S> {
        let lab = lab.clone();
        Cluster {
            lab,
            first,
            size,
            before_clients: first + size - 1,
            service: rsm::ServiceConfig::default(),
            lease: None,
            bug: None,
            nodes: Arc::new(Mutex::new((0..size).map(|_| None).collect())),
            seen: Arc::new(Mutex::new((0..size).map(|_| Seen::default()).collect())),
            clients: Mutex::new(0),
        }
    }

    /// The ids of the servers.
    pub fn ids(&self) -> Vec<NodeId> {
        (self.first..self.first + self.size).map(NodeId).collect()
    }

    /// Boots every server.
    pub fn start(&self) {
        for node in self.ids() {
            let options = raft::DriverOptions::new(format!("{node}"));
            let raft = raft::Config { lease: self.lease, ..raft::Config::new(node, self.ids()) };
            let parts = Parts { raft, options, service: self.service, bug: self.bug };
            let (nodes, seen) = (self.nodes.clone(), self.seen.clone());
            let slot = (node.0 - self.first) as usize;
            let booter: BootFn = Arc::new(move |env| {
                let (parts, nodes, seen) = (parts.clone(), nodes.clone(), seen.clone());
                seen.lock().unwrap()[slot].index = Index(0);
                Box::pin(async move {
                    let observer = Box::new(move |what: Observation<'_>| {
                        let seen = &mut seen.lock().unwrap()[slot];
                        match what {
                            Observation::Applied { index, digest, .. } => {
                                assert_eq!(
                                    index,
                                    seen.index.next(),
                                    "entries are applied in order and without a gap"
                                );
                                (seen.index, seen.digest) = (index, digest);
                            }
                            Observation::Restored { index, digest } => {
                                (seen.index, seen.digest) = (index, digest);
                                seen.restores += 1;
                            }
                            Observation::Refused { index, .. } => {
                                assert_eq!(index, seen.index)
                            }
                            Observation::Snapshot { index, digest } => {
                                assert_eq!((index, digest), (seen.index, seen.digest));
                                seen.snapshots += 1;
                            }
                        }
                    });
                    let node = S::boot(env, parts, observer).await;
                    nodes.lock().unwrap()[slot] = Some(node);
                })
            });
            self.lab.add_node(node, DiskConditions::default(), booter);
            self.lab.execute(SimCommand::Boot { node });
        }
    }

    /// Calls `look` with the records of all observers.
    pub fn seen<T>(&self, look: impl FnOnce(&[Seen]) -> T) -> T {
        look(&self.seen.lock().unwrap())
    }

    /// The server with this id, as of its last start.
    pub fn node(&self, id: NodeId) -> Node {
        let nodes = self.nodes.lock().unwrap();
        nodes[(id.0 - self.first) as usize].clone().expect("the server has started")
    }

    /// The leader of the latest term, if any server leads.
    pub fn leader(&self) -> Option<NodeId> {
        let nodes = self.nodes.lock().unwrap();
        let leading = nodes.iter().zip(self.ids()).filter_map(|(node, id)| {
            let (term, leads) = node.as_ref()?.state();
            leads.then_some((term, id))
        });
        leading.max_by_key(|(term, _)| *term).map(|(_, id)| id)
    }

    /// Starts a client of all servers on its own node, and resolves to the result of its work.
    pub fn client<T, F>(
        &self,
        patience: RetryPolicy,
        work: impl FnOnce(S::Clerk) -> F + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.client_of(self.ids(), patience, work)
    }

    /// Like [`Cluster::client`], for a client that knows only these servers.
    pub fn client_of<T, F>(
        &self,
        servers: Vec<NodeId>,
        patience: RetryPolicy,
        work: impl FnOnce(S::Clerk) -> F + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let mut clients = self.clients.lock().unwrap();
        *clients += 1;
        let node = NodeId(self.before_clients + *clients);
        let outcome = Arc::new(Mutex::new(None));
        let (work, into) = (Mutex::new(Some(work)), outcome.clone());
        let booter: BootFn = Arc::new(move |env: Env| {
            let work = work.lock().unwrap().take().expect("a client boots once");
            let (servers, into) = (servers.clone(), into.clone());
            Box::pin(async move {
                let done = work(S::clerk(env, servers, patience)).await;
                *into.lock().unwrap() = Some(done);
            })
        });
        self.lab.add_node(node, DiskConditions::default(), booter);
        self.lab.execute(SimCommand::Boot { node });
        let lab = self.lab.clone();
        Box::pin(async move {
            loop {
                if let Some(done) = outcome.lock().unwrap().take() {
                    return done;
                }
                lab.sleep(Duration::from_millis(1)).await;
            }
        })
    }

    /// Like [`Cluster::client`], with the default retry policy.
    pub fn client_with_defaults<T, F>(
        &self,
        work: impl FnOnce(S::Clerk) -> F + Send + 'static,
    ) -> Pin<Box<dyn Future<Output = T> + Send>>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        self.client(RetryPolicy::default(), work)
    }
}
