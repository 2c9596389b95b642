//! The faults and configuration changes of a test, generated from a seed before the test starts.
//! Which node is the leader becomes known only during the test.

use labrpc::Rng;
use server::NodeRole;
use shardlab::shardmaster::{GroupId, ShardId};
use std::fmt;
use std::time::Duration;

/// Initial members of the controller and of each group.
pub const SERVERS: usize = 3;
/// Further servers of the controller and of each group, which can become members.
pub const SPARES: usize = 1;
pub const GROUPS: u64 = 3;
pub const SHARDS: u32 = 6;
/// The length of a round. Each round has its own keys.
pub const ROUND: Duration = Duration::from_secs(15);
/// The ranges for the duration of a fault: shorter than an election, or longer.
const DURATIONS: [(Duration, Duration); 2] = [
    (Duration::from_millis(100), Duration::from_millis(500)),
    (Duration::from_millis(500), Duration::from_secs(3)),
];
/// The time between two sets of faults in a group. Sometimes too short for an election.
const RECOVERY_TIME: (Duration, Duration) =
    (Duration::from_millis(300), Duration::from_millis(1_500));
/// Maximum delay of a fault after the start of its set. So the nodes of a group often fail one
/// after another.
const MAX_DELAY: Duration = Duration::from_millis(600);
/// The time between two configuration changes.
const CHANGE_INTERVAL: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));
/// The time between two membership changes.
const MEMBERS_INTERVAL: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(4));

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeFault {
    /// Kill the process (SIGKILL) and restart it.
    Kill,
    /// Stop the node gracefully and restart it.
    Stop,
    /// Suspend the process (SIGSTOP) and resume it.
    Pause,
    /// Drop messages between the node and the rest of its group. Clients still reach it.
    Isolate,
    /// Drop messages from the node to the rest of its group.
    DropOutgoing,
    /// Drop messages from the rest of its group to the node.
    DropIncoming,
    /// Kill the process and delete its files. The node must refuse to start again, and the spare
    /// replaces it.
    LoseDisk,
}

impl NodeFault {
    /// For network faults, returns whether outgoing and whether incoming messages are dropped.
    pub fn dropped_directions(self) -> Option<(bool, bool)> {
        match self {
            NodeFault::Isolate => Some((true, true)),
            NodeFault::DropOutgoing => Some((true, false)),
            NodeFault::DropIncoming => Some((false, true)),
            NodeFault::Kill | NodeFault::Stop | NodeFault::Pause | NodeFault::LoseDisk => None,
        }
    }
}

/// Faults that every machine supports.
const PROCESS_FAULTS: &[NodeFault] =
    &[NodeFault::Kill, NodeFault::Kill, NodeFault::Pause, NodeFault::Pause, NodeFault::Stop];
/// Faults for machines with network namespaces.
const ALL_FAULTS: &[NodeFault] = &[
    NodeFault::Kill,
    NodeFault::Pause,
    NodeFault::Stop,
    NodeFault::Isolate,
    NodeFault::Isolate,
    NodeFault::DropOutgoing,
    NodeFault::DropIncoming,
];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScheduledFault {
    /// The delay after the start of the set.
    pub after: Duration,
    pub fault: NodeFault,
    pub duration: Duration,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FaultAction {
    /// Injects faults into successive nodes of a group or of the controller. The first node is the
    /// leader if `leader` is set and there is a leader. Otherwise, it is the node with the number
    /// `first`, counted from 0.
    InjectFaults {
        role: NodeRole,
        leader: bool,
        first: usize,
        faults: Vec<ScheduledFault>,
    },
    Move(ShardId, GroupId),
    Leave(GroupId),
    Join(GroupId),
    /// Changes the members of a group or of the controller to all its servers, except the server
    /// with the number `without`, counted from 0.
    SetMembers {
        role: NodeRole,
        without: usize,
    },
}

impl fmt::Display for FaultAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FaultAction::InjectFaults { role, faults, .. } => {
                write!(f, "inject {} faults into {role}", faults.len())
            }
            FaultAction::Move(shard, group) => write!(f, "move {shard} to {group}"),
            FaultAction::Leave(group) => write!(f, "{group} leaves"),
            FaultAction::Join(group) => write!(f, "{group} joins"),
            FaultAction::SetMembers { role, without } => {
                write!(f, "members of {role}: all servers except number {without}")
            }
        }
    }
}

/// Returns the controller and all groups.
pub fn roles() -> impl Iterator<Item = NodeRole> {
    std::iter::once(NodeRole::Controller)
        .chain((1..=GROUPS).map(|group| NodeRole::Group(GroupId(group))))
}

