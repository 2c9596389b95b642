//! The parts of the final phase that protocols share: the end of the faults, and a last client.

use super::plan_runner::{PlanRunner, Stop};
use crate::monitor::Monitored;
use futures::FutureExt;
use futures::future::BoxFuture;
use labrpc::sim::{BootFn, DiskConditions, NetConditions, NodeSet, SimCommand, SimDuration};
use labrpc::{Env, NodeId};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

impl PlanRunner {
    /// Prevents new faults, and lets the protocol end the run.
    pub(super) async fn final_phase(&mut self) -> Result<(), Stop> {
        self.disarm_triggers();
        self.report_idle_crash_points();
        self.lab.execute(SimCommand::DisarmCrashes);
        self.end_second_process();
        self.end_lock_delays().await;
        self.protocol.clone().final_phase(self).await?;
        self.expect_rest().await?;
        if self.shared.plan.is_strict() && self.plan.final_phase.serve {
            self.protocol.clone().strict_ending(self).await?;
        }
        Ok(())
    }

    /// Resets the network conditions, ends the disk faults, delays and pauses of these servers, and
    /// starts the servers that are down.
    pub fn restore_servers(&self, nodes: NodeSet) {
        self.lab.execute(SimCommand::Net(NetConditions::default()));
        self.lab.with_ledger(|ledger| ledger.disk_faults.heal(nodes));
        for node in nodes.iter() {
            self.lab.execute(SimCommand::Disk { node, conditions: DiskConditions::default() });
            self.shared.set_apply_delay(node, None);
            self.lab.execute(SimCommand::ServiceTime {
                node,
                span: SimDuration::ZERO,
                kinds: Vec::new(),
            });
            self.lab.execute(SimCommand::Resume { node });
            self.lab.execute(SimCommand::Boot { node });
        }
        let failed = self.lab.with_ledger(|ledger| ledger.disk_faults.failed_since_boot());
        failed.and(nodes).iter().for_each(|node| self.restart_once(node));
    }

    /// An error that a disk returned just before its repair stops the server only afterwards. A
    /// server that stops more than a second later has no such excuse, and stays down.
    fn restart_once(&self, node: NodeId) {
        let lab = self.lab.clone();
        let boot = lab.view(|view| view.boot(node));
        self.lab.spawn(async move {
            for _ in 0..=10 {
                let failed = lab.with_ledger(|ledger| ledger.disk_faults.failed_since_boot());
                if lab.view(|view| view.boot(node)) != boot || !failed.contains(node) {
                    return;
                }
                if !lab.view(|view| view.up()).contains(node) {
                    return lab.execute(SimCommand::Boot { node });
                }
                lab.sleep(Duration::from_millis(100)).await;
            }
        });
    }

    /// Rules are faults too. The messages that they hold back are lost.
    pub fn remove_rules(&mut self) {
        self.report_unused_rules(None);
        self.lab.execute(SimCommand::RemoveAllRules);
    }

    /// Runs a task on the node of a new client. Returns whether it has ended in time.
    pub async fn run_last_client(
        &mut self,
        task: impl Fn(Env) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> bool {
        self.lab.note(None, "PHASE verify");
        self.run_last_client_within(self.plan.final_phase.within.0, task).await
    }

    /// The same with a time limit of its own. A run can have only one such client.
    pub async fn run_last_client_within(
        &mut self,
        limit: Duration,
        task: impl Fn(Env) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> bool {
        let has_ended = Arc::new(AtomicBool::new(false));
        let result = has_ended.clone();
        let booter: BootFn = Arc::new(move |env| {
            let result = result.clone();
            Box::pin(task(env).map(move |()| result.store(true, Ordering::Relaxed)))
        });
        let node = NodeId(self.plan.spare_node().0 + 1);
        self.lab.add_node(node, DiskConditions::default(), booter);
        self.lab.execute(SimCommand::Boot { node });
        let deadline = self.lab.now() + limit;
        let has_ended = |_: &mut PlanRunner| has_ended.load(Ordering::Relaxed).then_some(());
        self.wait_until(deadline, has_ended).await.is_some()
    }
}
