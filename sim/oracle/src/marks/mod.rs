//! Coverage marks: rare situations, counted over a campaign.
//!
//! A campaign that never reached a situation has not tested the code for it. Each mark names one
//! such situation, and reports say how many times it was reached, and in how many runs.

mod mark_set;
pub mod pairs;
mod service_marks;

pub use mark_set::MarkSet;
pub use pairs::MARKS;
pub use service_marks::ServiceMarks;

use crate::ghost::{Fact, GhostState};
use labrpc::sim::REFUSED_BY_PEER;
use labrpc::{EntryPayload, Event, Index, Members, NodeId, Role, Term, Time, VoteRefusal};
use sim_model::system::{DurableChange, MessageSummary};
use std::collections::BTreeMap;
use std::time::Duration;

macro_rules! marks {
    ($($name:ident = $label:literal,)+) => {
        /// A rare situation that a run may reach.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        #[allow(missing_docs)] // see the labels in `MARKS`
        pub enum Mark { $($name,)+ }

        /// The descriptions in the order of [`Mark`].
        const OF_EVENTS: &[&str] = &[$($label,)+];
    };
}

marks! {
    Elected = "a leader was elected",
    TwoCandidates = "two servers were candidates in the same term",
    VoteRefusedLogBehind = "a vote was refused because the candidate's log was less up-to-date",
    VoteRefusedAlreadyVoted = "a vote was refused because the server had voted for another \
                               candidate",
    PreVoteRefused = "a pre-vote was refused because the server had a leader",
    VoteRequestIgnored = "a vote request was ignored because the server had a leader",
    LeaderDeposed = "a leader stepped down",
    LeaderReelected = "a server was elected again in a later term",
    ConflictTruncated = "a follower truncated entries that conflicted with the leader's log",
    ManyTermsTruncated = "a server truncated entries of three or more terms at once",
    OldTermOnMajority = "a new leader found an uncommitted entry of an older term on a majority \
                         (Figure 8)",
    OldTermCommittedIndirectly = "a leader committed entries of older terms with an entry of its \
                                  own term",
    AppendRefused = "a follower refused AppendEntries",
    NextIndexSkippedBack = "a leader moved a next index back by more than one entry at once",
    SnapshotSent = "a leader sent a snapshot",
    InstallRefused = "a follower refused a snapshot that was older than its own state",
    InstallOverConflict = "a snapshot replaced a conflicting log",
    InstallKeptSuffix = "a follower installed a snapshot and kept the entries after it",
    AppendBeforeSnapshot = "AppendEntries contained an entry that the follower's snapshot already \
                            covered",
    DuplicateDelivered = "the network delivered a message twice",
    LateDelivery = "a message arrived more than a second after it was sent",
    CrashWithUnsynced = "a server crashed with writes that were not yet durable",
    UnsyncedEntriesLost = "a server restarted without the entries that were not durable when it \
                           crashed",
    CrashAfterPersist = "a server crashed after a write became durable and before its next message",
    RestartedFast = "a server restarted within 20 ms of its crash",
    TermSkipped = "the term of a server increased by more than one at once",
    CommittedByBareMajority = "an entry was committed when exactly a majority had it on disk",
    ReadConfirmed = "a read was confirmed without a log entry",
    TransferStarted = "a leader started a leadership transfer",
    ApplyBurst = "a server applied 100 or more entries at the same instant",
    LearnerPromoted = "a learner became a voter",
    LeaderRemovedItself = "a leader removed itself from the cluster",
    ConfigChangeTruncated = "a server truncated a configuration change from its log",
    RemovedServerElected = "a server was elected although its own configuration did not list it as \
                            a voter",
    OperationDuplicated = "the log contained an operation that had already been executed",
    OutcomeUnknown = "a client gave up on an operation without learning its outcome",
    ShardReturned = "a shard returned to a group that still kept an old copy of it",
    ShardMovedAgain = "a shard moved on while another group still kept an old copy of it",
    ShardUnassigned = "a group froze a shard that had no next owner yet",
    GroupLagged = "a group adopted a configuration at least two versions older than the latest in \
                   use",
    LeaderWhileMoving = "a leader was elected in a group that was sending or receiving a shard",
    SnapshotWhileMoving = "a leader sent a snapshot in a group that was sending or receiving a \
                           shard",
    ChunkOfOtherSnapshot = "a follower that was receiving a snapshot received a chunk of another \
                            snapshot, other than its first chunk",
    SnapshotResumed = "a follower received the next chunk of a snapshot more than a second after \
                       the previous one",
    ChunkOfDeposedLeader = "a chunk of a snapshot arrived from a deposed leader",
    RestartBeforeDeletion = "a server restarted in a group that had sent or received a shard, \
                             before the old copy was deleted",
    LeaseNearlyOver = "a leader started a read at most 10 ms before the end of its lease",
    ElectedAfterLease = "without a transfer, a server was elected at most 100 ms after a read \
                         under another server's lease",
    SessionEvicted = "a service evicted the session of a client",
    EvictedClientReturned = "a client returned after the eviction of its session",
    EvictionMoved = "a client returned after the eviction of its session, and the shard had moved \
                     since the eviction",
    ScanTruncated = "a scan reported that more keys with its prefix follow",
    ScanAcrossMove = "a client continued a scan after a shard had moved",
    ScanRefused = "a group refused a scan of a shard that it did not serve",
    RemovedWhileDown = "a leader removed a voter that was down",
    DamagedVoterRemoved = "a leader removed a voter with a damaged disk",
    RemovedServerCampaigned = "a removed server started an election or a pre-vote",
    RemovedServerReturned = "a removed server was added to its cluster again",
    ChangeOutlivedLeader = "a leader stepped down while its log contained an uncommitted \
                            membership change",
    OutdatedServerRefused = "a server stopped because a peer remembered a boot that was missing on \
                             the server's disk",
    FollowerRead = "a follower received the index of a read from its leader",
    FollowerBehindRead = "a follower received the index of a read that its service had not applied \
                          yet",
    IndexOfDeposedLeader = "a follower received the index of a read from a leader that had been \
                            deposed in the meantime",
    ReplacedValueRead = "a stale read returned a value that was already replaced",
    TransferGivenUp = "a leader gave up a leadership transfer",
    LeaseUnderMaximalDrift = "a leader read under its lease while another server's clock ran at \
                              least 1.5 times as fast",
    LostEntriesReported = "a leader learned that a follower had lost acknowledged entries",
    LogLost = "a server gave up its damaged log, and asked its group for a copy",
    Repaired = "a server started with a copy from its group instead of its damaged files",
    KeyExpired = "a key expired",
    KeyExpiredAfterMove = "a key expired after its shard had moved",
    TickAfterRemoval = "a tick followed the removal of the last time to live",
    TransactionAborted = "a transaction was aborted because a guarded key had changed",
    WatchAcrossLeaders = "a watcher continued after a change of leader, and received changes",
    WatchAcrossMove = "a watcher continued after its shard had moved, and received changes",
    WatchCompacted = "a watcher asked for changes that the store no longer kept",
    ProtocolReply = "a client received the reply to a command of Redis or memcached",
    SiblingsRead = "a read of a ring returned several siblings",
    AcknowledgedWriteMissed = "a read of a ring missed an acknowledged write",
    ReadWentBack = "a read of a ring lacked a write that the same client had read before",
    UpdateLostToLastWriter = "last-writer-wins discarded an acknowledged write",
    HintHandedOff = "a server handed off a key of which it was not a home",
    TombstoneCollected = "a server collected a tombstone",
    RangesMoved = "a server of a ring joined, left, or changed its weight",
}

