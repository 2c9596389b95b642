//! How a server and the service on top of it interact.

use super::code::CodeObserver;
use crate::checks::CheckInfo;
use bytes::Bytes;
use futures::future::BoxFuture;
use labrpc::{Index, Members, NodeId, Term};
use std::fmt;
use std::sync::Arc;

/// A server as its service sees it. `start`, `state` and `snapshot` are the course's `Start`,
/// `GetState` and `Snapshot`.
pub trait RaftPeer: Send + Sync {
    /// Appends a command to the log if this server believes that it leads. Returns the index and
    /// term that the command has if it commits, or `None` if this server does not lead.
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>>;

    /// The current term, and whether this server believes that it leads.
    fn state(&self) -> (Term, bool);

    /// Accepts a snapshot of the service's state at `index`. Raft may discard the log up to there.
    fn snapshot(&self, index: Index, content: Bytes);

    /// The service has applied all entries up to `index`.
    fn applied(&self, index: Index) {
        let _ = index;
    }

    /// Starts a leadership transfer to another server. The transfer may fail.
    fn transfer(&self, to: NodeId) {
        let _ = to;
    }

    /// Proposes the next membership change towards a cluster of exactly these voters, if this
    /// server leads.
    ///
    /// Returns true if the cluster has exactly these voters and this configuration is committed;
    /// false if the call has proposed a change. `None`: the server cannot propose a change now.
    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        let _ = voters;
        Box::pin(std::future::ready(None))
    }

    /// Waits until a read of the service's state sees every command that was committed before this
    /// call, and returns the index that the service has reached. `None`: the server cannot confirm
    /// that it leads.
    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(std::future::ready(None))
    }

    /// For how long `start` may block while the server runs. By default it returns at once.
    fn start_may_block_for(&self) -> std::time::Duration {
        std::time::Duration::ZERO
    }

    /// The queues that are empty when the server has no work, with their lengths.
    fn queue_lengths(&self) -> Vec<(&'static str, usize)> {
        Vec::new()
    }
}

/// What a server delivers to its service.
#[derive(Clone, Debug)]
pub enum ApplyMsg {
    /// Apply a command.
    Command {
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if known.
        term: Option<Term>,
        /// The command.
        command: Bytes,
    },
    /// An entry without a command is committed.
    Noop {
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if known.
        term: Option<Term>,
    },
    /// A membership change is committed.
    Membership {
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if known.
        term: Option<Term>,
        /// The new membership.
        members: Members,
    },
    /// Replace the state with a snapshot.
    Snapshot {
        /// The last entry that the snapshot covers.
        index: Index,
        /// The content that a service passed to [`RaftPeer::snapshot`], on this or another server.
        content: Bytes,
    },
}

/// Receives the steps of a server that has its own state machine.
///
/// The server reports each step when it happens, before any client can see its effect.
#[derive(Clone)]
pub struct ServiceObserver {
    observe: Arc<dyn Fn(ServiceEvent<'_>) + Send + Sync>,
    violate: Arc<dyn Fn(&'static CheckInfo, String) + Send + Sync>,
    uses: Arc<dyn Fn(Members) + Send + Sync>,
    code: Option<Arc<dyn CodeObserver>>,
}

impl ServiceObserver {
    /// An observer that passes each event to this function.
    pub fn new(observe: impl Fn(ServiceEvent<'_>) + Send + Sync + 'static) -> ServiceObserver {
        let violate = |check: &'static CheckInfo, detail: String| panic!("{}: {detail}", check.id);
        ServiceObserver {
            observe: Arc::new(observe),
            violate: Arc::new(violate),
            uses: Arc::new(drop),
            code: None,
        }
    }

    /// Also follows the instrumented code of the server.
    pub fn with_code(self, code: Arc<dyn CodeObserver>) -> ServiceObserver {
        ServiceObserver { code: Some(code), ..self }
    }

    /// `None` if the observer belongs to no run.
    pub fn code(&self) -> Option<&dyn CodeObserver> {
        self.code.as_deref()
    }

    /// Also passes on the members that the server uses.
    pub fn on_members(self, uses: impl Fn(Members) + Send + Sync + 'static) -> ServiceObserver {
        ServiceObserver { uses: Arc::new(uses), ..self }
    }

    /// Reports the configuration by which the server now counts votes and copies. The check
    /// `members-in-use` compares it with the log that the server's events have shown so far.
    pub fn uses_members(&self, members: Members) {
        (self.uses)(members);
    }

    /// Also passes on the violations that the server reports itself.
    pub fn on_violation(
        self,
        violate: impl Fn(&'static CheckInfo, String) + Send + Sync + 'static,
    ) -> ServiceObserver {
        ServiceObserver { violate: Arc::new(violate), ..self }
    }

    /// Reports a violation that only the node can see, at the latest event. The run ends unless
    /// the plan disables the check. A [checker](super::RunChecker) of the system must list it.
    ///
    /// # Panics
    /// If the observer belongs to no run.
    pub fn violate(&self, check: &'static CheckInfo, detail: String) {
        (self.violate)(check, detail);
    }

    /// Reports a step.
    pub fn notify(&self, event: ServiceEvent<'_>) {
        (self.observe)(event);
    }
}

impl fmt::Debug for ServiceObserver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServiceObserver")
    }
}

/// A step of a server that has its own state machine.
#[derive(Clone, Copy, Debug)]
pub enum ServiceEvent<'a> {
    /// The server applied an entry.
    Applied {
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if known.
        term: Option<Term>,
        /// The command, if the entry has one.
        command: Option<&'a Bytes>,
        /// Whether this entry executed the operation of a client. False for a duplicate, and for an
        /// operation that the service refuses.
        executed: bool,
        /// The digest of the state after the entry.
        digest: u64,
    },
    /// The server refused a request because of its state, for example because it does not own the
    /// shard. Duplicates and expired sessions are not reported.
    RefusedByState {
        /// The last entry that the server had applied.
        index: Index,
        /// The command as the log holds it, or the encoded query.
        request: &'a Bytes,
        /// Whether the request is a query.
        is_query: bool,
    },
    /// A snapshot replaced the state.
    Restored {
        /// The last entry that the snapshot covers.
        index: Index,
        /// The digest of the state.
        digest: u64,
    },
    /// The server applied an entry that changes the membership. Such an entry has no command.
    Reconfigured {
        /// The index of the entry.
        index: Index,
        /// The term of the entry, if known.
        term: Option<Term>,
        /// The new membership.
        members: &'a Members,
        /// The digest of the state after the entry.
        digest: u64,
    },
}
