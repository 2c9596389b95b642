//! One oracle for each group.
//!
//! Each group runs its own Raft, so a commit in one group says nothing about another. A fact about
//! a server goes to the oracle of its group. A message goes to the group of its sender when it is
//! sent, and to the group of its receiver when it arrives. If that node is a client, the message
//! goes to the group of the other node.

pub(crate) mod backups;
mod instants;
mod stores;

use crate::catalog::{all_checks, runner_violation};
use crate::ghost::{CheckResult, Fact, GhostState, GroupIndex, GroupLoad, event_at};
use crate::marks::{MARKS, MarkSet, ServiceMarks};
use crate::raft::Oracle;
use crate::store::expiry::ExpiryBounds;
use crate::store::reference_store::StoreLimits;
use crate::store::reply_matches_log::{self, ReplyMatchesLog};
use crate::store::stale_read::{self, StaleReads};
use crate::store::storage_bounds::LARGE_COMMAND;
use crate::store::watch::Watchers;
use history::{Call, Key, escaped};
use labrpc::sim::{EventTime, NodeSet, Packet, View};
use labrpc::{EntryPayload, Event, Index, NodeId, ShardChange, Time};
use sim_check::lin::Execution;
use sim_model::checks::{CheckInfo, Needs, Violation};
use sim_model::plan::{Client, KvOp, Plan};
use sim_model::system::SystemUnderTest;
use sim_model::system::kv::LoggedOperation;
use sim_model::system::kv::{ClerkReply, LogPosition, ReplicaReply};
use std::sync::Arc;

/// The traffic of one group.
#[derive(Clone, Copy, Debug, Default)]
struct GroupTraffic {
    own: u64,
    across: u64,
    clients: NodeSet,
}

/// Counts the messages of every group.
struct Traffic {
    /// Servers in each group.
    servers: u32,
    groups: Vec<GroupTraffic>,
}

impl Traffic {
    /// The group of a server, or `None` for any other node.
    fn group_of(&self, node: NodeId) -> Option<GroupIndex> {
        let at = (node.0.checked_sub(1)? / self.servers) as usize;
        (at < self.groups.len()).then_some(GroupIndex(at))
    }

    #[inline(always)]
    fn sent(&mut self, packet: &Packet) {
        match (self.group_of(packet.from), self.group_of(packet.to)) {
            (Some(from), Some(to)) if from != to => self.groups[from.0].across += 1,
            (Some(group), Some(_)) => self.groups[group.0].own += 1,
            (Some(group), None) => self.with_client(group, packet.to),
            (None, Some(group)) => self.with_client(group, packet.from),
            (None, None) => {}
        }
    }

    #[inline]
    fn with_client(&mut self, group: GroupIndex, client: NodeId) {
        let count = &mut self.groups[group.0];
        count.own += 1;
        count.clients.insert(client);
    }

    fn load(&self, group: GroupIndex, work: u64) -> GroupLoad {
        let GroupTraffic { own, across, clients } = self.groups[group.0];
        let others = (self.groups.len() as u32 - 1) * self.servers;
        GroupLoad { own, across, others, clients: clients.len() as u32, work }
    }
}

/// The oracles of all groups, and the checks that cover all groups together.
pub struct Oracles {
    groups: Vec<Oracle>,
    traffic: Traffic,
    /// False if no group has reached a mark since [`Oracles::take_new_marks`].
    has_new_marks: bool,
    /// The number of clients of a key/value service.
    clients: u32,
    /// Compares replies with the logs of all groups. `None`: the service does not expose its log.
    replies: Option<ReplyMatchesLog>,
    stale_reads: StaleReads,
    expiry: ExpiryBounds,
    watchers: Watchers,
    tuning: labrpc::Tuning,
    /// The size of the log, in bytes, at which a snapshot is due; 0 without a limit in bytes.
    threshold: u64,
    /// Checks that are impossible because the service does not expose its log.
    undecoded: Vec<&'static str>,
    /// The time of the latest event, even if it was no fact for an oracle.
    pub stamp: EventTime,
}

