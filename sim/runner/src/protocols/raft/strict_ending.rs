//! The strict ending, which follows the final phase in each run of a swarm.
//!
//! The final phase asks only that each group can commit a command. A client with a stale cache, a
//! replica that could not lead, or a leaked file would all pass. So here:
//!
//! 1. **Rest.** No server may keep anything from the requests and transfers of the run.
//! 2. **Serve.** Each client of the run must complete an operation on each shard.
//! 3. **Endure.** The same must hold while a minority of each group has a [`LastingFault`]: first a
//!    minority with the leader, then one without it. Reads must even succeed while all disks are
//!    full.
//! 4. **Restart.** All servers lose power, and the keys that were just given a TTL must expire.
//!    Then the servers must rest again.
//! 5. **Back up.** A backup and its restore must both agree with the reference store.

use super::RaftRun;
use super::monitor::RaftMonitor;
use crate::execution::{LastingFault, PlanRunner, Probe, Stop};
use crate::monitor::Monitored;
use labrpc::settings::{DISK_ROOM_LEFT, ROOM_MARGIN_BYTES, Setting};
use labrpc::sim::{DiskVersion, NodeSet, SimCommand, SimDuration};
use labrpc::{NodeId, Term, Time};
use sim_model::plan::{Action, KvOp, PlannedOp, PlannedTtl, ReadMode};
use sim_model::{ClusterProcedure, Procedure};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A server notices its full disk in less time, and a leader has decided whether to hand over.
const FULL_DISK_NOTICED: Duration = Duration::from_millis(2_500);

