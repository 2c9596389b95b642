//! The strict ending, which follows the final phase in each run of a swarm.
//!
//! The final phase asks only that each group can commit a command. A client with a stale cache, a
//! replica that could not lead, or a leaked file would all pass. So here:
//!
//! 1. **Rest.** No server may keep anything from the requests and transfers of the run.
//! 2. **Serve.** Each client of the run must complete an operation on each shard.
//! 3. **Endure.** The same must hold while a minority of each group has a
//!    [lasting fault](super::lasting_faults): first a minority with the leader, then one without
//!    it. Reads must even succeed while all disks are full. Then the servers must rest again.
//! 4. **Back up.** A backup and its restore must both agree with the reference store.

use super::RaftRun;
use super::lasting_faults::LastingFault;
use super::monitor::RaftMonitor;
use crate::execution::{Cause, OperatorNode, PlanRunner, Probe, ProtocolRun, Stop};
use crate::monitor::Monitored;
use futures::FutureExt;
use labrpc::sim::{NodeSet, SimCommand, SimDuration};
use labrpc::{NodeId, Time};
use sim_model::internal::{ClusterProcedure, OperatorCommand, Procedure};
use sim_model::plan::{KvOp, ReadMode};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A server notices its full disk in less time, and a leader has decided whether to hand over.
const FULL_DISK_NOTICED: Duration = Duration::from_millis(2_500);

/// Some plans limit the rate of transfers so much that a backup takes a minute.
const BACKUP_LIMIT: Duration = Duration::from_secs(120);

/// The servers and the clients that take part in the ending.
struct Participants {
    /// The undamaged members of each group.
    groups: Vec<NodeSet>,
    /// The clients that can reach all servers, with their numbers.
    clients: Vec<u32>,
    /// A key of each shard that has an owner.
    keys: Vec<String>,
    /// The rounds of probes so far.
    rounds: usize,
}

impl Participants {
    fn servers(&self) -> NodeSet {
        self.groups.iter().copied().fold(NodeSet::NONE, NodeSet::or)
    }
}

impl PlanRunner {
    pub(super) async fn strict_ending_of_raft(&mut self, raft: Arc<RaftRun>) -> Result<(), Stop> {
        let undamaged = self.undamaged_servers();
        let groups = self.by_group(self.all()).into_iter();
        let groups = Vec::from_iter(groups.map(|group| self.members(group).and(undamaged)));
        if !groups.iter().all(|group| self.is_quorum(*group)) {
            self.report_unreached("strict ending: a group has no undamaged majority".into());
            return Ok(());
        }
        self.lab.note(None, "PHASE rest");
        let within = self.plan.final_phase.within.0;
        self.expect_settled_shards(within, self.lab.now() + within).await?;
        let mut all = Participants { groups, clients: Vec::new(), keys: Vec::new(), rounds: 0 };
        self.expect_no_leftovers(all.servers()).await?;
        all.clients = self.probing_clients();
        all.keys = self.key_of_each_shard();

        self.lab.note(None, "PHASE serve");
        self.assign_probes(&mut all, None);
        self.expect_probes("after all faults").await?;
        self.endure_full_disks(&mut all).await?;
        self.endure_minority(&mut all, true).await?;
        self.endure_minority(&mut all, false).await?;
        self.lab.note(None, "PHASE rest");
        for group in all.groups.clone() {
            self.expect_progress(group, within, "after the lasting faults").await?;
        }
        self.expect_no_leftovers(all.servers()).await?;
        self.expect_backup(raft, &all).await
    }

    fn is_quorum(&self, servers: NodeSet) -> bool {
        let of_group = |node| self.with_ghost_state(node, |known| known.quorums().suffice(servers));
        servers.iter().next().is_some_and(of_group)
    }

    // --- clients

    fn probing_clients(&mut self) -> Vec<u32> {
        let plan = self.plan.clone();
        let system = &self.shared.system;
        let has_clerks = system.as_kv().is_some() || system.as_controller().is_some();
        let clients =
            plan.clients.iter().zip(1..).filter(|(client, _)| has_clerks && client.is_kv());
        let unpinned = clients.filter(|(client, _)| self.resolve(&client.talks_to) == self.all());
        unpinned.map(|(_, number)| number).collect()
    }

