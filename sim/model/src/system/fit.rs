//! Checks whether a system has what a plan needs.

use super::System;
use crate::plan::extended::PlannedCall;
use crate::plan::operator::Procedure;
use crate::plan::{Client, KvOp, Plan};

impl System {
    /// Checks that the system has the services, groups, settings and procedures that a plan needs.
    /// Messages call the system `name`.
    pub(crate) fn check_fit(&self, name: &str, plan: &Plan) -> Result<(), String> {
        self.check_services(name, plan)?;
        plan.check_own_settings(self.options().own_settings)?;
        self.check_plan(plan)?;
        let mut procedures = plan.operators.iter().flat_map(|it| &it.commands).map(|it| &it.run);
        match procedures.find(|procedure| !self.has_procedure(procedure)) {
            Some(it) => Err(format!("an operator runs `{it}`, which `{name}` lacks")),
            None => Ok(()),
        }
    }

    /// Checks the system's own rules for plans. A plan can break them when it shrinks.
    ///
    /// # Errors
    /// Why the system cannot run the plan.
    pub fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        match self {
            System::Raft(_) | System::Ring(_) => Ok(()),
            System::BlackBox(black_box) => black_box.check_plan(plan),
        }
    }

    fn check_services(&self, name: &str, plan: &Plan) -> Result<(), String> {
        let missing = match self {
            System::Raft(raft) => {
                let ops = plan.service_ops();
                match (raft.as_kv(), raft.as_controller()) {
                    _ if ops.iter().any(|op| op.is_only_for_ring()) => Some("ring"),
                    (None, _) if ops.iter().any(|op| !op.is_for_controller()) => {
                        Some("key/value service")
                    }
                    (_, None) if ops.iter().any(|op| op.is_for_controller()) => {
                        Some("shard controller")
                    }
                    _ => None,
                }
            }
            System::Ring(_) => (!has_only(plan, KvOp::is_for_ring)).then_some("service on Raft"),
            System::BlackBox(_) if has_only(plan, is_custom) => return Ok(()),
            System::BlackBox(_) => {
                return Err(format!("the clients of `{name}` have only `custom` operations"));
            }
        };
        check_built_in(self, name, plan, missing)
    }

    fn has_procedure(&self, procedure: &Procedure) -> bool {
        match procedure {
            Procedure::Cluster(_) => self.as_kv().is_some_and(|kv| kv.operated().is_some()),
            Procedure::Ring(_) => self.ring().is_some_and(|ring| ring.operated().is_some()),
        }
    }
}

fn is_custom(op: &KvOp) -> bool {
    matches!(op, KvOp::Custom(_))
}

/// Whether all clients of a plan call a service, and only with such operations.
fn has_only(plan: &Plan, fits: fn(&KvOp) -> bool) -> bool {
    plan.clients.iter().all(Client::is_kv) && plan.service_ops().into_iter().all(fits)
}

/// For a system whose clients are the laboratory's. It lacks the service `missing`.
fn check_built_in(
    system: &System,
    name: &str,
    plan: &Plan,
    missing: Option<&str>,
) -> Result<(), String> {
    let mut has_custom = false;
    for op in plan.service_ops() {
        let KvOp::Custom(op) = op else { continue };
        if system.as_kv().is_some_and(|kv| kv.has_extended_ops()) {
            PlannedCall::parse(op).map_err(|why| {
                format!("the plan has `custom` operations that `{name}` does not know: {why}")
            })?;
        } else {
            has_custom = true;
        }
    }
    if let Some(missing) = has_custom.then_some("client with `custom` operations").or(missing) {
        return Err(format!("the plan needs a {missing}, but `{name}` has none"));
    }
    if plan.groups > 1 && !system.options().capabilities.groups {
        return Err(format!("the plan has {} groups, but `{name}` supports only one", plan.groups));
    }
    Ok(())
}
