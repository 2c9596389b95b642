//! A described system as a black box, and the servers of one run.

use crate::checks::{self, AVAILABILITY, REAL_WORK};
use crate::clients::ClientGuest;
use crate::nodes::NodeStart;
use crate::program::{ServerProgram, guest_setup};
use crate::situations::AwaitedSituations;
use futures::future::BoxFuture;
use labrpc::settings::FileSystem;
use labrpc::{Direction, Env, Kind, NodeId, Time};
use sim::internal::{LockPlace, UserProgram};
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::scenario::Suite;
use sim::system::black_box::{
    BlackBox, BlackBoxClient, BlackBoxRun, BlackBoxUnderTest, LeaderProbe, Referee,
};
use sim::system::{ServiceObserver, SystemOptions};
use sim_streams::internal::{LoadChecks, ServerClient, ServerLoad, StreamHost, plans, requests};
use sim_wasm::GuestSetup;
use sim_wasm::internal::GuestMachine;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// A run has delays at about this many locks. With more, a large server would stand still.
const DELAYED_LOCKS: u64 = 6;
const RESTART_AFTER: Duration = Duration::from_secs(1);

pub(crate) fn suite(program: &'static ServerProgram) -> Suite {
    let scenarios = plans::scenarios(
        &program.file.workload(),
        "Mix the faults, and delay goroutines at locks.",
    );
    Suite::of(Arc::new(BlackBoxUnderTest(ServerSystem(program))), scenarios.iter())
}

struct ServerSystem(&'static ServerProgram);

impl BlackBox for ServerSystem {
    fn name(&self) -> &'static str {
        &self.0.file.name
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        let file = &self.0.file;
        if plan.disk.tear > 0 && !file.server.strict_disk {
            return Err(
                "without `server.strict_disk`, no page is torn; set `disk.tear` to 0".into()
            );
        }
        plans::check(&file.workload(), plan, "`client.operations`")
    }

    /// A scenario is a plain function, which cannot know the description.
    fn adapt_plan(&self, plan: &mut Plan) {
        *plan = plans::draw(&self.0.file.workload(), &plan.scenario, plan.seed);
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let checks = LoadChecks {
            availability: AVAILABILITY,
            real_work: REAL_WORK,
            start: "`client.start`",
        };
        let load = ServerLoad::begin(self.0.file.workload(), checks, plan, referee.clone());
        if self.0.file.server.shared_localhost {
            load.network.share_localhost();
        }
        let clients = Arc::new(ClientGuest::new(self.0, referee.clone()));
        let wall_times = self.0.servers().map(|_| Arc::default()).collect();
        let situations = Arc::new(AwaitedSituations::new(&self.0.file.situations));
        Arc::new(ServerRun { program: self.0, referee, load, clients, situations, wall_times })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        self.0.checks.iter().chain(checks::built_in()).collect()
    }

    fn describe(&self, kind: Kind, _: Direction, body: &[u8]) -> Option<String> {
        requests::describe(kind, body)
    }

    fn module(&self) -> Option<&str> {
        self.0.built.as_ref().map(|it| &*it.identity)
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        Some(self)
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.survives_fork = true;
        let is_strict = self.0.file.server.strict_disk;
        options.file_system = Some(if is_strict { FileSystem::Posix } else { FileSystem::Ext4 });
        options
    }

    sim::internal::released_option_methods!(BlackBox);
}

impl UserProgram for ServerSystem {
    /// The modules exist before the suite does.
    fn build(&self) -> Result<(), String> {
        Ok(())
    }

    fn locks(&self) -> &[LockPlace] {
        self.0.built.as_ref().map_or(&[], |it| &it.locks)
    }

    fn situations(&self) -> Vec<String> {
        self.0.file.situations.keys().cloned().collect()
    }

    fn locks_per_delay(&self) -> u64 {
        (self.locks().len() as u64 / DELAYED_LOCKS).max(2)
    }

    fn is_detail(&self, message: &str) -> bool {
        requests::is_detail(message)
    }

    fn tolerates_delays(&self, plan: &Plan) -> bool {
        plan.scenario == plans::SWARM
    }
}

