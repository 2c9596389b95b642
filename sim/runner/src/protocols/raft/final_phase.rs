//! The final phase of a Raft: recover, converge, verify.
//!
//! 1. **Recover.** Only a majority is healed. The other servers stay down or cut off. The majority
//!    must elect a leader and commit a command. A fully connected majority can always do so: all of
//!    its servers may vote for the one with the most up-to-date log (§5.4.1).
//! 2. **Converge.** All clients stop, and all faults end except changed clock rates. Servers stay
//!    down only if their disk is corrupted and they need not repair it, or if a peer refuses them
//!    because their disk is outdated. A membership change that the plan requested must complete.
//!    Then the running members of each group must reach the same state without the help of a new
//!    command. All replica groups must adopt the latest configuration, and all shards must reach
//!    their owners.
//! 3. **Verify.** The same servers must commit and apply a new command. Then the keys with a short
//!    time to live must expire.
//!
//! No phase checks that acknowledged commands survive, because the checks `acked-survives` and
//! `committed-immutable` do so at every event.

use super::monitor::RaftMonitor;
use crate::execution::{Cause, PlanRunner, Stop};
use crate::monitor::Monitored;
use labrpc::settings::DAMAGE_WHILE_SERVING;
use labrpc::sim::{NodeSet, SimCommand};
use labrpc::{Index, NodeId, Term, Time};
use sim_oracle::{ExpiringKey, GhostServer, GhostState};
use std::time::Duration;

/// The final phase does not wait for keys that have longer to live.
const LONGEST_AWAITED_TTL: Duration = Duration::from_secs(10);

impl PlanRunner {
    /// Executes the three parts of the final phase, unless the plan omits them.
    pub(super) async fn final_phase_of_raft(&mut self) -> Result<(), Stop> {
        let phase = self.plan.final_phase.clone();
        if let Some(core) = &phase.core {
            let core = self.resolve_and_log(core).minus(self.outdated_servers());
            self.lab.note(None, &format!("PHASE recover: only {core} is healed"));
            self.heal_core(core);
            for part in self.by_group_or_empty(core) {
                if self.is_majority("recover", part) {
                    self.expect_progress(part, phase.within.0, "with a healed majority").await?;
                }
            }
        }
        self.shared.stop_clients();
        self.lab.note(None, "PHASE converge: all faults end, all clients stop");
        self.heal_all();
        self.expect_membership(phase.within.0).await?;
        if phase.converge {
            self.expect_convergence(phase.within.0).await?;
        }
        if phase.serve {
            self.lab.note(None, "PHASE verify");
            let mut working = NodeSet::NONE;
            for healthy in self.healthy_members() {
                if self.is_majority("verify", healthy) {
                    self.expect_progress(healthy, phase.within.0, "after all faults").await?;
                    working = working.or(healthy);
                }
            }
            self.expect_expiry(working).await?;
        }
        Ok(())
    }

    /// Waits until the keys with a short time to live have expired, in the groups of these servers.
    pub(super) async fn expect_expiry(&mut self, working: NodeSet) -> Result<(), Stop> {
        let expiring = |runner: &PlanRunner| {
            runner.lab.with_monitor_as(|monitor: &mut RaftMonitor| monitor.oracles.expiring_keys())
        };
        let leader = |runner: &PlanRunner, key: &ExpiringKey| {
            let group: NodeSet = runner.plan.group_servers(key.group).into_iter().collect();
            runner.leader_of(group.and(working))
        };
        let awaited = expiring(self).into_iter().filter(|key| key.remaining <= LONGEST_AWAITED_TTL);
        let mut awaited: Vec<_> =
            awaited.filter_map(|key| Some((leader(self, &key)?, key))).collect();
        awaited.sort_by_key(|(_, key)| key.within);
        let start = self.lab.now();
        for (first_leader, key) in awaited {
            let is_gone = |runner: &mut PlanRunner| {
                expiring(runner).iter().all(|other| !other.is_same(&key)).then_some(())
            };
            if self.wait_until(start + key.within, is_gone).await.is_some() {
                continue;
            }
            // Time passes unmeasured while a group has no leader.
            if leader(self, &key) != Some(first_leader) {
                self.report_unreached(format!("expiry: the leader of group {} changed", key.group));
                continue;
            }
            self.violate("expiry", key.describe_overdue())?;
        }
        Ok(())
    }

    /// An empty core stays in the result, so that [`is_majority`](Self::is_majority) reports it.
    fn by_group_or_empty(&self, core: NodeSet) -> Vec<NodeSet> {
        if core.is_empty() { vec![core] } else { self.by_group(core) }
    }

    /// Whether these servers are a majority of their group. A minority cannot make progress, so it
    /// is reported as not tested.
    fn is_majority(&self, phase: &str, nodes: NodeSet) -> bool {
        let is_majority = nodes.iter().next().is_some_and(|node| {
            self.with_ghost_state(node, |known| known.quorums().suffice(nodes))
        });
        if !is_majority {
            self.report_unreached(format!("{phase}: {nodes} are no majority"));
        }
        is_majority
    }

