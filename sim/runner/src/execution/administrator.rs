//! The administrator: changes the membership of each group step by step towards a set of voters.
//!
//! The administrator knows only what a real one would know. It sends each request to a server that
//! claims to lead, even if this is no longer true, and stops when a server confirms that the change
//! is complete.

use super::plan_runner::PlanRunner;
use labrpc::sim::NodeSet;
use labrpc::{NodeId, Rng};
use sim_model::plan::{KvOp, Selector};
use sim_oracle::Configuration;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The voters that the plan wants in each group, until the group has them.
#[derive(Default)]
pub struct TargetVoters(Mutex<BTreeMap<u32, NodeSet>>);

impl TargetVoters {
    fn get(&self) -> MutexGuard<'_, BTreeMap<u32, NodeSet>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The desired voters of each group that does not have them yet.
    pub fn pending(&self) -> Vec<NodeSet> {
        self.get().values().copied().collect()
    }

    /// Clears the target after a group has reached these voters, unless the plan has set a new
    /// target since.
    fn reached(&self, voters: NodeSet) {
        self.get().retain(|_, wanted| *wanted != voters);
    }
}

impl PlanRunner {
    /// Sets the voters that the administrator works towards, in each group with at least one of
    /// these servers. An empty set clears all targets, because a group needs at least one voter.
    pub fn reconfigure(&mut self, voters: &Selector) {
        let voters = self.resolve_and_log(voters);
        let parts = self.by_group(voters);
        let mut targets = self.shared.target_voters.get();
        if parts.is_empty() {
            targets.clear();
        }
        for part in parts {
            let group = part.iter().next().and_then(|node| self.plan.group_of(node));
            targets.extend(group.map(|group| (group, part)));
        }
    }

    /// Starts the administrator if the plan changes the membership.
    pub fn start_administrator(&self) {
        if self.plan.voters.is_none() {
            return;
        }
        let mut runner = self.fork();
        let mut rng = self.shared.rng("administrator");
        self.lab.spawn(async move {
            loop {
                runner
                    .lab
                    .sleep(
                        rng.duration_between(Duration::from_millis(10), Duration::from_millis(100)),
                    )
                    .await;
                for voters in runner.shared.target_voters.pending() {
                    runner.step_towards(&mut rng, voters).await;
                }
            }
        });
    }

    /// Checks that the committed configuration has the voters that a leader confirmed. The two must
    /// agree, because only the administrator changes the configuration.
    fn check_membership(&mut self, wanted: NodeSet) {
        let Some(node) = wanted.iter().next() else { return };
        let Configuration { voters, members } = self.configuration(node);
        if (voters, members) != (wanted, wanted) {
            let detail = format!(
                "a leader confirmed the voters {wanted}, but the committed voters are {voters}, \
                 and the members are {members}"
            );
            let lesson = "A leader may confirm a change only when that change is committed, and \
                          when it knows that no later leader has committed another.";
            let _ = self.violate_for("agreement", detail, super::Cause::lesson(lesson));
        }
    }

    /// Requests one membership change from a server that claims to lead the group of these voters.
    async fn step_towards(&mut self, rng: &mut Rng, voters: NodeSet) {
        let Some(group) = voters.iter().next().map(|node| self.servers_in_group_of(node)) else {
            return;
        };
        let leads = |node: &NodeId| self.state_of(*node).is_some_and(|(_, leads)| leads);
        let leaders: Vec<NodeId> = self.up().and(group).iter().filter(leads).collect();
        if leaders.is_empty() {
            return;
        }
        let leader = *rng.pick(&leaders);
        // The server answers at once, or never if it crashes or pauses meanwhile.
        let deadline = self.lab.now() + Duration::from_millis(50);
        if self.protocol.reconfigure(leader, voters, deadline).await {
            self.lab.note(None, &format!("the voters are {voters}"));
            self.check_membership(voters);
            self.shared.target_voters.reached(voters);
            self.publish_servers(voters, group);
        }
    }

    /// Tells the shard controller the new members of a replica group, as the administrator of a
    /// real cluster does. The list ends with the other servers of the group: the next change may
    /// add one of them, and it may lead before the controller learns of that change.
    fn publish_servers(&self, voters: NodeSet, group: NodeSet) {
        let number = group.iter().next().and_then(|node| self.plan.group_of(node));
        // Group 1 is the controller. Client 1 sends the request, unless it has operations of its
        // own.
        let Some(number) = number.filter(|number| *number > 1) else { return };
        let is_idle = self.plan.clients.first().is_some_and(|client| client.ops.is_empty());
        if is_idle && self.shared.system.as_controller().is_some() {
            let servers = voters.iter().chain(group.minus(voters).iter()).map(|node| node.0);
            self.shared.request(1, KvOp::SetServers { group: number, servers: servers.collect() });
        }
    }
}