    fn key_of_each_shard(&self) -> Vec<String> {
        let Some(kv) = self.shared.system.as_kv() else { return Vec::new() };
        let shard_of = |key: &String| kv.shard_of(&self.plan.knobs, key.as_bytes());
        let mut candidates = (0..).map(|nth| format!("end{nth}"));
        if self.plan.groups == 1 {
            return Vec::from_iter(candidates.next());
        }
        let served = self.lab.with_monitor_as(|it: &mut RaftMonitor| it.oracles.served_shards());
        let mut keys = BTreeMap::new();
        while keys.len() < served.len()
            && let Some(key) = candidates.next()
        {
            if let Some(shard) = shard_of(&key).filter(|shard| served.contains(shard)) {
                keys.entry(shard).or_insert(key);
            }
        }
        keys.into_values().collect()
    }

    /// Gives each client an operation on each shard, and one on the controller. They take turns at
    /// reading and writing. With `large`, the first client begins with writes of that many bytes.
    fn assign_probes(&self, all: &mut Participants, large: Option<u64>) {
        all.rounds += 1;
        for (nth, &client) in all.clients.iter().enumerate() {
            let mut probes = if nth == 0 { large_writes(all, large) } else { Vec::new() };
            let mut ops = Vec::new();
            for (shard, key) in all.keys.iter().cloned().enumerate() {
                let value = format!("{client}.{}", all.rounds);
                let writes = (nth + shard + all.rounds).is_multiple_of(2);
                ops.push(if writes { KvOp::Put { key, value } } else { KvOp::Get { key } });
            }
            // With a single key, each client both writes and reads.
            if let [key] = &all.keys[..]
                && matches!(ops[0], KvOp::Put { .. })
            {
                ops.push(KvOp::Get { key: key.clone() });
            }
            ops.extend(self.shared.system.as_controller().map(|_| KvOp::Config { num: None }));
            probes.extend(ops.into_iter().map(|op| Probe { op, must_succeed: true }));
            self.shared.probes.assign(client, probes, self.lab.now());
        }
    }

    /// Waits until all probes are finished. Each must take no longer than the plan allows.
    async fn expect_probes(&mut self, when: &str) -> Result<(), Stop> {
        let within = self.plan.final_phase.within;
        let overdue_or_done = |runner: &mut PlanRunner| match runner.shared.probes.oldest() {
            Some((since, client)) => (runner.lab.now() > since + within.0).then_some(Some(client)),
            None => Some(None),
        };
        let Some(client) = self.wait_until(Time::NEVER, overdue_or_done).await.flatten() else {
            return Ok(());
        };
        let Probe { op, .. } = self.shared.probes.current(client).await;
        let what = match op {
            KvOp::Put { key, .. } => format!("write `{key}`"),
            KvOp::Get { key } => format!("read `{key}`"),
            _ => "read the configuration".into(),
        };
        self.violate("service", format!("{when}, client {client} cannot {what} within {within}"))?;
        Err(Stop::Skip)
    }

    // --- lasting faults

    /// As many servers of a group as it can spare, with or without its leader.
    fn draw_minority(&mut self, group: NodeSet, with_leader: bool) -> NodeSet {
        let leader = self.leader_of(group).map(|(leader, _)| leader);
        let mut candidates = Vec::from_iter(group.iter().filter(|node| Some(*node) != leader));
        self.rng.shuffle(&mut candidates);
        let first = leader.filter(|_| with_leader).into_iter();
        first.chain(candidates).fold(NodeSet::NONE, |minority, node| {
            let larger = minority.or(node.into());
            if self.is_quorum(group.minus(larger)) { larger } else { minority }
        })
    }

    async fn endure_minority(
        &mut self,
        all: &mut Participants,
        with_leader: bool,
    ) -> Result<(), Stop> {
        let has_clients = !all.clients.is_empty();
        let fault = self.draw_lasting_fault(has_clients);
        let minorities = all.groups.iter().map(|group| self.draw_minority(*group, with_leader));
        let faulty = minorities.fold(NodeSet::NONE, NodeSet::or);
        if faulty.is_empty() {
            return Ok(());
        }
        let when = format!("while {}", fault.describe(faulty));
        self.lab.note(None, &format!("PHASE endure: serve {when}"));
        self.begin_lasting_fault(fault, faulty);
        if has_clients {
            let large = self.free_space_on_full_disks().filter(|_| fault == LastingFault::FullDisk);
            self.assign_probes(all, large);
            self.expect_probes(&when).await?;
        } else {
            for group in all.groups.clone() {
                // A leader learns that its disk hangs only when it writes.
                if let Some((leader, _)) = self.leader_of(group)
                    && fault == LastingFault::HungDisk
                {
                    let command = self.new_command(16);
                    self.propose_to(leader, command).await;
                }
                self.expect_progress(group.minus(faulty), self.plan.final_phase.within.0, &when)
                    .await?;
            }
        }
        self.end_lasting_fault(fault, faulty);
        Ok(())
    }

