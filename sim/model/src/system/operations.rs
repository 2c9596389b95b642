//! What the procedures of any system get from the laboratory, and how they end.

use futures::future::BoxFuture;
use labrpc::NodeId;

/// The processes and disks of the servers, as an operator controls them. A change takes time, so
/// an interruption can fall between two changes.
pub trait Machines: Send + Sync {
    /// Starts a server, unless it runs.
    fn start(&self, server: NodeId) -> BoxFuture<'_, ()>;

    /// Stops a server. Returns whether it was running.
    fn stop(&self, server: NodeId) -> BoxFuture<'_, bool>;

    /// Gives a server an empty disk. If a fault has started the server again, it stops first.
    fn wipe(&self, server: NodeId) -> BoxFuture<'_, ()>;

    /// Whether the disk of a server has any file.
    fn has_files(&self, server: NodeId) -> bool;
}

/// A call of [`Machines`] that has taken effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
#[allow(missing_docs)] // see the methods
pub enum MachineChange {
    Start,
    Stop,
    Wipe,
}

/// Why one attempt of a procedure has not succeeded.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ProcedureFailure {
    /// The procedure says that it has given up no server and no data.
    Refused(String),
    /// The procedure says that a part of its work may be done.
    Unfinished(String),
    /// The operator has killed it.
    Interrupted,
}
