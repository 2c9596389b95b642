//! What the monitor asks of a protocol: its checks, and what they know.

use super::ledger::RunLedger;
use crate::recording::{Insight, StateSample};
use crate::reports::ServiceReport;
use labrpc::sim::{EventTime, NodeSet, Observed, SimCommand, View};
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Term, Time};
use sim_model::system::Difference;
use sim_oracle::{Configuration, MARKS, MarkSet, Violation};
use std::any::Any;

/// The part of a protocol's run that judges it. The simulated world owns this part, so an event
/// reaches it without a lock.
pub trait ProtocolMonitor: Any + Send {
    fn ledger(&mut self) -> &mut RunLedger;

    /// Sees each event first, even one of a second process.
    fn notice(&mut self, _stamp: EventTime, _seen: &Observed<'_>) {}

    /// Checks an event, and reports violations to the ledger.
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    );

    /// A server told the runner that it leads.
    fn leadership_claimed(&mut self, _node: NodeId, _term: Term) {}

    /// Which of these servers has lately exchanged the most messages with other servers. `None` if
    /// the protocol does not count them.
    fn busiest(&self, _among: NodeSet) -> Option<NodeId> {
        None
    }

    /// Checks a complete run, in which this many messages were sent.
    fn at_end(&mut self, _stamp: EventTime, _messages: u64) -> Option<Violation> {
        None
    }

    /// What the protocol adds to the report. Called once, after the run.
    fn summary(&mut self) -> ProtocolSummary {
        ProtocolSummary::default()
    }

    // --- what plans ask about logs. By default, all logs are empty and the members are fixed.

    fn progress(&self, _node: NodeId) -> LogProgress {
        LogProgress::default()
    }

    /// The hash of a committed entry in the group of a server.
    fn committed_hash(&self, _node: NodeId, _index: Index) -> Option<u64> {
        None
    }

    /// The hash of an entry on the disk of a server.
    fn durable_hash(&self, _node: NodeId, _index: Index) -> Option<u64> {
        None
    }

    /// The committed configuration of a server's group.
    fn configuration(&mut self, node: NodeId) -> Configuration {
        let plan = &self.ledger().plan;
        let group = plan.group_of(node).expect("the node is a server");
        let voters = plan.voter_ids(group).into_iter().collect();
        Configuration { voters, members: voters }
    }

    /// Whether these servers can make progress by that configuration.
    fn is_quorum(&mut self, node: NodeId, servers: NodeSet) -> bool {
        self.configuration(node).has_majority(servers)
    }

    // --- for recordings

    /// The configuration that a server uses, even if it is not committed.
    fn members_in_use(&mut self, node: NodeId) -> Members {
        Members::new(self.configuration(node).voters.iter().collect(), Vec::new())
    }

    /// The coverage marks that the run has reached since the last call.
    fn take_new_marks(&mut self) -> MarkSet {
        MarkSet::default()
    }

    /// The states of the servers after this event.
    fn sample(&self, _seen: &Observed<'_>) -> Vec<(NodeId, StateSample)> {
        Vec::new()
    }

    /// The path of each event. No protocol replaces this method. It is part of the trait so that
    /// the calls in it are static.
    fn on_event(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    ) {
        // Each frequent kind has its own copy of the path, without the branches for other kinds.
        macro_rules! pass_each {
            ($($kind:pat),+) => {
                match seen {
                    $($kind => pass(self, stamp, seen, world, commands, |it| matches!(it, $kind)),)+
                    _ => pass(self, stamp, seen, world, commands, |_| true),
                }
            };
        }
        use Observed::{Delivered, Disk, Emitted, Sent, Timer};
        pass_each!(Sent { .. }, Delivered { .. }, Emitted { .. }, Timer { .. }, Disk { .. });
    }
}

/// `is_kind` tells the compiler which events this copy gets. It would merge inlined copies again.
#[inline(never)]
fn pass(
    monitor: &mut (impl ProtocolMonitor + ?Sized),
    stamp: EventTime,
    seen: &Observed<'_>,
    world: &View<'_>,
    commands: &mut Vec<SimCommand>,
    is_kind: impl Fn(&Observed<'_>) -> bool,
) {
    assert!(is_kind(seen));
    if monitor.ledger().violation.is_none() {
        monitor.notice(stamp, seen);
        if monitor.ledger().admit(stamp, seen) {
            monitor.observe(stamp, seen, world, commands);
            monitor.ledger().conclude(seen, world, commands);
        }
    }
    if monitor.ledger().recording.is_some() {
        record(monitor, stamp, seen, world);
    }
}

/// Adds an event to the recording, after the checks have seen it.
#[inline(always)]
fn record(
    monitor: &mut (impl ProtocolMonitor + ?Sized),
    stamp: EventTime,
    seen: &Observed<'_>,
    world: &View<'_>,
) {
    monitor.ledger().record_event(stamp, seen, world);
    let reconfigured = match *seen {
        Observed::Emitted { node, event } => match event {
            Event::Recovered { .. } | Event::Truncated { .. } | Event::Installed { .. } => {
                Some(node)
            }
            Event::Appended { content: EntryPayload::Membership(_), .. } => {
                monitor.ledger().options.dialect.has(Difference::MembersWhenApplied).then_some(node)
            }
            _ => None,
        },
        Observed::Reported { node, report } => {
            node.filter(|_| matches!(report.downcast_ref(), Some(ServiceReport::Uses(_))))
        }
        _ => None,
    };
    if let Some(node) = reconfigured
        && monitor.ledger().plan.group_of(node).is_some()
    {
        let members = monitor.members_in_use(node);
        monitor.ledger().record_insight_at(stamp, Insight::Members(members));
    }
    let marks = monitor.take_new_marks();
    if !marks.is_empty() {
        monitor.ledger().record_insight_at(stamp, Insight::Marks(marks));
    }
    if monitor.ledger().sample_one_in.is_some() {
        sample(monitor, stamp, seen);
    }
}

#[cold]
fn sample(monitor: &mut (impl ProtocolMonitor + ?Sized), stamp: EventTime, seen: &Observed<'_>) {
    if monitor.ledger().is_sampled(stamp) {
        let samples = monitor.sample(seen).into_iter();
        let Some(recording) = &mut monitor.ledger().recording else { return };
        recording.samples.extend(samples.map(|(node, state)| (stamp.nth, node, state)));
    }
}

/// How far the log of a server has come.
#[derive(Clone, Copy, Default)]
pub struct LogProgress {
    /// The last entry that its durable snapshot covers.
    pub base: Index,
    /// Its last durable entry.
    pub last: Index,
    pub last_term: Term,
    /// The last entry that its service has applied since the last boot.
    pub applied: Index,
    /// The commit index of its group.
    pub commit: Index,
}

/// The fields of a report that depend on the protocol.
pub struct ProtocolSummary {
    pub commits: u64,
    pub marks: Vec<u32>,
    /// Besides the waivers of the plan.
    pub waived: Vec<String>,
    /// For some of these reasons, the keys and the time that the waiver has covered.
    pub waiver_scopes: Vec<(String, String)>,
    pub not_checked: Vec<&'static str>,
    pub shards: Vec<(Time, Event)>,
}

impl Default for ProtocolSummary {
    fn default() -> ProtocolSummary {
        let (waived, waiver_scopes, not_checked, shards) = Default::default();
        let marks = vec![0; MARKS.len()];
        ProtocolSummary { commits: 0, marks, waived, waiver_scopes, not_checked, shards }
    }
}
