//! What becomes of a server that boots: it starts, or it refuses to.

use crate::monitor::Monitored;
use labrpc::sim::{SimCommand, SimHandle};
use labrpc::{Env, NodeId, lock};
use std::sync::Mutex;

/// For each server: the latest boot that has started, and a handle to it.
pub struct Started<T>(pub(super) Mutex<Vec<Option<(u32, T)>>>);

impl<T: Clone> Started<T> {
    /// `servers` counts the servers of all groups.
    pub fn new(servers: u32) -> Started<T> {
        Started(Mutex::new(vec![None; servers as usize + 1]))
    }

    pub fn register(&self, env: &Env, handle: T) {
        lock(&self.0)[env.id().slot()] = Some((env.boot().0, handle));
    }

    /// The handle, if the server is up and its current boot has registered it.
    pub fn get(&self, lab: &SimHandle, node: NodeId) -> Option<T> {
        let (boot, handle) = lock(&self.0).get(node.slot())?.clone()?;
        lab.view(|view| view.is_up(node) && view.boot(node) == boot).then_some(handle)
    }
}

/// Reports that a server refuses to start from its disk, and ends its boot.
pub async fn refuse_to_start(env: Env, lab: &SimHandle, why: &str) {
    let node = env.id();
    // The oracle follows only the first process of each server.
    if !lab.is_second_process(&env) {
        // A crash during the boot fails a blocking disk, but is no refusal.
        if !lab.view(|view| view.is_up(node)) {
            return;
        }
        lab.note(Some(node), &format!("REFUSES to start: {why}"));
        if lab.with_ledger(|ledger| ledger.report_refusal(node, why)) {
            lab.execute(SimCommand::End);
        }
    }
    env.halt(why).await;
}
