//! The final phase of a ring.
//!
//! 1. **Converge.** All faults end and all clients stop. The servers must reach the same state
//!    without a client. Then the oracle accounts for each acknowledged write.
//! 2. **Verify.** A new client must be able to write and to read.

use super::RingRun;
use super::client::RingWorker;
use super::monitor::RingMonitor;
use crate::execution::{Cause, ClientNode, PlanRunner, Stop};
use crate::monitor::{Monitored, ProtocolMonitor};
use futures::future::BoxFuture;
use labrpc::sim::{SimCommand, SimDuration};
use labrpc::{Env, NodeId, settings};
use sim_model::escaped;
use sim_model::plan::KvOp;
use sim_oracle::ring::{RingStates, find_divergence, find_misplaced_key};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The interval at which the final phase compares the servers.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time that a server may take for a round of handoff or anti-entropy.
const ROUND: Duration = Duration::from_millis(250);
/// What the version of a value adds to its size.
const DOT_BYTES: usize = 16;

impl PlanRunner {
    pub(super) async fn final_phase_of_ring(&mut self, ring: Arc<RingRun>) -> Result<(), Stop> {
        // A plan with a steady client has ended all its faults, but its disks are still full.
        if self.shared.plan.settings.contains_key(settings::STEADY_CLIENT.name) {
            self.expect_no_surplus_copy(&ring).await?;
        }
        self.shared.stop_clients();
        self.lab.note(None, "PHASE converge: all faults end, all clients stop");
        self.remove_rules();
        self.heal();
        // An operator gives a server with a damaged disk an empty one.
        let damaged = self.lab.with_ledger(|ledger| ledger.disk_faults.corrupted());
        for node in damaged.minus(self.up()).iter() {
            self.lab.execute(SimCommand::Wipe { node });
        }
        self.restore_servers(self.all());
        if self.plan.final_phase.converge {
            self.expect_ring_convergence(&ring).await?;
        }
        // The operator of the strict ending is a new client too, and needs the same node.
        let backs_up = self.shared.plan.is_strict() && ring.system.operated().is_some();
        let verifies = self.plan.final_phase.serve && !backs_up;
        if verifies && !self.run_last_client(move |env| verify(&ring, env)).await {
            let detail = "after all faults, a new client is not served".into();
            self.violate_for("availability", detail, Cause::unserved_client())?;
        }
        Ok(())
    }

    /// A move relieves full servers only if they can drop keys while the homes are still full.
    async fn expect_no_surplus_copy(&mut self, ring: &RingRun) -> Result<(), Stop> {
        let timeout = self.plan.final_phase.within;
        let deadline = self.lab.now() + timeout.0;
        loop {
            let state = |node| Some((node, ring.probes.get(&self.lab, node)?()));
            let states: RingStates = self.all().iter().filter_map(state).collect();
            let Some(copy) = find_surplus_copy(&states) else { return Ok(()) };
            if self.lab.now() >= deadline {
                return self.violate("room-kept", format!("after {timeout}, {copy}"));
            }
            self.lab.sleep(POLL_INTERVAL).await;
        }
    }

    /// The states of all servers if they have converged, or else the reason why they have not.
    fn converged_states(&self, ring: &RingRun) -> Result<RingStates, String> {
        if ring.running_operations.load(Ordering::Relaxed) > 0 {
            return Err("a client still waits for a reply".into());
        }
        let state = |node: NodeId| {
            let probe = ring.probes.get(&self.lab, node);
            probe.map(|probe| (node, probe())).ok_or_else(|| format!("{node} is down"))
        };
        let states: RingStates = self.all().iter().map(state).collect::<Result<_, _>>()?;
        find_divergence(&states).map_or(Ok(states), Err)
    }

    /// The time in which the plan's `round_bytes` lets a server send the data of the ring once.
    fn time_for_rounds(&self, ring: &RingRun) -> Duration {
        let states = self.all().iter().filter_map(|node| Some(ring.probes.get(&self.lab, node)?()));
        let objects = states.flat_map(|state| state.keys).map(|(key, it)| {
            let bytes = key.len() + it.values.iter().map(|it| it.len() + DOT_BYTES).sum::<usize>();
            (key, bytes as u32)
        });
        let round_bytes = self.plan.knobs.ring.round_bytes;
        // A round sends at least one object.
        let bytes = BTreeMap::from_iter(objects).into_values().map(|it| it.min(round_bytes));
        ROUND * (bytes.sum::<u32>() / round_bytes)
    }

    pub(super) async fn expect_ring_convergence(&mut self, ring: &RingRun) -> Result<(), Stop> {
        let timeout = SimDuration(self.plan.final_phase.within.0 + self.time_for_rounds(ring));
        let deadline = self.lab.now() + timeout.0;
        let states = loop {
            self.lab.sleep(POLL_INTERVAL).await;
            match self.converged_states(ring) {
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
        let is_violated = self.lab.with_monitor_as(|monitor: &mut RingMonitor| {
            monitor.with_oracle(|oracle| oracle.check_final_states(&states));
            monitor.ledger().violation.is_some()
        });
        if is_violated { Err(Stop::Violated) } else { Ok(()) }
    }
}

/// Describes an object that all its homes have, and another server too.
fn find_surplus_copy(states: &RingStates) -> Option<String> {
    states.iter().find_map(|(node, state)| {
        let (key, _) = state.keys.iter().find(|(key, copy)| {
            let has_it = |home| states.get(home).and_then(|it| it.keys.get(*key)) == Some(copy);
            !copy.homes.contains(node) && copy.homes.iter().all(has_it)
        })?;
        Some(format!("{node} still stores `{}`, although all its homes have it", escaped(key)))
    })
}

/// Writes and reads a key, as a new client.
fn verify(ring: &Arc<RingRun>, env: Env) -> BoxFuture<'static, ()> {
    let (lab, shared) = (ring.lab.clone(), ring.shared.clone());
    let (servers, number) = (shared.plan.all_servers(), shared.plan.clients.len() as u32 + 1);
    let client = ClientNode { env, lab: lab.clone(), shared, servers, number };
    let mut worker = RingWorker::new(ring.clone(), client);
    Box::pin(async move {
        let put = KvOp::Put { key: "verify".into(), value: "v".into() };
        let get = KvOp::Get { key: "verify".into() };
        // A disk may still be stalled, so the client tries again, like those of Raft.
        while !(worker.attempt(&put).await && worker.attempt(&get).await) {
            lab.sleep(POLL_INTERVAL).await;
        }
    })
}