    /// The servers that must still repair their logs. That needs a majority of undamaged servers.
    fn unrepaired_servers(&self) -> NodeSet {
        let undamaged = self.undamaged_servers();
        let has_help = |node: &NodeId| {
            self.with_ghost_state(*node, |known| known.quorums().suffice(undamaged))
        };
        let unrepaired = self.lab.with_ledger(|ledger| ledger.disk_faults.unrepaired());
        unrepaired.minus(self.outdated_servers()).iter().filter(has_help).collect()
    }

    /// The members of each group that must work in the end. A set may be empty.
    pub(super) fn healthy_members(&self) -> Vec<NodeSet> {
        let healthy = self.undamaged_servers().or(self.unrepaired_servers());
        self.by_group(self.all())
            .into_iter()
            .map(|group| self.members(group).and(healthy))
            .collect()
    }

    /// Waits until each group has the voters that the plan requested last. A group that does not
    /// have them at the timeout violates `progress`, unless the disk of a requested voter is
    /// corrupted or outdated.
    async fn expect_membership(&mut self, timeout: Duration) -> Result<(), Stop> {
        let deadline = self.lab.now() + timeout;
        let are_reached = |runner: &mut PlanRunner| {
            runner.shared.target_voters.pending().is_empty().then_some(())
        };
        self.wait_until(deadline, are_reached).await;
        for voters in self.shared.target_voters.pending() {
            if voters.minus(self.undamaged_servers()).is_empty() {
                let detail =
                    format!("{timeout:?} after all faults ended, the voters are not {voters}");
                let lesson = "If there is no leader, find out who could win an election under the \
                              voters that each server knows. Otherwise look for a change that is \
                              never proposed or committed, or a learner that never catches up.";
                self.violate_for("progress", detail, Cause::lesson(lesson))?;
            } else {
                let why = "membership: the disk of a requested voter is corrupted or outdated";
                self.report_unreached(why.into());
            }
        }
        Ok(())
    }

    fn heal_core(&mut self, core: NodeSet) {
        let rest = self.all().minus(core);
        self.remove_rules();
        self.lab.execute(SimCommand::Heal { from: core, to: core });
        self.lab.execute(SimCommand::Cut { from: core, to: rest });
        self.lab.execute(SimCommand::Cut { from: rest, to: core });
        self.restore_servers(core);
    }

    fn heal_all(&mut self) {
        self.remove_rules();
        self.heal();
        // A repair that has waited for its group until now may be about to give up.
        let unrepaired = self.unrepaired_servers();
        // A server that has not noticed its damage could lead, but the others must work without it.
        let staying = match self.shared.plan.settings.get(DAMAGE_WHILE_SERVING.name) {
            Some(1) => self.undamaged_servers(),
            _ => self.all(),
        };
        for node in unrepaired.or(self.all().minus(staying)).and(self.up()).iter() {
            self.lab.execute(SimCommand::Crash { node, power: false });
        }
        self.restore_servers(self.undamaged_servers().or(unrepaired));
    }

    /// Waits until the servers of each group have the same state, and all shards have moved. All
    /// groups share one deadline.
    async fn expect_convergence(&mut self, timeout: Duration) -> Result<(), Stop> {
        let deadline: Time = self.lab.now() + timeout;
        let mut all_groups_work = true;
        for (healthy, group) in self.healthy_members().into_iter().zip(1..) {
            if !self.is_majority("converge", healthy) {
                all_groups_work = false;
            } else if let Some((why, cause)) = self.until_equal(healthy, deadline).await {
                let of = if self.plan.groups == 1 {
                    String::new()
                } else {
                    format!("in group {group} ")
                };
                let detail = format!("{timeout:?} after all faults ended, {of}{why}");
                self.violate_for("convergence", detail, cause)?;
            }
        }
        // A group without a majority cannot adopt configurations, and other groups may wait for its
        // shards.
        if all_groups_work { self.expect_settled_shards(timeout, deadline).await } else { Ok(()) }
    }

    /// Waits until all replica groups have adopted the latest configuration, each shard is served
    /// by its owner, and all other copies of installed shards are deleted.
    ///
    /// A backlog of configurations takes as long as its shards have chunks. So the groups get
    /// another timeout if they have adopted a configuration, and were busy all the time.
    pub(super) async fn expect_settled_shards(
        &mut self,
        timeout: Duration,
        mut deadline: Time,
    ) -> Result<(), Stop> {
        let settled = |runner: &mut PlanRunner| runner.unsettled_shards().is_none().then_some(());
        let mut before = self.migration_work();
        let mut waited = timeout;
        while self.wait_until(deadline, settled).await.is_none() {
            let now = self.migration_work();
            if now.drains_backlog(&std::mem::replace(&mut before, now)) {
                deadline = now.at + timeout;
                waited += timeout;
                continue;
            }
            let why = self
                .unsettled_shards()
                .unwrap_or_else(|| "the last shard had only just reached its owner".into());
            let lesson = "Each step of a move must be repeated until it succeeds, also by a new \
                          leader and without any client. Find the last step for this shard or \
                          group, and the request that should have followed.";
            let detail = format!("{waited:?} after all faults ended, {why}");
            return self.violate_for("convergence", detail, Cause::lesson(lesson));
        }
        Ok(())
    }

