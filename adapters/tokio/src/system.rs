//! A service as a black box, and the nodes of one run.

use crate::boot::BootRuntime;
use crate::checks::{AVAILABILITY, NO_ERRORS, QUORUM_ANSWERS, REAL_WORK};
use crate::checks::{SERVER_RUNS, STAYS_SIMULATED};
use crate::client::{ClientCode, SharedClient, TokioClient, UserFn, with_causes};
use crate::counts::{FaultCounter, SharedCounts};
use crate::machine::{MachineOptions, ServiceHost};
use futures::future::BoxFuture;
use labrpc::settings::FileSystem;
use labrpc::{Direction, Env, Kind, NodeId, lock};
use sim_model::checks::CheckInfo;
use sim_model::plan::{OwnSetting, Plan};
use sim_model::system::black_box::{BlackBox, BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use sim_model::system::{BugInfo, SystemOptions};
use sim_model::{LockPlace, UserProgram};
use sim_streams::{
    DIAL_STORM, LoadChecks, ServerClient, ServerLoad, ServerWorkload, host_name, plans, requests,
};
use std::sync::{Arc, Mutex, Once};

/// The operations per second, and the number of clients, that a run with faults can draw.
const LOADS: [(u32, u32); 6] = [(10, 3), (30, 3), (30, 3), (100, 5), (300, 10), (500, 10)];

pub(crate) const PROCESS_PER_RUN: OwnSetting =
    OwnSetting::new("tokio.own_process", &[0, 1], "`replay` runs the plan in a fresh process");

#[derive(Clone, Copy, Default)]
pub(crate) struct RunOptions {
    pub(crate) has_fixed_rate: bool,
    pub(crate) has_fixed_clients: bool,
    pub(crate) shares_localhost: bool,
}

/// What a server learns at each boot.
#[derive(Clone, Debug)]
pub struct ServiceNode {
    index: usize,
    hosts: Vec<String>,
    bug: Option<String>,
}

impl ServiceNode {
    /// The position of this server in [`hosts`](Self::hosts).
    pub fn index(&self) -> usize {
        self.index
    }

    /// The names of all servers: `s1`, `s2` and so on.
    pub fn hosts(&self) -> &[String] {
        &self.hosts
    }

    /// Whether the run plants this [bug](crate::TokioService::bug).
    pub fn has_bug(&self, name: &str) -> bool {
        self.bug.as_deref() == Some(name)
    }
}

#[derive(Clone)]
pub(crate) struct TokioSystem<C> {
    pub(crate) name: &'static str,
    pub(crate) workload: ServerWorkload,
    pub(crate) serve: Arc<UserFn<ServiceNode, ()>>,
    pub(crate) client: Arc<ClientCode<C>>,
    pub(crate) bugs: Vec<BugInfo>,
    pub(crate) options: RunOptions,
    pub(crate) machine: Arc<MachineOptions>,
    /// All runs add to these.
    pub(crate) counts: SharedCounts,
}

impl<C: Clone + Send + 'static> BlackBox for TokioSystem<C> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.file_system = Some(FileSystem::Posix);
        options.own_settings = &[PROCESS_PER_RUN];
        // Tests are seldom optimized.
        options.event_cost = std::time::Duration::from_micros(25);
        options
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        plans::check(&self.workload, plan, "the operations of the service")
    }

    /// A scenario is a plain function, which cannot know the workload.
    fn adapt_plan(&self, plan: &mut Plan) {
        let mut workload = self.workload.clone();
        if plan.scenario.ends_with(plans::SWARM) && !self.options.has_fixed_rate {
            let mut rng = Plan::rng(&format!("rate of {}", plan.scenario), plan.seed);
            let (rate, clients) = *rng.pick(&LOADS);
            workload.rate = rate;
            if !self.options.has_fixed_clients {
                workload.clients = clients;
            }
        }
        let bug = plan.bug.take();
        *plan = plans::draw(&workload, &plan.scenario, plan.seed);
        plan.bug = bug;
        plan.sampled.push(format!("rate: {} operations per second", workload.rate));
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let start = "the start of the load";
        let bug = plan.bug.clone();
        let checks = LoadChecks {
            availability: AVAILABILITY,
            quorum_answers: QUORUM_ANSWERS,
            real_work: REAL_WORK,
            no_errors: NO_ERRORS,
            start,
        };
        let load = ServerLoad::begin(self.workload.clone(), checks, plan, referee.clone());
        if self.options.shares_localhost {
            load.network.share_localhost();
        }
        referee.add_checker(Box::new(FaultCounter(self.counts.clone())));
        Arc::new(TokioRun {
            system: self.clone(),
            load,
            referee,
            bug,
            setup: Once::new(),
            lasting_clients: Mutex::default(),
        })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![DIAL_STORM, QUORUM_ANSWERS, REAL_WORK, SERVER_RUNS, NO_ERRORS, STAYS_SIMULATED]
    }

    fn describe(&self, kind: Kind, _: Direction, body: &[u8]) -> Option<String> {
        requests::describe(kind, body)
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        Some(self)
    }

    fn bugs(&self) -> Vec<BugInfo> {
        self.bugs.clone()
    }
}

