//! Tasks of the runner that wait for the state of the cluster to change.

use labrpc::sim::NodeSet;
use labrpc::{Index, NodeId};
use std::task::Waker;

/// What a task waits for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Interest {
    /// One of these servers has applied all entries up to this index.
    Applied(NodeSet, Index),
    /// A role has changed, a server has started or stopped, or a rule holds a message back.
    Change,
}

/// The waiting tasks.
#[derive(Default)]
pub struct Waiters(Vec<(Interest, Waker)>);

impl Waiters {
    /// Wakes the task once, when the condition that it waits for may hold.
    pub fn register(&mut self, interest: Interest, waker: &Waker) {
        // A task whose wait timed out is still registered when it waits again.
        let is_known = |(known, by): &(Interest, Waker)| *known == interest && by.will_wake(waker);
        if !self.0.iter().any(is_known) {
            self.0.push((interest, waker.clone()));
        }
    }

    pub fn wake_all(&mut self) {
        self.0.drain(..).for_each(|(_, waker)| waker.wake());
    }

    /// Wakes the tasks that wait for this server to apply `index` or an earlier entry.
    pub fn wake_applied(&mut self, node: NodeId, index: Index) {
        let is_met = |(interest, _): &mut (Interest, Waker)| match interest {
            Interest::Applied(on, wanted) => on.contains(node) && *wanted <= index,
            Interest::Change => false,
        };
        if self.0.iter_mut().any(is_met) {
            self.0.extract_if(.., is_met).for_each(|(_, waker)| waker.wake());
        }
    }
}
