//! The one place that asks which interface a system implements: that of a Raft, a ring or a black
//! box. Suites and the runner see only the [`FrontEnd`] that it returns.

use super::SystemUnderTest;
use super::black_box::BlackBox;
use super::ring::{RingCapabilities, RingSystem};
use crate::checks::CheckInfo;
use crate::plan::extended::PlannedCall;
use crate::plan::operator::Procedure;
use crate::plan::spec::RunSpec;
use crate::plan::{Client, KvOp, Plan};
use std::sync::Arc;

/// The front end of a system.
pub fn front_end(system: &dyn SystemUnderTest) -> Box<dyn FrontEnd<'_> + '_> {
    match (system.as_ring(), system.as_black_box()) {
        (Some(ring), _) => Box::new(RingFront(system, ring)),
        (_, Some(black_box)) => Box::new(BlackBoxFront(black_box)),
        _ => Box::new(RaftFront(system)),
    }
}

impl RunSpec {
    /// Checks whether a system has the procedures of all operators.
    ///
    /// # Errors
    /// The first one that it lacks.
    pub fn check_procedures(&self, system: &dyn SystemUnderTest) -> Result<(), String> {
        let mut all = self.operators.iter().flat_map(|it| &it.commands).map(|it| &it.run);
        match all.find(|procedure| !front_end(system).has_procedure(procedure)) {
            Some(it) => Err(format!("an operator runs `{it}`, which `{}` lacks", system.name())),
            None => Ok(()),
        }
    }
}

/// What the laboratory knows about a system before a run.
pub trait FrontEnd<'a> {
    /// Hands the system to the protocol that runs it.
    fn choose_protocol(&self, table: &mut dyn ProtocolTable<'a>);

    /// Checks whether the system has the services and the groups that a plan needs.
    ///
    /// # Errors
    /// What the system lacks. The text calls the system `name`.
    fn check_services(&self, name: &str, plan: &Plan) -> Result<(), String>;

    /// Checks the system's own rules for plans. A plan can break them when it shrinks.
    ///
    /// # Errors
    /// Why the system cannot run the plan.
    fn check_plan(&self, _plan: &Plan) -> Result<(), String> {
        Ok(())
    }

    /// Whether an operator can run this procedure.
    fn has_procedure(&self, _procedure: &Procedure) -> bool {
        false
    }

    /// The checks that the servers and clients of the system report themselves.
    fn reported_checks(&self) -> Vec<&'static CheckInfo> {
        Vec::new()
    }

    /// Whether the system chooses its own calls, so that the laboratory does not know them.
    fn has_own_calls(&self) -> bool {
        false
    }

    /// The features that scenarios for rings can use.
    fn ring_capabilities(&self) -> RingCapabilities {
        RingCapabilities::default()
    }

    /// What tells a scenario the homes of a key. Only for the public field `PlanBuilder::ring`.
    fn key_placement(&self) -> Option<Arc<dyn RingSystem>> {
        None
    }
}

/// The protocols of the runner, which this package cannot name.
pub trait ProtocolTable<'a> {
    /// Runs the system through [`SystemUnderTest::boot`].
    fn raft(&mut self);
    /// Runs a ring.
    fn ring(&mut self, system: Arc<dyn RingSystem>);
    /// Runs a black box.
    fn black_box(&mut self, system: &'a dyn BlackBox);
}

struct RaftFront<'a>(&'a dyn SystemUnderTest);

impl<'a> FrontEnd<'a> for RaftFront<'a> {
    fn choose_protocol(&self, table: &mut dyn ProtocolTable<'a>) {
        table.raft();
    }

    fn check_services(&self, name: &str, plan: &Plan) -> Result<(), String> {
        let ops = plan.service_ops();
        let missing = match (self.0.as_kv(), self.0.as_controller()) {
            _ if ops.iter().any(|op| op.is_only_for_ring()) => Some("ring"),
            (None, _) if ops.iter().any(|op| !op.is_for_controller()) => Some("key/value service"),
            (_, None) if ops.iter().any(|op| op.is_for_controller()) => Some("shard controller"),
            _ => None,
        };
        check_built_in(self.0, name, plan, missing)
    }

    fn has_procedure(&self, procedure: &Procedure) -> bool {
        let is_operated = self.0.as_kv().is_some_and(|kv| kv.operated().is_some());
        matches!(procedure, Procedure::Cluster(_)) && is_operated
    }
}

struct RingFront<'a>(&'a dyn SystemUnderTest, Arc<dyn RingSystem>);

impl<'a> FrontEnd<'a> for RingFront<'a> {
    fn choose_protocol(&self, table: &mut dyn ProtocolTable<'a>) {
        table.ring(self.1.clone());
    }

    fn check_services(&self, name: &str, plan: &Plan) -> Result<(), String> {
        let missing = (!has_only(plan, KvOp::is_for_ring)).then_some("service on Raft");
        check_built_in(self.0, name, plan, missing)
    }

    fn has_procedure(&self, procedure: &Procedure) -> bool {
        matches!(procedure, Procedure::Ring(_)) && self.1.operated().is_some()
    }

    fn ring_capabilities(&self) -> RingCapabilities {
        self.1.options().ring_capabilities
    }

    fn key_placement(&self) -> Option<Arc<dyn RingSystem>> {
        Some(self.1.clone())
    }
}

struct BlackBoxFront<'a>(&'a dyn BlackBox);

impl<'a> FrontEnd<'a> for BlackBoxFront<'a> {
    fn choose_protocol(&self, table: &mut dyn ProtocolTable<'a>) {
        table.black_box(self.0);
    }

    fn has_own_calls(&self) -> bool {
        true
    }

    fn check_services(&self, name: &str, plan: &Plan) -> Result<(), String> {
        if !has_only(plan, is_custom) {
            return Err(format!("the clients of `{name}` have only `custom` operations"));
        }
        Ok(())
    }

    fn check_plan(&self, plan: &Plan) -> Result<(), String> {
        self.0.check_plan(plan)
    }

    fn reported_checks(&self) -> Vec<&'static CheckInfo> {
        self.0.checks()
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
    system: &dyn SystemUnderTest,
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
