//! Passes the events of a Raft to its oracle, and to the trackers in this directory.

mod applied;
mod clients;
mod confirmations;
mod controller;
mod disks;
mod disturbances;
mod interface;
mod leases;
mod operations;
mod read_ages;
mod shards;
mod stores;

use crate::monitor::RunLedger;
use crate::recording::{Insight, describe_fault};
use crate::reports::{ClientReport, ServiceReport};
use applied::AppliedEntries;
use bytes::Bytes;
use confirmations::Confirmations;
use controller::ControllerHistory;
use disks::{Disks, Expected};
use disturbances::Disturbances;
use labrpc::settings::SHARD_DELETIONS;
use labrpc::sim::{DiskAct, EventTime, Observed, Packet, SendOutcome, SimCommand, View};
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Role, Term, Time};
use leases::Leases;
use read_ages::ReadAges;
use shards::ShardTracker;
use sim_model::system::SystemUnderTest;
use sim_model::system::{DiskPart, DurableChange, MessageClass, MessageSummary};
use sim_oracle::ClusterOracle;
use sim_oracle::{
    Fact, GroupIndex, Oracles, ServiceMarks, Violation, hash_of_command, hash_of_payload,
    recovery_violation, runner_violation,
};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Judges the run of a Raft, or of a service on top of one.
pub struct RaftMonitor {
    ledger: RunLedger,
    pub oracles: Oracles,
    /// The first clerk that gave up too early. This does not end the run, because the cause may
    /// also violate safety, and that report would be more useful.
    early_failure: Option<Violation>,
    disks: Disks,
    applied: AppliedEntries,
    pub shards: ShardTracker,
    disturbances: Disturbances,
    /// When each server has last begun to transfer its leadership, and in which term.
    pub transfers: BTreeMap<NodeId, (Time, Term)>,
    pub controller: ControllerHistory,
    marks: ServiceMarks,
    ages: Option<ReadAges>,
    /// Only in a strict run. A sharded store has none, because the cheaper labs run the same Raft.
    confirmations: Option<Confirmations>,
    /// Only if its service also reads under leases.
    leases: Option<Leases>,
    /// `None` without operators.
    operations: Option<ClusterOracle>,
}

impl RaftMonitor {
    pub fn new(ledger: RunLedger, system: &Arc<dyn SystemUnderTest>) -> RaftMonitor {
        let plan = &ledger.plan;
        let servers = plan.server_count();
        let operators = plan.operators.len();
        let has_service = ledger.options.capabilities.own_state;
        let follows_reads = plan.is_strict() && (plan.groups == 1 || !has_service);
        RaftMonitor {
            confirmations: follows_reads.then(|| Confirmations::new(&**system)),
            leases: Leases::of(plan).filter(|_| follows_reads && has_service),
            oracles: Oracles::new(plan, system),
            early_failure: None,
            disks: Disks::new(system.clone(), servers),
            applied: AppliedEntries::new(servers, plan.groups),
            shards: ShardTracker::new(servers),
            disturbances: Disturbances::new(
                system.kinds(MessageClass::ServiceRequest).to_vec(),
                plan.settings.contains_key(SHARD_DELETIONS.name),
            ),
            transfers: BTreeMap::new(),
            controller: ControllerHistory::default(),
            marks: ServiceMarks::default(),
            ages: ReadAges::of(plan, operators).filter(|_| ledger.options.decodes_messages),
            operations: (operators > 0).then(|| ClusterOracle::new(plan.clone())),
            ledger,
        }
    }

    // --- questions from the runner

    /// The hash of the entry that the service of a server applied at `index` since the last boot.
    pub fn applied_hash(&self, node: NodeId, index: Index) -> Option<u64> {
        self.applied.hash(node, index)
    }

    /// The last entry that the service of a server has applied since the last boot.
    pub fn applied(&self, node: NodeId) -> Index {
        self.oracles.ghost_state_of_server(node).server(node).applied
    }

    /// The highest index that any service in the group of a server has applied.
    pub fn highest_applied(&self, node: NodeId) -> Index {
        let group = self.oracles.group_of(node).expect("clients ask only servers");
        self.applied.highest(group)
    }

    // --- facts for the oracle

