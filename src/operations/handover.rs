//! Follows a change of the configuration until its shards have moved. The controller only records
//! a change: the groups do the work afterwards, whether or not a client waits.

use super::access::{ClusterError, ClusterProcedures};
use super::holdings::{DrainState, DrainStates, Holdings};
use super::role::NodeRole;
use super::status::{GroupView, ServerReport};
use crate::bugs::bug;
use crate::rsm::{RetryPolicy, ServiceClerk};
use crate::shardmaster::{
    self, ConfigNum, GroupId, MasterQuery, Refusal, ShardConfig, ShardId, ShardMaster,
};
use bytesize::ByteSize;
use labrpc::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

const REPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// On a slow link, a status waits behind the pieces of shards.
const SLOW_REPLY_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often a wait asks the groups that fetch shards for their room.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);
/// How long a drained group gets to delete its spare copies. The new owners ask until it has.
const DELETION_TIME: Duration = Duration::from_secs(3);
/// A request for a piece of a shard, and a reply without one, have fewer bytes.
const EMPTY_MESSAGE: u64 = 128;
/// How many configurations before the latest one may prove that a group is drained.
const LOOKBACK: usize = 4;

type Nodes = [ServerReport];

/// What must hold before a change is complete.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum HandoverGoal {
    /// The group has all its shards.
    Joined(GroupId),
    /// The group holds nothing that others need.
    Left(GroupId),
    /// The shard has reached its owner.
    Moved(ShardId),
}

/// Why a change is not complete yet.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct PendingHandover {
    /// What remains to be done, as a clause.
    pub work: String,
    /// What prevents the work, such as a group that is down. One clause each.
    pub obstacles: Vec<String>,
    /// The time since data last moved.
    pub stalled_for: Duration,
}

impl fmt::Display for PendingHandover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.work)?;
        self.obstacles.iter().try_for_each(|obstacle| write!(f, "; {obstacle}"))
    }
}

/// Notices that data moves, also within one large shard.
#[derive(Default)]
struct HandoverMeter {
    steps: BTreeMap<GroupId, (ConfigNum, usize)>,
    /// The messages and bytes of migrations that each node had received at its last status.
    received: BTreeMap<NodeId, (u64, u64)>,
    bytes: u64,
}

impl HandoverMeter {
    /// A group without room fetches the same pieces again and again, so its bytes do not count.
    fn has_advanced(&mut self, nodes: &Nodes, full: &BTreeMap<GroupId, String>) -> bool {
        let before = (self.steps.clone(), self.bytes);
        for (group, step) in Holdings::of(nodes).steps() {
            let highest = self.steps.entry(group).or_default();
            *highest = step.max(*highest);
        }
        for (role, status) in nodes.iter().filter_map(|it| Some((it.role, it.state.as_ref()?))) {
            let lacks_room = role.group().is_some_and(|group| full.contains_key(&group));
            let now = status.pulled;
            let last = self.received.insert(status.id, now).unwrap_or(now);
            let messages = now.0.saturating_sub(last.0);
            let bytes = now.1.saturating_sub(last.1);
            self.bytes +=
                if lacks_room { 0 } else { bytes.saturating_sub(messages * EMPTY_MESSAGE) };
        }
        before.0 != self.steps || before.1 != self.bytes
    }
}

