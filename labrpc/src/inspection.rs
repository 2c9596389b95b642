//! What the nodes of a simulated run show about themselves once the run has stopped.

use crate::env::Env;
use crate::event::SourceLine;
use crate::id::NodeId;
use std::time::Duration;

/// The [activity](Thread::activity) of a task whose panic has ended the run.
pub const PANICS: &str = "panics";

/// A task or a goroutine, and what it waits for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Thread {
    /// Where it runs.
    pub node: NodeId,
    /// What its language calls it, such as `goroutine`.
    pub noun: &'static str,
    /// Unique within its node, if the language has such numbers.
    pub number: Option<u64>,
    /// What must happen before it can continue.
    pub blockage: Blockage,
    /// The same for people, as in `waits for a lock`.
    pub activity: String,
    /// The calls in the program under test, the innermost first.
    pub stack: Vec<Frame>,
    /// The line that started it.
    pub origin: Option<String>,
    /// How long it has not run, if that is known.
    pub idle: Option<Duration>,
    /// The line that took the lock for which it waits.
    pub wanted_lock: Option<String>,
    /// The number of the thread that took it.
    pub holder: Option<u64>,
    /// The line at which it took a lock for which a thread waits.
    pub held_lock: Option<String>,
}

/// What a thread waits for. The earlier variants are more likely to explain a hang.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Blockage {
    /// A lock.
    Lock,
    /// A receiver for its message on a channel.
    Send,
    /// Any other signal from a thread of its node.
    Thread,
    /// The reply to a call.
    Reply,
    /// A timer, a message, the disk, or its turn.
    Outside,
    /// Nothing: the run has stopped in the middle of its work.
    Running,
}

/// A call on a stack.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Frame {
    /// The name of the function, without its package.
    pub function: String,
    /// As `file:line`. Rust code has this only with debug information.
    pub place: Option<String>,
}

/// A part of a node's state.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Field {
    /// Whose state it is.
    pub node: NodeId,
    /// As in the source.
    pub name: String,
    /// For people.
    pub value: String,
    /// The line that last assigned it, if that is known.
    pub place: Option<String>,
}

/// A point at which the replicas of a group must have equal states.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StateMark {
    /// The replica.
    pub node: NodeId,
    /// The last entry of the log that its state includes.
    pub index: u64,
    /// How it has got there.
    pub origin: StateOrigin,
    /// Equal for equal states. `None` if the replica cannot compute one cheaply.
    pub digest: Option<u64>,
}

/// How a replica has reached a state. The later variants are more likely to go wrong.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum StateOrigin {
    /// It has applied the entry.
    Log,
    /// It has taken a snapshot, and this is the state that would be restored from it.
    NewSnapshot,
    /// It has restored a snapshot.
    Snapshot,
    /// It has got a later entry, but neither this one nor a snapshot.
    Gap,
}

impl Env {
    /// Names the line on whose behalf this node causes its next event, which must follow at once.
    /// Recordings of simulated runs show this line.
    #[inline(always)]
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    pub fn locate(&self, source: SourceLine) {
        #[cfg(feature = "sim")]
        if crate::sim::is_traced() {
            crate::sim::locate(self, source);
        }
    }

    /// Tells a recorded run that this replica has applied the log up to an index. If the result is
    /// true, the run has stopped here, and the caller must now [show](Env::show_state) its state.
    /// Only a recorded run calls `mark`.
    #[inline(always)]
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    pub fn mark_state(&self, mark: impl FnOnce() -> Option<StateMark>) -> bool {
        #[cfg(feature = "sim")]
        return crate::sim::is_traced() && mark().is_some_and(crate::sim::mark_state);
        #[cfg(not(feature = "sim"))]
        false
    }

    /// Shows a part of the node's state to `shardlab debug`. Call this in each poll of the task
    /// that owns the value. It does nothing unless a simulated run has stopped for inspection.
    #[inline(always)]
    #[cfg_attr(not(feature = "sim"), allow(unused_variables))]
    pub fn show_state(&self, name: &str, value: &dyn std::fmt::Debug) {
        #[cfg(feature = "sim")]
        if crate::sim::is_inspected() {
            let (node, name, value) = (self.id(), name.into(), format!("{value:?}"));
            crate::sim::show_field(Field { node, name, value, place: None });
        }
    }
}