/// Keeps the bookkeeping of TCP out of traces. Cargo has built the program, without probes.
impl<C> UserProgram for TokioSystem<C> {
    fn build(&self) -> Result<(), String> {
        Ok(())
    }

    fn locks(&self) -> &[LockPlace] {
        &[]
    }

    fn is_detail(&self, message: &str) -> bool {
        requests::is_detail(message)
    }
}

struct TokioRun<C> {
    system: TokioSystem<C>,
    load: Arc<ServerLoad>,
    referee: Arc<dyn Referee>,
    bug: Option<String>,
    setup: Once,
    /// Those that are never replaced.
    lasting_clients: Mutex<Vec<Arc<TokioClient<C>>>>,
}

impl<C: Clone + Send + 'static> TokioRun<C> {
    fn runtime(&self, env: &Env) -> BootRuntime {
        let host = ServiceHost {
            streams: self.load.network.attach(env),
            servers: self.system.workload.nodes,
            referee: self.referee.clone(),
            counts: self.system.counts.clone(),
            options: self.system.machine.clone(),
        };
        BootRuntime::of_service(env, Some(host))
    }

    /// The first client to call this does the setup. A shrunk plan may have only the last client.
    fn set_up(&self, env: &Env, number: u32) {
        if !self.system.workload.setup.is_empty() {
            self.setup.call_once(|| env.spawn(self.new_client(env.clone(), number, None).set_up()));
        }
    }

    fn new_client(&self, env: Env, number: u32, server: Option<NodeId>) -> ServerClient {
        let code = self.system.client.clone();
        let runtime = self.runtime(&env);
        runtime.set_resting(true);
        let counts = self.system.counts.clone();
        let client = TokioClient {
            code,
            runtime,
            counts,
            load: self.load.clone(),
            referee: self.referee.clone(),
            connected: Mutex::default(),
            failing: Mutex::default(),
        };
        let client = Arc::new(client);
        lock(&self.lasting_clients).extend(client.code.is_never_replaced.then(|| client.clone()));
        let caller = Arc::new(SharedClient(client));
        ServerClient::new(self.load.clone(), caller, env, number, server)
    }
}

impl<C: Clone + Send + 'static> BlackBoxRun for TokioRun<C> {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let id = env.id();
        let hosts = self.system.workload.servers().map(host_name).collect();
        let node = ServiceNode { index: id.0 as usize - 1, hosts, bug: self.bug.clone() };
        let runtime = self.runtime(&env);
        let machine = runtime.machine.clone();
        runtime.spawn(async move {
            let detail = match (self.system.serve)(node).await {
                Ok(()) => format!("{id} has returned without an error"),
                Err(why) => format!("{id} has returned the error: {}", with_causes(&*why)),
            };
            // A synchronous call fails if the node crashes during it.
            if !machine.has_crashed() && !self.referee.excuses_exit(&env, &detail) {
                self.referee.violate(SERVER_RUNS, detail);
            }
        });
        Ok(None)
    }

    fn client(
        self: Arc<Self>,
        env: Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        if number == 1 {
            self.set_up(&env, number);
        }
        Box::new(self.new_client(env, number, servers.first().copied()))
    }

    fn verify(self: Arc<Self>, env: Env, number: u32) -> BoxFuture<'static, ()> {
        self.set_up(&env, number);
        let client = self.new_client(env, number, None);
        Box::pin(async move {
            client.verify().await;
            let clients = std::mem::take(&mut *lock(&self.lasting_clients));
            for client in clients {
                _ = client.runtime.spawn(client.clone().recover()).await;
            }
        })
    }
}
