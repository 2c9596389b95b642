//! A leaderless store: the protocol of a [`RingSystem`].

mod client;
mod final_phase;
mod monitor;
mod narrator;
mod operator;
mod strict_ending;

use crate::execution::{
    OperatorNode, PlanRunner, Protocol, ProtocolRun, Shared, Started, Stop, refuse_to_start,
};
use crate::monitor::{Monitored, ProtocolMonitor, RunLedger};
use crate::recording::Narrator;
use bytes::Bytes;
use futures::future::{BoxFuture, LocalBoxFuture};
use labrpc::sim::{SimCommand, SimHandle};
use labrpc::{Env, NodeId};
use monitor::RingMonitor;
use sim_model::plan::Client;
use sim_model::system::ring::{RingProbe, RingSetup, RingSystem};
use sim_model::{OperatorCommand, ProcedureFailure, RingInspector, RingListing, RingSpaceProbe};
use sim_oracle::RingFact;
use std::collections::BTreeSet;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};

pub struct RingProtocol(pub Arc<dyn RingSystem>);

impl Protocol for RingProtocol {
    fn narrator(&self) -> &'static dyn Narrator {
        &narrator::RingNarrator
    }

    fn monitor(&self, ledger: RunLedger) -> Box<dyn ProtocolMonitor> {
        Box::new(RingMonitor::new(ledger, self.0.clone()))
    }

    fn begin(&self, lab: SimHandle, shared: Arc<Shared>) -> Arc<dyn ProtocolRun> {
        let plan = shared.plan.clone();
        let members = (1..=plan.servers - plan.knobs.ring.spares).map(NodeId);
        Arc::new(RingRun {
            system: self.0.clone(),
            lab,
            shared,
            probes: Started::new(plan.server_count()),
            inspectors: Started::new(plan.server_count()),
            space_probes: Started::new(plan.server_count()),
            running_operations: AtomicU32::new(0),
            listed: Arc::new(Mutex::new(members.collect())),
            backup: Mutex::default(),
        })
    }
}

struct RingRun {
    system: Arc<dyn RingSystem>,
    lab: SimHandle,
    shared: Arc<Shared>,
    probes: Started<RingProbe>,
    inspectors: Started<RingInspector>,
    space_probes: Started<RingSpaceProbe>,
    running_operations: AtomicU32,
    /// The members in the file of the operators, and their latest backup with its keys.
    listed: Arc<Mutex<BTreeSet<NodeId>>>,
    backup: Mutex<Option<(Bytes, RingListing)>>,
}

impl RingRun {
    /// Causes no event, unless the fact ends the run.
    fn tell_oracle(&self, fact: RingFact) {
        let is_violated = self.lab.with_monitor_as(|monitor: &mut RingMonitor| {
            monitor.with_oracle(|oracle| fact.tell(oracle));
            monitor.ledger().violation.is_some()
        });
        if is_violated {
            self.lab.execute(SimCommand::End);
        }
    }

    /// The oracle follows only the first process of a server, and only until its crash.
    fn tell_oracle_from(&self, env: &Env, fact: RingFact) {
        let (node, boot) = (env.id(), env.boot().0);
        if !self.lab.is_second_process(env)
            && self.lab.view(|view| view.is_up(node) && view.boot(node) == boot)
        {
            self.tell_oracle(fact);
        }
    }

    async fn start(self: &Arc<Self>, env: &Env, setup: RingSetup) -> Result<RingProbe, String> {
        let Some(ring) = self.system.operated() else {
            return self.system.boot(env.clone(), setup).await;
        };
        let (run, node) = (self.clone(), env.clone());
        let on_emptied = move || {
            run.lab.with_ledger(|ledger| ledger.disk_faults.empty(node.id()));
            run.tell_oracle_from(&node, RingFact::Emptied(node.id()));
        };
        let (inspector, space) =
            ring.boot_inspected(env.clone(), setup, Box::new(on_emptied)).await?;
        self.tell_oracle_from(env, RingFact::Recovered(env.id(), inspector()));
        self.inspectors.register(env, inspector.clone());
        self.space_probes.register(env, space);
        Ok(Arc::new(move || inspector().state))
    }
}

impl ProtocolRun for RingRun {
    fn boot(self: Arc<Self>, env: Env) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (plan, reporter, node) = (&self.shared.plan, self.lab.clone(), env.clone());
            let setup = RingSetup {
                servers: plan.servers,
                knobs: plan.knobs.ring.clone(),
                bug: plan.bug.clone(),
                observer: Box::new(move |step| _ = reporter.report_from(&node, &step)),
            };
            match self.start(&env, setup).await {
                Ok(probe) => {
                    self.lab.with_monitor_as(|it: &mut RingMonitor| it.started(env.id(), &probe));
                    self.probes.register(&env, probe);
                }
                Err(why) => refuse_to_start(env, &self.lab, &why).await,
            }
        })
    }

    fn start_client(self: Arc<Self>, runner: &mut PlanRunner, client: &Client, number: u32) {
        runner.start_client_node(client, number, move |node| {
            Box::pin(client::run(self.clone(), node))
        });
    }

    fn operate(
        self: Arc<Self>,
        operator: OperatorNode,
        command: OperatorCommand,
    ) -> BoxFuture<'static, Result<(), ProcedureFailure>> {
        Box::pin(self.run_procedure(operator, command))
    }

    fn queue_lengths(&self, node: NodeId) -> Vec<(&'static str, usize)> {
        self.inspectors.get(&self.lab, node).map(|it| it().queue_lengths).unwrap_or_default()
    }

    fn final_phase(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(runner.final_phase_of_ring(self))
    }

    fn strict_ending(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(runner.strict_ending_of_ring(self))
    }
}
