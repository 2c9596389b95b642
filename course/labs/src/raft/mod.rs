//! Lab 3: Raft.
//!
//! A server is a struct with one method for each thing that can happen to it: a timeout, a message,
//! a command, a snapshot. The methods never wait, and never run at the same time, so they need no
//! locks. They act through an [`Io`]. A [`RaftNode`] calls them, and connects the server to its
//! network, its disk and its service.

mod log;
mod message;
mod node;
pub mod storage;

pub use log::{Entry, Log, Snapshot};
pub use message::{
    AppendEntries, AppendEntriesReply, AppendOutcome, InstallSnapshot, InstallSnapshotReply,
    Message, RequestVote, RequestVoteReply,
};
pub use node::{Applies, Io, RaftNode, StepPhase, boot_for_tester};

use bytes::Bytes;
use labrpc::{Index, NodeId, Term, Time};
use std::time::Duration;

/// One server of Raft. "Figure 2" and the sections refer to the extended paper.
pub trait Raft: Send + 'static {
    /// Creates the server at each boot. `saved` is the state of the last [`Io::persist`].
    fn new(config: RaftConfig, saved: Persistent, io: &mut Io) -> Self
    where
        Self: Sized;

    /// Shows the state to the tester, which checks it after each step.
    fn status(&self) -> RaftStatus<'_>;

    /// When the server wants its next [`on_timeout`](Self::on_timeout). The node asks again after
    /// each step.
    fn deadline(&self) -> Time;

    /// The deadline has come. This method must move it into the future.
    fn on_timeout(&mut self, io: &mut Io);

    /// A message has arrived. Messages can be lost, late, reordered and duplicated.
    fn on_message(&mut self, from: NodeId, message: Message, io: &mut Io);

    /// Appends a command if this server leads, and returns the index that the command has if it is
    /// ever committed. Does not wait for that.
    fn start(&mut self, command: Bytes, io: &mut Io) -> Option<Index>;

    /// The service has encoded its state after the entry `index`. The log up to there can go (§7).
    fn snapshot(&mut self, index: Index, data: Bytes, io: &mut Io);
}

/// [`Raft::new`] of some implementation.
pub type NewRaft = fn(RaftConfig, Persistent, &mut Io) -> Box<dyn Raft>;

/// The settings of a server. Use these timeouts: the limits of the scenarios depend on them.
#[derive(Clone, Debug)]
pub struct RaftConfig {
    /// This server.
    pub me: NodeId,
    /// The other servers of the cluster.
    pub peers: Vec<NodeId>,
    /// The shortest election timeout.
    pub min_election_timeout: Duration,
    /// The longest election timeout.
    pub max_election_timeout: Duration,
    /// The interval between the heartbeats of a leader.
    pub heartbeat: Duration,
}

/// The persistent state of Figure 2. On an empty disk: term 0, no vote, and an empty log.
#[derive(Debug)]
pub struct Persistent {
    /// The latest term that this server has seen.
    pub term: Term,
    /// The candidate that has this server's vote in this term.
    pub voted_for: Option<NodeId>,
    /// The log, with the snapshot that precedes it.
    pub log: Log,
}

/// The roles of §5.1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ServerRole {
    /// Answers candidates and leaders.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Accepts commands and replicates them.
    Leader,
}

/// What a server shows of itself.
#[derive(Clone, Copy, Debug)]
pub struct RaftStatus<'a> {
    /// The persistent state, as the server has it in memory.
    pub state: &'a Persistent,
    /// The current role.
    pub role: ServerRole,
    /// The highest index that the server knows to be committed.
    pub commit_index: Index,
}

/// What a server delivers to its service, in the order of the log.
#[derive(Clone, Debug)]
pub enum ApplyMsg {
    /// Apply this committed command.
    Command {
        /// The index of its entry.
        index: Index,
        /// The command.
        command: Bytes,
    },
    /// Replace the state with this snapshot.
    Snapshot(Snapshot),
}