/// Generates all actions within `length`, ordered by their time since the start. `links` enables
/// network faults.
///
/// All nodes of a group recover between two sets of faults, so the group soon has a majority again.
/// The faults of different groups are independent.
pub fn generate(seed: u64, length: Duration, links: bool) -> Vec<(Duration, FaultAction)> {
    let mut actions = Vec::new();
    for role in roles() {
        let mut rng = Rng::new(seed, &role.to_string());
        let mut at = rng.duration_between(Duration::ZERO, RECOVERY_TIME.1);
        while at < length {
            let action =
                inject_faults(&mut rng, role, if links { ALL_FAULTS } else { PROCESS_FAULTS });
            let FaultAction::InjectFaults { faults, .. } = &action else {
                unreachable!("`inject_faults` returns this variant")
            };
            let end = ends(faults);
            actions.push((at, action));
            at += end + rng.duration_between(RECOVERY_TIME.0, RECOVERY_TIME.1);
        }
    }
    // Only one disk is lost, because a group has only one spare.
    let lost = Rng::new(seed, "lost disk").below(actions.len() as u64) as usize;
    if let (_, FaultAction::InjectFaults { faults, .. }) = &mut actions[lost] {
        faults[0].fault = NodeFault::LoseDisk;
    }
    let mut rng = Rng::new(seed, "configurations");
    let mut at = rng.duration_between(CHANGE_INTERVAL.0, CHANGE_INTERVAL.1);
    while at < length {
        actions.push((at, change(&mut rng)));
        at += rng.duration_between(CHANGE_INTERVAL.0, CHANGE_INTERVAL.1);
    }
    let mut rng = Rng::new(seed, "members");
    let roles: Vec<NodeRole> = roles().collect();
    let mut at = rng.duration_between(MEMBERS_INTERVAL.0, MEMBERS_INTERVAL.1);
    while at < length {
        let role = *rng.pick(&roles);
        let without = rng.below((SERVERS + SPARES) as u64) as usize;
        actions.push((at, FaultAction::SetMembers { role, without }));
        at += rng.duration_between(MEMBERS_INTERVAL.0, MEMBERS_INTERVAL.1);
    }
    actions.sort_by_key(|(at, _)| *at);
    actions
}

/// Returns the time at which all nodes have recovered, relative to the start of the set.
fn ends(faults: &[ScheduledFault]) -> Duration {
    faults
        .iter()
        .map(|scheduled| scheduled.after + scheduled.duration)
        .max()
        .expect("a set has at least one fault")
}

fn inject_faults(rng: &mut Rng, role: NodeRole, kinds: &[NodeFault]) -> FaultAction {
    let count = match rng.below(10) {
        0..6 => 1,
        6..9 => 2,
        _ => SERVERS,
    };
    let schedule = |rng: &mut Rng| {
        let (shortest, longest) = *rng.pick(&DURATIONS);
        let fault = *rng.pick(kinds);
        let after = if rng.chance(500_000) {
            Duration::ZERO
        } else {
            rng.duration_between(Duration::ZERO, MAX_DELAY)
        };
        ScheduledFault { after, fault, duration: rng.duration_between(shortest, longest) }
    };
    let faults = (0..count).map(|_| schedule(rng)).collect();
    FaultAction::InjectFaults {
        role,
        leader: rng.chance(800_000),
        first: rng.below(SERVERS as u64) as usize,
        faults,
    }
}

fn change(rng: &mut Rng) -> FaultAction {
    let group = GroupId(rng.in_range(1..=GROUPS));
    match rng.below(5) {
        0 => FaultAction::Leave(group),
        1 => FaultAction::Join(group),
        _ => FaultAction::Move(ShardId(rng.below(SHARDS.into()) as u32), group),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seed_determines_the_plan() {
        assert_eq!(generate(7, ROUND, true), generate(7, ROUND, true));
        assert_ne!(generate(7, ROUND, true), generate(8, ROUND, true));
        let has_link_faults = |action: &FaultAction| match action {
            FaultAction::InjectFaults { faults, .. } => {
                faults.iter().any(|scheduled| scheduled.fault.dropped_directions().is_some())
            }
            _ => false,
        };
        assert!(!(0..50).any(|seed| {
            generate(seed, ROUND, false).iter().any(|(_, action)| has_link_faults(action))
        }));
    }

    #[test]
    fn every_group_recovers_between_faults_and_every_action_occurs() {
        let mut seen = [0; 11];
        for seed in 0..50 {
            let actions = generate(seed, ROUND, true);
            for role in roles() {
                let mut recovered_at = Duration::ZERO;
                for (at, action) in &actions {
                    let FaultAction::InjectFaults { role: affected, faults, .. } = action else {
                        continue;
                    };
                    if *affected != role {
                        continue;
                    }
                    assert!(
                        recovered_at.is_zero() || *at >= recovered_at + RECOVERY_TIME.0,
                        "seed {seed} at {at:?}"
                    );
                    recovered_at = *at + ends(faults);
                    assert!(
                        recovered_at <= *at + MAX_DELAY + DURATIONS[1].1,
                        "seed {seed} at {at:?}"
                    );
                    faults.iter().for_each(|scheduled| seen[scheduled.fault as usize] += 1);
                }
                assert!(!recovered_at.is_zero(), "seed {seed}: {role} has no faults");
            }
            for (_, action) in &actions {
                match action {
                    FaultAction::Move(shard, _) => seen[7] += usize::from(shard.0 < SHARDS),
                    FaultAction::Leave(_) => seen[8] += 1,
                    FaultAction::Join(_) => seen[9] += 1,
                    FaultAction::SetMembers { without, .. } => {
                        seen[10] += usize::from(*without < SERVERS + SPARES);
                    }
                    FaultAction::InjectFaults { .. } => {}
                }
            }
        }
        assert_eq!(seen[NodeFault::LoseDisk as usize], 50, "each plan loses one disk");
        assert_eq!(seen.iter().filter(|count| **count > 50).count(), 10, "{seen:?}");
    }
}
