//! The simulated backend.

use crate::conformance::world::{S1, S2, S3, TestWorld};
use crate::world;
use labrpc::sim::{
    DiskConditions, DurationRange, NetConditions, SimCommand, SimDuration, SimHandle,
};
use labrpc::{Env, NodeId};
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

type Envs = Arc<Mutex<BTreeMap<NodeId, Env>>>;

#[derive(Clone)]
pub struct Simulated {
    sim: SimHandle,
    envs: Envs,
}

impl TestWorld for Simulated {
    const BURST: u32 = 1_500;

    fn run<F: Future<Output = ()> + 'static>(body: impl FnOnce(Self) -> F + Send + 'static) {
        // A constant delay preserves the order of messages on a link, like a TCP connection.
        let calm = NetConditions {
            delay: DurationRange::exactly(SimDuration::millis(1)),
            ..NetConditions::default()
        };
        world::world(1, calm, move |sim| async move {
            let world = Simulated { sim, envs: Envs::default() };
            let envs = world.envs.clone();
            for node in [S1, S2, S3] {
                let envs = world.envs.clone();
                let boot_fn = world::boot_fn(move |env: Env| {
                    envs.lock().unwrap().insert(env.id(), env);
                    std::future::pending()
                });
                world.sim.add_node(node, DiskConditions::default(), boot_fn);
                world.boot(node).await;
            }
            body(world).await;
            envs.lock().unwrap().clear();
        });
    }

    fn env(&self, node: NodeId) -> Env {
        self.envs.lock().unwrap()[&node].clone()
    }

    async fn restart(&self, node: NodeId) {
        self.sim.execute(SimCommand::Crash { node, power: false });
        self.boot(node).await;
    }
}

impl Simulated {
    async fn boot(&self, node: NodeId) {
        self.envs.lock().unwrap().remove(&node);
        self.sim.execute(SimCommand::Boot { node });
        while !self.envs.lock().unwrap().contains_key(&node) {
            self.sim.sleep(Duration::from_micros(100)).await;
        }
    }
}