    /// Describes a move or a configuration that the replica groups have not finished.
    pub(super) fn unsettled_shards(&self) -> Option<String> {
        // If there are several groups, group 1 is the shard controller.
        let groups = 2..=u64::from(self.plan.groups);
        self.lab.with_monitor_as(|monitor: &mut RaftMonitor| {
            let ownership = &monitor.shards.ownership;
            ownership.find_unfinished_move().or_else(|| {
                ownership.find_outdated_group(groups, monitor.controller.highest_seen())
            })
        })
    }

    fn migration_work(&self) -> MigrationWork {
        let servers = self.by_group(self.all()).into_iter().skip(1).flat_map(|it| it.iter().next());
        let entries = servers.map(|it| self.with_ghost_state(it, |known| known.commit_index().0));
        MigrationWork {
            at: self.lab.now(),
            adoptions: self
                .lab
                .with_monitor_as(|it: &mut RaftMonitor| it.shards.ownership.adoptions()),
            entries: entries.sum(),
        }
    }

    /// Waits until these servers of one group have the same state. Returns the difference that is
    /// left at the deadline.
    async fn until_equal(&mut self, nodes: NodeSet, deadline: Time) -> Option<(String, Cause)> {
        let before = self.highest_term(nodes);
        let differ = |runner: &PlanRunner, (leader, term): (NodeId, Term)| {
            // A membership change may complete or be truncated only now.
            runner.with_ghost_state(leader, |known| {
                difference(known, known.configuration().members.and(nodes), term)
            })
        };
        let are_equal = |runner: &mut PlanRunner| {
            let leader = runner.leader_of(nodes)?;
            differ(runner, leader).is_none().then_some(())
        };
        if self.wait_until(deadline, are_equal).await.is_some() {
            return None;
        }
        Some(match self.leader_of(nodes) {
            None => ("there is no leader".into(), self.lack_of_leader(nodes, before)),
            Some(leader) => differ(self, leader).unwrap_or_else(|| {
                ("the servers had only just become equal".into(), Cause::default())
            }),
        })
    }
}

/// What the replica groups have done up to some time.
#[derive(Clone, Copy)]
struct MigrationWork {
    at: Time,
    adoptions: u64,
    /// Committed entries. Each chunk of a shard takes one.
    entries: u64,
}

impl MigrationWork {
    /// Groups that commit less often than this are waiting, and not moving chunks.
    const CHUNK_TIME: Duration = Duration::from_millis(100);

    fn drains_backlog(&self, before: &MigrationWork) -> bool {
        let busy = Self::CHUNK_TIME * self.entries.saturating_sub(before.entries) as u32;
        self.adoptions > before.adoptions && busy >= self.at.since(before.at)
    }
}

/// The first difference between these servers of one group and the leader of a term.
fn difference(known: &GhostState, nodes: NodeSet, term: Term) -> Option<(String, Cause)> {
    let commit = known.commit_index();
    let mut ends: Vec<(Index, Term)> = Vec::new();
    for node in nodes.iter() {
        let GhostServer { up, applied, durable, .. } = known.server(node);
        if !up {
            let lesson = "No fault keeps this server down. Find the event at which it stopped.";
            return Some((format!("{node} is down"), Cause::lesson(lesson)));
        }
        if *applied < commit {
            let text = format!("{node} has applied {applied}, but the commit index is {commit}");
            return Some((text, Cause::default()));
        }
        if durable.term != term {
            let lesson = "Each server must adopt a later term from any request or reply, and \
                          must answer an earlier term with its own.";
            let text = format!("{node} is in {}, but the leader is in {term}", durable.term);
            return Some((text, Cause::lesson(lesson)));
        }
        ends.push((durable.log.last(), durable.log.last_term()));
    }
    let is_rare = |(_, end): &(NodeId, &(Index, Term))| ends.iter().filter(|it| it == end).count();
    let (odd, _) = nodes.iter().zip(&ends).min_by_key(is_rare)?;
    ends.iter().any(|end| *end != ends[0]).then(|| {
        let evidence = Some(format!("the log of {odd} differs from that of another server"));
        (format!("the logs end at {ends:?}"), Cause { evidence, lesson: None, symptom: None })
    })
}

#[cfg(test)]
#[test]
fn only_groups_that_adopt_configurations_and_stay_busy_get_more_time() {
    let before = MigrationWork { at: Time::ZERO, adoptions: 5, entries: 50 };
    let at = Time::ZERO + Duration::from_secs(10);
    let drains =
        |(adoptions, entries)| MigrationWork { at, adoptions, entries }.drains_backlog(&before);
    assert_eq!([(6, 150), (5, 5_000), (20, 149)].map(drains), [true, false, false]);
}