    fn learn(&mut self, stamp: EventTime, group: GroupIndex, fact: &Fact<'_>) {
        let violation = self.oracles.learn(group, stamp, fact);
        self.ledger.violate_if(violation);
    }

    /// Reports a fact about a server to the oracle of its group. Clients have no oracle.
    fn learn_of(&mut self, stamp: EventTime, node: NodeId, fact: &Fact<'_>) {
        if let Some(group) = self.oracles.group_of(node) {
            self.learn(stamp, group, fact);
        }
    }

    // --- messages

    #[inline(always)]
    fn sent(&mut self, stamp: EventTime, packet: &Packet, sending: SendOutcome) {
        self.ledger.count_sent(packet, sending);
        let wire = self.ledger.decode(packet);
        let asked = self.confirmations.as_mut().and_then(|it| {
            it.sent(packet, wire);
            it.answered_read(packet)
        });
        let violation = self.oracles.sent(stamp, packet, &Fact::Sent { packet, wire });
        self.ledger.violate_if(violation);
        if let Some(began) = asked {
            self.is_read_unconfirmed(packet.from, began);
        }
    }

    #[inline(always)]
    fn delivered(&mut self, stamp: EventTime, packet: &Packet, commands: &mut Vec<SimCommand>) {
        let wire = self.ledger.decode(packet);
        let term = wire.and_then(|wire| wire.term());
        let violation = self.oracles.delivered(stamp, packet, &Fact::Delivered { packet, wire });
        if let Some(confirmations) = &mut self.confirmations {
            confirmations.delivered(stamp.at, packet, wire);
            // A TimeoutNow request has this summary.
            if let (Some(leases), Some(MessageSummary::Other { .. })) = (&mut self.leases, wire)
                && !confirmations.is_about_read(packet)
            {
                leases.asked_to_campaign(packet.to);
            }
        }
        if let Some(ages) = &mut self.ages {
            ages.delivered(stamp.at, packet, wire);
        }
        self.ledger.violate_if(violation);
        // The oracle checks that a server adopts a newer term once it has handled the message. The
        // simulator reports that moment only on request, and such messages are rare.
        let Some(term) = term else { return };
        let group = self.oracles.group_of(packet.to);
        let memory =
            group.and_then(|group| self.oracles.ghost_state_of_group(group).memory(packet.to));
        if memory.is_some_and(|memory| term > memory.term) {
            commands.push(SimCommand::ReportWhenIdle { node: packet.to });
        }
    }

    // --- servers and their disks

    /// A server reports an event of its protocol.
    #[inline(always)]
    fn emitted(&mut self, stamp: EventTime, node: NodeId, event: &Event) {
        if let Event::Appended { content: EntryPayload::Membership(members), .. } = event {
            self.membership_changed(node, members);
        }
        // A deposed leader may lose its latest membership before it sends its last answers.
        if let Event::Appended { content: EntryPayload::Membership(_), .. }
        | Event::Truncated { .. }
        | Event::Installed { .. } = event
        {
            self.confirmations.iter_mut().for_each(|it| it.members_changed(node, stamp.at));
        }
        if matches!(event, Event::Transfer { .. })
            && let Some(memory) = self.oracles.ghost_state_of_server(node).memory(node)
        {
            self.transfers.insert(node, (stamp.at, memory.term));
        }
        self.marks.session_reported(event);
        if let Some(group) = self.oracles.group_of(node) {
            if let (Some(leases), Some(confirmations)) = (&mut self.leases, &self.confirmations)
                && let known = self.oracles.ghost_state_of_group(group)
                && let Err(detail) = leases.emitted(known, confirmations, (stamp.at, node, event))
            {
                self.ledger.violate(runner_violation("lease", detail, stamp));
            }
            let violation = self.oracles.learn(group, stamp, &Fact::Emitted { node, event });
            self.ledger.violate_if(violation);
            self.marks.event_emitted(group, event);
        }
        if let Err(detail) = self.shards.emitted(node, event) {
            self.ledger.violate(runner_violation("shard-ownership", detail, stamp));
        }
        if matches!(event, Event::Role { .. }) {
            self.ledger.waiters.wake_all();
        }
    }