    /// All disks fill. No leader may hand over, and reads must succeed even under new leaders.
    async fn endure_full_disks(&mut self, all: &mut Participants) -> Result<(), Stop> {
        let knobs = &self.plan.knobs;
        let reads_need_no_entry = knobs.noop && knobs.reads != ReadMode::Log;
        let free = self.free_space_on_full_disks().filter(|_| reads_need_no_entry);
        let (Some(_), Some(&writer)) = (free, all.clients.first()) else { return Ok(()) };
        let when = "while other programs fill all disks";
        self.lab.note(None, &format!("PHASE endure: read {when}"));
        let leaders = Vec::from_iter(all.groups.iter().filter_map(|group| self.leader_of(*group)));
        self.begin_lasting_fault(LastingFault::FullDisk, all.servers());
        let writes = large_writes(all, free).into_iter().take(1).collect();
        self.shared.probes.assign(writer, writes, self.lab.now());
        self.lab.sleep(FULL_DISK_NOTICED).await;
        for &(leader, term) in &leaders {
            if let Some((successor, _)) =
                self.leader_of(self.servers_in_group_of(leader)).filter(|(_, it)| *it != term)
            {
                let detail =
                    format!("{when}, {leader} gives way to {successor}, which cannot write either");
                self.violate("service", detail)?;
            }
        }
        for (leader, _) in leaders {
            self.restart(leader);
        }
        self.expect_probes(when).await?;
        for &client in &all.clients {
            let read =
                |key: &String| Probe { op: KvOp::Get { key: key.clone() }, must_succeed: true };
            self.shared.probes.assign(client, all.keys.iter().map(read).collect(), self.lab.now());
        }
        self.expect_probes(when).await?;
        self.end_lasting_fault(LastingFault::FullDisk, all.servers());
        Ok(())
    }

    fn restart(&self, node: NodeId) {
        self.lab.execute(SimCommand::Crash { node, power: false });
        self.lab.execute(SimCommand::Boot { node });
    }

    // --- the backup

    async fn expect_backup(&mut self, raft: Arc<RaftRun>, all: &Participants) -> Result<(), Stop> {
        let is_operated = self.shared.system.as_kv().is_some_and(|kv| kv.operated().is_some());
        if !is_operated || all.keys.len() < self.plan.knobs.shards as usize {
            return Ok(());
        }
        let lab = self.lab.clone();
        let procedures = move |env| {
            let operator = OperatorNode { env, lab: lab.clone() };
            let raft: Arc<dyn ProtocolRun> = raft.clone();
            async move {
                for run in [ClusterProcedure::Backup { partial: false }, ClusterProcedure::Restore]
                {
                    let command = OperatorCommand::new(SimDuration::ZERO, Procedure::Cluster(run));
                    while operator.attempt(&raft, &command, false).await.is_err() {
                        operator.lab.sleep(Duration::from_millis(100)).await;
                    }
                }
            }
            .boxed()
        };
        self.lab.note(None, "PHASE back up");
        if self.run_last_client_within(BACKUP_LIMIT, procedures).await {
            return Ok(());
        }
        let detail = format!(
            "after all faults, a backup and its restore do not succeed within {BACKUP_LIMIT:?}"
        );
        self.violate_for("service", detail, Cause::unserved_client())
    }
}

/// Writes that take a good part of this free space, and so make servers look at their disks. They
/// need not succeed.
fn large_writes(all: &Participants, free: Option<u64>) -> Vec<Probe> {
    let write = |key: &String| {
        let op = KvOp::Put { key: key.clone(), value: "v".repeat(free? as usize / 4) };
        Some(Probe { op, must_succeed: false })
    };
    all.keys.iter().take(2).filter_map(write).collect()
}