/// A server reaches [`Mark::ApplyBurst`] if it applies this many entries at the same instant.
const AT_ONCE: u32 = 100;

/// A server reaches [`Mark::SnapshotResumed`] after a pause of more than this many nanoseconds.
const INTERRUPTION: u64 = 1_000_000_000;

/// A leader reaches [`Mark::LeaseNearlyOver`] if it starts a read when at most this much of its
/// lease is left.
const NEARLY_OVER: Duration = Duration::from_millis(10);

/// A new leader reaches [`Mark::ElectedAfterLease`] at most this long after a read under another
/// server's lease.
const SOON_AFTER: Duration = Duration::from_millis(100);

/// Counts the marks of one group.
#[derive(Debug)]
pub struct MarkCounts {
    counts: [u32; MARKS.len()],
    /// The marks that were reached since a recording last took them.
    pub(crate) new: MarkSet,
    candidates: BTreeMap<Term, NodeId>,
    servers: Vec<ServerTrace>,
    /// The leader that last started a read under its lease, and the time of the read. `None` after
    /// the start of a transfer.
    lease_read: Option<(NodeId, Time)>,
}

/// What the marks need to know about one server.
#[derive(Clone, Debug, Default)]
struct ServerTrace {
    /// How many times the server became leader.
    led: u32,
    /// When the server last crashed, in nanoseconds of virtual time.
    crashed_at: Option<u64>,
    /// Whether a write has become durable since the server last sent a message.
    stored: bool,
    /// When the server last applied an entry, in nanoseconds of virtual time, and how many entries
    /// it applied at that instant.
    applied: (u64, u32),
    /// The last snapshot of which the server has received the first chunk since it started.
    receiving: Option<Receiving>,
}