    /// A server appends a new membership. Counts a leader that removes a voter with a damaged disk.
    fn membership_changed(&mut self, node: NodeId, members: &Members) {
        let known = self.oracles.ghost_state_of_server(node);
        let leads = known.memory(node).is_some_and(|memory| memory.role == Role::Leader);
        let damaged = known.configuration_of(node).voters.and(self.ledger.disk_faults.corrupted());
        if leads && damaged.iter().any(|voter| !members.has_voter(voter)) {
            self.marks.damaged_voter_removed();
        }
    }

    /// Checks that no group keeps the old copy of a shard for too long.
    #[inline(always)]
    fn check_old_copies(&mut self, stamp: EventTime, view: &View<'_>) {
        let Some(detail) =
            self.shards.ownership.find_overdue_copy(stamp.at, self.disturbances.last())
        else {
            return;
        };
        if self.oracles.is_fully_connected(view) {
            self.ledger.violate(runner_violation("shard-storage", detail, stamp));
        }
        self.disturbances.restart(stamp.at);
    }

    /// The durable state of a server may have changed.
    fn disk_changed(
        &mut self,
        stamp: EventTime,
        node: NodeId,
        part: DiskPart<'_>,
        view: &View<'_>,
    ) {
        let mut changes = Vec::new();
        let outcome = self.disks.changed(node, part, view, &self.ledger.disk_faults, &mut changes);
        let is_set_back = self.ledger.disk_faults.corrupted().contains(node)
            && self.remove_older_snapshot(node, &mut changes);
        let mut snapshot = None;
        for change in &changes {
            if let DurableChange::Snapshot { index, content, .. } = change {
                snapshot = Some((*index, content.len() as u64));
            }
            self.learn_of(stamp, node, &Fact::Durable { node, change });
        }
        if !changes.is_empty() {
            self.ledger.record_insight(|| Insight::Durable(changes));
        }
        if let (Some((index, bytes)), Some(group)) = (snapshot, self.oracles.group_of(node)) {
            let all = self.disks.used_bytes(node, view);
            let violation =
                self.oracles.snapshot_persisted(stamp, (group, node), index, [bytes, all]);
            self.ledger.violate_if(violation);
        }
        if is_set_back {
            self.data_lost(stamp, node, view);
        }
        if let Err(why) = outcome {
            let detail = format!("{node} has written files that are unsafe: {why}");
            self.ledger.violate(recovery_violation(detail, stamp));
        }
    }

    /// A damaged engine may have been ahead of the start of its log. Its replacement may be older,
    /// because the log still has the entries between them. Returns whether that has happened.
    #[cold]
    fn remove_older_snapshot(&self, node: NodeId, changes: &mut Vec<DurableChange>) -> bool {
        let (known, _) = self.oracles.ghost_state_of_server(node).summary(node).snapshot;
        let count = changes.len();
        changes.retain(|it| !matches!(it, DurableChange::Snapshot { index, .. } if *index < known));
        changes.len() < count
    }

    /// The plan has removed or damaged durable data of a server.
    fn data_lost(&mut self, stamp: EventTime, node: NodeId, view: &View<'_>) {
        if let Some(left) = self.disks.data_lost(node, view, &mut self.ledger.disk_faults) {
            self.learn_of(stamp, node, &Fact::DataLost { node, left: &left });
            self.ledger.record_insight(|| Insight::DataLost(left));
        }
    }

    /// A starting server has given up its log. It has nothing until its repair is durable.
    fn log_lost(&mut self, stamp: EventTime, node: NodeId) {
        if !self.ledger.disk_faults.corrupted().contains(node) {
            let detail = format!("{node} gives up its log, but nothing has damaged its disk");
            self.ledger.violate(recovery_violation(detail, stamp));
        }
        self.marks.log_lost();
        self.learn_of(stamp, node, &Fact::DataLost { node, left: &[] });
        self.ledger.record_insight(|| Insight::DataLost(Vec::new()));
    }

