//! The classes by which plans select messages, whatever a system calls them.

use labrpc::Direction;
use serde::{Deserialize, Serialize};

/// The role of a message in the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MessageClass {
    /// Requests for votes and pre-votes.
    VoteRequest,
    /// Replies to requests for votes and pre-votes.
    VoteReply,
    /// AppendEntries requests, heartbeats included.
    Append,
    /// Replies to AppendEntries requests.
    AppendReply,
    /// InstallSnapshot requests.
    Install,
    /// Replies to InstallSnapshot requests.
    InstallReply,
    /// Requests from clients to a service.
    ClientRequest,
    /// Replies from a service to its clients.
    ClientReply,
    /// Requests between the services of different groups, for example to move a shard.
    ServiceRequest,
    /// Replies between the services of different groups.
    ServiceReply,
    /// Requests of a follower for the index of a read (thesis 6.4).
    ReadIndex,
    /// Replies to requests for the index of a read.
    ReadIndexReply,
    /// Ring: the object of a write, from its coordinator to a replica.
    Replicate,
    /// Ring: the result of a read, from its coordinator to a replica that was behind.
    ReadRepair,
    /// Ring: a hint or a moving key, on its way to a home.
    Handoff,
    /// Ring: all messages of anti-entropy.
    AntiEntropy,
    /// Ring: all messages that collect tombstones.
    Collection,
}

impl MessageClass {
    /// All classes.
    pub const ALL: [MessageClass; 17] = [
        Self::VoteRequest,
        Self::VoteReply,
        Self::Append,
        Self::AppendReply,
        Self::Install,
        Self::InstallReply,
        Self::ClientRequest,
        Self::ClientReply,
        Self::ServiceRequest,
        Self::ServiceReply,
        Self::ReadIndex,
        Self::ReadIndexReply,
        Self::Replicate,
        Self::ReadRepair,
        Self::Handoff,
        Self::AntiEntropy,
        Self::Collection,
    ];

    /// The directions that a message of this class can have.
    pub fn directions(self) -> [Direction; 2] {
        match self {
            MessageClass::VoteRequest
            | MessageClass::Append
            | MessageClass::Install
            | MessageClass::ClientRequest
            | MessageClass::ServiceRequest
            | MessageClass::Replicate
            | MessageClass::ReadRepair
            | MessageClass::Handoff
            | MessageClass::AntiEntropy
            | MessageClass::Collection
            | MessageClass::ReadIndex => [Direction::OneWay, Direction::Request],
            MessageClass::VoteReply
            | MessageClass::AppendReply
            | MessageClass::InstallReply
            | MessageClass::ClientReply
            | MessageClass::ServiceReply
            | MessageClass::ReadIndexReply => [Direction::OneWay, Direction::Reply],
        }
    }
}
