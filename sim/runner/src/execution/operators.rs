//! Runs the operators of a plan: interrupts and repeats their commands, and controls the machines
//! for their procedures. The protocol runs a procedure, and judges it.

use super::plan_runner::{PlanRunner, Stop};
use super::protocol::ProtocolRun;
use super::shared::Shared;
use super::stall::Cause;
use super::wait::with_deadline;
use crate::monitor::end_with_violation;
use crate::reports::{OperatorReport, OperatorStep};
use futures::future::BoxFuture;
use labrpc::sim::{
    BootFn, DiskConditions, DiskVersion, NodeSet, SimCommand, SimDuration, SimHandle,
};
use labrpc::{Env, NodeId, Time};
use sim_model::ClusterProcedure::{Members, Replace};
use sim_model::{MachineChange, Machines, OperatorCommand, Procedure, ProcedureFailure};
use sim_oracle::runner_check;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The time before each change to a machine.
const MACHINE_DELAY: Duration = Duration::from_millis(10);
/// The time before an operator repeats a command.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// Some plans limit the rate of transfers so much that a backup takes a minute.
const PROCEDURE_LIMIT: Duration = Duration::from_secs(120);

/// An operator, run as a task of its node.
#[derive(Clone)]
pub(crate) struct OperatorNode {
    pub env: Env,
    pub lab: SimHandle,
}

impl PlanRunner {
    pub(super) fn start_operators(&self) {
        for number in 1..=self.shared.plan.operators.len() as u32 {
            let (lab, shared, run) = (self.lab.clone(), self.shared.clone(), self.protocol.clone());
            let booter: BootFn = Arc::new(move |env| {
                let operator = OperatorNode { env, lab: lab.clone() };
                Box::pin(operator.run_all(number, shared.clone(), run.clone()))
            });
            let node = self.shared.plan.operator_node(number);
            self.lab.add_node(node, DiskConditions::default(), booter);
            self.lab.execute(SimCommand::Boot { node });
        }
    }

    /// Lets the operators repeat the membership changes that failed during the faults.
    pub(crate) async fn resume_unfinished_changes(&mut self) {
        self.shared.changes_resume.store(true, Ordering::Relaxed);
        let deadline = self.lab.now() + PROCEDURE_LIMIT;
        let are_done = |runner: &mut PlanRunner| {
            (runner.shared.unfinished_changes.load(Ordering::Relaxed) == 0).then_some(())
        };
        self.wait_until(deadline, are_done).await;
    }

    /// A last operator repeats each of these procedures until it succeeds.
    pub(crate) async fn expect_backup_and_restore(
        &mut self,
        protocol: Arc<dyn ProtocolRun>,
        procedures: [Procedure; 2],
    ) -> Result<(), Stop> {
        let lab = self.lab.clone();
        let commands = procedures.map(|run| OperatorCommand::new(SimDuration::ZERO, run));
        let task = move |env| -> BoxFuture<'static, ()> {
            let operator = OperatorNode { env, lab: lab.clone() };
            let protocol = protocol.clone();
            let commands = commands.clone();
            Box::pin(async move {
                for command in &commands {
                    while operator.attempt(&protocol, command, false).await.is_err() {
                        operator.lab.sleep(Duration::from_millis(100)).await;
                    }
                }
            })
        };
        self.lab.note(None, "PHASE back up");
        if self.run_last_client_within(PROCEDURE_LIMIT, task).await {
            return Ok(());
        }
        let detail = format!(
            "after all faults, a backup and its restore do not succeed within {PROCEDURE_LIMIT:?}"
        );
        self.violate_for("service", detail, Cause::unserved_client())
    }
}