    /// A starting server has replaced its state. Its start begins again, with the new files.
    fn repaired(&mut self, stamp: EventTime, node: NodeId, view: &View<'_>) {
        let known = self.oracles.ghost_state_of_server(node);
        let is_damaged = self.ledger.disk_faults.corrupted().contains(node);
        let is_damaged = is_damaged || known.server(node).lost_data;
        let before = known.summary(node);
        let (last, term) = before.last;
        let is_committed = known.committed(last).is_some_and(|entry| entry.term == Some(term));
        self.data_lost(stamp, node, view);
        let after = self.oracles.ghost_state_of_server(node).summary(node);
        let keeps_vote =
            after.term > before.term || (after.term, after.vote) == (before.term, before.vote);
        if !is_damaged {
            let detail = format!("{node} repairs its state, but nothing has damaged its disk");
            self.ledger.violate(recovery_violation(detail, stamp));
        } else if !keeps_vote || (is_committed && after.last.0 < last) {
            let detail =
                format!("the disk of {node} held {before}; after a repair it holds {after}");
            self.ledger.violate(recovery_violation(detail, stamp));
        }
        self.marks.repaired();
        self.booting(stamp, node, view);
    }

    /// A server was paused until now, or its clock jumps or changes its rate.
    fn timers_disturbed(&mut self, stamp: EventTime, node: NodeId, rate: Option<u32>) {
        self.learn_of(stamp, node, &Fact::TimersDisturbed { node, rate });
    }

    fn booting(&mut self, stamp: EventTime, node: NodeId, view: &View<'_>) {
        self.applied.booting(node);
        self.shards.booting(node);
        self.confirmations.iter_mut().for_each(|it| it.booting(node));
        self.leases.iter_mut().for_each(|it| it.booting(stamp.at, node));
        let Expected { state, was_pending, is_damaged } =
            self.disks.booting(node, view, &mut self.ledger.disk_faults);
        let fact = Fact::Booting { node, expected: &state, was_pending, is_damaged };
        self.learn_of(stamp, node, &fact);
        self.ledger.waiters.wake_all();
    }

    fn crashed(
        &mut self,
        stamp: EventTime,
        node: NodeId,
        (power, unsynced): (bool, bool),
        view: &View<'_>,
    ) {
        self.disks.crashed(node, unsynced);
        self.learn_of(stamp, node, &Fact::Crashed { node });
        if power {
            self.disk_changed(stamp, node, DiskPart::Everything, view);
        }
        self.ledger.waiters.wake_all();
    }

    // --- services

    fn service_reported(&mut self, stamp: EventTime, node: NodeId, report: &ServiceReport) {
        let Some(group) = self.oracles.group_of(node) else { return };
        match *report {
            ServiceReport::Applied { index, term, hash } => {
                self.service_applied(stamp, (group, node), index, term, hash);
                self.ledger.waiters.wake_applied(node, index);
            }
            ServiceReport::StateMachineApplied { index, term, ref command, executed, state } => {
                let hash = command.as_ref().map_or_else(
                    || hash_of_payload(&EntryPayload::Noop),
                    |command| hash_of_command(command),
                );
                self.service_applied(stamp, (group, node), index, term, hash);
                let command = command.as_ref().map(|command| (command, executed));
                self.service_state(stamp, (group, node), index, state, command);
                self.ledger.waiters.wake_applied(node, index);
            }
            ServiceReport::Restored { index, digest } => {
                self.learn(stamp, group, &Fact::Restored { node, index, digest });
                self.ledger.waiters.wake_applied(node, index);
            }
            ServiceReport::Uses(ref members) => {
                let known = self.oracles.ghost_state_of_group(group);
                if let Err(detail) = sim_oracle::check_members_in_use(known, node, members) {
                    self.ledger.violate(runner_violation("members-in-use", detail, stamp));
                }
            }
            ServiceReport::State { index, state } => {
                self.service_state(stamp, (group, node), index, state, None);
            }
            ServiceReport::Refused { index, ref request, is_query } => {
                self.service_refused(stamp, group, index, request, is_query);
            }
        }
    }

    fn service_applied(
        &mut self,
        stamp: EventTime,
        (group, node): (GroupIndex, NodeId),
        index: Index,
        term: Option<Term>,
        hash: u64,
    ) {
        self.applied.applied(group, node, index, hash);
        self.learn(stamp, group, &Fact::Applied { node, index, term, hash });
    }