impl ClusterProcedures<'_> {
    /// Like [`Self::join`], but returns the latest configuration if the group has joined and may
    /// still lack shards. So a caller that has stopped waiting for them can begin again.
    pub async fn join_or_resume(&self, group: GroupId) -> Result<ConfigNum, ClusterError> {
        match self.join(group).await {
            Err(refused @ ClusterError::Refused(Refusal::AlreadyJoined(_))) => {
                let goal = HandoverGoal::Joined(group);
                let latest = self.configuration().await?.num;
                let is_complete = self.wait_for_handover(goal, latest, |_| false).await.is_ok();
                if is_complete { Err(refused) } else { Ok(latest) }
            }
            result => result,
        }
    }

    /// Like [`Self::leave`], but returns the latest configuration if a known group is not in it.
    /// So a caller that has stopped waiting for the shards can begin again.
    pub async fn leave_or_resume(&self, group: GroupId) -> Result<ConfigNum, ClusterError> {
        match self.leave(group).await {
            Err(ClusterError::Refused(Refusal::UnknownGroup(_)))
                if !self.0.servers(NodeRole::Group(group)).is_empty() =>
            {
                Ok(self.configuration().await?.num)
            }
            result => result,
        }
    }

    /// Tells which groups are not in the configuration, and whether they are safe to switch off.
    /// `nodes` is the result of a survey of all servers. Empty if the controller has no leader.
    pub async fn drain_states(&self, nodes: &Nodes) -> DrainStates {
        let latest = self.ask_leader(nodes, None).await.filter(|it| it.num > ConfigNum(0));
        let mut states = DrainStates::new();
        for role in BTreeSet::from_iter(nodes.iter().map(|node| node.role)) {
            if let (NodeRole::Group(group), Some(latest)) = (role, &latest) {
                states.extend(self.drain_state(nodes, group, latest).await.map(|it| (role, it)));
            }
        }
        states
    }

    /// A group that is switched off stays drained while later changes move shards between others.
    async fn drain_state(
        &self,
        nodes: &Nodes,
        group: GroupId,
        latest: &ShardConfig,
    ) -> Option<DrainState> {
        let holdings = Holdings::of(nodes);
        let mut state = holdings.drain_state(group, latest)?;
        let mut earlier = (1..latest.num.0).rev().take(LOOKBACK).map(ConfigNum);
        while state == DrainState::Draining
            && let Some(num) = earlier.next()
            && let Some(config) = self.ask_leader(nodes, Some(num)).await
            && let Some(proven) = holdings.drain_state(group, &config)
        {
            state = proven;
        }
        Some(state)
    }

    /// The servers at which the others look for the shards of a group that has left. `None` unless
    /// the group is draining.
    pub async fn draining_servers(
        &self,
        group: GroupId,
    ) -> Result<Option<Vec<NodeId>>, ClusterError> {
        let states = self.drain_states(&self.statuses(REPLY_TIMEOUT).await).await;
        if states.get(&NodeRole::Group(group)) != Some(&DrainState::Draining) {
            return Ok(None);
        }
        let mut controller = self.controller();
        let mut num = None;
        loop {
            let mut config = controller.query(num).await.map_err(|_| ClusterError::ReadTimeout)?;
            match (config.groups.remove(&group), config.num.0.checked_sub(1)) {
                (None, Some(previous)) => num = Some(ConfigNum(previous)),
                (servers, _) => return Ok(servers),
            }
        }
    }

    /// Waits until the change that created the configuration `num` is complete, or until
    /// `keeps_waiting` returns false.
    pub async fn wait_for_handover(
        &self,
        goal: HandoverGoal,
        num: ConfigNum,
        mut keeps_waiting: impl FnMut(&PendingHandover) -> bool,
    ) -> Result<(), PendingHandover> {
        let mut meter = HandoverMeter::default();
        let mut advanced_at = self.env().now();
        let mut is_slow = false;
        let mut full = BTreeMap::new();
        let mut asked_at = advanced_at;
        loop {
            let timeout = if is_slow { SLOW_REPLY_TIMEOUT } else { REPLY_TIMEOUT };
            let nodes = self.statuses(timeout).await;
            if self.env().now().since(asked_at) >= ROOM_INTERVAL {
                full = self.full_recipients(&nodes).await;
                asked_at = self.env().now();
            }
            if meter.has_advanced(&nodes, &full) {
                advanced_at = self.env().now();
            }
            let stalled_for = self.env().now().since(advanced_at);
            match (self.remaining(goal, num, &nodes).await, goal) {
                // A needed group gets more time before it counts as an obstacle.
                (Some((_, obstacles)), _) if !is_slow && !obstacles.is_empty() => is_slow = true,
                (Some((mut work, mut obstacles)), _) => {
                    is_slow = !obstacles.is_empty();
                    // A full group is no obstacle while the shards of another one move.
                    if stalled_for >= ROOM_INTERVAL {
                        obstacles.extend(full.values().cloned());
                    }
                    if meter.bytes > 0 {
                        work += &format!(" ({} copied)", ByteSize(meter.bytes));
                    }
                    let pending = PendingHandover { work, obstacles, stalled_for };
                    if !keeps_waiting(&pending) {
                        return Err(pending);
                    }
                }
                (None, HandoverGoal::Left(group))
                    if Holdings::of(&nodes).held(group) > Some(0)
                        && stalled_for < DELETION_TIME => {}
                (None, _) => return Ok(()),
            }
            self.env().sleep(POLL_INTERVAL).await;
        }
    }

    /// The work and its obstacles. `None` if the goal is reached.
    async fn remaining(
        &self,
        goal: HandoverGoal,
        num: ConfigNum,
        nodes: &Nodes,
    ) -> Option<(String, Vec<String>)> {
        // A group that has left can join again.
        let wanted = (!matches!(goal, HandoverGoal::Left(_))).then_some(num);
        let Some(config) = self.ask_leader(nodes, wanted).await else {
            let obstacles = Vec::from_iter(outage(nodes, NodeRole::Controller));
            return Some(("the controller does not reply".into(), obstacles));
        };
        let holdings = Holdings::of(nodes);
        let mut needed = BTreeSet::new();
        let mut missing = holdings.missing(&config);
        match goal {
            HandoverGoal::Joined(group) => missing.retain(|it| config.owner(*it) == Some(group)),
            HandoverGoal::Moved(shard) => missing.retain(|it| *it == shard),
            HandoverGoal::Left(group) => match self.drain_state(nodes, group, &config).await {
                Some(DrainState::Drained) => return None,
                Some(DrainState::Draining) => _ = needed.insert(group),
                None => return Some((format!("{group} has joined again"), Vec::new())),
            },
        }
        let has_adopted = || holdings.steps().all(|(_, (adopted, _))| adopted >= num);
        if missing.is_empty()
            || bug!(in self.env().tuning(), ShardArrivesWithConfig) && has_adopted()
        {
            return None;
        }
        needed.extend(missing.iter().filter_map(|shard| config.owner(*shard)));
        missing.retain(|it| !config.owner(*it).is_some_and(|owner| holdings.serves(owner, *it)));
        let work = match &*missing {
            [] => format!("not all groups have adopted {}", config.num),
            [shard] => format!("{shard} has not reached its owner"),
            shards => format!("{} shards have not reached their owners", shards.len()),
        };
        Some((work, self.outages_of_sources(nodes, needed).await))
    }

    /// The outages of the groups from which others wait for shards, and of the `needed` ones.
    pub(super) async fn outages_of_sources(
        &self,
        nodes: &Nodes,
        mut needed: BTreeSet<GroupId>,
    ) -> Vec<String> {
        let holdings = Holdings::of(nodes);
        // An earlier change can hold up this one, and its source may have left long ago.
        for num in BTreeSet::from_iter(holdings.unfinished()) {
            let before = self.ask_leader(nodes, Some(ConfigNum(num.0.saturating_sub(1)))).await;
            if let Some((before, after)) = before.zip(self.ask_leader(nodes, Some(num)).await) {
                let missing = holdings.missing(&after).into_iter();
                let moving = missing.filter(|it| before.owner(*it) != after.owner(*it));
                needed.extend(moving.filter_map(|shard| before.owner(shard)));
            }
        }
        needed.into_iter().filter_map(|group| outage(nodes, NodeRole::Group(group))).collect()
    }

    /// Reads a configuration, or the latest one, without waiting for a server that is down.
    async fn ask_leader(&self, nodes: &Nodes, num: Option<ConfigNum>) -> Option<ShardConfig> {
        let leader = vec![GroupView::among(nodes, NodeRole::Controller).leader()?.id];
        let policy = RetryPolicy {
            deadline: REPLY_TIMEOUT,
            attempt_timeout: REPLY_TIMEOUT,
            ..self.retry_policy()
        };
        let mut clerk =
            ServiceClerk::<ShardMaster>::new(self.env(), leader, shardmaster::KINDS, policy);
        clerk.query(MasterQuery(num)).await.ok().map(|(_, config)| config)
    }
}

/// Says why a group or the controller cannot work. `None` if it has a leader.
fn outage(nodes: &Nodes, role: NodeRole) -> Option<String> {
    let silent = nodes.iter().filter(|node| node.role == role && node.state.is_none());
    let names = Vec::from_iter(silent.map(|node| &*node.name)).join(", ");
    let health = GroupView::among(nodes, role);
    health.outage().map(|outage| match health.lacks_majority() && !names.is_empty() {
        true => format!("{role} is down (no reply from {names})"),
        false => format!("{role} {outage}"),
    })
}
