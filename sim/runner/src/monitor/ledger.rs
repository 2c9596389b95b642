//! What the monitor keeps for every protocol: the verdict so far, the history, and the recording.

use super::coverage::RunCoverage;
use super::disk_faults::DiskFaults;
use super::history::HistoryRecorder;
use super::second_process;
use super::traffic::TrafficCounter;
use super::triggers::Triggers;
use super::waiters::Waiters;
use crate::recording::{Insight, Narrator, Record, Recording};
use crate::reports::display::describe_window;
use history::History;
use labrpc::sim::{Digest, DiskAct, EventTime, Observed, Packet, SendOutcome, SimCommand, View};
use labrpc::{Event, settings};
use labrpc::{NodeId, Time};
use sim_check::lin;
use sim_check::lin::{Execution, check_store, check_with_hints};
use sim_model::plan::Plan;
use sim_model::system::{CheckFailures, MessageSummary, RunChecker, System, SystemOptions};
use sim_oracle::{Violation, runner_violation};
use std::collections::BTreeSet;
use std::sync::Arc;

const RECENT: usize = 256;

/// The state of a monitor that does not depend on the protocol.
pub struct RunLedger {
    pub system: System,
    /// The options of `system`, kept here because building them allocates.
    pub options: SystemOptions,
    pub plan: Arc<Plan>,
    /// The time of the latest event that was checked.
    pub stamp: EventTime,
    /// The first violation of an enabled check.
    pub violation: Option<Violation>,
    /// The verdict on the history, once it is checked.
    pub linearizability: Option<lin::Verdict>,
    pub history: HistoryRecorder,
    pub coverage: RunCoverage,
    pub disk_faults: DiskFaults,
    pub waiters: Waiters,
    pub triggers: Triggers,
    pub recording: Option<Recording>,
    /// See [`Record::WithSamples`].
    pub sample_one_in: Option<u64>,
    pub(super) record: Record,
    /// The servers whose durable data a fault has changed at any time.
    pub ever_damaged: BTreeSet<NodeId>,
    /// The system's own checks.
    pub checkers: Vec<Box<dyn RunChecker>>,
    /// The numbers and summaries of recent messages, so that most are decoded only once.
    recently_sent: [(u64, Option<MessageSummary>); RECENT],
    /// The node that runs the second process of [`Action::Clone`](sim_model::plan::Action::Clone).
    second_process: NodeId,
    /// `None` until the plan starts to count. Most plans never do.
    traffic: Option<TrafficCounter>,
}

impl RunLedger {
    pub fn new(
        system: System,
        plan: Arc<Plan>,
        record: Record,
        narrator: &'static dyn Narrator,
    ) -> RunLedger {
        RunLedger {
            stamp: EventTime { at: Time::ZERO, nth: 0 },
            violation: None,
            linearizability: None,
            history: HistoryRecorder::default(),
            coverage: RunCoverage::new(&plan, &system),
            disk_faults: DiskFaults::default(),
            waiters: Waiters::default(),
            triggers: Triggers::new(&plan, &system),
            recording: (record != Record::Nothing)
                .then(|| Recording::new(system.clone(), plan.clone(), narrator)),
            sample_one_in: if let Record::WithSamples(n) = record { Some(n) } else { None },
            record,
            options: system.options(),
            ever_damaged: BTreeSet::new(),
            checkers: system.checkers(&plan),
            recently_sent: [(0, None); RECENT],
            second_process: plan.spare_node(),
            traffic: None,
            system,
            plan,
        }
    }

    // --- events

    /// Shows an event to the triggers. Returns whether the checks may see it.
    #[inline(always)]
    pub(super) fn admit(&mut self, stamp: EventTime, seen: &Observed<'_>) -> bool {
        self.stamp = stamp;
        if second_process::is_involved(self.second_process, seen) {
            return false;
        }
        self.coverage.observe(stamp.at, seen);
        match seen {
            Observed::Emitted { node, event: Event::Halted { why } } => self.check_halt(*node, why),
            Observed::Emitted { node, event: Event::RepairStarted { why } } => {
                self.check_repair(*node, why);
            }
            Observed::Executed { command } => self.ever_damaged.extend(command.node_losing_data()),
            _ => {}
        }
        if !self.triggers.is_empty() {
            self.triggers.observe(stamp, seen);
        }
        true
    }

