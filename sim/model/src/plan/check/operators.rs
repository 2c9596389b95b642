//! Validates the operators of a run.

use super::bounds::within;
use super::{MAX_NODES, PlanError, check_printable, cluster, reject, ring};
use crate::plan::Plan;
use crate::plan::operator::{OperatorCommand, Procedure};
use labrpc::NodeId;
use labrpc::sim::SimDuration;

const MAX_OPERATORS: usize = 8;
const MAX_COMMANDS: usize = 1_000;
const MAX_RETRIES: u32 = 100;

impl Plan {
    pub(super) fn check_operators(&self) -> Result<(), PlanError> {
        let count = self.operators.len();
        if count > MAX_OPERATORS {
            return reject("operators", format!("{count} operators; at most {MAX_OPERATORS}"));
        } else if count > 0 && self.operator_node(count as u32).0 > MAX_NODES {
            let why = format!("needs at most {} servers, clients and operators", MAX_NODES - 2);
            return reject("operators", why);
        }
        for (at, operator) in self.operators.iter().enumerate() {
            let place = format!("operators[{at}].commands");
            within(&place, operator.commands.len(), 0, MAX_COMMANDS)?;
            for (at, command) in operator.commands.iter().enumerate() {
                check_command(self, &format!("{place}[{at}]"), command)?;
            }
        }
        Ok(())
    }
}

fn check_command(plan: &Plan, place: &str, command: &OperatorCommand) -> Result<(), PlanError> {
    let span =
        |name, span, least| within(&format!("{place}.{name}"), span, least, plan.limits.time);
    span("after", command.after, SimDuration::ZERO)?;
    span("timeout", command.timeout, SimDuration::millis(1))?;
    span("interrupt_after", command.interrupt_after.unwrap_or_default(), SimDuration::ZERO)?;
    within(&format!("{place}.retries"), command.retries, 0, MAX_RETRIES)?;
    servers(plan, &format!("{place}.cut_from"), &command.cut_from)?;
    let place = format!("{place}.run");
    check_printable(&command.run.to_string()).or_else(|why| reject(&place, why))?;
    match &command.run {
        Procedure::Ring(procedure) => ring::procedure(plan, &place, procedure),
        Procedure::Cluster(procedure) => cluster::procedure(plan, &place, procedure),
    }
}

pub(super) fn servers(plan: &Plan, place: &str, servers: &[NodeId]) -> Result<(), PlanError> {
    for (at, server) in servers.iter().enumerate() {
        if plan.group_of(*server).is_none() {
            let count = plan.server_count();
            return reject(place, format!("unknown server {server}; the plan has {count} servers"));
        } else if servers[..at].contains(server) {
            return reject(place, format!("names {server} twice"));
        }
    }
    Ok(())
}