impl Oracles {
    /// Creates the oracles for one run of `system`.
    pub fn new(plan: &Plan, system: &Arc<dyn SystemUnderTest>) -> Oracles {
        let exposes_log = system.as_kv().is_some_and(|kv| kv.exposes_log());
        let has_clients = system.as_kv().is_some() && plan.clients.iter().any(Client::is_kv);
        let service = system.clone();
        let knobs = plan.knobs.clone();
        let limits = StoreLimits {
            sessions: knobs.max_sessions.max(1) as usize,
            change_bytes: knobs.change_log_bytes.into(),
            has_revisions: system.options().capabilities.transactions,
        };
        let shard_of = move |key: &Key| service.as_kv()?.shard_of(&knobs, key);
        Oracles {
            threshold: plan.knobs.snapshot_bytes.map_or(0, u64::from),
            replies: exposes_log.then(|| {
                let mut replies = ReplyMatchesLog::new(plan.groups, limits, Box::new(shard_of));
                replies.spans_shards =
                    system.as_kv().is_some_and(|kv| kv.has_transactions_across_shards());
                replies
            }),
            stale_reads: StaleReads::default(),
            expiry: ExpiryBounds::default(),
            watchers: Watchers::default(),
            tuning: plan.tuning(&[]),
            undecoded: if has_clients && !exposes_log {
                checks_of_decoded_logs(plan)
            } else {
                Vec::new()
            },
            groups: (1..=plan.groups).map(|group| Oracle::new(plan, group, system)).collect(),
            has_new_marks: false,
            traffic: Traffic {
                servers: plan.servers,
                groups: vec![GroupTraffic::default(); plan.groups as usize],
            },
            clients: plan.clients.iter().filter(|client| client.is_kv()).count() as u32,
            stamp: EventTime { at: Time::ZERO, nth: 0 },
        }
    }

    /// The group of a server, or `None` for any other node.
    #[inline(always)]
    pub fn group_of(&self, node: NodeId) -> Option<GroupIndex> {
        if self.groups.len() == 1 {
            return self.groups[0].known.is_server(node).then_some(GroupIndex::FIRST);
        }
        self.traffic.group_of(node)
    }

    /// The group of `first` or, if that is a client, the group of `other`.
    #[inline]
    fn group_of_ends(&self, first: NodeId, other: NodeId) -> GroupIndex {
        if self.groups.len() == 1 {
            return GroupIndex::FIRST;
        }
        self.group_of(first).or_else(|| self.group_of(other)).unwrap_or(GroupIndex::FIRST)
    }

    /// The ghost state of a group.
    pub fn ghost_state_of_group(&self, group: GroupIndex) -> &GhostState {
        &self.groups[group.0].known
    }

    /// The ghost state of a server's group.
    ///
    /// # Panics
    /// If the node is not a server.
    pub fn ghost_state_of_server(&self, node: NodeId) -> &GhostState {
        self.ghost_state_of_group(self.group_of(node).expect("the node is a server"))
    }

    /// Checks a fact about a group. Returns the first violation.
    #[inline(always)]
    pub fn learn(
        &mut self,
        group: GroupIndex,
        stamp: EventTime,
        fact: &Fact<'_>,
    ) -> Option<Violation> {
        self.stamp = stamp;
        if let Fact::Emitted { node, event: Event::Appended { index, content, .. } } = fact
            && let EntryPayload::Command(command) = content
            && command.len() >= LARGE_COMMAND
            && let Some(replies) = &mut self.replies
        {
            replies.storage.large_command_appended(*node, *index, command.len() as u64);
        }
        let oracle = &mut self.groups[group.0];
        let violation = oracle.learn(stamp, fact);
        self.has_new_marks |= !oracle.marks.new.is_empty();
        Some(self.with_group(group.0, violation?))
    }