/// A snapshot that arrives in chunks.
#[derive(Clone, Copy, Debug)]
struct Receiving {
    /// The last entry that the snapshot covers.
    last: (Index, Term),
    /// The offset of the next chunk, in bytes.
    next: u64,
    /// When the chunk before that offset arrived, in nanoseconds of virtual time.
    at: u64,
}

impl MarkCounts {
    /// Starts at zero. `servers` is the highest node id of a server.
    pub fn new(servers: u32) -> MarkCounts {
        let servers = vec![ServerTrace::default(); servers as usize + 1];
        MarkCounts {
            counts: [0; MARKS.len()],
            new: MarkSet::default(),
            candidates: BTreeMap::new(),
            servers,
            lease_read: None,
        }
    }

    fn server(&mut self, node: NodeId) -> Option<&mut ServerTrace> {
        self.servers.get_mut(node.slot())
    }

    /// Returns how many times each mark was reached, in the order of [`MARKS`].
    pub fn counts(&self) -> &[u32] {
        &self.counts
    }

    fn hit(&mut self, mark: Mark) {
        self.counts[mark as usize] += 1;
        self.new.insert(mark);
    }

    /// Counts the marks that a fact reaches, before `known` includes the fact.
    #[inline(always)]
    pub fn before(&mut self, known: &GhostState, fact: &Fact<'_>) {
        match fact {
            Fact::Emitted { node, event } => self.event(known, *node, event),
            Fact::Delivered { packet, wire } => self.delivered(known, packet, *wire),
            Fact::Durable { node, change } => {
                self.server(*node).into_iter().for_each(|server| server.stored = true);
                if let DurableChange::HardState { term, .. } = change
                    && term.0 > known.server(*node).durable.term.0 + 1
                {
                    self.hit(Mark::TermSkipped);
                }
            }
            Fact::Sent { packet, wire } => {
                self.server(packet.from).into_iter().for_each(|server| server.stored = false);
                if let Some(MessageSummary::AppendReply { match_index: None, .. }) = wire {
                    self.hit(Mark::AppendRefused);
                }
            }
            Fact::Crashed { node } => {
                let now = known.stamp.at.nanos();
                let Some(server) = self.server(*node) else { return };
                server.crashed_at = Some(now);
                if server.stored {
                    self.hit(Mark::CrashAfterPersist);
                }
            }
            Fact::Booting { node, was_pending, expected, .. } => {
                let crashed_at = self.server(*node).and_then(|server| {
                    server.receiving = None;
                    server.crashed_at
                });
                if crashed_at.is_some_and(|at| known.stamp.at.nanos() - at <= 20_000_000) {
                    self.hit(Mark::RestartedFast);
                }
                if *was_pending {
                    self.hit(Mark::CrashWithUnsynced);
                    let durable = known.server(*node).durable.log.last();
                    if expected.as_ref().is_ok_and(|found| found.last.0 == durable) {
                        self.hit(Mark::UnsyncedEntriesLost);
                    }
                }
            }
            Fact::ReadIndexReceived { .. } => self.hit(Mark::ReadConfirmed),
            Fact::Applied { node, .. } => {
                let now = known.stamp.at.nanos();
                let Some(ServerTrace { applied: (last, count), .. }) = self.server(*node) else {
                    return;
                };
                *count = if *last == now { *count + 1 } else { 1 };
                *last = now;
                if *count == AT_ONCE {
                    self.hit(Mark::ApplyBurst);
                }
            }
            _ => {}
        }
    }