impl OperatorNode {
    async fn run_all(self, number: u32, shared: Arc<Shared>, protocol: Arc<dyn ProtocolRun>) {
        let mut unfinished = None;
        for command in &shared.plan.operators[number as usize - 1].commands {
            self.lab.sleep(command.after.0).await;
            self.relink(command, |from, to| SimCommand::Cut { from, to });
            let mut result = self.attempt(&protocol, command, true).await;
            for _ in 0..command.retries {
                if result.is_err() {
                    self.lab.sleep(RETRY_PAUSE).await;
                    result = self.attempt(&protocol, command, false).await;
                }
            }
            self.relink(command, |from, to| SimCommand::Heal { from, to });
            if let Procedure::Cluster(Members { .. } | Replace { .. }) = command.run {
                unfinished = result.is_err().then_some(command);
            }
            if command.expect_success && result.is_err() {
                let detail = format!("`{}` {}", command.run, OperatorStep::Ended(result));
                end_with_violation(
                    &self.lab,
                    runner_check("availability"),
                    detail,
                    Default::default(),
                );
            }
        }
        shared.operator_finished();
        if let Some(command) = unfinished.filter(|_| shared.plan.is_strict()) {
            self.repeat_in_ending(&shared, &protocol, command).await;
        }
    }

    /// Until a membership change is complete, the controller may not list the new leader. The
    /// ending goes on even if the change fails again, because a later one may have replaced it.
    async fn repeat_in_ending(
        &self,
        shared: &Shared,
        protocol: &Arc<dyn ProtocolRun>,
        command: &OperatorCommand,
    ) {
        const ATTEMPTS: usize = 3;
        shared.unfinished_changes.fetch_add(1, Ordering::Relaxed);
        while !shared.changes_resume.load(Ordering::Relaxed) {
            self.lab.sleep(RETRY_PAUSE).await;
        }
        let command = OperatorCommand::new(SimDuration::ZERO, command.run.clone());
        for _ in 0..ATTEMPTS {
            if self.attempt(protocol, &command, false).await.is_ok() {
                break;
            }
        }
        shared.unfinished_changes.fetch_sub(1, Ordering::Relaxed);
    }

    async fn attempt(
        &self,
        protocol: &Arc<dyn ProtocolRun>,
        command: &OperatorCommand,
        is_first: bool,
    ) -> Result<(), ProcedureFailure> {
        self.report(OperatorStep::Began(command.run.clone()));
        let interruption = command.interrupt_after.filter(|_| is_first);
        let deadline = interruption.map_or(Time::NEVER, |span| self.lab.now() + span.0);
        let procedure = protocol.clone().operate(self.clone(), command.clone());
        let result = with_deadline(&self.lab, deadline, procedure).await;
        let result = result.unwrap_or(Err(ProcedureFailure::Interrupted));
        self.report(OperatorStep::Ended(result.clone()));
        result
    }

    fn relink(&self, command: &OperatorCommand, change: fn(NodeSet, NodeSet) -> SimCommand) {
        let servers = NodeSet::from_iter(command.cut_from.iter().copied());
        if !servers.is_empty() {
            self.lab.execute(change(self.env.id().into(), servers));
            self.lab.execute(change(servers, self.env.id().into()));
        }
    }

    fn report(&self, step: OperatorStep) {
        self.lab.report(&OperatorReport { operator: self.env.id(), step });
    }

    fn is_up(&self, server: NodeId) -> bool {
        self.lab.view(|view| view.is_up(server))
    }
}

impl Machines for OperatorNode {
    fn start(&self, node: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.lab.sleep(MACHINE_DELAY).await;
            self.report(OperatorStep::Changes(MachineChange::Start, node));
            self.lab.execute(SimCommand::Boot { node });
        })
    }

    fn stop(&self, node: NodeId) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.lab.sleep(MACHINE_DELAY).await;
            let was_up = self.is_up(node);
            if was_up {
                self.report(OperatorStep::Changes(MachineChange::Stop, node));
                self.lab.execute(SimCommand::Crash { node, power: false });
            }
            was_up
        })
    }

    fn wipe(&self, node: NodeId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.lab.sleep(MACHINE_DELAY).await;
            // A fork can omit one crash, and no disk may change under a running server.
            for _ in 0..2 {
                self.lab.execute(SimCommand::Crash { node, power: false });
            }
            self.report(OperatorStep::Changes(MachineChange::Wipe, node));
            self.lab.execute(SimCommand::Wipe { node });
        })
    }

    fn has_files(&self, node: NodeId) -> bool {
        self.lab.view(|view| view.disk(node, DiskVersion::Current).files().next().is_some())
    }
}
