//! A system that brings its own servers, clients and checks: the protocol of a [`BlackBox`].

mod client;
mod final_phase;
mod monitor;
mod referee;

use crate::execution::{PlanRunner, Protocol, ProtocolRun, Shared, Stop, refuse_to_start};
use crate::monitor::{ProtocolMonitor, RunLedger};
use crate::recording::Narrator;
use futures::future::{BoxFuture, LocalBoxFuture};
use labrpc::Env;
use labrpc::sim::SimHandle;
use referee::RunReferee;
use sim_model::plan::Client;
use sim_model::system::System;
use sim_model::system::black_box::{BlackBox, BlackBoxRun};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

pub struct BlackBoxProtocol<'a>(pub &'a dyn BlackBox);

impl Protocol for BlackBoxProtocol<'_> {
    fn narrator(&self) -> &'static dyn Narrator {
        &BlackBoxNarrator
    }

    fn monitor(&self, ledger: RunLedger) -> Box<dyn ProtocolMonitor> {
        Box::new(monitor::BlackBoxMonitor::new(ledger))
    }

    fn begin(&self, lab: SimHandle, shared: Arc<Shared>) -> Arc<dyn ProtocolRun> {
        let referee = RunReferee { lab: lab.clone(), shared: Arc::downgrade(&shared) };
        let system = self.0.begin(shared.plan.clone(), Arc::new(referee));
        Arc::new(HostedRun { system, lab, shared, open: Mutex::default() })
    }
}

struct BlackBoxNarrator;

impl Narrator for BlackBoxNarrator {
    fn promises_linearizability(&self, _: &System) -> bool {
        true
    }
}

/// The run of a black box, and what the runner keeps about it.
struct HostedRun {
    system: Arc<dyn BlackBoxRun>,
    lab: SimHandle,
    shared: Arc<Shared>,
    /// By client: the operation that it is executing.
    open: Mutex<BTreeMap<u32, serde_json::Value>>,
}

impl ProtocolRun for HostedRun {
    fn boot(self: Arc<Self>, env: Env) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            match self.system.clone().boot(env.clone()) {
                Ok(Some(probe)) => self.shared.roles.register(&env, probe.into()),
                Ok(None) => {}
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
        Box::pin(final_phase::run(self, runner))
    }
}