    /// A system with its own state machine is in the state `digest` after `index`. `command` is the
    /// command of that entry, and whether it was executed.
    fn service_state(
        &mut self,
        stamp: EventTime,
        (group, node): (GroupIndex, NodeId),
        index: Index,
        digest: u64,
        command: Option<(&Bytes, bool)>,
    ) {
        // If the states differ, the events may differ too. Then `state-digest` names the cause.
        self.learn(stamp, group, &Fact::StateDigest { node, index, digest });
        let mut events = self.shards.take_unattributed(node);
        // A restored snapshot does not repeat the events of its last entry.
        if command.is_some() || !events.is_empty() {
            let place = group.log_position(index);
            if let Err(detail) = self.shards.ownership.learn(stamp.at, place, &events) {
                self.ledger.violate(runner_violation("shard-ownership", detail, stamp));
            }
        }
        // All servers of a group apply the same entries. The oracle needs each effect once.
        if self.applied.record_state(group, index) {
            if let Some(ages) = &mut self.ages {
                ages.first_applied(stamp.at, group.log_position(index).group, index);
            }
            let is_step = |event: &mut Event| matches!(event, Event::TransactionPart { .. });
            let steps = Vec::from_iter(events.extract_if(.., is_step));
            self.parts_stepped(stamp, (group, index), &steps, command.map(|(it, _)| &it[..]));
            for event in events {
                self.marks.shard_event_reported(&event);
                if let Event::Shard { shard, config, change, .. } = &event {
                    self.oracles.shard_changed(group, index, (*shard, *config), change);
                }
                self.show_shard_event(stamp, &event);
                self.shards.log.push((stamp.at, event));
            }
            if let Some((command, executed)) = command {
                self.command_applied(stamp, group, index, command, executed);
            }
        }
    }

    // --- dispatch

    /// Dispatches every event except sent and delivered messages.
    #[inline(always)]
    fn dispatch(&mut self, stamp: EventTime, seen: &Observed<'_>, view: &View<'_>) {
        if let Some(ages) = &mut self.ages {
            ages.observe(stamp.at, seen);
        }
        match *seen {
            Observed::Emitted { node, event: Event::Repaired { .. } } => {
                self.repaired(stamp, node, view);
            }
            Observed::Emitted { node, event: Event::LogLost { .. } } => self.log_lost(stamp, node),
            Observed::Emitted { node, event } => self.emitted(stamp, node, event),
            Observed::Timer { .. } | Observed::Disk { act: DiskAct::Write, .. } => {}
            _ => self.dispatch_other(stamp, seen, view),
        }
    }

    fn dispatch_other(&mut self, stamp: EventTime, seen: &Observed<'_>, view: &View<'_>) {
        if self.ledger.recording.is_some()
            && let Some((what, detail)) = describe_fault(seen)
        {
            self.ledger.history.annotate(stamp, what, detail);
        }
        let is_server = |node: NodeId| self.oracles.group_of(node).is_some();
        match *seen {
            Observed::NodeIdle { node } => self.learn_of(stamp, node, &Fact::Idle { node }),
            Observed::Disk { node, act: DiskAct::Truncate, .. } => self.disks.truncated(node),
            Observed::Disk { node, act: DiskAct::Sync, file, .. } if is_server(node) => {
                self.disk_changed(stamp, node, DiskPart::File(file), view);
            }
            Observed::Disk { node, act: DiskAct::SyncDir, .. } if is_server(node) => {
                self.disk_changed(stamp, node, DiskPart::Directory, view);
            }
            Observed::Executed { command: SimCommand::ClockRate { node, ppm } } => {
                self.oracles.clock_rate_changed(*ppm);
                self.timers_disturbed(stamp, *node, Some(*ppm));
            }
            Observed::Executed { command: SimCommand::ClockJump { node, by } } => {
                self.oracles.clock_jumped(*node, by.0);
                self.timers_disturbed(stamp, *node, None);
            }
            Observed::Executed { command } => {
                if let Some(node) = command.node_losing_data() {
                    self.data_lost(stamp, node, view);
                }
            }
            Observed::Resumed { node } => self.timers_disturbed(stamp, node, None),
            Observed::Booting { node, .. } if is_server(node) => self.booting(stamp, node, view),
            Observed::Crashed { node, power, pending } if is_server(node) => {
                self.crashed(stamp, node, (power, pending), view);
            }
            Observed::Reported { node: Some(node), report } => {
                if let Some(report) = report.downcast_ref() {
                    self.service_reported(stamp, node, report);
                }
            }
            Observed::Reported { node: None, .. } => {
                if let Some(report) = ClientReport::of(seen) {
                    self.client_reported(stamp, report);
                }
            }
            _ => {}
        }
    }
}