    /// Shows an event to the system's own checks, and ends the run if any check has failed.
    #[inline(always)]
    pub(super) fn conclude(
        &mut self,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    ) {
        if !self.checkers.is_empty() {
            self.show_checkers(seen, world);
        }
        if self.violation.is_some() {
            commands.push(SimCommand::End);
        }
    }

    #[inline(never)]
    fn show_checkers(&mut self, seen: &Observed<'_>, world: &View<'_>) {
        let stamp = self.stamp;
        let found =
            self.ask_checkers(stamp, &|it, failures| it.observe(stamp.at, seen, world, failures));
        self.violate_if(found);
    }

    /// Adds to the current event, if the run is recorded.
    pub fn record_insight(&mut self, insight: impl FnOnce() -> Insight) {
        if let Some(recording) = &mut self.recording {
            recording.add_insight(self.stamp.nth, insight());
        }
    }

    pub(super) fn record_insight_at(&mut self, stamp: EventTime, insight: Insight) {
        if let Some(recording) = &mut self.recording {
            recording.add_insight(stamp.nth, insight);
        }
    }

    #[inline(always)]
    pub(super) fn record_event(&mut self, stamp: EventTime, seen: &Observed<'_>, world: &View<'_>) {
        let Some(recording) = &mut self.recording else { return };
        let wire = match seen {
            Observed::Sent { packet, .. } => {
                let (number, wire) = &self.recently_sent[packet.number as usize % RECENT];
                wire.as_ref().filter(|_| *number == packet.number)
            }
            _ => None,
        };
        recording.add(stamp.at, seen, world.source(), wire);
        let insight = match seen {
            Observed::Disk { act: DiskAct::Fail, .. } => {
                world.disk_failure().map(|it| Insight::DiskFailure(it.clone().into()))
            }
            Observed::Crashed { power: true, .. } if !world.losses().is_empty() => {
                Some(Insight::Losses(world.losses().into()))
            }
            _ => None,
        };
        insight.into_iter().for_each(|it| recording.add_insight(stamp.nth, it));
    }

    pub(super) fn is_sampled(&self, stamp: EventTime) -> bool {
        self.sample_one_in
            .is_some_and(|n| Digest::of(&(stamp.nth, stamp.at.nanos())).is_multiple_of(n))
    }

    // --- messages

    /// The messages since the first call of this function.
    pub fn traffic(&mut self) -> TrafficCounter {
        self.traffic.get_or_insert_default().clone()
    }

    /// Counts a message, and wakes the tasks that may wait for a rule to hold it back.
    #[inline]
    pub fn count_sent(&mut self, packet: &Packet, sending: SendOutcome) {
        self.count_traffic(packet);
        if sending == SendOutcome::Held {
            self.waiters.wake_all();
        }
    }

    #[inline(always)]
    pub fn count_traffic(&mut self, packet: &Packet) {
        if let Some(traffic) = &mut self.traffic {
            traffic.sent(packet);
        }
    }

    /// Decodes a message, and keeps the result for its delivery and the recording.
    #[inline(always)]
    pub fn decode(&mut self, packet: &Packet) -> Option<&MessageSummary> {
        let (number, wire) = &mut self.recently_sent[packet.number as usize % RECENT];
        if *number != packet.number && self.options.decodes_messages {
            *number = packet.number;
            *wire = self.system.decode(packet.kind, packet.direction, &packet.body);
        }
        wire.as_ref()
    }

    // --- violations

    /// Reports a violation. The run keeps the first one whose check is enabled.
    pub fn violate(&mut self, violation: Violation) {
        if !self.plan.disables(&violation.check) {
            self.violation.get_or_insert(violation);
        }
    }

    #[inline(always)]
    pub fn violate_if(&mut self, violation: Option<Violation>) {
        if let Some(violation) = violation {
            self.violate(violation);
        }
    }

    /// Only a fault of its disk excuses a server that can see how much room it has. A refusal to
    /// start has been judged already.
    #[cold]
    fn check_halt(&mut self, node: NodeId, why: &str) {
        let is_excused = self.ever_damaged.contains(&node)
            || self.disk_faults.failed_since_boot().or(self.disk_faults.refused()).contains(node);
        if self.plan.settings.contains_key(settings::DISK_ROOM_LEFT.name) && !is_excused {
            let check = if why.contains("the disk is full") { "room-kept" } else { "healthy-disk" };
            if !(why.contains("removed from the ring") && self.may_be_removed(node)) {
                self.violate(runner_violation(check, format!("{node} stops: {why}"), self.stamp));
            }
        }
    }