    fn event(&mut self, known: &GhostState, node: NodeId, event: &Event) {
        match event {
            Event::Role { role: Role::Leader, .. } => self.elected(known, node),
            Event::Appended { content: EntryPayload::Membership(members), .. } => {
                self.changed(known, node, members)
            }
            Event::Role { role: Role::Candidate, term } => {
                let first = *self.candidates.entry(*term).or_insert(node);
                if first != node {
                    self.hit(Mark::TwoCandidates);
                }
                self.campaigns(known, node);
            }
            Event::Role { role: Role::PreCandidate, .. } => self.campaigns(known, node),
            Event::Role { role: Role::Follower, .. } => self.steps_down(known, node),
            Event::VoteRefused { why: VoteRefusal::LogBehind, .. } => {
                self.hit(Mark::VoteRefusedLogBehind)
            }
            Event::VoteRefused { why: VoteRefusal::AlreadyVoted, .. } => {
                self.hit(Mark::VoteRefusedAlreadyVoted)
            }
            Event::VoteRefused { why: VoteRefusal::LeaderActive, .. } => {
                self.hit(Mark::PreVoteRefused)
            }
            Event::Ignored { .. } => self.hit(Mark::VoteRequestIgnored),
            Event::Truncated { from } => self.truncated(known, node, *from),
            Event::SnapshotSent { .. } => self.hit(Mark::SnapshotSent),
            Event::InstallRefused { .. } => self.hit(Mark::InstallRefused),
            Event::Installed { kept_suffix: true, .. } => self.hit(Mark::InstallKeptSuffix),
            Event::Installed { index, .. }
                if known.memory(node).is_some_and(|memory| memory.log.last() >= *index) =>
            {
                self.hit(Mark::InstallOverConflict)
            }
            Event::Progress { peer, next_index, .. } => {
                let before = known
                    .memory(node)
                    .and_then(|memory| memory.progress.get(peer))
                    .map(|(_, next_index)| *next_index);
                if before.is_some_and(|before| before.0 > next_index.0 + 1) {
                    self.hit(Mark::NextIndexSkippedBack);
                }
            }
            Event::Committed { index } => self.committed(known, node, *index),
            Event::Transfer { .. } => {
                self.hit(Mark::TransferStarted);
                self.lease_read = None;
            }
            Event::TransferFailed { .. } => self.hit(Mark::TransferGivenUp),
            Event::EntriesLost { server, .. } if *server != node => {
                self.hit(Mark::LostEntriesReported)
            }
            Event::LeaseRead { left, .. } => self.reads_under_lease(known, node, *left),
            Event::FollowerRead { leader, index } => self.may_read(known, node, *leader, *index),
            Event::Halted { why } if why == REFUSED_BY_PEER => {
                self.hit(Mark::OutdatedServerRefused)
            }
            _ => {}
        }
    }

    /// A leader starts a read when this much of its lease is left.
    fn reads_under_lease(&mut self, known: &GhostState, node: NodeId, left: Duration) {
        self.lease_read = Some((node, known.stamp.at));
        if left <= NEARLY_OVER {
            self.hit(Mark::LeaseNearlyOver);
        }
        // Leases must tolerate rates from 0.8 to 1.2, which is a ratio of 3 to 2.
        let rate = |node| u64::from(known.server(node).clock_rate);
        if known.configuration_of(node).voters.iter().any(|voter| 2 * rate(voter) >= 3 * rate(node))
        {
            self.hit(Mark::LeaseUnderMaximalDrift);
        }
    }

    /// A follower has received the index of a read.
    fn may_read(&mut self, known: &GhostState, node: NodeId, leader: NodeId, index: Index) {
        self.hit(Mark::FollowerRead);
        if known.server(node).applied < index {
            self.hit(Mark::FollowerBehindRead);
        }
        if known.leaders.last_key_value().is_some_and(|(_, latest)| *latest != leader) {
            self.hit(Mark::IndexOfDeposedLeader);
        }
    }