struct ServerRun {
    program: &'static ServerProgram,
    referee: Arc<dyn Referee>,
    load: Arc<ServerLoad>,
    clients: Arc<ClientGuest>,
    situations: Arc<AwaitedSituations>,
    /// By server.
    wall_times: Vec<Arc<AtomicU64>>,
}

impl BlackBoxRun for ServerRun {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        let streams = self.load.network.attach(&env);
        env.clone().spawn(self.supervise(env, streams));
        Ok(None)
    }

    fn client(
        self: Arc<Self>,
        env: Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        if number == 1 {
            self.start_clients(&env, number);
        }
        Box::new(self.new_client(env, number, servers.first().copied()))
    }

    fn verify(self: Arc<Self>, env: Env, number: u32) -> BoxFuture<'static, ()> {
        self.start_clients(&env, number);
        Box::pin(async move {
            self.new_client(env, number, None).verify().await;
            self.situations.report(&*self.referee);
        })
    }
}

impl ServerRun {
    /// The first client to call this gets the guest of all clients, and does their setup.
    fn start_clients(&self, env: &Env, number: u32) {
        let is_first = self.clients.start(&self.load.network, &self.situations, env.clone());
        if is_first && !self.program.file.client.setup.is_empty() {
            env.spawn(self.new_client(env.clone(), number, None).set_up());
        }
    }

    fn new_client(&self, env: Env, number: u32, server: Option<NodeId>) -> ServerClient {
        ServerClient::new(self.load.clone(), self.clients.clone(), env, number, server)
    }

    async fn supervise(self: Arc<Self>, env: Env, streams: StreamHost) {
        let ServerRun { program, referee, .. } = &*self;
        let settings = program.file.node(env.id());
        let (module, probes) = &program.built().servers[env.id().0 as usize - 1];
        let start = Time::ZERO + settings.start_time().0;
        // Even a sleep of no length yields, and saved plans depend on the order of tasks.
        if env.id() != NodeId(1) || start > Time::ZERO {
            env.sleep(start.since(referee.now())).await;
        }
        for earlier_starts in 0.. {
            let NodeStart { arguments, environment, files } = settings.filled();
            let setup = guest_setup(env.id().to_string(), referee.now());
            let last_wall_time = self.wall_times[env.id().0 as usize - 1].clone();
            let parts = (
                GuestSetup { arguments, environment, ..setup },
                Some(probes.of_boot(ServiceObserver::of_code(referee, &env))),
                GuestMachine {
                    files,
                    last_wall_time,
                    earlier_starts,
                    ..program.machine(streams.clone(), &self.situations)
                },
            );
            let end = module.run_on_machine(env.clone(), parts, |_| Ok(())).await;
            if end.failure.check.id == "panic" && referee.excuses_exit(&env, &end.failure.detail) {
                return;
            }
            if !(end.has_exited && program.file.server.restart_on_exit) {
                return referee.violate(end.failure.check, distinct(&end.failure.detail));
            }
            referee.note(
                Some(env.id()),
                &format!("RESTART in {RESTART_AFTER:?}: {}", end.failure.detail),
            );
            env.sleep(RESTART_AFTER).await;
        }
    }
}

/// A signature has only the words of the first line that are not quoted. It needs the end of the
/// log to tell two exits apart, and the function to tell two panics apart.
fn distinct(detail: &str) -> String {
    let mut frames = detail.lines().skip(1).filter_map(|it| it.trim().split_once("  "));
    let function =
        frames.find(|(place, _)| place.contains(".go:") && !place.starts_with("runtime/"));
    let name = function.and_then(|it| it.1.rsplit('.').find(|it| !it.starts_with("func")));
    let end = name.map_or("\n".into(), |it| format!(" in {it}\n"));
    detail.replace('`', "").replacen('\n', &end, 1)
}

#[test]
fn the_first_line_of_a_panic_names_its_function() {
    let stack = "\n  goroutine 7:\n  runtime/panic.go:9  panic\n  a/log.go:3  a.(*Log).Cut.func1";
    assert_eq!(
        distinct(&format!("S1 panicked: `x`{stack}")),
        format!("S1 panicked: x in Cut{stack}")
    );
}
