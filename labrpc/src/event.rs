//! Protocol events: the vocabulary in which a protocol reports what it does.
//!
//! A protocol reports its steps with [`crate::Env::emit`]. In the simulator, events feed the
//! oracle, the trace and the coverage marks. On a real node, they feed the log and the counters.
//!
//! An event is a claim by the protocol. The oracle does not trust such claims: where possible, it
//! compares them with the disks and the messages.

use crate::id::NodeId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

/// The line of code that caused an event.
pub type SourceLine = &'static std::panic::Location<'static>;

/// A Raft term (§5.1): a logical clock that numbers elections. Term 0 precedes the first election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(pub u64);

impl Term {
    /// The term after this one.
    pub const fn next(self) -> Term {
        Term(self.0 + 1)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("T{}", self.0))
    }
}

impl fmt::Debug for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A position in a Raft log. The first entry has index 1; the last index of an empty log is 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Index(pub u64);

impl Index {
    /// The index after this one.
    pub const fn next(self) -> Index {
        Index(self.0 + 1)
    }

    /// The index before this one; 0 stays 0.
    pub const fn prev(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("#{}", self.0))
    }
}

impl fmt::Debug for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The role of a server in its term.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum Role {
    /// Replicates the leader's log and answers requests for votes.
    Follower,
    /// Asks whether it could win an election, without incrementing any term (thesis 9.6).
    PreCandidate,
    /// Requests votes.
    Candidate,
    /// Replicates its log to the other servers.
    Leader,
}

/// Why a server refused a vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum VoteRefusal {
    /// The term of the request is older than the voter's term.
    StaleTerm,
    /// The server voted for another candidate in this term (§5.2).
    AlreadyVoted,
    /// The candidate's log is less up-to-date than the voter's (§5.4.1).
    LogBehind,
    /// The voter leads, or may have received a message from a leader within the election timeout
    /// (§6, thesis 4.2.3).
    LeaderActive,
}

/// The payload of a log entry.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum EntryPayload {
    /// No payload: the entry that a leader appends at the start of its term (§8).
    Noop,
    /// A command for the replicated service.
    Command(Bytes),
    /// A new cluster membership.
    Membership(Box<Members>),
}

/// The membership of a cluster (thesis 4). All lists are in ascending order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Members {
    /// Servers that vote and that count towards a commit quorum.
    pub voters: Vec<NodeId>,
    /// Servers that receive the log but do not count towards any quorum.
    pub learners: Vec<NodeId>,
    /// In a joint configuration (§6), the old sets of voters. Each decision then also needs a
    /// quorum of each of them.
    pub outgoing: Vec<Vec<NodeId>>,
}

impl Members {
    /// A configuration with one set of voters.
    pub fn new(voters: Vec<NodeId>, learners: Vec<NodeId>) -> Members {
        Members { voters, learners, outgoing: Vec::new() }
    }

    /// A configuration with these sets of voters, the old set first. Empty sets are left out.
    pub fn joint(mut sets: Vec<Vec<NodeId>>, mut learners: Vec<NodeId>) -> Members {
        sets.retain(|set| !set.is_empty());
        sets.iter_mut().chain([&mut learners]).for_each(|set| set.sort());
        Members { voters: sets.pop().unwrap_or_default(), learners, outgoing: sets }
    }

    /// All sets of voters, the old set first.
    pub fn voter_sets(&self) -> impl Iterator<Item = &[NodeId]> {
        self.outgoing.iter().chain([&self.voters]).map(Vec::as_slice)
    }

    /// Whether the node is in any set of voters.
    pub fn has_voter(&self, node: NodeId) -> bool {
        self.voter_sets().any(|set| set.contains(&node))
    }
}

impl std::hash::Hash for Members {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.voter_sets().chain([&self.learners[..]]).for_each(|set| set.hash(state));
    }
}

impl fmt::Display for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names =
            |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ");
        write!(f, "{}", Vec::from_iter(self.voter_sets().map(names)).join(" jointly with "))?;
        if self.learners.is_empty() {
            Ok(())
        } else {
            write!(f, ", learners: {}", names(&self.learners))
        }
    }
}

/// What a shard has done with its part of a transaction across groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub enum PartStage {
    /// The shard has locked the keys, and votes to commit.
    Prepared,
    /// The shard has executed the part, and unlocked the keys.
    Committed,
    /// The shard has unlocked the keys, if it had locked any, and will never execute the part.
    Aborted,
    /// The shard has dropped the verdict that it kept for the others.
    Forgotten,
    /// The shard holds back all writes for a backup, until it reports `Aborted`.
    Fenced,
}