    fn elected(&mut self, known: &GhostState, node: NodeId) {
        self.hit(Mark::Elected);
        let now = known.stamp.at;
        let is_soon = |(other, at): (NodeId, Time)| other != node && now.since(at) <= SOON_AFTER;
        if self.lease_read.is_some_and(is_soon) {
            self.hit(Mark::ElectedAfterLease);
        }
        let Some(server) = self.server(node) else { return };
        server.led += 1;
        if server.led > 1 {
            self.hit(Mark::LeaderReelected);
        }
        self.old_term_on_majority(known, node);
        let configuration = known.configuration_of(node);
        if !configuration.voters.is_empty() && !configuration.voters.contains(node) {
            self.hit(Mark::RemovedServerElected);
        }
    }

    /// A server starts an election or a pre-vote.
    fn campaigns(&mut self, known: &GhostState, node: NodeId) {
        if known.is_removed(node) {
            self.hit(Mark::RemovedServerCampaigned);
        }
    }

    /// A server becomes a follower. The marks count only leaders that do so.
    fn steps_down(&mut self, known: &GhostState, node: NodeId) {
        let Some(memory) = known.memory(node).filter(|memory| memory.role == Role::Leader) else {
            return;
        };
        self.hit(Mark::LeaderDeposed);
        if memory.log.configurations().last().is_some_and(|(at, _)| *at > memory.commit) {
            self.hit(Mark::ChangeOutlivedLeader);
        }
    }

    /// A server appends a new configuration. Only a leader's own change counts.
    fn changed(&mut self, known: &GhostState, node: NodeId, members: &Members) {
        if known.memory(node).is_none_or(|memory| memory.role != Role::Leader) {
            return;
        }
        let before = known.configuration_of(node);
        if members.voter_sets().flatten().any(|voter| !before.voters.contains(*voter)) {
            self.hit(Mark::LearnerPromoted);
        }
        if before.voters.contains(node) && !members.has_voter(node) {
            self.hit(Mark::LeaderRemovedItself);
        }
        let is_down = |voter: NodeId| !members.has_voter(voter) && !known.server(voter).up;
        if before.voters.iter().any(is_down) {
            self.hit(Mark::RemovedWhileDown);
        }
        if members.learners.iter().any(|learner| known.is_removed(*learner)) {
            self.hit(Mark::RemovedServerReturned);
        }
    }

    fn truncated(&mut self, known: &GhostState, node: NodeId, from: Index) {
        self.hit(Mark::ConflictTruncated);
        let Some(memory) = known.memory(node) else { return };
        if memory.log.configurations().last().is_some_and(|(at, _)| *at >= from) {
            self.hit(Mark::ConfigChangeTruncated);
        }
        let mut terms: Vec<Term> = memory
            .log
            .iter()
            .filter(|(index, _)| *index >= from)
            .map(|(_, item)| item.term)
            .collect();
        terms.dedup();
        if terms.len() >= 3 {
            self.hit(Mark::ManyTermsTruncated);
        }
    }

    fn old_term_on_majority(&mut self, known: &GhostState, leader: NodeId) {
        let Some(memory) = known.memory(leader) else { return };
        let next = known.commit_index().next();
        if let Some(item) = memory.log.get(next)
            && known
                .configuration_of(leader)
                .has_majority(known.durable_copies(next, item.term, item.hash))
        {
            self.hit(Mark::OldTermOnMajority);
        }
    }

    fn committed(&mut self, known: &GhostState, node: NodeId, index: Index) {
        let Some(memory) = known.memory(node).filter(|memory| memory.role == Role::Leader) else {
            return;
        };
        let first = memory.log.term_at(memory.commit.next());
        if first.is_some_and(|term| term < memory.term) {
            self.hit(Mark::OldTermCommittedIndirectly);
        }
        let configuration = known.configuration_of(node);
        if let Some(item) = memory.log.get(index)
            && configuration.count_voters(known.durable_copies(index, item.term, item.hash))
                == configuration.majority()
        {
            self.hit(Mark::CommittedByBareMajority);
        }
    }