/// The TTL of the keys that are written before the restart.
const BRIEF_TTL: SimDuration = SimDuration::millis(600);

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
        self.resume_unfinished_changes().await;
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
        let system = &self.shared.system;
        if system.as_kv().is_some() || system.as_controller().is_some() {
            all.clients = self.probing_clients();
        }
        all.keys = self.key_of_each_shard();

        self.lab.note(None, "PHASE serve");
        self.assign_probes(&mut all, None);
        self.expect_service("after all faults").await?;
        self.endure_full_disks(&mut all).await?;
        self.endure_minority(&mut all, true).await?;
        self.endure_minority(&mut all, false).await?;
        self.expect_progress_without(NodeSet::NONE, "after the lasting faults").await?;
        // This comes last, because the other steps must meet what the servers remember of the run.
        self.start_cold(&all).await?;
        self.lab.note(None, "PHASE rest");
        self.expect_no_leftovers(all.servers()).await?;
        self.expect_backup(raft, &all).await
    }

    fn is_quorum(&self, servers: NodeSet) -> bool {
        let of_group = |node| self.with_ghost_state(node, |known| known.quorums().suffice(servers));
        servers.iter().next().is_some_and(of_group)
    }

    /// A server that has repaired its disk takes no part in the ending, but it may lead. So could
    /// one that has not noticed its corruption, and the others must work without it.
    async fn expect_progress_without(&mut self, faulty: NodeSet, when: &str) -> Result<(), Stop> {
        let healthy = self.healthy_members().into_iter().fold(NodeSet::NONE, NodeSet::or);
        for node in self.up().minus(self.undamaged_servers()).minus(healthy).iter() {
            self.lab.execute(SimCommand::Crash { node, power: false });
        }
        for group in self.healthy_members() {
            self.expect_progress(group.minus(faulty), self.plan.final_phase.within.0, when).await?;
        }
        Ok(())
    }

    // --- clients

    /// Waits for the probes. A client that gave up on a `leave` cannot take it back, so the last
    /// group may leave even now. Then the store must refuse all keys, and nothing is left to test.
    async fn expect_service(&mut self, when: &str) -> Result<(), Stop> {
        if let Some(client) = self.overdue_client().await
            && !matches!(self.shared.probes.current(client).await.op, KvOp::Config { .. })
            && self.lab.with_monitor_as(|it: &mut RaftMonitor| it.shards.ownership.all_have_left())
        {
            self.report_unreached("strict ending: the last group has left".into());
            return Err(Stop::Skip);
        }
        self.expect_probes(when).await
    }

    fn key_of_each_shard(&self) -> Vec<String> {
        let Some(kv) = self.shared.system.as_kv() else { return Vec::new() };
        let shard_of = |key: &String| kv.shard_of(&self.plan.knobs, key.as_bytes());
        let mut candidates = (0..).map(|nth| format!("end{nth}"));
        // The shrinker may leave a sharded store with only its controller, and so without keys.
        if self.plan.groups == 1 && self.shared.system.as_controller().is_none() {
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

    // --- the restart

    /// No client wakes the servers, so they must find their pending work in their files.
    async fn start_cold(&mut self, all: &Participants) -> Result<(), Stop> {
        self.lab.note(None, "PHASE restart: all servers lose power");
        if let Some(&client) = all.clients.first()
            && self.shared.options.capabilities.transactions
        {
            let write = |key: &String| {
                let op = KvOp::txn([PlannedOp::set(key, "brief", PlannedTtl::After(BRIEF_TTL))]);
                Probe { op, must_succeed: true }
            };
            let writes = all.keys.iter().take(2).map(write).collect();
            self.shared.probes.assign(client, writes, self.lab.now());
            self.expect_service("after all faults").await?;
        }
        let pause = self.rng.duration_between(Duration::ZERO, BRIEF_TTL.0 / 2);
        self.lab.sleep(pause).await;
        self.begin_lasting_fault(LastingFault::Down, all.servers());
        self.end_lasting_fault(LastingFault::Down, all.servers());
        self.expect_progress_without(NodeSet::NONE, "after all servers have lost power").await?;
        self.expect_expiry(all.servers()).await
    }

    // --- lasting faults

    /// Draws a fault that a minority may have without stopping its group.
    fn draw_lasting_fault(&mut self, with_leader: bool, has_clients: bool) -> LastingFault {
        use LastingFault::*;
        let knobs = &self.plan.knobs;
        let mut faults = vec![Down, Down, Paused, CutOff];
        // Without these extensions, Raft promises no progress under such faults.
        if knobs.check_quorum {
            faults.extend([HungDisk, HungDisk]);
            faults.extend(knobs.pre_vote.then_some(Deaf));
            // A leader need not hand over if its disk lags by less than two election timeouts. An
            // operation may then wait for two of its syncs.
            let timeout = knobs.election.max.0;
            let clients_can_wait = knobs.operation_timeout.0 > 6 * timeout;
            let least = if clients_can_wait { timeout / 8 } else { 2 * timeout };
            let sync = SimDuration(self.rng.duration_between(least, least + 2 * timeout));
            faults.extend(has_clients.then_some(SlowDisk(sync)));
            // That range seldom gives a disk that is too slow for an attempt, yet too fast for a
            // handover. Where the settings allow one, it replaces the second `Down`.
            let attempt = knobs.attempt_timeout.0;
            if with_leader && has_clients && clients_can_wait && attempt < timeout / 2 {
                faults[1] = SlowDisk(SimDuration(attempt / 2 + timeout / 4));
            }
        }
        if has_clients && self.free_space_on_full_disks().is_some() {
            faults.extend([FullDisk, FullDisk]);
        }
        *self.rng.pick(&faults)
    }

    /// What other programs leave free, if that is too little for new entries but enough for votes.
    /// With more, a store refuses writes by design. With less, it may have to stop.
    fn free_space_on_full_disks(&self) -> Option<u64> {
        let settings = &self.shared.plan.settings;
        let margin = *settings.get(ROOM_MARGIN_BYTES.name)?;
        settings
            .get(DISK_ROOM_LEFT.name)
            .copied()
            .filter(|it| (margin / 12..margin / 4).contains(it))
    }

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
        let fault = self.draw_lasting_fault(with_leader, has_clients);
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
            // At a slow leader, further writers would evict each other's sessions without end.
            let everyone = all.clients.clone();
            if with_leader && matches!(fault, LastingFault::SlowDisk(_)) {
                all.clients.truncate(self.plan.knobs.max_sessions as usize);
            }
            self.assign_probes(all, large);
            all.clients = everyone;
            if fault == LastingFault::FullDisk {
                self.keep_full(faulty).await;
            }
            self.expect_service(&when).await?;
        } else {
            for group in all.groups.clone() {
                // A leader learns that its disk hangs only when it writes.
                if let Some((leader, _)) = self.leader_of(group)
                    && fault == LastingFault::HungDisk
                {
                    let command = self.new_command(16);
                    self.propose_to(leader, command).await;
                }
            }
            self.expect_progress_without(faulty, &when).await?;
        }
        self.end_lasting_fault(fault, faulty);
        Ok(())
    }

    /// Waits for the probes. A server that frees some space can log entries again, and then limits
    /// the writes of its group by design. So other programs take that space too.
    async fn keep_full(&mut self, servers: NodeSet) {
        loop {
            let used = servers.iter().map(|it| (it, self.used_bytes(it, DiskVersion::Current)));
            let used = Vec::from_iter(used);
            if self.overdue_client().await.is_none()
                || !used.into_iter().any(|(node, used)| self.has_freed_space(node, used))
            {
                return;
            }
            self.lab.note(None, "other programs take the space that the servers have freed");
            self.begin_lasting_fault(LastingFault::FullDisk, servers);
            self.shared.probes.renew_deadlines(self.lab.now());
        }
    }

    /// All disks fill. No leader may hand over, and reads must succeed even under new leaders.
    async fn endure_full_disks(&mut self, all: &mut Participants) -> Result<(), Stop> {
        let knobs = &self.plan.knobs;
        let reads_need_no_entry = knobs.noop && knobs.reads != ReadMode::Log;
        let free = self.free_space_on_full_disks().filter(|_| reads_need_no_entry);
        let (Some(_), Some(&writer)) = (free, all.clients.first()) else { return Ok(()) };
        let fills = |it: &Action| matches!(it, Action::Disk { conditions, .. } if conditions.capacity.is_some());
        if self.plan.faults.iter().any(|fault| fills(&fault.action)) {
            // A leader whose disk was full a moment ago has rightly chosen a successor with space.
            self.lab.sleep(FULL_DISK_NOTICED).await;
        }
        let when = "while other programs fill all disks";
        self.lab.note(None, &format!("PHASE endure: read {when}"));
        let leaders = Vec::from_iter(all.groups.iter().filter_map(|group| self.leader_of(*group)));
        let (running, began) = (self.up(), self.lab.now());
        self.begin_lasting_fault(LastingFault::FullDisk, running);
        let used = running.iter().map(|it| (it, self.used_bytes(it, DiskVersion::Current)));
        let used = BTreeMap::from_iter(used);
        let writes = large_writes(all, free).into_iter().take(1).collect();
        self.shared.probes.assign(writer, writes, self.lab.now());
        self.lab.sleep(FULL_DISK_NOTICED).await;
        for &(leader, term) in &leaders {
            if let Some((successor, _)) =
                self.leader_of(self.servers_in_group_of(leader)).filter(|(_, it)| *it != term)
                && !used.get(&successor).is_some_and(|used| self.has_freed_space(successor, *used))
                && !self.removed_server_may_depose(leader, term)
                && !self.old_transfer_may_depose(leader, term, began)
            {
                let detail =
                    format!("{when}, {leader} gives way to {successor}, which cannot write either");
                self.violate("service", detail)?;
            }
        }
        for (leader, _) in leaders {
            self.restart(leader);
        }
        self.expect_service(when).await?;
        for &client in &all.clients {
            let read =
                |key: &String| Probe { op: KvOp::Get { key: key.clone() }, must_succeed: true };
            self.shared.probes.assign(client, all.keys.iter().map(read).collect(), self.lab.now());
        }
        // A request that a client gave up can take effect after the shards were seen at rest. That
        // move needs free space, and so do the reads of its shards.
        if self.overdue_client().await.is_some() && self.unsettled_shards().is_some() {
            self.report_unreached("strict ending: a shard moves while all disks are full".into());
            self.end_lasting_fault(LastingFault::FullDisk, running);
            let within = self.plan.final_phase.within.0;
            self.expect_settled_shards(within, self.lab.now() + within).await?;
            self.shared.probes.renew_deadlines(self.lab.now());
            return self.expect_service("after the disks were full").await;
        }
        self.expect_service(when).await?;
        self.end_lasting_fault(LastingFault::FullDisk, running);
        Ok(())
    }

    /// Whether a removed server has campaigned its way into a later term. Its reply to any late
    /// message then ends the term of this leader (§5.1), without a handover.
    fn removed_server_may_depose(&self, leader: NodeId, term: Term) -> bool {
        let group = self.servers_in_group_of(leader);
        group.minus(self.members(group)).iter().any(|node| {
            self.with_ghost_state(node, |known| known.memory(node).is_some_and(|it| it.term > term))
        })
    }

    /// Whether this leader has begun a transfer in its term before that time, and none since. The
    /// network may still deliver the TimeoutNow request, and the successor must then campaign.
    fn old_transfer_may_depose(&self, leader: NodeId, term: Term, before: Time) -> bool {
        let last =
            self.lab.with_monitor_as(|it: &mut RaftMonitor| it.transfers.get(&leader).copied());
        last.is_some_and(|(at, its_term)| at < before && its_term == term)
    }

    /// Whether a server has shrunk its files so much that it can write entries again.
    fn has_freed_space(&self, node: NodeId, used_before: u64) -> bool {
        let setting = |setting: Setting| self.shared.plan.settings[setting.name];
        let used = self.used_bytes(node, DiskVersion::Current);
        let free = (setting(DISK_ROOM_LEFT) + used_before).saturating_sub(used);
        free > setting(ROOM_MARGIN_BYTES) / 4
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
        let procedures = [ClusterProcedure::Backup { partial: false }, ClusterProcedure::Restore];
        self.expect_backup_and_restore(raft, procedures.map(Procedure::Cluster)).await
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
