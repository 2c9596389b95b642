//! A service as a black box, and the nodes of one run.

use crate::checks::{AVAILABILITY, ENDLESS_LOOP, NO_ERRORS, QUORUM_ANSWERS, REAL_WORK};
use crate::checks::{SERVER_RUNS, STAYS_SIMULATED};
use crate::client::{ClientProcess, with_causes};
use crate::counts::{FaultCounter, SharedCounts};
use crate::nodes::{self, Sigterm, Supervisor};
use crate::process::{Cluster, Machine};
use crate::settings::{MachineOptions, RunOptions};
use crate::user_code::{ClientCode, ServerFn, ServiceNode};
use futures::future::BoxFuture;
use labrpc::settings::{CONNECTION_RESETS, FileSystem};
use labrpc::{Direction, Env, Kind, NodeId, Time, lock};
use sim_model::checks::CheckInfo;
use sim_model::plan::{OwnSetting, Plan};
use sim_model::system::black_box::{BlackBox, BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use sim_model::system::{BugInfo, SystemOptions};
use sim_model::{LockPlace, UserProgram};
use sim_posix::FileMetadata;
use sim_streams::FaultKind;
use sim_streams::{
    DIAL_STORM, LoadChecks, ServerClient, ServerLoad, ServerWorkload, host_name, plans, requests,
};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Once};
// tidy: allow(pure): within a run, this clock is simulated.
use std::time::{SystemTime, UNIX_EPOCH};

/// The operations per second, and the number of clients, that a run with faults can draw.
const LOADS: [(u32, u32); 6] = [(10, 3), (30, 3), (30, 3), (100, 5), (300, 10), (500, 10)];

/// A run with resets should have about this many, unless they would stop the service.
const RESETS: u64 = 10;
const MOST_RESETS_PPM: u64 = 50_000;

/// With two workers, tasks can race, and one that blocks does not stop the others.
const WORKERS: usize = 2;

const SIGTERM: OwnSetting = OwnSetting::new(
    "tokio.sigterm",
    &[0, 25, 50, 75],
    "after this percentage of the load, servers that handle SIGTERM get it; 0 is never",
);
/// Plans from version 0.1.4 may have this.
const PROCESS_PER_RUN: OwnSetting = OwnSetting::new("tokio.own_process", &[0, 1], "has no effect");

#[derive(Clone)]
pub(crate) struct TokioSystem<C> {
    pub(crate) name: &'static str,
    pub(crate) workload: ServerWorkload,
    pub(crate) serve: Arc<ServerFn>,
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
        options.own_settings = &[SIGTERM, PROCESS_PER_RUN];
        options.spoils_process = true;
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
        // The chance applies to each message, so a light load would hardly see a reset.
        if let Some(chance) = plan.settings.get_mut(CONNECTION_RESETS.name) {
            let messages = 2 * u64::from(workload.rate) * workload.duration.0.as_secs();
            *chance = (RESETS * 1_000_000 / messages).min(MOST_RESETS_PPM).max(*chance);
        }
        let mut rng = Plan::rng("SIGTERM", plan.seed);
        let may_stop = plan.scenario == plans::SWARM && workload.faults.contains(&FaultKind::Kills);
        if may_stop && rng.below(3) == 0 {
            plan.set(SIGTERM.name, *rng.pick(&SIGTERM.values[1..]));
        }
        plan.sampled.push(format!("rate: {} operations per second", workload.rate));
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let start = "the start of the load";
        nodes::prepare().unwrap_or_else(|why| panic!("{why}"));
        let bug = plan.bug.clone();
        let percent = plan.settings.get(SIGTERM.name).filter(|it| **it > 0);
        let ServerWorkload { start: load_start, duration, nodes, .. } = self.workload;
        let due = percent.map(|it| Time::ZERO + load_start.0 + duration.0 * *it as u32 / 100);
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
            cluster: Cluster::new(nodes, self.machine.clone(), self.counts.clone()).into(),
            sigterm: Sigterm::at(due).into(),
            metadata: Mutex::default(),
            setup: Once::new(),
            lasting_clients: Mutex::default(),
        })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![
            DIAL_STORM,
            QUORUM_ANSWERS,
            REAL_WORK,
            SERVER_RUNS,
            NO_ERRORS,
            STAYS_SIMULATED,
            ENDLESS_LOOP,
        ]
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

struct TokioRun<C: Send + 'static> {
    system: TokioSystem<C>,
    load: Arc<ServerLoad>,
    referee: Arc<dyn Referee>,
    bug: Option<String>,
    cluster: Arc<Cluster>,
    sigterm: Arc<Sigterm>,
    /// Outlives the boots of each node.
    metadata: Mutex<BTreeMap<NodeId, FileMetadata>>,
    setup: Once,
    /// Those that are never replaced.
    lasting_clients: Mutex<Vec<Arc<ClientProcess<C>>>>,
}

impl<C: Clone + Send + 'static> TokioRun<C> {
    /// A boot sets the wall clock, which then drifts with the monotonic one.
    fn machine(&self, env: Env) -> Machine {
        let date = self.cluster.options.date.map(|it| it + self.referee.now().since(Time::ZERO));
        // tidy: allow(pure): within a run, this clock is simulated.
        let date = date.unwrap_or_else(SystemTime::now).duration_since(UNIX_EPOCH);
        Machine {
            cluster: self.cluster.clone(),
            streams: self.load.network.attach(&env),
            metadata: lock(&self.metadata).entry(env.id()).or_default().clone(),
            date_offset: (date.unwrap_or_default().as_nanos() as u64)
                .wrapping_sub(env.now().nanos()) as i64,
            env,
        }
    }

    /// The first client to call this does the setup. A shrunk plan may have only the last client.
    fn set_up(&self, env: &Env, number: u32) {
        if !self.system.workload.setup.is_empty() {
            self.setup.call_once(|| env.spawn(self.new_client(env.clone(), number, None).set_up()));
        }
    }

    fn new_client(&self, env: Env, number: u32, server: Option<NodeId>) -> ServerClient {
        let code = self.system.client.clone();
        let machine = self.machine(env.clone());
        let client =
            Arc::new(ClientProcess::start(machine, code, &self.load, self.referee.clone()));
        lock(&self.lasting_clients)
            .extend(self.system.client.is_never_replaced.then(|| client.clone()));
        ServerClient::new(self.load.clone(), client, env, number, server)
    }
}

impl<C: Clone + Send + 'static> BlackBoxRun for TokioRun<C> {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let id = env.id();
        let hosts = self.system.workload.servers().map(host_name).collect();
        let node = ServiceNode { index: id.0 as usize - 1, hosts, bug: self.bug.clone() };
        let serve = self.system.serve.clone();
        let sigterm = self.sigterm.clone();
        let main = move |runtime| {
            let result = async { serve(node).await.map_err(|why| with_causes(&*why)) };
            nodes::run_main(runtime, result, &sigterm);
        };
        let supervisor = Supervisor {
            machine: self.machine(env.clone()),
            referee: self.referee.clone(),
            load: self.load.clone(),
            sigterm: self.sigterm.clone(),
        };
        env.spawn(supervisor.run(WORKERS, main));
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
                client.recover().await;
            }
        })
    }
}
