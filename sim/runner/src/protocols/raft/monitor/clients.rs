//! Passes the reports of clients to the history and to the checks.

use super::RaftMonitor;
use crate::reports::ClientReport;
use crate::reports::display::describe_exchange;
use labrpc::sim::EventTime;
use labrpc::{NodeId, Time};
use sim_model::system::kv::{CallError, ReplicaReply};
use sim_oracle::shard::ConfigError;
use sim_oracle::{Fact, Mark, Violation, runner_violation};

impl RaftMonitor {
    pub(super) fn client_reported(&mut self, stamp: EventTime, report: &ClientReport) {
        match *report {
            ClientReport::Invoked { process, ref call } => {
                self.ledger.history.invoked(stamp, process, call);
                self.oracles.operation_invoked(process, call);
            }
            ClientReport::Batched { process, nth } => self.oracles.operation_batched(process, nth),
            ClientReport::Returned { process, ref result } => {
                let call = self.ledger.history.returned(stamp, process, result.as_ref());
                match (&call, result) {
                    (Some(call), Some(Ok(answer))) => {
                        self.marks.operation_completed(process, call, answer);
                        let violation =
                            self.oracles.operation_completed(stamp, process, call, answer);
                        self.ledger.violate_if(violation);
                    }
                    (Some(_), Some(Err(CallError::Unknown))) => self.marks.outcome_unknown(),
                    _ => {}
                }
            }
            ClientReport::ControllerInvoked { process, ref ask } => {
                self.controller.invoked(process, ask)
            }
            ClientReport::ControllerReturned { process, ref result } => {
                if let Err(error) = self.controller.returned(process, result.as_ref()) {
                    let (detail, lesson) = with_lesson(error);
                    let found = runner_violation("configurations", detail, stamp);
                    self.ledger.violate(found.with_lesson(lesson));
                }
            }
            ClientReport::Acknowledged { node, index, hash } => {
                self.learn_of(stamp, node, &Fact::Acked { hash, index });
            }
            ClientReport::StaleRead { client, ref call, ref reply } => {
                let marks = &mut self.marks;
                let violation =
                    self.oracles.stale_read_completed(stamp, client, call, reply, marks);
                self.ledger.violate_if(violation.or_else(|| self.check_age(stamp, client, reply)));
            }
            ClientReport::ChangesRequested { process, .. } => {
                self.oracles.changes_requested(process)
            }
            ClientReport::ChangesReceived { process, ref request, ref reply } => {
                let violation =
                    self.oracles.changes_received(process, request, reply, &mut self.marks);
                self.ledger.violate_if(violation);
            }
            ClientReport::Conversed { flaw: None, .. } => self.marks.hit(Mark::ProtocolReply),
            ClientReport::Conversed { client, ref request, ref output, flaw: Some(ref flaw) } => {
                let detail = format!("{}, but {flaw}", describe_exchange(client, request, output));
                self.ledger.violate(runner_violation("protocol", detail, stamp));
            }
            ClientReport::GaveUp { is_write: true, .. }
                if self.marks.counts()[Mark::SessionEvicted as usize] > 0 => {}
            ClientReport::GaveUp { ref failure, .. } => {
                let detail = format!("{failure}, although its deadline had not passed");
                let violation = runner_violation("availability", detail, stamp);
                if !self.ledger.plan.disables(&violation.check) {
                    self.early_failure.get_or_insert(violation);
                }
            }
            ClientReport::Began { .. } | ClientReport::Ended { .. } => {}
            ClientReport::LimitExceeded { ref detail } => {
                self.ledger.violate(runner_violation("limits", detail.clone(), stamp));
            }
            ClientReport::ReadIndex { node, index, floor, applied } => {
                self.learn_of(stamp, node, &Fact::ReadIndexReceived { index, floor, applied });
            }
        }
    }

    /// A server has answered a read that began at this time. Returns whether the run ends.
    pub fn is_read_unconfirmed(&mut self, node: NodeId, began: Time) -> bool {
        let confirmations = self.confirmations.as_ref().filter(|_| self.leases.is_none());
        let Some(confirmers) = confirmations.and_then(|it| it.since(node, began)) else {
            return false;
        };
        if !self.oracles.ghost_state_of_server(node).quorums_of(node).suffice(confirmers) {
            let detail = format!(
                "{node} answers a read, but no majority has replied to a message that it sent after \
                 the read began"
            );
            self.ledger.violate(runner_violation("read-confirmed", detail, self.ledger.stamp));
        }
        self.ledger.violation.is_some()
    }

    fn check_age(&self, stamp: EventTime, client: u32, reply: &ReplicaReply) -> Option<Violation> {
        let (ages, server, age) = (self.ages.as_ref()?, reply.stale_from?, reply.age?);
        let plan = &self.ledger.plan;
        let place = (plan.group_of(server)?, reply.answer.positions.first()?.index);
        let quorums = self.oracles.ghost_state_of_server(server).quorums_of(server);
        let nodes = (NodeId(plan.server_count() + client), server);
        let detail = ages.check(nodes, place, age, quorums).err()?;
        Some(runner_violation("read-age", detail, stamp))
    }
}

/// The lesson of the check itself is about a configuration that changes.
fn with_lesson(error: ConfigError) -> (String, Option<&'static str>) {
    match error {
        ConfigError::Changed(detail) => (detail, None),
        ConfigError::Number(detail) => (
            detail,
            Some(
                "A reply has the wrong number. A query must see each change acknowledged before it, \
             and each change must get the number of its own configuration.",
            ),
        ),
        ConfigError::Content(detail) => (
            detail,
            Some(
                "Compare this configuration with the one before it, and with the request that has led \
                 from one to the other.",
            ),
        ),
    }
}
