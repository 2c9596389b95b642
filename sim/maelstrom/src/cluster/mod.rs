//! A program as a black box, and the state of one run. Does not know what executes the program.

mod client;

use crate::checkers::{
    self, CLIENT_AVAILABILITY, ENOUGH_OPERATIONS, NODE_PROTOCOL, WorkloadCheckers,
};
use crate::cluster::client::{LoadRecord, WorkloadClient};
use crate::plans::options::RunShape;
use crate::plans::{self, NodeScenario, RunRules};
use crate::remarks::RunRemarks;
use crate::services::ServiceStates;
use crate::statistics::LoadStatistics;
use crate::wire::JsonMessage;
use crate::workload::Workload;
use clap::ValueEnum;
use futures::future::BoxFuture;
use labrpc::settings::FileSystem;
use labrpc::{Direction, Env, Kind, NodeId, lock};
use sim::UserProgram;
use sim::oracle::CheckInfo;
use sim::plan::Plan;
use sim::system::SystemOptions;
use sim::system::black_box::{BlackBox, BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

/// The most types of messages that traces distinguish.
const MAX_KINDS: usize = 64;

/// Executes the program: as processes, or as a module.
pub trait ProgramHost: Send + Sync {
    /// Starts the program on a node, and connects it to a [relay](crate::relay).
    fn boot(self: Arc<Self>, cluster: Arc<NodeCluster>, env: Env);

    /// Starts the host's own tasks, on a node that no fault stops.
    fn supervise(self: Arc<Self>, _: Env, _: Arc<dyn Referee>) {}

    /// Takes the remarks of a run that has reached its end.
    fn keep(&self, remarks: RunRemarks);

    /// See [`BlackBox::module`].
    fn module(&self) -> Option<&str> {
        None
    }

    /// See [`BlackBox::program`].
    fn program(&self) -> Option<&dyn UserProgram> {
        None
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        Vec::new()
    }
}

pub struct ProgramUnderTest {
    pub host: Arc<dyn ProgramHost>,
    pub workload: Workload,
    pub shape: RunShape,
}

impl BlackBox for ProgramUnderTest {
    fn name(&self) -> &'static str {
        self.workload.name()
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        let rules = RunRules::of(plan)?;
        if self.shape.applied_to(&rules) != rules {
            return Err("an option contradicts script[0]; omit the option, or edit the plan".into());
        }
        plans::check(self.workload, plan)
    }

    /// A scenario is a plain function, which cannot know the options.
    fn adapt_plan(&self, plan: &mut Plan) {
        let scenario = NodeScenario::from_str(&plan.scenario, false);
        *plan = scenario.expect("the suite has it").plan(self.workload, &self.shape, plan.seed);
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.survives_fork = self.host.module().is_some();
        // A process has no simulated disk.
        options.file_system = self.host.module().map(|_| FileSystem::Posix);
        options
    }

    fn module(&self) -> Option<&str> {
        self.host.module()
    }

    fn program(&self) -> Option<&dyn UserProgram> {
        self.host.program()
    }

    fn begin(&self, plan: Arc<Plan>, referee: Arc<dyn Referee>) -> Arc<dyn BlackBoxRun> {
        let rules = RunRules::of(&plan).expect("the plan is valid");
        let servers = plan.all_servers().into_iter().map(|it| (rules.first_node.name_of(it), it));
        Arc::new(NodeCluster {
            host: self.host.clone(),
            workload: self.workload,
            addresses: Mutex::new(servers.collect()),
            kinds: Mutex::default(),
            ready: Mutex::default(),
            load: Mutex::default(),
            checkers: Mutex::default(),
            statistics: Mutex::default(),
            services: Mutex::new(ServiceStates::new(Plan::rng("services", plan.seed))),
            next_id: AtomicU64::new(0),
            remarks: Mutex::default(),
            has_faults: plans::has_faults(&plan),
            plan,
            rules,
            referee,
        })
    }

    fn checks(&self) -> Vec<&'static CheckInfo> {
        let general = [NODE_PROTOCOL, ENOUGH_OPERATIONS, CLIENT_AVAILABILITY];
        [&general, checkers::check_of(self.workload).as_slice(), &self.host.checks()].concat()
    }

    fn describe(&self, kind: Kind, _: Direction, line: &[u8]) -> Option<String> {
        let mut message = JsonMessage::parse(line).ok()?;
        if message.type_name() == Some(kind.name()) {
            message.body.remove("type");
        }
        Some(message.quoted_body())
    }
}

/// What the servers and the clients of a run share.
pub struct NodeCluster {
    pub host: Arc<dyn ProgramHost>,
    pub workload: Workload,
    pub plan: Arc<Plan>,
    pub rules: RunRules,
    pub has_faults: bool,
    pub referee: Arc<dyn Referee>,
    /// The servers and clients, by their names in messages.
    pub addresses: Mutex<BTreeMap<String, NodeId>>,
    /// The servers that have completed their first start.
    pub ready: Mutex<BTreeSet<NodeId>>,
    pub services: Mutex<ServiceStates>,
    pub next_id: AtomicU64,
    pub load: Mutex<LoadRecord>,
    pub checkers: Mutex<WorkloadCheckers>,
    pub statistics: Mutex<LoadStatistics>,
    pub remarks: Mutex<RunRemarks>,
    kinds: Mutex<BTreeSet<&'static str>>,
}

impl BlackBoxRun for NodeCluster {
    fn boot(self: Arc<Self>, env: Env) -> Result<Option<LeaderProbe>, String> {
        self.host.clone().boot(self, env);
        Ok(None)
    }

    fn client(
        self: Arc<Self>,
        env: Env,
        number: u32,
        servers: Vec<NodeId>,
    ) -> Box<dyn BlackBoxClient> {
        if number == 1 {
            self.host.clone().supervise(env.clone(), self.referee.clone());
        }
        Box::new(WorkloadClient::new(self, env, number, servers))
    }

    fn verify(self: Arc<Self>, env: Env, number: u32) -> BoxFuture<'static, ()> {
        let servers = self.plan.all_servers();
        Box::pin(WorkloadClient::new(self, env, number, servers).verify())
    }
}

impl NodeCluster {
    pub fn name_of(&self, server: NodeId) -> String {
        self.rules.first_node.name_of(server)
    }

    pub fn is_server(&self, node: NodeId) -> bool {
        node.0 <= self.rules.servers
    }

    pub fn warn(&self, example: &str, rule: &'static str) {
        lock(&self.remarks).warnings.entry(rule.into()).or_insert_with(|| example.into());
    }

    /// Reports an error as a violation of the workload's check.
    pub fn judge(&self, rule: impl FnOnce(&mut WorkloadCheckers) -> Result<(), String>) {
        let verdict = rule(&mut lock(&self.checkers));
        if let Err(detail) = verdict {
            let check = checkers::check_of(self.workload).expect("the workload has a checker");
            self.referee.violate(check, detail);
        }
    }

    /// The kind under which traces show a type of message.
    pub fn kind(&self, type_name: Option<&str>) -> Kind {
        let is_plain = |name: &&str| {
            (1..=32).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let mut kinds = lock(&self.kinds);
        let name = type_name.filter(is_plain).and_then(|name| {
            if !kinds.contains(name) && kinds.len() < MAX_KINDS {
                // A kind needs a static name.
                kinds.insert(String::from(name).leak());
            }
            kinds.get(name).copied()
        });
        Kind::new(name.unwrap_or("message"))
    }
}
