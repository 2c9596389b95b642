//! A leaderless store: the protocol of a [`RingSystem`].

mod client;
mod final_phase;
mod monitor;
mod narrator;

use crate::execution::{PlanRunner, Protocol, ProtocolRun, Shared, Started, Stop, refuse_to_start};
use crate::monitor::{Monitored, ProtocolMonitor, RunLedger};
use crate::recording::Narrator;
use futures::future::{BoxFuture, LocalBoxFuture};
use labrpc::Env;
use labrpc::sim::SimHandle;
use monitor::RingMonitor;
use sim_model::plan::Client;
use sim_model::system::ring::{RingProbe, RingSetup, RingSystem};
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

pub struct RingProtocol(pub Arc<dyn RingSystem>);

impl Protocol for RingProtocol {
    fn narrator(&self) -> &'static dyn Narrator {
        &narrator::RingNarrator
    }

    fn monitor(&self, ledger: RunLedger) -> Box<dyn ProtocolMonitor> {
        Box::new(RingMonitor::new(ledger))
    }

    fn begin(&self, lab: SimHandle, shared: Arc<Shared>) -> Arc<dyn ProtocolRun> {
        let (system, probes) = (self.0.clone(), Started::new(shared.plan.server_count()));
        Arc::new(RingRun { system, lab, shared, probes, running_operations: AtomicU32::new(0) })
    }
}

struct RingRun {
    system: Arc<dyn RingSystem>,
    lab: SimHandle,
    shared: Arc<Shared>,
    probes: Started<RingProbe>,
    running_operations: AtomicU32,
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
            match self.system.boot(env.clone(), setup).await {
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

    fn final_phase(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(runner.final_phase_of_ring(self))
    }
}
