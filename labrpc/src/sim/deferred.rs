//! The pump: the world's own task for deferred work, which is not possible under the world's lock
//! or inside a timer callback.

use super::env::SimEnv;
use super::tasks;
use super::world::{Deferred, SharedWorld};
use crate::env::Env;
use crate::id::NodeId;
use madsim::runtime::Handle;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

/// Runs until it is dropped.
pub(crate) async fn pump(shared: Arc<SharedWorld>, handle: Handle) {
    poll_fn(|context| {
        loop {
            let deferred = {
                let mut world = shared.lock();
                world.timer.set_pump_waker(context.waker());
                world.pump();
                if world.deferred.is_empty() {
                    return Poll::Pending;
                }
                std::mem::take(&mut world.deferred)
            };
            for what in deferred {
                execute(what, &shared, &handle);
            }
        }
    })
    .await
}

/// Executes deferred work. This can run the nodes' code, so the caller must not hold the world's
/// lock.
fn execute(what: Deferred, shared: &Arc<SharedWorld>, handle: &Handle) {
    match what {
        Deferred::Kill(machine) => handle.kill(machine.id()),
        Deferred::Pause(machine) => handle.pause(machine.id()),
        Deferred::Resume(machine) => handle.resume(machine.id()),
        Deferred::Start(node) => start(node, shared, handle),
    }
}

/// Starts a node. Each boot uses a new madsim node: restarting the existing one could run the new
/// boot before the old one is dropped. A node that halted because a peer refused it cannot start
/// again from the same disk.
fn start(node: NodeId, shared: &Arc<SharedWorld>, handle: &Handle) {
    let (boot_fn, id) = {
        let world = shared.lock();
        let entry = &world.nodes[node.slot()];
        let can_start = entry.state == super::node::NodeState::Down && !entry.host.is_refused;
        (can_start.then(|| entry.boot_fn.clone()).flatten(), world.identity(node))
    };
    let Some(boot_fn) = boot_fn else { return };
    let machine = handle.create_node().build();
    let boot_id = shared.lock().boot(node, machine.clone());
    let env = Env::simulated(SimEnv {
        shared: shared.clone(),
        id,
        boot_id,
        machine: machine.clone(),
        unique_numbers: Default::default(),
    });
    shared.probe.boots.lock().push((machine.id(), env.clone()));
    // The task also calls `boot_fn`, so a panic before the first await is caught as well.
    let boot = async move { boot_fn(env).await };
    tasks::spawn_in_boot(shared, &machine, (boot_id, None), Box::pin(boot));
}