    /// Counts a sent message, and checks the fact about it.
    #[inline(always)]
    pub fn sent(
        &mut self,
        stamp: EventTime,
        packet: &Packet,
        fact: &Fact<'_>,
    ) -> Option<Violation> {
        if self.groups.len() > 1 {
            self.traffic.sent(packet);
        }
        self.learn(self.group_of_ends(packet.from, packet.to), stamp, fact)
    }

    /// Checks the arrival of a message.
    #[inline(always)]
    pub fn delivered(
        &mut self,
        stamp: EventTime,
        packet: &Packet,
        fact: &Fact<'_>,
    ) -> Option<Violation> {
        self.learn(self.group_of_ends(packet.to, packet.from), stamp, fact)
    }

    /// Turns the result of [`ReplyMatchesLog`] into a violation.
    fn reply_violation(&self, result: Option<CheckResult>) -> Option<Violation> {
        Some(Violation::of(&reply_matches_log::INFO, result?.err()?, self.stamp))
    }

    /// Records that an entry of a group's log changes the state of a shard. Call this once for each
    /// change, when the first server applies the entry.
    pub fn shard_changed(
        &mut self,
        group: GroupIndex,
        index: Index,
        (shard, config): (u32, u64),
        change: &ShardChange,
    ) {
        if let Some(replies) = &mut self.replies {
            replies.shard_changed(group.log_position(index), shard, config, change);
        }
    }

    /// Checks the sizes in bytes of a snapshot that became durable, and of all files on the disk.
    pub fn snapshot_persisted(
        &mut self,
        stamp: EventTime,
        (group, node): (GroupIndex, NodeId),
        index: Index,
        [snapshot, disk]: [u64; 2],
    ) -> Option<Violation> {
        let applied = self.ghost_state_of_group(group).server(node).applied;
        let storage = &mut self.replies.as_mut()?.storage;
        let place = group.log_position(index);
        let detail =
            storage.check_snapshot((node, applied), place, snapshot, disk, self.threshold).err()?;
        Some(self.with_group(group.0, runner_violation("shard-storage", detail, stamp)))
    }

    /// Checks that a group does not execute a client's operation again. Call this once for each
    /// entry, when the first server applies the entry.
    pub fn operation_executed(
        &mut self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        entry: &LoggedOperation,
    ) -> Option<Violation> {
        self.stamp = stamp;
        let replies = self.replies.as_mut()?;
        let place = group.log_position(index);
        let is_repeated = replies.has_executed(place, entry);
        let result = replies.operation_executed(event_at(stamp), place, entry);
        for point in replies.points_of_write(place, &entry.call) {
            self.expiry.executed(stamp.at, point, &entry.call);
            let (store, _) = point;
            if !replies.stores()[&store].reference.expiring().is_empty() {
                self.expiry.needs_ticks(store);
            }
        }
        let lesson = is_repeated.then_some(reply_matches_log::OF_REPEATS);
        Some(self.reply_violation(Some(result))?.with_lesson(lesson))
    }

