//! How a correct Raft may differ from that of the thesis.
//!
//! A difference replaces one rule of a check with another rule. It never disables the check.

use labrpc::sim::NodeSet;

macro_rules! differences {
    ($($(#[$doc:meta])+ $name:ident => $rule:literal,)+) => {
        /// A legal way to differ. [`Difference::rule`] says what the checks demand instead.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[non_exhaustive]
        pub enum Difference { $($(#[$doc])+ $name,)+ }

        impl Difference {
            /// What the checks demand of a system with this difference.
            pub fn rule(self) -> &'static str {
                match self { $(Difference::$name => $rule,)+ }
            }
        }
    };
}

differences! {
    /// Voters change through a [joint](labrpc::Members::joint) configuration (§6).
    JointConsensus => "A change may add or drop a whole set of voters if it keeps another set, \
        also before the first commit of a term. Elections and commits need a quorum of each set",
    /// A configuration takes effect when a server applies its entry, as in etcd.
    MembersWhenApplied => "Elections and commits count by the last configuration that the server \
        has applied. A leader applies one change before it proposes the next",
    /// The log begins with entry 0. [`Recovered`](super::Recovered) leaves this entry out.
    LogStartsAtZero => "Entry 0 has term 0, and names the initial voters",
    /// Candidates with the same term are ordered by their ids, like the ballots of Paxos. The
    /// system reports each pair of term and candidate as a term of its own.
    CandidateInTerm => "All rules for terms hold for the pairs of term and candidate",
    /// The only voter leads before its own vote is durable.
    SoleVoterLeadsAtOnce => "The vote of the only voter must be durable before it sends or commits \
        anything",
    /// A server campaigns without a timeout when it becomes the only voter.
    SoleVoterCampaignsAtOnce => "A server that hears from its leader may campaign only if it is \
        the only voter",
    /// A leader that restarts continues to lead its term.
    LeaderResumesTerm => "Index and term identify an entry once it is durable, or has reached \
        another server",
    /// Each reply waits for the disk, while the server handles further messages.
    RepliesWaitForDisk => "A pre-vote is judged when its request arrives. A vote or an \
        acknowledged entry is durable, unless a later term has durably replaced it",
    /// A transfer of leadership shares its timer with check quorum.
    TransferRestartsTimer => "The time within which a leader must hear a quorum starts again with \
        a transfer",
    /// A follower whose log conflicts with a snapshot first drops all entries after its own commit
    /// index.
    TruncatesBeforeSnapshot => "A follower whose log conflicts with a snapshot may drop all after \
        its commit index, even if acknowledged, but no committed change of the voters",
    /// Even without check quorum, a server that hears from a leader refuses its vote.
    LeaseRefusesVotes => "A majority must replace a faulty leader once it no longer hears that \
        leader",
    /// Requests wait in a queue, for example while the server writes to its disk.
    QueuedRequests => "A request counts for terms and timers once the server has answered it. \
        Nothing shows when a reply is handled, so only progress requires that its term is adopted",
    /// A server that refuses a vote does not enter the term of the candidate.
    RefusalKeepsTerm => "A server enters the term of each request, unless it refuses its vote",
    /// Without check quorum, a server grants pre-votes although it has a leader.
    PreVoteIgnoresLeader => "A server that hears from its leader must deny pre-votes if check \
        quorum is on",
    /// A candidate requests votes while it still stores its own.
    CampaignsBeforeOwnVote => "A candidate's term is durable before it requests votes, and its own \
        vote before that vote counts",
    /// A leader uses a new configuration once it has stored the entry.
    MembersWhenStored => "The previous voters may commit the entries before a change. The only \
        voter may also commit the change itself",
    /// A leader that waits for its disk sends heartbeats, but does not check its quorum.
    HeartbeatsDuringWrites => "A leader without a quorum must step down as soon as its log is \
        durable",
    /// A follower that rejects entries does not restart its election timer.
    RejectionKeepsTimer => "A server has heard from its leader when it has accepted entries or a \
        heartbeat",
    /// A TimeoutNow request has no term. The system reports term 0 for it.
    TimeoutNowWithoutTerm => "Each TimeoutNow request permits one campaign against a leader, in \
        any term, until the server accepts entries that were sent later",
    /// A server grants a pre-vote to its own leader, which must have stepped down to ask for one.
    PreVoteForOwnLeader => "A server that hears from its leader must deny the pre-votes of all \
        other servers",
    /// A server requests votes and answers heartbeats while it still stores its term.
    AsksBeforeOwnTerm => "A server's term is durable before it grants a vote, acknowledges an \
        entry, sends as a leader, or asks for votes with an entry that is not durable. Its own \
        vote is durable before that vote counts",
    /// A leader announces a transfer to all voters, which then no longer protect it.
    TransferEndsLeases => "A server that hears from its leader must deny pre-votes, until this \
        leader announces a transfer",
    /// A leader never gives up a transfer. It stops its heartbeats, so that an election follows.
    TransferIsFinal => "A leader that has begun a transfer appends no further entry in its term. \
        Only progress requires that an election follows",
    /// A leader adopts a commit index of an earlier term, for example from a late request.
    LeaderAdoptsCommit => "A leader commits up to an entry of an earlier term only if that entry \
        is committed, or if a quorum has it and each log that ends in a later term has it",
    /// A change of several voters skips the joint configuration where that is safe.
    OverlappingChanges => "A change may replace several voters if each majority of the old voters \
        overlaps each majority of the new ones",
}

/// What a quorum decides.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum QuorumFor {
    /// That a candidate leads.
    Election,
    /// That an entry is committed, or that a leader still leads.
    Commit,
}

/// Whether the first servers are a quorum of the second, which are one set of voters.
pub type QuorumRule = fn(QuorumFor, NodeSet, NodeSet) -> bool;

/// The differences that a system declares. The default has none.
#[derive(Clone, Debug, Default)]
pub struct Dialect {
    differences: Vec<(Difference, &'static str)>,
    quorum: Option<(QuorumRule, &'static str)>,
}

impl Dialect {
    /// Declares a difference. `source` is the place where the system's authors state it.
    #[must_use]
    pub fn with(mut self, difference: Difference, source: &'static str) -> Dialect {
        self.differences.push((difference, source));
        self
    }

    /// Replaces majorities with another rule. If its quorums do not overlap, other checks fail.
    #[must_use]
    pub fn with_quorum(self, rule: QuorumRule, source: &'static str) -> Dialect {
        Dialect { quorum: Some((rule, source)), ..self }
    }

    /// Whether the system declares this difference.
    #[inline]
    pub fn has(&self, difference: Difference) -> bool {
        self.differences.iter().any(|(declared, _)| *declared == difference)
    }

    /// `None`: a quorum is a majority.
    pub fn quorum(&self) -> Option<QuorumRule> {
        self.quorum.map(|(rule, _)| rule)
    }

    /// Each rule that replaces one of the thesis, with its source.
    pub fn rules(&self) -> Vec<(&'static str, &'static str)> {
        let quorum = self.quorum.map(|(_, source)| ("The system defines its quorums", source));
        self.differences.iter().map(|(it, source)| (it.rule(), *source)).chain(quorum).collect()
    }
}
