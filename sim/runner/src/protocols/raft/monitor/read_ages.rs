//! A stale read states no lower age than its server has a reason for.
//!
//! The age claims that the state was current at a certain time. The claim is true if the group had
//! applied nothing more by then. It is excused if the server has since heard of a commit index that
//! its state includes, or from a majority of followers. A server cannot tell that such a message is
//! late, or that its leader is deposed.

use labrpc::sim::{NodeSet, Observed, Packet, SimCommand, TRUE_RATE};
use labrpc::{Direction, EntryPayload, Event, Index, NodeId, Role, Time};
use sim_model::plan::{KvOp, Plan};
use sim_model::system::{MessageSummary, QuorumFor};
use sim_oracle::Quorums;
use std::time::Duration;

/// A server may take this long to handle a message that has arrived.
const HANDLING: Duration = Duration::from_millis(20);

pub struct ReadAges {
    nodes: Vec<Heard>,
    /// For each group, when it first applied its entries.
    applied: Vec<Vec<(Index, Time)>>,
    /// The lowest rate of any clock so far, in parts per million.
    slowest: u32,
}

/// What a node has heard.
#[derive(Clone, Default)]
struct Heard {
    /// Commit indexes with their latest arrivals. Both increase along the list.
    commits: Vec<(Index, Time)>,
    /// The latest reply of each follower.
    replies: Vec<Time>,
    /// When the server last began to count again, or handled messages that had waited.
    excused: Time,
    /// For a client: when the latest reply that it has received was sent.
    answered: Time,
}

impl ReadAges {
    /// `None` if the plan has no stale reads.
    pub fn of(plan: &Plan, operators: usize) -> Option<ReadAges> {
        let is_stale = |op: &&KvOp| matches!(op, KvOp::GetAnywhere { stale: true, .. });
        let nodes = plan.spare_node().slot() + 2 + operators;
        plan.service_ops().iter().any(is_stale).then(|| ReadAges {
            nodes: vec![Heard { replies: vec![Time::ZERO; nodes], ..Heard::default() }; nodes],
            applied: vec![Vec::new(); plan.groups as usize + 1],
            slowest: TRUE_RATE,
        })
    }

    pub fn delivered(&mut self, now: Time, packet: &Packet, wire: Option<&MessageSummary>) {
        let heard = &mut self.nodes[packet.to.slot()];
        match wire {
            Some(MessageSummary::Append { commit, .. }) if commit.0 > 0 => {
                while heard.commits.pop_if(|(known, _)| *known >= *commit).is_some() {}
                heard.commits.push((*commit, now));
            }
            Some(MessageSummary::AppendReply { .. } | MessageSummary::InstallReply { .. }) => {
                heard.replies[packet.from.slot()] = now;
            }
            None if packet.direction == Direction::Reply => heard.answered = packet.sent,
            _ => {}
        }
    }

    #[inline(always)]
    pub fn observe(&mut self, now: Time, seen: &Observed<'_>) {
        match *seen {
            Observed::Resumed { node }
            | Observed::Emitted {
                node,
                event:
                    Event::Recovered { .. }
                    | Event::Role { role: Role::Leader, .. }
                    | Event::Appended { content: EntryPayload::Membership(_), .. },
            } => self.nodes[node.slot()].excused = now,
            Observed::Executed { command: SimCommand::ClockRate { ppm, .. } } => {
                self.slowest = self.slowest.min(*ppm);
            }
            _ => {}
        }
    }

    pub fn first_applied(&mut self, now: Time, group: u32, index: Index) {
        self.applied[group as usize].push((index, now));
    }

    /// Checks the latest reply to a client: the state of a server after an entry of its group.
    pub fn check(
        &self,
        (client, server): (NodeId, NodeId),
        (group, index): (u32, Index),
        age: Duration,
        quorums: Quorums,
    ) -> Result<(), String> {
        let (heard, answered) = (&self.nodes[server.slot()], self.nodes[client.slot()].answered);
        let longest = (age.saturating_mul(TRUE_RATE) / self.slowest).saturating_add(HANDLING);
        let is_recent = |at: Time| answered.since(at) <= longest;
        let applied = &self.applied[group as usize];
        let Some(&(next, outdated)) = applied.get(applied.partition_point(|it| it.0 <= index))
        else {
            return Ok(());
        };
        let included = heard.commits.iter().rfind(|(commit, _)| *commit <= index);
        let has_replied = |node: &NodeId| *node == server || is_recent(heard.replies[node.slot()]);
        let repliers: NodeSet = quorums.voters().iter().filter(has_replied).collect();
        if is_recent(outdated.max(heard.excused))
            || included.is_some_and(|(_, at)| is_recent(*at))
            || quorums.unmet(QuorumFor::Commit, repliers).is_none()
        {
            return Ok(());
        }
        Err(format!(
            "{server} states the age {age:?} for its state after {index}, but its group applied \
             {next} {:?} before this reply, and no recent message has confirmed that state",
            answered.since(outdated)
        ))
    }
}