    /// A node must stop when it learns that an operator has removed it from its ring.
    fn may_be_removed(&self, node: NodeId) -> bool {
        use sim_model::{Procedure::Ring, RingProcedure::Remove};
        let mut commands = self.plan.operators.iter().flat_map(|operator| &operator.commands);
        commands
            .any(|it| matches!(&it.run, Ring(Remove { servers, .. }) if servers.contains(&node)))
    }

    #[cold]
    fn check_repair(&mut self, node: NodeId, why: &str) {
        if self.plan.settings.get(settings::REPAIR_NEEDS_DAMAGE.name) == Some(&1)
            && !self.ever_damaged.contains(&node)
        {
            let detail = format!("{node} repairs itself, but no fault has damaged its disk: {why}");
            self.violate(runner_violation("healthy-disk", detail, self.stamp));
        }
    }

    /// An operation of this client has failed, as `failure` describes.
    pub fn report_failure(&mut self, client: u32, failure: &str) {
        if self.plan.settings.get(settings::STEADY_CLIENT.name) == Some(&client.into()) {
            let detail = format!("{failure}, but all its operations must succeed");
            let lesson = "Find the requests for this operation. A full store must still serve \
                          reads and deletes, and must notice when deletes free up space.";
            let found = runner_violation("room-kept", detail, self.stamp);
            self.violate(found.with_lesson(Some(lesson)));
        }
    }

    /// A server refuses to start from its disk. Without a disk fault that is a violation. Returns
    /// whether the run ends.
    pub fn report_refusal(&mut self, node: NodeId, why: &str) -> bool {
        if self.disk_faults.record_refusal(node) {
            return false;
        }
        let detail = format!("{node} refuses to start: {why}");
        self.violate(runner_violation("recovery-refused", detail, self.stamp));
        // If the check is disabled, the server stays down and the run continues.
        self.violation.is_some()
    }

    /// The first violation of an enabled check that the system's own checkers report.
    pub fn ask_checkers(
        &mut self,
        stamp: EventTime,
        ask: &dyn Fn(&mut dyn RunChecker, &mut CheckFailures),
    ) -> Option<Violation> {
        let mut failures = CheckFailures::new();
        self.checkers.iter_mut().for_each(|checker| ask(&mut **checker, &mut failures));
        let (check, detail) = failures.into_iter().find(|(it, _)| !self.plan.disables(it.id))?;
        Some(Violation::of(check, detail, stamp))
    }

    /// The system's own checks that are enabled, but had nothing to examine.
    pub fn not_checked(&self) -> Vec<&'static str> {
        let checks = self.checkers.iter().flat_map(|checker| checker.not_checked());
        checks.map(|check| check.id).filter(|id| !self.plan.disables(id)).collect()
    }

    // --- the history

    pub fn take_history(&mut self) -> History {
        std::mem::take(&mut self.history).finish()
    }

    /// Decides whether the history is linearizable, unless the plan disables this check. `hints`
    /// are the executed writes without a reply, if they are known.
    pub fn check_history(
        &mut self,
        stamp: EventTime,
        hints: Option<Vec<Execution<'_>>>,
    ) -> Option<Violation> {
        if self.plan.disables("linearizability") {
            return None;
        }
        let history = self.history.history();
        let limits = lin::Limits::default();
        let verdict = self.linearizability.insert(match hints {
            Some(executions) => check_with_hints(history, executions, limits),
            None => check_store(history, limits),
        });
        let (check, detail, stamp) = match verdict {
            lin::Verdict::Ok => return None,
            lin::Verdict::Violated(window) => {
                let seen = EventTime { at: Time::from_nanos(window.to.nanos), nth: window.to.nth };
                ("linearizability", describe_window(history, window), seen)
            }
            lin::Verdict::Unknown(why) => ("checker-inconclusive", why.clone(), stamp),
        };

        (!self.plan.disables(check)).then(|| runner_violation(check, detail, stamp))
    }
}