    #[inline(always)]
    fn delivered(
        &mut self,
        known: &GhostState,
        packet: &labrpc::sim::Packet,
        wire: Option<&MessageSummary>,
    ) {
        if packet.copy {
            self.hit(Mark::DuplicateDelivered);
        }
        if known.stamp.at.since(packet.sent) > Duration::from_secs(1) {
            self.hit(Mark::LateDelivery);
        }
        if let Some(MessageSummary::Append { prev, entries, .. }) = wire
            && *entries > 0
            && known.memory(packet.to).is_some_and(|memory| prev.0 < memory.log.base)
        {
            self.hit(Mark::AppendBeforeSnapshot);
        }
        if let Some(MessageSummary::Install { term, last, chunk }) = wire {
            self.chunk_delivered(known, packet.to, (*term, *last), *chunk);
        }
    }

    /// A chunk of a snapshot arrives. `term` is the term of the sender. `last` is the last entry
    /// that the snapshot covers.
    fn chunk_delivered(
        &mut self,
        known: &GhostState,
        node: NodeId,
        (term, last): (Term, (Index, Term)),
        (offset, bytes): (u64, u64),
    ) {
        let now = known.stamp.at.nanos();
        let Some(memory) = known.memory(node) else { return };
        if term < memory.term {
            return self.hit(Mark::ChunkOfDeposedLeader);
        }
        let Some(server) = self.server(node).filter(|_| last.0 > memory.commit) else { return };
        let is_unfinished = |it: &Receiving| offset > 0 && it.last.0 > memory.commit;
        let before = server.receiving.filter(is_unfinished);
        let is_next = before.is_some_and(|it| it.last == last && it.next == offset);
        if offset == 0 || is_next {
            server.receiving = Some(Receiving { last, next: offset + bytes, at: now });
        }
        match before {
            Some(it) if it.last != last => self.hit(Mark::ChunkOfOtherSnapshot),
            Some(it) if is_next && now - it.at > INTERRUPTION => self.hit(Mark::SnapshotResumed),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ghost::testing::{node, packet};
    use labrpc::sim::{EventTime, Packet};

    /// Server 1 is a follower in term 5 and has committed nothing.
    struct Follower {
        known: GhostState,
        marks: MarkCounts,
    }

    impl Follower {
        fn new() -> Follower {
            let mut known = GhostState::new(3);
            let (nothing, term) = ((Index(0), Term(0)), Term(5));
            let event = Event::Recovered { term, vote: None, snapshot: nothing, last: nothing };
            known.learn(&Fact::Emitted { node: node(1), event: &event });
            Follower { known, marks: MarkCounts::new(3) }
        }

        /// A chunk of four bytes arrives. `last` is the last index that the snapshot covers.
        fn receive(&mut self, seconds: u64, term: u64, last: u64, offset: u64) {
            let at = Time::from_nanos(seconds * 1_000_000_000);
            self.known.stamp = EventTime { at, nth: 0 };
            let last = (Index(last), Term(1));
            let wire = MessageSummary::Install { term: Term(term), last, chunk: (offset, 4) };
            let packet = Packet { sent: at, ..packet(2, 1) };
            self.marks.before(&self.known, &Fact::Delivered { packet: &packet, wire: Some(&wire) });
        }

        fn counts(&self) -> [u32; 3] {
            [Mark::ChunkOfOtherSnapshot, Mark::SnapshotResumed, Mark::ChunkOfDeposedLeader]
                .map(|mark| self.marks.counts()[mark as usize])
        }
    }

    #[test]
    fn an_undisturbed_snapshot_reaches_no_mark() {
        let mut follower = Follower::new();
        [0, 4, 8].into_iter().for_each(|offset| follower.receive(1, 5, 20, offset));
        assert_eq!(follower.counts(), [0, 0, 0]);
    }

    #[test]
    fn chunks_of_other_snapshots_and_of_deposed_leaders_reach_marks() {
        let mut follower = Follower::new();
        follower.receive(1, 5, 10, 0);
        follower.receive(2, 5, 20, 0);
        assert_eq!(follower.counts(), [0, 0, 0], "a later snapshot replaces the first");
        follower.receive(2, 5, 10, 4);
        assert_eq!(follower.counts(), [1, 0, 0]);
        follower.receive(2, 4, 10, 4);
        assert_eq!(follower.counts(), [1, 0, 1]);
        follower.receive(4, 5, 20, 4);
        assert_eq!(follower.counts(), [1, 1, 1], "the snapshot continues after two seconds");
    }
}
