//! The monitor sees every event of the simulated world. It knows no protocol.
//!
//! Each event goes to the triggers, to the checks of the protocol, to the system's own checks and,
//! on request, to the recording. The first violation of an enabled check ends the run.

mod coverage;
mod disk_faults;
mod history;
mod ledger;
mod protocol;
mod second_process;
mod traffic;
mod triggers;
mod waiters;

pub use disk_faults::DiskFaults;
pub use ledger::RunLedger;
pub use protocol::{LogProgress, ProtocolMonitor, ProtocolSummary};
pub use traffic::{Traffic, TrafficCounter};
pub use triggers::Fired;
pub use waiters::Interest;

use crate::Record;
use labrpc::inspection::StateMark;
use labrpc::sim::{Ending, EventTime, Observed, Observer, SimCommand, SimHandle, View};
use labrpc::sim::{InspectedThreads, Inspection};
use labrpc::{NodeId, SourceLine};
use sim_model::checks::ViolationFacts;
use sim_model::{CodeEvent, CodeRemark};
use sim_oracle::{CheckInfo, Violation};
use std::any::Any;

/// The checks that fail because something has not happened in time.
const TIMEOUTS: &str = "agreement availability client-availability convergence deadlock \
    job-finishes never-ends operation-returns progress quorum-answers replica-convergence \
    request-answered service shard-available speed submit-returns watch-timely worker-exits";

/// The observer of a run. It has one type for all protocols, so that any task can find it.
pub struct Monitor(pub Box<dyn ProtocolMonitor>);

impl Observer for Monitor {
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        world: &View<'_>,
        commands: &mut Vec<SimCommand>,
    ) {
        self.0.on_event(stamp, seen, world, commands);
    }

    fn printed(&mut self, stamp: EventTime, node: NodeId, line: &str, source: SourceLine) {
        if let Some(recording) = &mut self.0.ledger().recording {
            recording.add_output(stamp.at, node, line, source);
        }
    }

    fn remarked(&mut self, stamp: EventTime, node: NodeId, remark: &dyn Any) {
        let ledger = self.0.ledger();
        let remark: &CodeRemark = remark.downcast_ref().expect("only the runner makes remarks");
        if let CodeEvent::Race(_)
        | CodeEvent::Step(_)
        | CodeEvent::Delayed { overwritten: None, .. } = remark.what
        {
            // A violation that the server reports next, such as a panic, belongs to this event.
            ledger.stamp = stamp;
        }
        if let Some(recording) = &mut ledger.recording {
            recording.add_remark(stamp.at, node, remark);
        }
    }

    fn stops_at_mark(&mut self, event: u64, mark: StateMark) -> bool {
        let ledger = self.0.ledger();
        let Some(recording) = &mut ledger.recording else { return false };
        recording.marks.push((event, mark));
        ledger.record == Record::AtMark(recording.marks.len() - 1)
    }

    fn wants_inspection(&mut self, ending: &Ending) -> Option<InspectedThreads> {
        let ledger = self.0.ledger();
        ledger.recording.as_ref()?;
        let is_timeout = |it: &Violation| {
            let is_flood = it.check == "message-count" && it.detail.contains(" in a second");
            is_flood || TIMEOUTS.split(' ').any(|check| check == it.check)
        };
        let is_inspected = matches!(ledger.record, Record::Inspected(_) | Record::AtMark(_));
        let has_guests = ledger.system.module().is_some();
        (is_inspected
            || matches!(ending, Ending::Budget(_))
            || ledger.violation.as_ref().is_some_and(is_timeout))
        .then_some(if has_guests { InspectedThreads::Shown } else { InspectedThreads::Tasks })
    }

    fn inspected(&mut self, inspection: Inspection) {
        if let Some(recording) = &mut self.0.ledger().recording {
            recording.inspection = Some(inspection.into());
        }
    }
}

/// How the tasks of a run reach its monitor. The world is locked during each call.
pub trait Monitored {
    fn with_monitor<T>(&self, talk: impl FnOnce(&mut dyn ProtocolMonitor) -> T) -> T;

    fn with_ledger<T>(&self, talk: impl FnOnce(&mut RunLedger) -> T) -> T {
        self.with_monitor(|monitor| talk(monitor.ledger()))
    }

    /// For the protocol that has created the monitor, and so knows its type.
    fn with_monitor_as<M: ProtocolMonitor, T>(&self, talk: impl FnOnce(&mut M) -> T) -> T {
        self.with_monitor(|monitor| {
            let monitor: &mut dyn Any = monitor;
            talk(monitor.downcast_mut().expect("a protocol asks only for its own monitor"))
        })
    }
}

/// Reports a violation at the latest event, and ends the run unless the plan disables the check.
pub fn end_with_violation(
    lab: &SimHandle,
    check: &'static CheckInfo,
    detail: String,
    facts: ViolationFacts,
) {
    let ends = lab.with_ledger(|ledger| {
        ledger.violate(Violation { facts, ..Violation::of(check, detail, ledger.stamp) });
        ledger.violation.is_some()
    });
    if ends {
        lab.execute(SimCommand::End);
    }
}

impl Monitored for SimHandle {
    fn with_monitor<T>(&self, talk: impl FnOnce(&mut dyn ProtocolMonitor) -> T) -> T {
        self.with_observer(|monitor: &mut Monitor| talk(&mut *monitor.0))
    }
}