/// A state change of one shard of a sharded service. `hash` is a digest of everything that migrates
/// with the shard.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
pub enum ShardChange {
    /// The shard is new: it starts empty and is served.
    Created,
    /// The group stops serving the shard, and keeps a frozen copy until the next owner has
    /// installed the shard.
    Frozen {
        /// The group that receives the shard. `None`: no group owns it until a later configuration
        /// assigns it.
        to: Option<u64>,
        /// Digest of the shard's content.
        hash: u64,
    },
    /// The group installed a frozen copy and serves the shard.
    Installed {
        /// The group that served the shard before, possibly this group.
        from: u64,
        /// The configuration with which that group froze the shard.
        frozen: u64,
        /// Digest of the shard's content.
        hash: u64,
    },
    /// The group deleted its frozen copy of the shard.
    Deleted,
    /// The group received the shard but cannot decode it. The group does not serve the shard, and
    /// fetches it again.
    Unreadable {
        /// The group that keeps the frozen copy.
        from: u64,
        /// The configuration with which that group froze the shard.
        frozen: u64,
    },
}

/// An event that a protocol reports about a node.
#[derive(Clone, PartialEq, Eq, Debug, Hash)]
// A plain tag, so that a match needs no arithmetic.
#[repr(u8)]
pub enum Event {
    /// The node has read its disk and starts with this state.
    Recovered {
        /// Current term.
        term: Term,
        /// Vote in that term.
        vote: Option<NodeId>,
        /// Last entry that the snapshot covers; index 0 if there is no snapshot.
        snapshot: (Index, Term),
        /// Last entry of the log.
        last: (Index, Term),
    },
    /// The current term or the vote changed, in memory.
    Term {
        /// Current term.
        term: Term,
        /// Vote in that term.
        vote: Option<NodeId>,
    },
    /// The role changed.
    Role {
        /// The new role.
        role: Role,
        /// Current term.
        term: Term,
    },
    /// The server refused to grant a vote.
    VoteRefused {
        /// The candidate.
        to: NodeId,
        /// The term of the candidate's request.
        term: Term,
        /// The reason.
        why: VoteRefusal,
    },
    /// The server ignored a request for its vote, for the reason given at
    /// [`VoteRefusal::LeaderActive`].
    Ignored {
        /// The sender.
        from: NodeId,
        /// The term of the message.
        term: Term,
    },
    /// The server appended an entry to its log, in memory.
    Appended {
        /// Index of the entry.
        index: Index,
        /// Term of the entry.
        term: Term,
        /// Payload of the entry.
        content: EntryPayload,
    },
    /// The server truncated its log, in memory: it removed this entry and all entries after it.
    Truncated {
        /// The first removed entry.
        from: Index,
    },
    /// A leader updated what it knows about the log of a follower.
    Progress {
        /// The follower.
        peer: NodeId,
        /// `matchIndex`: the highest entry known to be replicated on the follower.
        match_index: Index,
        /// `nextIndex`: the next entry to send to the follower.
        next_index: Index,
    },
    /// The commit index advanced.
    Committed {
        /// The new commit index.
        index: Index,
    },
    /// The server compacted its log, in memory: a snapshot of the service replaces all entries up
    /// to `index`.
    Compacted {
        /// Last entry that the snapshot covers.
        index: Index,
        /// Term of that entry.
        term: Term,
    },
    /// The server installed a snapshot from the leader, in memory.
    Installed {
        /// Last entry that the snapshot covers.
        index: Index,
        /// Term of that entry.
        term: Term,
        /// Whether the server retained the log entries after the snapshot (Figure 13, rule 6) or
        /// discarded the whole log (rule 7).
        kept_suffix: bool,
    },
    /// The server ignored a snapshot from a leader because the server had already committed
    /// everything that the snapshot covers.
    InstallRefused {
        /// Last entry that the snapshot covers.
        index: Index,
    },
    /// A leader started to send a snapshot.
    SnapshotSent {
        /// The follower.
        to: NodeId,
        /// Last entry that the snapshot covers.
        index: Index,
    },
    /// Raft delivered all entries up to `index` to the service.
    Applied {
        /// Last entry delivered, or last entry covered by the delivered snapshot.
        index: Index,
    },
    /// A leader confirmed that it may serve reads at this index (thesis 6.4).
    ReadIndex {
        /// The service must apply this entry before it replies.
        index: Index,
    },
    /// A leader started to transfer its leadership (thesis 3.10).
    Transfer {
        /// The server that should become leader.
        to: NodeId,
    },
    /// A server of a replica group applied the next shard configuration. After a restart the server
    /// applies the entries after its snapshot again, and reports their events again.
    ConfigAdopted {
        /// The replica group.
        group: u64,
        /// The number of the configuration.
        config: u64,
        /// For each shard, the group that owns it in this configuration; `None` if no group does.
        owners: Vec<Option<u64>>,
    },
    /// The leader of a replica group found the next shard configuration, but the group cannot adopt
    /// it. The group keeps its current configuration and its shards until an operator corrects the
    /// cause.
    ShardConfigRefused {
        /// The replica group.
        group: u64,
        /// The number of the configuration.
        config: u64,
        /// The reason.
        why: String,
    },
    /// A server of a replica group applied a change to a shard.
    Shard {
        /// The replica group.
        group: u64,
        /// The shard.
        shard: u32,
        /// The configuration that caused the change; for [`ShardChange::Deleted`], the
        /// configuration of the frozen copy.
        config: u64,
        /// The change.
        change: ShardChange,
    },
    /// The leader of a replica group waits for a shard, and the previous owner has repeatedly
    /// reported that it does not have the shard. The previous owner lost its data, or another group
    /// now has its number.
    ShardMissing {
        /// The replica group that waits.
        group: u64,
        /// The shard.
        shard: u32,
        /// The previous owner.
        from: u64,
        /// The configuration with which the previous owner should have frozen the shard.
        frozen: u64,
    },
    /// The node halted ([`crate::Env::halt`]), for example because its disk failed.
    Halted {
        /// What happened, and what to do about it.
        why: String,
    },
    /// A server has lost entries that it acknowledged: its disk was damaged or replaced. The server
    /// and its leader both report this.
    EntriesLost {
        /// The server that lost entries.
        server: NodeId,
        /// Last entry of its log that may still match the leader's.
        last: Index,
        /// Last entry that it acknowledged.
        acknowledged: Index,
    },
    /// A leader gave up the transfer of its leadership, and accepts commands again. A transfer ends
    /// without this event if the leadership ends, or if another transfer replaces it.
    TransferFailed {
        /// The server that should have become leader.
        to: NodeId,
    },
    /// A leader may serve a read at this index because it holds a lease (thesis 6.4.1). In contrast
    /// to [`Event::ReadIndex`], no majority has confirmed its leadership for this read.
    LeaseRead {
        /// The service must apply this entry before it replies.
        index: Index,
        /// How much of the lease is left, by the leader's clock.
        left: Duration,
    },
    /// A service had too many client sessions and evicted one. After a restart a server can report
    /// this event again, as with [`Event::ConfigAdopted`].
    SessionEvicted {
        /// The id of the session.
        session: u64,
        /// The shard that evicted the session, if the service keeps the sessions of each shard
        /// separately.
        shard: Option<u32>,
    },
    /// A client learned from a refused command that its session was evicted.
    SessionExpired {
        /// The id of the session.
        session: u64,
        /// The shard of the command, as in [`Event::SessionEvicted`].
        shard: Option<u32>,
    },
    /// A starting server cannot use the state of its service, and asks its group for a copy.
    RepairStarted {
        /// What is damaged or missing.
        why: String,
    },
    /// A starting server cannot read its log. It takes no part in Raft until it has a new one.
    LogLost {
        /// What is damaged or missing.
        why: String,
    },
    /// A starting server has replaced the damaged state of its service, or its lost log.
    Repaired {
        /// The last entry that the new state covers.
        index: Index,
    },
    /// A follower received the index of a read from its leader (thesis 6.4).
    FollowerRead {
        /// The server that confirmed the index while it led.
        leader: NodeId,
        /// The service of the follower must apply this entry before it replies.
        index: Index,
    },
    /// A shard has applied a step of two-phase commit. After a restart a server can report this
    /// event again, as with [`Event::ConfigAdopted`].
    TransactionPart {
        /// The session of the coordinator, and a sequence number.
        id: [u64; 2],
        /// The number of the shard.
        shard: u32,
        /// The effect of the step.
        stage: PartStage,
    },
}

