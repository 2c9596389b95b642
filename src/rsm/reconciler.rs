//! Background work of a leader, such as fetching data from another group.
//!
//! A reconciler is level-triggered: it compares the replicated state with the work in progress and
//! starts whatever the state still requires. It never reacts to a single log entry. Therefore a new
//! leader continues the work of the previous one, even after a restart from a snapshot.

use super::machine::StateMachine;
use crate::raft::Node;
use labrpc::Term;
use std::task::{Context, Poll};
use std::time::Duration;

/// How long a server waits before it polls its reconciler again after Raft has rejected a command
/// of the reconciler. If the log was only full, the server itself proposes the command again, at
/// the latest after this time.
pub const ERROR_BACKOFF: Duration = Duration::from_millis(20);

/// Background work of a service. The driver of each server polls it.
pub trait Reconciler<M: StateMachine>: Send {
    /// Advances the work that `machine` requires and returns commands for the log, in order.
    ///
    /// `leader_term` is the term that this server leads, or `None`. When it changes, the reconciler
    /// must drop all work in progress.
    ///
    /// `in_log` counts the returned commands whose outcome is not known yet. A command can also be
    /// lost. So when `in_log` is zero, the reconciler computes the outstanding work from the state
    /// again.
    ///
    /// The reconciler owns the futures that it waits for and polls them with `context`.
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        machine: &M,
        leader_term: Option<Term>,
        in_log: usize,
    ) -> Vec<M::Command>;

    /// Returned commands still wait for room in the log. So the command of a client that has
    /// arrived until now may get an earlier entry.
    fn on_delay(&mut self) {}

    /// Updates a command that has waited, just before it is proposed.
    fn renew(&mut self, _command: &mut M::Command) {}

    /// Returns what to log in place of a client's command, if anything. `Pending` holds the command
    /// back, and a leader must then count as [behind](Reconciler::is_behind) until it is ready.
    fn prepare(&mut self, _machine: &M, _command: &M::Command) -> Poll<Option<M::Command>> {
        Poll::Ready(None)
    }

    /// Gives the reconciler its server's Raft node, before the first poll.
    fn attach(&mut self, _node: &Node) {}

    /// Whether [`Reconciler::is_behind`] can ever be true. If so, a new leader counts as one
    /// only when it has applied all earlier entries.
    fn can_fall_behind(&self) -> bool {
        false
    }

    /// Whether clients would notice that work is overdue. A leader holds their requests back until
    /// the work is done, unless the disks are too full. A follower sends them to the leader.
    fn is_behind(&self, _machine: &M) -> bool {
        false
    }
}