    /// The writes that were executed, but whose replies no client has received. `None`: the service
    /// does not expose its log.
    pub fn unacknowledged(&self) -> Option<Vec<Execution<'_>>> {
        self.replies.as_ref().map(ReplyMatchesLog::unacknowledged)
    }

    /// Whether the operation in `entry` has been executed before.
    pub fn has_executed(&self, group: GroupIndex, index: Index, entry: &LoggedOperation) -> bool {
        self.replies
            .as_ref()
            .is_some_and(|replies| replies.has_executed(group.log_position(index), entry))
    }

    /// Checks a refused operation. The server has applied the log up to `index`, and may refuse the
    /// operation only if the group does not own the shard.
    pub fn operation_refused(
        &self,
        stamp: EventTime,
        group: GroupIndex,
        index: Index,
        call: &Call,
    ) -> Option<Violation> {
        let place = group.log_position(index);
        self.replies.as_ref().filter(|replies| replies.owns_shard_of(place, call))?;
        let detail = format!(
            "the group refuses an operation on \"{}\" at {index}, although it owns the shard",
            escaped(call.key())
        );
        Some(self.with_group(group.0, runner_violation("shard-available", detail, stamp)))
    }

    /// Records that a client of a key/value service invokes an operation.
    pub fn operation_invoked(&mut self, client: u32, call: &Call) {
        if let Some(replies) = &mut self.replies {
            replies.invoked(client);
            self.expiry.invoked(self.stamp.at, client, call);
        }
    }

    /// Records that this operation is the `nth` of a batch with a log entry, from 0.
    pub fn operation_batched(&mut self, client: u32, nth: usize) {
        if let Some(replies) = &mut self.replies {
            replies.batched.insert(client, nth);
        }
    }

    /// Compares the reply to a client's operation with the log.
    pub fn operation_completed(
        &mut self,
        stamp: EventTime,
        client: u32,
        call: &Call,
        reply: &ClerkReply,
    ) -> Option<Violation> {
        self.stamp = stamp;
        self.expiry.completed(client);
        let applied = |place| is_applied(&self.groups, place);
        let result =
            self.replies.as_mut().map(|replies| replies.completed(client, call, reply, applied));
        let lesson = call.is_read().then_some(reply_matches_log::OF_READS);
        let violation = self.reply_violation(result).map(|it| it.with_lesson(lesson));
        violation.or_else(|| self.check_punctual(client, call, reply))
    }

    /// Checks a value that may be out of date, and counts its mark.
    pub fn stale_read_completed(
        &mut self,
        stamp: EventTime,
        client: u32,
        call: &Call,
        reply: &ReplicaReply,
        marks: &mut ServiceMarks,
    ) -> Option<Violation> {
        let replies = self.replies.as_mut()?;
        match self.stale_reads.completed(client, call, reply, replies) {
            Ok(is_replaced) => {
                marks.stale_read_completed(is_replaced);
                None
            }
            Err(detail) => Some(Violation::of(&stale_read::INFO, detail, stamp)),
        }
    }

    /// Whether all servers run and can exchange messages, without any rule that changes the
    /// traffic.
    pub fn is_fully_connected(&self, view: &View<'_>) -> bool {
        let servers: Vec<NodeId> = self
            .groups
            .iter()
            .flat_map(|oracle| oracle.known.servers())
            .map(|(node, _)| node)
            .collect();
        let is_running = |node: &NodeId| view.is_up(*node) && !view.is_paused(*node);
        let is_linked = |from: &NodeId| servers.iter().all(|to| view.is_linked(*from, *to));
        !view.has_rules() && servers.iter().all(|node| is_running(node) && is_linked(node))
    }

    /// Checks the whole run at its end. `messages`: the number of all messages sent.
    pub fn at_end(&mut self, stamp: EventTime, messages: u64) -> Option<Violation> {
        let work = self.commits();
        let alone = self.groups.len() == 1;
        (0..self.groups.len()).find_map(|at| {
            let load = if alone {
                GroupLoad { own: messages, across: 0, others: 0, clients: self.clients, work }
            } else {
                self.traffic.load(GroupIndex(at), work)
            };
            let violation = self.groups[at].at_end(stamp, &load);
            violation.map(|violation| self.with_group(at, violation))
        })
    }

    /// Adds the group to the violation, if there are several groups.
    fn with_group(&self, at: usize, mut violation: Violation) -> Violation {
        if self.groups.len() > 1 {
            violation.detail = format!("group {}: {}", at + 1, violation.detail);
        }
        violation
    }

    /// The number of committed entries in all groups.
    pub fn commits(&self) -> u64 {
        self.groups.iter().map(|oracle| oracle.known.commit_index().0).sum()
    }

    /// Returns how many times each mark was reached in all groups together, in the order of
    /// [`MARKS`].
    pub fn marks(&self) -> Vec<u32> {
        let mut sum = vec![0; MARKS.len()];
        for oracle in &self.groups {
            sum.iter_mut().zip(oracle.marks.counts()).for_each(|(sum, count)| *sum += count);
        }
        sum
    }

    /// The marks that any group has reached since the last call.
    #[inline(always)]
    pub fn take_new_marks(&mut self) -> MarkSet {
        if !std::mem::take(&mut self.has_new_marks) {
            return MarkSet::default();
        }
        let new = self.groups.iter_mut().map(|oracle| std::mem::take(&mut oracle.marks.new));
        new.fold(MarkSet::default(), MarkSet::or)
    }

    /// The names of checks that some group does not report enough for.
    pub fn not_checked(&self, decodes_messages: bool) -> Vec<&'static str> {
        let mut missing = self.undecoded.clone();
        for id in self.groups.iter().flat_map(|oracle| oracle.not_checked(decodes_messages)) {
            if !missing.contains(&id) {
                missing.push(id);
            }
        }
        missing
    }
}

