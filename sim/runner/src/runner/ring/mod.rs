//! What the runner does differently for a ring: how servers start, and the final phase.
//!
//! 1. **Converge.** All faults end and all clients stop. The servers must reach the same state
//!    without a client. Then the oracle accounts for each acknowledged write.
//! 2. **Verify.** A new client must be able to write and to read.

mod client;

pub(super) use client::RingWorker;

use super::digest_service::refuse_to_start;
use super::kv_client::KvClient;
use super::monitor::Monitor;
use super::plan_runner::{PlanRunner, Stop};
use super::shared::Shared;
use crate::oracle::ring::{RingStates, find_divergence, find_misplaced_key};
use crate::plan::KvOp;
use crate::system::ring::{RingProbe, RingSetup, RingSystem};
use labrpc::sim::{BootFn, DiskConditions, SimCommand, SimHandle};
use labrpc::{Env, NodeId, lock};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The interval at which the final phase compares the servers.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// What the tasks of the runner share about a ring.
#[derive(Default)]
pub(super) struct RingRun {
    /// The latest boot of each server that has started, and its probe.
    probes: Mutex<BTreeMap<NodeId, (u32, RingProbe)>>,
    running_operations: AtomicU32,
}

impl RingRun {
    fn operation_began(&self) {
        self.running_operations.fetch_add(1, Ordering::Relaxed);
    }

    fn operation_ended(&self) {
        self.running_operations.fetch_sub(1, Ordering::Relaxed);
    }
}

pub(super) async fn boot(
    system: Arc<dyn RingSystem>,
    env: Env,
    lab: SimHandle,
    shared: Arc<Shared>,
) {
    let (reporter, node) = (lab.clone(), env.clone());
    let setup = RingSetup {
        servers: shared.plan.servers,
        knobs: shared.plan.knobs.ring.clone(),
        bug: shared.plan.bug.clone(),
        observer: Box::new(move |step| _ = reporter.report_from(&node, &step)),
    };
    match system.boot(env.clone(), setup).await {
        Ok(probe) => {
            lab.with_observer(|monitor: &mut Monitor| {
                monitor.ring_server_started(env.id(), &probe)
            });
            lock(&shared.ring.probes).insert(env.id(), (env.boot().0, probe));
        }
        Err(why) => refuse_to_start(env, &lab, &why).await,
    }
}

impl PlanRunner {
    pub async fn final_phase_of_ring(&mut self, system: Arc<dyn RingSystem>) -> Result<(), Stop> {
        self.shared.stop_clients();
        self.lab.note(None, "PHASE converge: all faults end, all clients stop");
        self.remove_rules();
        self.heal();
        // An operator gives a server with a damaged disk an empty one.
        let damaged = self.lab.with_observer(|it: &mut Monitor| it.disk_faults().corrupted());
        for node in damaged.minus(self.up()).iter() {
            self.lab.execute(SimCommand::Wipe { node });
        }
        self.restore_servers(self.all());
        if self.plan.final_phase.converge {
            self.expect_ring_convergence().await?;
        }
        if self.plan.final_phase.serve {
            self.expect_ring_service(system).await?;
        }
        Ok(())
    }

    /// The states of all servers if they have converged, or else the reason why they have not.
    fn converged_states(&self) -> Result<RingStates, String> {
        if self.shared.ring.running_operations.load(Ordering::Relaxed) > 0 {
            return Err("a client still waits for a reply".into());
        }
        let state = |node: NodeId| {
            let current = self.lab.view(|view| view.is_up(node).then(|| view.boot(node)));
            let probe = lock(&self.shared.ring.probes).get(&node).cloned();
            let probe = probe.filter(|(boot, _)| Some(*boot) == current);
            probe.map(|(_, probe)| (node, probe())).ok_or_else(|| format!("{node} is down"))
        };
        let states: RingStates = self.all().iter().map(state).collect::<Result<_, _>>()?;
        find_divergence(&states).map_or(Ok(states), Err)
    }

    async fn expect_ring_convergence(&mut self) -> Result<(), Stop> {
        let timeout = self.plan.final_phase.within;
        let deadline = self.lab.now() + timeout.0;
        let states = loop {
            self.lab.sleep(POLL_INTERVAL).await;
            match self.converged_states() {
                Ok(states) => break states,
                Err(why) if self.lab.now() >= deadline => {
                    let detail = format!("{timeout} after all faults ended, {why}");
                    return self.violate("replica-convergence", detail);
                }
                Err(_) if self.up() == self.all() => {}
                // A disk that failed just before the end of the faults stops its server only now.
                Err(_) => self.restore_servers(self.all().minus(self.up())),
            }
        };
        self.lab.note(None, "the servers have converged, and their keys are checked");
        if let Some(detail) = find_misplaced_key(&states, &self.plan.knobs.ring) {
            self.violate("placement", detail)?;
        }
        let is_violated = self.lab.with_observer(|monitor: &mut Monitor| {
            monitor.with_ring_oracle(|oracle| oracle.check_final_states(&states));
            monitor.violation.is_some()
        });
        if is_violated { Err(Stop::Violated) } else { Ok(()) }
    }

    async fn expect_ring_service(&mut self, system: Arc<dyn RingSystem>) -> Result<(), Stop> {
        self.lab.note(None, "PHASE verify");
        let (lab, shared) = (self.lab.clone(), self.shared.clone());
        let has_served = Arc::new(AtomicBool::new(false));
        let result = has_served.clone();
        let booter: BootFn = Arc::new(move |env| {
            let (servers, number) =
                (shared.plan.all_servers(), shared.plan.clients.len() as u32 + 1);
            let client =
                KvClient { env, lab: lab.clone(), shared: shared.clone(), servers, number };
            let (mut worker, result) = (RingWorker::new(client, &*system), result.clone());
            let lab = lab.clone();
            Box::pin(async move {
                let put = KvOp::Put { key: "verify".into(), value: "v".into() };
                let get = KvOp::Get { key: "verify".into() };
                // A disk may still be stalled, so the client tries again, like those of Raft.
                while !(worker.execute(&put).await && worker.execute(&get).await) {
                    lab.sleep(POLL_INTERVAL).await;
                }
                result.store(true, Ordering::Relaxed);
            })
        });
        let node = NodeId(self.plan.spare_node().0 + 1);
        self.lab.add_node(node, DiskConditions::default(), booter);
        self.lab.execute(SimCommand::Boot { node });
        let deadline = self.lab.now() + self.plan.final_phase.within.0;
        match self.wait_until(deadline, |_| has_served.load(Ordering::Relaxed).then_some(())).await
        {
            Some(()) => Ok(()),
            _ => {
                self.violate("availability", "after all faults, a new client is not served".into())
            }
        }
    }
}
