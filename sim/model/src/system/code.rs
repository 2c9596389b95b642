//! What a server tells the laboratory about its own source code, if that is instrumented.

use crate::plan::lock_delay::LockPlace;
use labrpc::{Index, SourceLine};
use std::sync::Arc;
use std::time::Duration;

/// Follows the code of one boot. Only a delay changes the run.
pub trait CodeObserver: Send + Sync {
    /// How long a thread must wait, at most, before it takes a lock.
    fn delay_before(&self, lock: &LockPlace) -> Duration;

    /// Names the line, as `file:line`, that causes the server's next event of this kind.
    fn locate(&self, act: CodeAct, line: Arc<str>);

    /// Gives the content of the node's next message, and the handler if it is a reply. Only a
    /// recorded run asks for the text.
    fn announce(&self, _content: &dyn Fn() -> String, _handler: Option<SourceLine>) {}

    /// Adds an event. Returns false if the server has crashed.
    fn remark(&self, remark: CodeRemark) -> bool;
}

/// A kind of event that has a line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum CodeAct {
    /// Sends a request. The arrival of the reply has the same line.
    Call,
    /// Sends a reply.
    Reply,
    /// Syncs the directory, which completes a save.
    Save,
    /// Applies the entry or restores the snapshot with this index.
    Apply(Index),
}

/// An event that only explains a run. It is no part of the digest.
#[derive(Clone, Debug)]
pub struct CodeRemark {
    /// As `file:line`.
    pub line: Option<Arc<str>>,
    /// What has happened there.
    pub what: CodeEvent,
}

/// The subject of a [`CodeRemark`].
#[derive(Clone, Debug)]
pub enum CodeEvent {
    /// A field of the server's state has a new value.
    Field {
        /// With the name of its struct.
        name: String,
        /// For people.
        value: String,
    },
    /// A delay before a lock has ended. A second remark, with a variable, follows if the thread
    /// then acts on an old value.
    Delayed {
        /// How long it has lasted.
        span: Duration,
        /// The variable that another thread has overwritten meanwhile, and the line of that write.
        overwritten: Option<(Arc<str>, Arc<str>)>,
    },
    /// An access that is part of a data race, as words such as "writes `x`".
    Race(String),
    /// A step that the key events may show, as words such as "renames `a` to `b`".
    Step(String),
}
