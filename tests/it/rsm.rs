//! The server and the clerk of a replicated service, each on its own. The test plays all other
//! nodes, so it decides which message arrives when.

mod clerk;
mod server;
mod wall_clock;

mod sum;
mod sum_server;

use crate::world::run;
use labrpc::sim::{
    BootFn, DiskConditions, DurationRange, NetConditions, SimCommand, SimDuration, SimHandle,
};
use labrpc::{Env, NodeId};
use std::sync::{Arc, Mutex};
use std::time::Duration;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Executes a test on a network whose delay is negligible.
fn simulate<F: Future<Output = ()>>(test: impl FnOnce(SimHandle) -> F + Send + 'static) {
    let delay = DurationRange::exactly(SimDuration::micros(1));
    run(1, NetConditions { delay, ..NetConditions::default() }, test);
}

/// Boots a node that runs nothing, and returns its environment. Its disk has no latency.
async fn idle_node(lab: &SimHandle, node: NodeId) -> Env {
    let booted = Arc::new(Mutex::new(None));
    let into = booted.clone();
    let booter: BootFn = Arc::new(move |env: Env| {
        *into.lock().unwrap() = Some(env);
        Box::pin(async {})
    });
    let disk = DiskConditions { sync: DurationRange::ZERO, ..DiskConditions::default() };
    lab.add_node(node, disk, booter);
    lab.execute(SimCommand::Boot { node });
    lab.sleep(ms(1)).await;
    booted.lock().unwrap().take().expect("the node has booted")
}
