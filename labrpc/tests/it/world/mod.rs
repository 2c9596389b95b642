//! A small simulated world for tests: nodes run closures, and the observer records every event.

use labrpc::sim::{
    BootFn, DiskConditions, EventTime, Finished, NetConditions, Observed, Observer, RunLimits,
    Setup, SimCommand, SimHandle, View, run,
};
use labrpc::{Env, NodeId};
use std::future::Future;
use std::sync::Arc;

pub const S1: NodeId = NodeId(1);
pub const S2: NodeId = NodeId(2);

/// An observer that records every event as text.
#[derive(Default)]
pub struct TextObserver(pub Vec<String>);

impl Observer for TextObserver {
    fn observe(
        &mut self,
        stamp: EventTime,
        seen: &Observed<'_>,
        _: &View<'_>,
        _: &mut Vec<SimCommand>,
    ) {
        self.0.push(format!("{} {seen:?}", stamp.at));
    }
}

/// Runs a simulation with a [`TextObserver`] as observer, on a separate thread. Returns the result,
/// the log and the digest.
pub fn world<T, F>(
    seed: u64,
    net: NetConditions,
    main: impl FnOnce(SimHandle) -> F + Send + 'static,
) -> (T, Vec<String>, u64)
where
    T: Send + 'static,
    F: Future<Output = T>,
{
    std::thread::spawn(move || {
        let setup = Setup {
            seed,
            schedule: seed,
            net,
            limits: RunLimits::default(),
            observer: Box::new(TextObserver::default()),
        };
        let Finished { outcome, observer, digest, .. } = run(setup, main);
        let observer: Box<dyn std::any::Any> = observer;
        (
            outcome.unwrap_or_else(|ending| panic!("{ending:?}")),
            observer.downcast::<TextObserver>().unwrap().0,
            digest,
        )
    })
    .join()
    .unwrap()
}

/// Turns a closure into the entry point of a node.
pub fn boot_fn<F: Future<Output = ()> + Send + 'static>(
    boot: impl Fn(Env) -> F + Send + Sync + 'static,
) -> BootFn {
    Arc::new(move |env| Box::pin(boot(env)))
}

/// Adds a node with a healthy disk and boots it.
pub fn start(sim: &SimHandle, node: NodeId, boot_fn: BootFn) {
    sim.add_node(node, DiskConditions::default(), boot_fn);
    sim.execute(SimCommand::Boot { node });
}
