//! The runner's only path to a system under test.

use super::operators::OperatorNode;
use super::plan_runner::{PlanRunner, Stop};
use super::shared::Shared;
use crate::monitor::{ProtocolMonitor, RunLedger};
use crate::recording::Narrator;
use bytes::Bytes;
use futures::future::{BoxFuture, LocalBoxFuture};
use labrpc::sim::{NodeSet, SimHandle};
use labrpc::{Env, Index, NodeId, Time};
use sim_model::plan::Client;
use sim_model::{OperatorCommand, ProcedureFailure};
use sim_oracle::Stalemate;
use std::future::ready;
use std::sync::Arc;

/// A way to run and to judge a system.
pub trait Protocol {
    fn narrator(&self) -> &'static dyn Narrator;

    /// Creates the checks of one run, before its world exists.
    fn monitor(&self, ledger: RunLedger) -> Box<dyn ProtocolMonitor>;

    /// Creates the state of this run, before any node starts.
    fn begin(&self, lab: SimHandle, shared: Arc<Shared>) -> Arc<dyn ProtocolRun>;
}

/// One run of a [`Protocol`]. It outlives the boots of all nodes.
pub trait ProtocolRun: Send + Sync {
    /// Runs on a server at each boot. A server that can lead registers in [`Shared::roles`].
    fn boot(self: Arc<Self>, env: Env) -> BoxFuture<'static, ()>;

    /// Starts a client of the plan. `number` counts from 1.
    fn start_client(self: Arc<Self>, runner: &mut PlanRunner, client: &Client, number: u32);

    /// Ends the faults, and demands what the protocol promises afterwards.
    fn final_phase(
        self: Arc<Self>,
        runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>>;

    /// Continues a [strict](sim_model::plan::Plan::is_strict) run after its final phase.
    fn strict_ending(
        self: Arc<Self>,
        _runner: &mut PlanRunner,
    ) -> LocalBoxFuture<'_, Result<(), Stop>> {
        Box::pin(ready(Ok(())))
    }

    /// Runs one attempt of a procedure, and checks what it has done. An interruption drops the
    /// future.
    fn operate(
        self: Arc<Self>,
        _operator: OperatorNode,
        _command: OperatorCommand,
    ) -> BoxFuture<'static, Result<(), ProcedureFailure>> {
        unreachable!("the plan fits the system under test")
    }

    // --- requests of a plan to one server. By default, the server declines.

    /// Returns the index of the command, if the server accepts it before the deadline.
    fn propose(
        &self,
        _node: NodeId,
        _command: Bytes,
        _deadline: Time,
    ) -> BoxFuture<'_, Option<Index>> {
        Box::pin(ready(None))
    }

    /// Asks for an index to read at, and reports the answer to the monitor.
    fn read(&self, _node: NodeId, _deadline: Time) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    /// Asks a leader to hand its role to another server.
    fn transfer(&self, _leader: NodeId, _to: NodeId) {}

    /// Requests the next membership change towards these voters. Returns whether the server
    /// confirms that the group has them.
    fn reconfigure(&self, _node: NodeId, _voters: NodeSet, _deadline: Time) -> BoxFuture<'_, bool> {
        Box::pin(ready(false))
    }

    /// The queues of a running server that are empty when it has no work, with their lengths.
    fn queue_lengths(&self, _node: NodeId) -> Vec<(&'static str, usize)> {
        Vec::new()
    }

    /// What the state of the servers adds to the message of a timeout.
    fn stalemate(&self, _: &PlanRunner) -> Option<Stalemate> {
        None
    }

    /// Whether a correct system survives if this log of a server is cut to `len` bytes.
    fn survives_truncation(
        &self,
        _runner: &PlanRunner,
        _node: NodeId,
        _log: &str,
        _len: u64,
    ) -> bool {
        false
    }
}
