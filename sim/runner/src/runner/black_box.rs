//! What the runner does differently for a black box: how servers and clients start, and the final
//! phase.
//!
//! 1. **Converge.** All faults end, and clients begin no new operations. Their open operations must
//!    complete.
//! 2. **Verify.** The system examines itself through a new client.

use super::digest_service::refuse_to_start;
use super::kv_client::KvClient;
use super::monitor::Monitor;
use super::plan_runner::{PlanRunner, Stop};
use super::reports::ClientReport;
use super::shared::Shared;
use crate::history::{Call, Reply};
use crate::oracle::{CheckInfo, Violation};
use crate::plan::{KvOp, Op};
use crate::system::RaftPeer;
use crate::system::black_box::{BlackBoxClient, BlackBoxRun, LeaderProbe, Referee};
use crate::system::kv::{CallError, ClerkReply};
use bytes::Bytes;
use futures::future::{self, BoxFuture};
use labrpc::sim::{BootFn, DiskConditions, SimCommand, SimHandle};
use labrpc::{Env, Index, NodeId, Term, Time, lock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

/// What the tasks of the runner share about a black box.
#[derive(Default)]
pub(super) struct BlackBoxState {
    run: OnceLock<Arc<dyn BlackBoxRun>>,
    /// By client: the operation that it is executing.
    open: Mutex<BTreeMap<u32, serde_json::Value>>,
}

impl Shared {
    /// The run of the system, if the system is a black box.
    pub fn black_box_run(self: &Arc<Self>, lab: &SimHandle) -> Option<Arc<dyn BlackBoxRun>> {
        let system = self.system.as_black_box()?;
        let run = self.black_box.run.get_or_init(|| {
            let referee = RunReferee { lab: lab.clone(), shared: Arc::downgrade(self) };
            system.begin(self.plan.clone(), Arc::new(referee))
        });
        Some(run.clone())
    }
}

struct RunReferee {
    lab: SimHandle,
    /// Weak, because the shared state owns the run, and the run owns the referee.
    shared: Weak<Shared>,
}

impl Referee for RunReferee {
    fn now(&self) -> Time {
        self.lab.now()
    }

    fn violate(&self, check: &'static CheckInfo, detail: String) {
        // An event is one line. The report has the whole text.
        self.lab.note(None, detail.lines().next().unwrap_or_default());
        let ends = self.lab.with_observer(|monitor: &mut Monitor| {
            monitor.violate(Violation::of(check, detail, monitor.oracles.stamp));
            monitor.violation.is_some()
        });
        if ends {
            self.lab.execute(SimCommand::End);
        }
    }

    fn note(&self, node: Option<NodeId>, text: &str) {
        self.lab.note(node, text);
    }

    fn unreached(&self, what: String) {
        self.lab.note(None, &what);
        if let Some(shared) = self.shared.upgrade() {
            shared.add_unreached(what);
        }
    }

    fn invoked(&self, client: u32, call: Call) {
        self.lab.report(&ClientReport::Invoked { process: client, call });
    }

    fn returned(&self, client: u32, result: Result<Reply, CallError>) {
        let result = Some(result.map(|reply| ClerkReply { reply, positions: Vec::new() }));
        self.lab.report(&ClientReport::Returned { process: client, result });
    }

    fn began(&self, client: u32, operation: String) {
        self.lab.report(&ClientReport::Began { client, operation });
    }

    fn ended(&self, client: u32, result: String) {
        self.lab.report(&ClientReport::Ended { client, result });
    }
}

/// A server of which the runner knows only whether it leads.
struct ProbedServer(LeaderProbe);

impl RaftPeer for ProbedServer {
    fn start(&self, _: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        Box::pin(future::ready(None))
    }

    fn state(&self) -> (Term, bool) {
        (self.0)()
    }

    fn snapshot(&self, _: Index, _: Bytes) {}
}

pub(super) async fn boot(run: Arc<dyn BlackBoxRun>, env: Env, lab: SimHandle, shared: Arc<Shared>) {
    match run.boot(env.clone()) {
        Ok(Some(probe)) => shared.register_server(&env, Arc::new(ProbedServer(probe))),
        Ok(None) => {}
        Err(why) => refuse_to_start(env, &lab, &why).await,
    }
}

/// Executes the operations of a client: first its own, then those that the script requests.
pub(super) async fn run_client(run: Arc<dyn BlackBoxRun>, client: KvClient) {
    let KvClient { env, lab, shared, servers, number } = client;
    let mut client = run.client(env, number, servers);
    let planned = &shared.plan.clients[number as usize - 1];
    lab.sleep_until(Time::ZERO + planned.from.0).await;
    for op in &planned.ops {
        let Op::Kv { after, op } = op else { continue };
        lab.sleep(after.0).await;
        shared.wait_while_clients_pause(&lab).await;
        if shared.clients_must_stop() {
            break;
        }
        execute(&mut *client, &shared, number, op).await;
    }
    shared.client_finished();
    while let Some(op) = shared.next_client_op(number).await {
        execute(&mut *client, &shared, number, &op).await;
        shared.request_finished(number);
    }
}

async fn execute(client: &mut dyn BlackBoxClient, shared: &Shared, number: u32, op: &KvOp) {
    let KvOp::Custom(op) = op else { unreachable!("the plan fits the system under test") };
    lock(&shared.black_box.open).insert(number, op.clone());
    client.execute(op).await;
    lock(&shared.black_box.open).remove(&number);
}

impl PlanRunner {
    pub async fn final_phase_of_black_box(
        &mut self,
        run: Arc<dyn BlackBoxRun>,
    ) -> Result<(), Stop> {
        self.shared.stop_clients();
        self.lab.note(None, "PHASE converge: all faults end, clients begin no new operations");
        self.remove_rules();
        self.heal();
        self.restore_servers(self.all());
        let timeout = self.plan.final_phase.within;
        let first_open = |runner: &PlanRunner| {
            let open = lock(&runner.shared.black_box.open);
            open.first_key_value().map(|(client, op)| format!("`{op}` of client {client}"))
        };
        let deadline = self.lab.now() + timeout.0;
        self.wait_until(deadline, |runner| first_open(runner).is_none().then_some(())).await;
        if let Some(open) = first_open(self) {
            let detail = format!("{timeout} after all faults ended, {open} has not returned");
            return self.violate("availability", detail);
        }
        if self.plan.final_phase.serve { self.verify_black_box(run).await } else { Ok(()) }
    }

    async fn verify_black_box(&mut self, run: Arc<dyn BlackBoxRun>) -> Result<(), Stop> {
        self.lab.note(None, "PHASE verify");
        let node = NodeId(self.plan.spare_node().0 + 1);
        let number = node.0 - self.plan.server_count();
        let is_done = Arc::new(AtomicBool::new(false));
        let result = is_done.clone();
        let booter: BootFn = Arc::new(move |env| {
            let (run, result) = (run.clone(), result.clone());
            Box::pin(async move {
                run.verify(env, number).await;
                result.store(true, Ordering::Relaxed);
            })
        });
        self.lab.add_node(node, DiskConditions::default(), booter);
        self.lab.execute(SimCommand::Boot { node });
        let timeout = self.plan.final_phase.within;
        let has_ended = |_: &mut PlanRunner| is_done.load(Ordering::Relaxed).then_some(());
        if self.wait_until(self.lab.now() + timeout.0, has_ended).await.is_none() {
            let detail = format!("after all faults, a new client is not served within {timeout}");
            return self.violate("availability", detail);
        }
        Ok(())
    }
}
