//! A service as a black box, and the nodes of one run.

use crate::client::{ClientCode, TokioClient, UserFn, with_causes};
use crate::runtime::BootRuntime;
use futures::future::BoxFuture;
use labrpc::settings::FileSystem;
use sim::internal::{LockPlace, UserProgram};
use sim::prelude::*;
use sim::system::SystemOptions;
use sim_streams::internal::{
    LoadChecks, ServerClient, ServerLoad, ServerWorkload, host_name, plans, requests,
};
use std::sync::Arc;

const GUIDE: &str = "docs/how-to/test-a-tokio-service.md";

const AVAILABILITY: &CheckInfo = &CheckInfo::external(
    "availability",
    "When all faults have ended, reads and writes succeed, whichever host a client tries first",
    GUIDE,
    "If the scenario `no-faults` fails too, compare the addresses of servers and client: a server \
     must listen at more than `localhost`. If only the leader serves, the client must try all its \
     hosts.",
);
const REAL_WORK: &CheckInfo = &CheckInfo::external(
    "real-work",
    "Without faults, a write succeeds during the load, and each server talks to another one",
    GUIDE,
    "Runs with faults would pass and prove nothing. If the servers start slowly, begin the `load` \
     later. If they never talk by design, call `independent_servers`.",
);
const SERVER_RUNS: &CheckInfo = &CheckInfo::external(
    "server-runs",
    "The function of a server does not return",
    GUIDE,
    "A real process would exit. A server must start from whatever a crash leaves on its disk, and \
     while its peers are down. If it only spawns tasks, await them.",
);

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
}

impl<C: Clone + Send + 'static> BlackBox for TokioSystem<C> {
    fn name(&self) -> &'static str {
        self.name
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.file_system = Some(FileSystem::Posix);
        options
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        plans::check(&self.workload, plan, "the operations of the service")
    }

    /// A scenario is a plain function, which cannot know the workload.
    fn adapt_plan(&self, plan: &mut Plan) {
        *plan =
            Plan { bug: plan.bug.take(), ..plans::draw(&self.workload, &plan.scenario, plan.seed) };
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let start = "the start of the load";
        let bug = plan.bug.clone();
        let checks = LoadChecks { availability: AVAILABILITY, real_work: REAL_WORK, start };
        let load = ServerLoad::begin(self.workload.clone(), checks, plan, referee.clone());
        Arc::new(TokioRun { system: self.clone(), load, referee, bug })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        vec![REAL_WORK, SERVER_RUNS]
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
}

impl<C: Clone + Send + 'static> TokioRun<C> {
    fn runtime(&self, env: &Env) -> BootRuntime {
        let streams = self.load.network.attach(env);
        let network = (streams, self.system.workload.nodes);
        BootRuntime::with_network(env, Some(network), Some(self.referee.clone()))
    }

    fn new_client(&self, env: Env, number: u32, server: Option<NodeId>) -> ServerClient {
        let code = self.system.client.clone();
        let runtime = self.runtime(&env);
        runtime.set_resting(true);
        let caller = Arc::new(TokioClient { code, runtime, connected: Arc::default() });
        ServerClient::new(self.load.clone(), caller, env, number, server)
    }
}

impl<C: Clone + Send + 'static> BlackBoxRun for TokioRun<C> {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let id = env.id();
        let hosts = self.system.workload.servers().map(host_name).collect();
        let node = ServiceNode { index: id.0 as usize - 1, hosts, bug: self.bug.clone() };
        self.runtime(&env).spawn(async move {
            let detail = match (self.system.serve)(node).await {
                Ok(()) => format!("{id} has returned without an error"),
                Err(why) => format!("{id} has returned the error: {}", with_causes(&*why)),
            };
            if !self.referee.excuses_exit(&env, &detail) {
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
        Box::new(self.new_client(env, number, servers.first().copied()))
    }

    fn verify(self: Arc<Self>, env: Env, number: u32) -> BoxFuture<'static, ()> {
        Box::pin(self.new_client(env, number, None).verify())
    }
}