/// Whether any server has applied an entry.
fn is_applied(groups: &[Oracle], LogPosition { group, index }: LogPosition) -> bool {
    let oracle = group.checked_sub(1).and_then(|at| groups.get(at as usize));
    oracle.is_some_and(|oracle| {
        index == Index(0) || oracle.known.reported_state_digest(index).is_some()
    })
}

/// The enabled checks that need a service that exposes its log.
fn checks_of_decoded_logs(plan: &Plan) -> Vec<&'static str> {
    let is_missing = |check: &&CheckInfo| {
        let uses = |is_used: fn(&KvOp) -> bool| plan.service_ops().into_iter().any(is_used);
        let applies = match check.id {
            "shard-available" => plan.groups > 1,
            "expiry" => uses(|op| matches!(op, KvOp::Txn(_) | KvOp::Custom(_))),
            // Only a service that exposes its log can report the steps of a transaction.
            "atomic-commit" => false,
            "watch" => uses(|op| matches!(op, KvOp::Watch { .. })),
            _ => true,
        };
        check.needs == Needs::Log
            && applies
            && !plan.disabled_checks.iter().any(|id| id == check.id)
    };
    all_checks().into_iter().filter(is_missing).map(|check| check.id).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{node, packet};

    #[test]
    fn checks_that_need_a_decoded_log_are_listed_as_not_checked() {
        let mut plan = Plan::default();
        let all = ["retry-storm", "reply-matches-log", "stale-read"];
        assert_eq!(checks_of_decoded_logs(&plan), all);
        plan.disabled_checks.push("reply-matches-log".into());
        assert_eq!(checks_of_decoded_logs(&plan), ["retry-storm", "stale-read"]);
        plan.groups = 3;
        let all = ["retry-storm", "stale-read", "shard-available"];
        assert_eq!(checks_of_decoded_logs(&plan), all);
    }

    /// Two groups of three servers; nodes 7 and 8 are clients.
    #[test]
    fn a_message_counts_for_the_groups_that_send_or_receive_it() {
        let mut traffic = Traffic { servers: 3, groups: vec![GroupTraffic::default(); 2] };
        let of = [0, 1, 3, 4, 6, 7].map(|n| traffic.group_of(node(n)).map(GroupIndex::slot));
        assert_eq!(of, [None, Some(0), Some(0), Some(1), Some(1), None]);
        for (from, to) in [(1, 2), (3, 1), (1, 4), (2, 6), (3, 6), (4, 1), (7, 4), (4, 7), (7, 8)] {
            traffic.sent(&packet(from, to));
        }
        let load = |own, across, clients| GroupLoad { own, across, others: 3, clients, work: 9 };
        assert_eq!(traffic.load(GroupIndex(0), 9), load(2, 3, 0));
        assert_eq!(traffic.load(GroupIndex(1), 9), load(2, 1, 1));
    }
}
