//! The one process that has the clerks of all clients. Solutions number their clerks with global
//! variables, which the course's tests allow. Each call still leaves from the node of its client.

use super::objects::{GoObject, Operations, Recipe, WaitingClient};
use super::run::GoRun;
use crate::calls::{Caller, CallingClient};
use crate::frames::{BOOT, OPERATION, REQUEST};
use crate::labs::{Design, Lab};
use crate::process::{CommonFrames, GoProcess};
use labrpc::{Env, NodeId, lock};
use sim::system::ServiceObserver;
use sim_wasm::{GuestFrame, GuestSetup};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Solutions make ids from the time, so two readings of the clock must differ.
pub(super) const CLOCK_STEP: Duration = Duration::from_micros(1);

pub(super) struct ClerkProcess {
    operations: Arc<Operations>,
    /// The nodes of clients follow these.
    servers: u32,
    longest_operation: Duration,
    clients: Mutex<BTreeMap<NodeId, Caller>>,
    /// By the numbers of objects.
    callers: Mutex<BTreeMap<u64, Caller>>,
}

impl ClerkProcess {
    /// Runs the process on the node of a client. Such a node never crashes.
    pub(super) fn start(run: &Arc<GoRun>, node: &Env) -> Arc<ClerkProcess> {
        let name = match (run.part.lab, run.part.checkout.design) {
            (Lab::Shards, Design::Since2025) => "a clerk or controller",
            _ => "a clerk",
        };
        let process = GoProcess::new(run.part, node.clone(), name.into(), run.observer(node));
        process.input.send_frame(BOOT, &run.boot_numbers(node.id(), 0, process.draw_seed()), &[]);
        let (operations, (clients, callers)) =
            (Operations::new(process.clone()), Default::default());
        let (servers, longest_operation) =
            (run.plan.server_count(), super::plans::longest_operation(&run.plan));
        let clerks =
            Arc::new(ClerkProcess { operations, servers, longest_operation, clients, callers });
        let mut common = CommonFrames::new(process.clone(), false);
        let (owner, bug, run) = (clerks.clone(), run.plan.bug.as_deref(), run.clone());
        let handle = move |frame: GuestFrame| match (frame.kind, &*frame.numbers) {
            (REQUEST, &[id, to, site, object]) => {
                let caller = lock(&owner.callers).get(&object).cloned();
                let caller = caller.ok_or_else(|| common.process.intrusion())?;
                common.call((id, site), run.route(caller, to, &frame.data), frame.data)
            }
            (OPERATION, &[id]) => {
                owner.operations.complete(id, frame.data);
                Ok(())
            }
            _ => common.handle(frame),
        };
        process.run(
            (GuestSetup { wall_clock_step: CLOCK_STEP, ..GuestSetup::default() }, bug),
            handle,
        );
        clerks
    }

    pub(super) fn admit(&self, node: &Env, observer: ServiceObserver) {
        let probes = self.operations.process.probes.with_observer(observer);
        lock(&self.clients).insert(node.id(), Caller { env: node.clone(), probes, client: None });
    }

    pub(super) fn make(&self, client: &shardlab_labs::Env, recipe: &Recipe<'_>) -> GoObject {
        let (number, answers) = (lock(&self.callers).len() as u64 + 1, Arc::default());
        let unmade = Arc::new(Some(recipe.operation()).into());
        let object =
            GoObject { unmade, operations: self.operations.clone(), number, answers, client: None };
        self.assign(object, client)
    }

    /// From now on, the calls of the object leave from this client, and pass its gate.
    pub(super) fn assign(&self, object: GoObject, gate: &shardlab_labs::Env) -> GoObject {
        let client = Some(CallingClient { gate: gate.clone(), answers: object.answers.clone() });
        let caller = Caller { client, ..lock(&self.clients)[&gate.me()].clone() };
        lock(&self.callers).insert(object.number, caller);
        let number = gate.me().0 - self.servers;
        GoObject {
            client: Some(WaitingClient {
                env: gate.clone(),
                number,
                limit: self.longest_operation,
            }),
            ..object
        }
    }
}