impl Event {
    /// The name of the event kind. Crash points select events by this name.
    pub const fn name(&self) -> &'static str {
        match self {
            Event::Recovered { .. } => "recovered",
            Event::Term { .. } => "term",
            Event::Role { .. } => "role",
            Event::VoteRefused { .. } => "vote-refused",
            Event::Ignored { .. } => "ignored",
            Event::Appended { .. } => "appended",
            Event::Truncated { .. } => "truncated",
            Event::Progress { .. } => "progress",
            Event::Committed { .. } => "committed",
            Event::Compacted { .. } => "compacted",
            Event::Installed { .. } => "installed",
            Event::InstallRefused { .. } => "install-refused",
            Event::SnapshotSent { .. } => "snapshot-sent",
            Event::Applied { .. } => "applied",
            Event::ReadIndex { .. } => "read-index",
            Event::Transfer { .. } => "transfer",
            Event::ConfigAdopted { .. } => "config-adopted",
            Event::ShardConfigRefused { .. } => "config-refused",
            Event::Shard { change: ShardChange::Created, .. } => "shard-created",
            Event::Shard { change: ShardChange::Frozen { .. }, .. } => "shard-frozen",
            Event::Shard { change: ShardChange::Installed { .. }, .. } => "shard-installed",
            Event::Shard { change: ShardChange::Deleted, .. } => "shard-deleted",
            Event::Shard { change: ShardChange::Unreadable { .. }, .. } => "shard-unreadable",
            Event::ShardMissing { .. } => "shard-missing",
            Event::Halted { .. } => "halted",
            Event::RepairStarted { .. } => "repair-started",
            Event::LogLost { .. } => "log-lost",
            Event::Repaired { .. } => "repaired",
            Event::EntriesLost { .. } => "entries-lost",
            Event::TransferFailed { .. } => "transfer-failed",
            Event::LeaseRead { .. } => "lease-read",
            Event::SessionEvicted { .. } => "session-evicted",
            Event::SessionExpired { .. } => "session-expired",
            Event::FollowerRead { .. } => "follower-read",
            Event::TransactionPart { .. } => "transaction-part",
        }
    }
}
