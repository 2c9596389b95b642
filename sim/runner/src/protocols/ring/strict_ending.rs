//! The strict ending of a ring. It has the same steps as that of a Raft: the servers rest, each
//! client is served, also while one server has a lasting fault, and the ring is backed up.

use super::RingRun;
use crate::execution::{LastingFault, PlanRunner, Probe, Stop};
use crate::monitor::Monitored;
use labrpc::{NodeId, lock};
use sim_model::plan::KvOp;
use sim_model::system::ring::RingQuorums;
use sim_model::{Procedure, RingProcedure};
use std::sync::Arc;

/// The key of all probes.
const KEY: &str = "end";

impl PlanRunner {
    pub(super) async fn strict_ending_of_ring(&mut self, ring: Arc<RingRun>) -> Result<(), Stop> {
        // A server may keep a corrupt file for inspection.
        let damaged = self.lab.with_ledger(|ledger| ledger.ever_damaged.iter().copied().collect());
        let undamaged = self.all().minus(damaged);
        self.lab.note(None, "PHASE rest");
        self.expect_no_leftovers(undamaged).await?;
        self.lab.note(None, "PHASE serve");
        self.expect_ring_to_serve(self.plan.knobs.ring.quorums, "after all faults").await?;
        self.endure_faulty_home(&ring).await?;
        self.lab.note(None, "PHASE rest");
        self.expect_ring_convergence(&ring).await?;
        self.expect_no_leftovers(undamaged).await?;
        if ring.system.operated().is_none() {
            return Ok(());
        }
        // The file of the operators lacks the members that have joined at the request of a client.
        let states = self.all().iter().filter_map(|node| ring.probes.get(&self.lab, node));
        let members = states.flat_map(|state| state().members).filter(|(_, it)| !it.is_moving);
        let members = Vec::from_iter(members.map(|(node, _)| node));
        lock(&ring.listed).extend(members);
        let procedures =
            [RingProcedure::Backup { r: None }, RingProcedure::Restore { force: true }];
        self.expect_backup_and_restore(ring, procedures.map(Procedure::Ring)).await
    }

    /// Each client must read and write with these quorums.
    async fn expect_ring_to_serve(&mut self, quorums: RingQuorums, when: &str) -> Result<(), Stop> {
        for client in self.probing_clients() {
            let ops = [
                KvOp::UseQuorums(quorums),
                KvOp::Get { key: KEY.into() },
                KvOp::Put { key: KEY.into(), value: "v".into() },
            ];
            let probes = ops.map(|op| Probe { op, must_succeed: true });
            self.shared.probes.assign(client, probes.into(), self.lab.now());
        }
        self.expect_probes(when).await
    }

    /// One home of the key fails, and the clients ask for no more than the other homes can give.
    async fn endure_faulty_home(&mut self, ring: &RingRun) -> Result<(), Stop> {
        use LastingFault::*;
        let homes = self.homes_of_key(ring);
        if homes.len() < 2 {
            return Ok(());
        }
        let faulty = (*self.rng.pick(&homes)).into();
        let fault = *self.rng.pick(&[Down, Paused, CutOff, Deaf, HungDisk]);
        let others = homes.len() as u32 - 1;
        let RingQuorums { r, w, sloppy } = self.plan.knobs.ring.quorums;
        let quorums = RingQuorums { r: r.min(others), w: w.min(others), sloppy };
        let when = format!("while {}", fault.describe(faulty));
        self.lab.note(None, &format!("PHASE endure: serve {when}"));
        self.begin_lasting_fault(fault, faulty);
        self.expect_ring_to_serve(quorums, &when).await?;
        self.end_lasting_fault(fault, faulty);
        Ok(())
    }

    fn homes_of_key(&self, ring: &RingRun) -> Vec<NodeId> {
        let homes = |node| {
            let state = ring.probes.get(&self.lab, node)?();
            Some(Vec::from_iter(state.keys.get(KEY.as_bytes())?.homes.iter().copied()))
        };
        self.all().iter().find_map(homes).unwrap_or_default()
    }
}
