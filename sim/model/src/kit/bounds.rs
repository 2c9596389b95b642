//! Steps that bound messages and latency, for the efficiency scenarios of all suites.
//!
//! A missing back-off, a lost wake-up or a window that is ignored violates no safety property, and
//! retries hide such a mistake from the checks of liveness. Each efficiency scenario isolates one
//! mechanism, and bounds its cost. Messages take a fixed time there, unless a rule delays them, so
//! a bound can follow from the protocol and be tight.

use crate::kit::builder::PlanBuilder;
use crate::kit::dsl::controlled_cluster;
use crate::plan::{Action, Condition, OnTimeout, Plan, Step};
use crate::system::MessageClass;
use labrpc::sim::{DurationRange, SimDuration};
use std::ops::RangeInclusive;

/// The latency of every message.
pub const LATENCY: DurationRange = DurationRange::millis(1, 1);

/// The name of the count that the steps in this file use.
const COUNT: &str = "start";

/// A [`controlled_cluster`] in which every message takes a millisecond. A leader sends heartbeats
/// every 200 ms.
pub fn steady_cluster(builder: &mut PlanBuilder, servers: u32) -> Plan {
    let mut plan = controlled_cluster(builder, servers);
    plan.net.delay = LATENCY;
    plan
}

/// Steps that bound messages and latencies.
pub trait BoundSteps {
    /// Waits for this many milliseconds.
    fn sleep_millis(&mut self, millis: u64) -> &mut Plan;

    /// Starts to count messages, from 0.
    fn start_count(&mut self) -> &mut Plan;

    /// Expects this many messages of a class since the start of the count.
    fn expect_sent(&mut self, class: MessageClass, messages: RangeInclusive<u64>) -> &mut Plan;

    /// Expects at most this many bytes in the messages of a class since the start of the count.
    fn expect_bytes(&mut self, class: MessageClass, at_most: u64) -> &mut Plan;

    /// Expects that a condition holds within this many milliseconds.
    fn expect_soon(&mut self, condition: Condition, millis: u64) -> &mut Plan;

    /// Waits until a condition holds, but at most this many milliseconds.
    fn wait_for(&mut self, condition: Condition, millis: u64) -> &mut Plan;

    /// Expects that a client completes all operations that the script has requested from it so far,
    /// within this many milliseconds.
    fn expect_done(&mut self, client: u32, millis: u64) -> &mut Plan;

    /// Waits until a client has completed all operations that the script has requested from it so
    /// far. The time limit suits any correct system.
    fn await_done(&mut self, client: u32) -> &mut Plan;

    /// The number of operations that the script has requested from a client so far.
    fn requested_from(&self, client: u32) -> u32;
}

impl BoundSteps for Plan {
    fn sleep_millis(&mut self, millis: u64) -> &mut Plan {
        self.sleep(SimDuration::millis(millis))
    }

    fn start_count(&mut self) -> &mut Plan {
        self.act(Action::Count(COUNT.into()))
    }

    fn expect_sent(&mut self, class: MessageClass, messages: RangeInclusive<u64>) -> &mut Plan {
        let (at_least, at_most) = (Some(*messages.start()), Some(*messages.end()));
        let (since, classes) = (COUNT.into(), vec![class]);
        self.then(Step::ExpectCount { since, classes, at_least, at_most, bytes: None })
    }

    fn expect_bytes(&mut self, class: MessageClass, at_most: u64) -> &mut Plan {
        let (since, classes, bytes) = (COUNT.into(), vec![class], Some(at_most));
        self.then(Step::ExpectCount { since, classes, at_least: None, at_most: None, bytes })
    }

    fn expect_soon(&mut self, condition: Condition, millis: u64) -> &mut Plan {
        let (within, on_timeout) = (SimDuration::millis(millis), OnTimeout::Violation);
        self.then(Step::Await { condition, within, on_timeout })
    }

    fn wait_for(&mut self, condition: Condition, millis: u64) -> &mut Plan {
        let within = SimDuration::millis(millis);
        self.then(Step::Await { condition, within, on_timeout: OnTimeout::Continue })
    }

    fn expect_done(&mut self, client: u32, millis: u64) -> &mut Plan {
        let count = self.requested_from(client);
        self.expect_soon(Condition::Completed { client, count }, millis)
    }

    fn await_done(&mut self, client: u32) -> &mut Plan {
        self.await_completed(client, self.requested_from(client))
    }

    fn requested_from(&self, client: u32) -> u32 {
        let invoking_client = |step: &Step| match step {
            Step::Do(Action::Invoke { client, .. }) => Some(*client),
            _ => None,
        };
        self.script.iter().filter_map(invoking_client).filter(|it| *it == client).count() as u32
    }
}
