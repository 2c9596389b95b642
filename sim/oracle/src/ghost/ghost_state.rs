//! The ghost state of a group: knowledge that the oracle has and no single server can have.
//!
//! For each server: its durable state, its memory as far as its events report it, and what its
//! service has applied. For the group: the committed log and the leader of each term. The durable
//! state comes from the synced bytes on the simulated disk, never from what the server says.

use super::fact::Fact;
use super::log::{LogView, extend_chain, hash_of_payload};
use super::membership_history::{CommittedConfigurations, Configuration};
use super::quorums::Quorums;
use labrpc::sim::{EventTime, NodeSet};
use labrpc::{EntryPayload, Event, Index, NodeId, Role, Term, Time};
use sim_model::system::{Dialect, Difference, DiskSummary, DurableChange, MessageSummary};
use std::collections::BTreeMap;
use std::time::Duration;

/// The durable state on a server's disk.
#[derive(Clone, Debug)]
pub struct Durable {
    /// The current term.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
    /// The log after the snapshot. Its base is the last entry that the snapshot covers.
    pub log: LogView,
}

impl Durable {
    /// The state on an empty disk.
    fn empty() -> Durable {
        Durable { term: Term(0), vote: None, log: LogView::new() }
    }
}

/// The state in a server's memory, as the events since its start report it.
#[derive(Clone, Debug)]
pub struct Memory {
    /// The current term.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
    /// Follower, candidate or leader.
    pub role: Role,
    /// The log after the snapshot. Its base is the last entry that the snapshot covers.
    pub log: LogView,
    /// The commit index.
    pub commit: Index,
    /// For a leader: the match index and next index of each follower.
    pub progress: BTreeMap<NodeId, (Index, Index)>,
}

/// What is known about one server.
#[derive(Clone, Debug)]
pub struct GhostServer {
    /// Whether it runs.
    pub up: bool,
    /// Its durable state.
    pub durable: Durable,
    /// Its memory; `None` until the server reports [`Event::Recovered`], and after a crash.
    pub memory: Option<Memory>,
    /// The latest term in which it acknowledged entries to a leader, and the last of these entries.
    pub acked: (Term, Index),
    /// The last entry that the state of its service includes. 0 after each start, until the service
    /// applies an entry or restores a snapshot.
    pub applied: Index,
    /// Whether its service has applied an entry or restored a snapshot since it started.
    pub applied_any: bool,
    /// Whether the plan removed or damaged durable data of the server: see [`Fact::DataLost`].
    pub lost_data: bool,
    /// Its timers have run evenly since this time. The latest of: its start, the end of a pause,
    /// and a jump or a change of rate of its clock.
    steady_since: Time,
    /// Its latest role events, the last one in the lowest bit: 1 for a campaign.
    pub(crate) campaigns: u16,
    /// The latest snapshot that it has acknowledged, and how often it has.
    pub(crate) installs: (Index, u32),
    /// How many requests of leaders it has refused since it last acknowledged an entry.
    pub(crate) refusals: u32,
    /// The rate of its clock relative to virtual time, in parts per million.
    pub clock_rate: u32,
    /// The term and the last entry on its disk before the plan removed or damaged data. After
    /// several losses, the highest of these pairs.
    pub before_loss: (Term, Index),
}

/// A committed entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Committed {
    /// The term, if known.
    pub term: Option<Term>,
    /// The hash of the content.
    pub hash: u64,
    /// The hash of the log up to this entry, if all terms up to it are known.
    pub chain: Option<u64>,
    /// An upper bound on the term in which the entry was committed. The bound never decreases along
    /// the log.
    pub by_term: Term,
    /// The digest of the state of the runner's service after this entry.
    pub digest: u64,
    /// When a server first reported the commit, or applied the entry.
    pub since: Time,
}

/// The ghost state of one group.
#[derive(Clone, Debug)]
pub struct GhostState {
    /// The time of the current fact.
    pub stamp: EventTime,
    /// The id of the last node before this group, or 0.
    before: u32,
    /// The servers in the order of their ids, from slot 1. Slot 0 is unused.
    servers: Vec<GhostServer>,
    /// The committed log; entry 1 is at position 0.
    committed: Vec<Committed>,
    /// The leader of each term, as far as reported.
    pub leaders: BTreeMap<Term, NodeId>,
    /// Whether any server has emitted an event.
    pub emits: bool,
    /// Whether each server has its own state machine, in place of the runner's service.
    pub own_state: bool,
    /// For servers with their own state machine: the digest of the state after each entry, as
    /// reported by the first server that applied it.
    states: BTreeMap<Index, u64>,
    /// The committed configurations.
    configurations: CommittedConfigurations,
    pub(crate) dialect: Dialect,
}

/// A running server handles a message or an expired timer within this time. In the simulator, one
/// poll of a task takes less than a microsecond.
pub(crate) const HANDLED_WITHIN: Duration = Duration::from_millis(10);

/// The digest of a service that has applied no entry.
pub const INITIAL_STATE_DIGEST: u64 = 0;

/// The state machine of the runner's service: its whole state is a digest of the log without
/// no-ops. `hash` is the hash of the next entry's content ([`hash_of_payload`]).
pub fn extend_state_digest(digest: u64, hash: u64) -> u64 {
    if hash == hash_of_payload(&labrpc::EntryPayload::Noop) {
        digest
    } else {
        extend_chain(digest, Term(0), hash)
    }
}

impl GhostState {
    /// Returns the state of servers 1 to `servers`, with empty disks. All servers are voters.
    pub fn new(servers: u32) -> GhostState {
        GhostState::of_group(NodeId(1), servers)
    }

    /// Returns the state of a group of `servers` nodes from `first` on, with empty disks. All nodes
    /// are voters.
    pub fn of_group(first: NodeId, servers: u32) -> GhostState {
        let all = (first.0..first.0 + servers).map(NodeId).collect();
        GhostState::with_voters(first, servers, all)
    }

    /// Like [`GhostState::of_group`], but with only `voters` as initial members.
    pub fn with_voters(first: NodeId, servers: u32, voters: NodeSet) -> GhostState {
        let acked = (Term(0), Index(0));
        let server = GhostServer {
            up: false,
            durable: Durable::empty(),
            memory: None,
            acked,
            applied: Index(0),
            applied_any: false,
            lost_data: false,
            steady_since: Time::ZERO,
            campaigns: u16::MAX,
            installs: (Index(0), 0),
            refusals: 0,
            clock_rate: 1_000_000,
            before_loss: (Term(0), Index(0)),
        };
        GhostState {
            stamp: EventTime { at: Time::ZERO, nth: 0 },
            before: first.0 - 1,
            servers: vec![server; servers as usize + 1],
            committed: Vec::new(),
            leaders: BTreeMap::new(),
            emits: false,
            own_state: false,
            states: BTreeMap::new(),
            configurations: CommittedConfigurations::new(voters),
            dialect: Dialect::default(),
        }
    }

    /// The digest after the entry at `index`, as reported by the first server that applied it. Only
    /// for servers with their own state machine.
    pub fn reported_state_digest(&self, index: Index) -> Option<u64> {
        self.states.get(&index).copied()
    }

    /// The latest committed configuration.
    pub fn configuration(&self) -> &Configuration {
        self.configurations.committed()
    }

    /// Whether the server was a member, and a committed configuration has removed it.
    pub fn is_removed(&self, node: NodeId) -> bool {
        !self.configuration().members.contains(node) && self.configurations.has_included(node)
    }

    /// The configuration that a server uses: the latest one in its log, committed or not, or else
    /// the latest one that its snapshot covers (thesis 4.1). If the server emits no events, its
    /// durable log decides. See also [`Difference::MembersWhenApplied`].
    pub fn configuration_of(&self, node: NodeId) -> Configuration {
        self.used_by(node).0
    }

    /// The quorums of [`GhostState::configuration_of`].
    pub fn quorums_of(&self, node: NodeId) -> Quorums {
        Quorums { rule: self.dialect.quorum(), ..self.used_by(node).1 }
    }

    /// The quorums of the latest committed configuration.
    pub fn quorums(&self) -> Quorums {
        self.quorums_at(Index(u64::MAX))
    }

    pub(crate) fn quorums_at(&self, index: Index) -> Quorums {
        Quorums { rule: self.dialect.quorum(), ..self.configurations.at(index).2 }
    }

    pub(crate) fn initial_configuration(&self) -> &Configuration {
        &self.configurations.at(Index(0)).1
    }

    #[inline]
    fn used_by(&self, node: NodeId) -> (Configuration, Quorums) {
        let server = self.server(node);
        let log = server.memory.as_ref().map_or(&server.durable.log, |memory| &memory.log);
        let applied = self.dialect.has(Difference::MembersWhenApplied).then_some(server.applied);
        self.configurations.used_by(node, log, applied)
    }

    /// The slot of a server. Other nodes get slot 0 or a slot out of range.
    fn slot(&self, node: NodeId) -> usize {
        node.0.wrapping_sub(self.before) as usize
    }

    fn server_mut(&mut self, node: NodeId) -> &mut GhostServer {
        let slot = self.slot(node);
        &mut self.servers[slot]
    }

    /// Whether the node is a server of this group.
    pub fn is_server(&self, node: NodeId) -> bool {
        node.0 > self.before && self.slot(node) < self.servers.len()
    }

    /// The state of a server, which must belong to this group.
    pub fn server(&self, node: NodeId) -> &GhostServer {
        &self.servers[self.slot(node)]
    }

    /// The memory of a server, if it is known: see [`GhostServer::memory`].
    pub fn memory(&self, node: NodeId) -> Option<&Memory> {
        // Clients and servers of other groups have no memory here.
        self.servers.get(self.slot(node))?.memory.as_ref()
    }

    /// A summary of a server's durable state.
    pub fn summary(&self, node: NodeId) -> DiskSummary {
        let Durable { term, vote, log } = &self.server(node).durable;
        let snapshot = (log.base, log.base_term);
        DiskSummary { term: *term, vote: *vote, snapshot, last: (log.last(), log.last_term()) }
    }

    /// The minimum time for which a timer of this server has run if it was set at `since`, by the
    /// server's own clock. Leaves out the time before the server's last pause, and before the last
    /// jump or change of rate of its clock.
    pub fn min_elapsed(&self, node: NodeId, since: Time) -> Duration {
        let server = self.server(node);
        let span = self.stamp.at.since(since.max(server.steady_since));
        if server.clock_rate == labrpc::sim::TRUE_RATE {
            return span;
        }
        let nanos = span.as_nanos() * u128::from(server.clock_rate) / 1_000_000;
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    }

    /// Whether the timers of a server have run evenly since `since`. Then
    /// [`GhostState::min_elapsed`] returns all the time that has passed on the server's clock.
    pub fn is_steady_since(&self, node: NodeId, since: Time) -> bool {
        self.server(node).steady_since <= since
    }

    /// All servers with their ids.
    pub fn servers(&self) -> impl Iterator<Item = (NodeId, &GhostServer)> {
        let before = self.before;
        self.servers
            .iter()
            .enumerate()
            .skip(1)
            .map(move |(slot, server)| (NodeId(before + slot as u32), server))
    }

    /// The ids of all servers.
    pub fn server_ids(&self) -> NodeSet {
        self.servers_where(|_| true)
    }

    /// The last entry that is known to be committed.
    pub fn commit_index(&self) -> Index {
        Index(self.committed.len() as u64)
    }

    /// The committed entry at `index`.
    pub fn committed(&self, index: Index) -> Option<&Committed> {
        self.committed.get(index.0.checked_sub(1)? as usize)
    }

    /// The last entry that was certainly committed in a term before `term`.
    pub fn commit_before_term(&self, term: Term) -> Index {
        Index(self.committed.partition_point(|entry| entry.by_term < term) as u64)
    }

    /// The hash of the committed log up to `index`, if known.
    pub fn committed_chain(&self, index: Index) -> Option<u64> {
        if index == Index(0) { Some(super::log::EMPTY_CHAIN) } else { self.committed(index)?.chain }
    }

    /// The digest of the state of the runner's service after the committed entry at `index`.
    pub fn committed_state_digest(&self, index: Index) -> Option<u64> {
        if index == Index(0) {
            Some(INITIAL_STATE_DIGEST)
        } else {
            self.committed(index).map(|entry| entry.digest)
        }
    }

    /// The servers that have the entry on disk, in the log or covered by a snapshot.
    pub fn durable_copies(&self, index: Index, term: Term, hash: u64) -> NodeSet {
        self.servers_where(|server| server.durable.log.contains(index, term, hash))
    }

    /// Like [`GhostState::durable_copies`], but without servers that have truncated the entry in
    /// memory: their disks will follow.
    pub fn lasting_copies(&self, index: Index, term: Term, hash: u64) -> NodeSet {
        self.servers_where(|server| {
            let memory = server.memory.as_ref();
            server.durable.log.contains(index, term, hash)
                && memory.is_none_or(|memory| memory.log.contains(index, term, hash))
        })
    }

    /// The servers that satisfy a condition.
    pub fn servers_where(&self, is: impl Fn(&GhostServer) -> bool) -> NodeSet {
        self.servers().filter(|(_, server)| is(server)).map(|(node, _)| node).collect()
    }

    /// Adds a fact. The oracle calls this after the checks with `When::Before` and before those
    /// with `When::After`.
    #[inline(always)]
    pub fn learn(&mut self, fact: &Fact<'_>) {
        match *fact {
            Fact::Emitted { event: Event::Applied { .. }, .. } => self.emits = true,
            Fact::Emitted { node, event } => self.learn_event(node, event),
            Fact::Durable { node, change } => self.learn_durable(node, change),
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::AppendReply { term, match_index }),
            } => {
                let server = self.server_mut(packet.from);
                server.refusals = match match_index {
                    None => server.refusals + 1,
                    Some(Index(0)) => server.refusals,
                    Some(_) => 0,
                };
                server.acked = match_index.map_or(server.acked, |it| server.acked.max((*term, it)));
            }
            Fact::Sent {
                packet,
                wire: Some(MessageSummary::InstallReply { term, match_index: Some(matched) }),
            } => {
                let server = self.server_mut(packet.from);
                let (latest, count) = server.installs;
                server.installs = (*matched, if latest == *matched { count + 1 } else { 1 });
                server.acked = server.acked.max((*term, *matched));
            }
            Fact::Applied { node, index, term, hash } => {
                self.learn_applied(node, index, term, hash)
            }
            Fact::Restored { node, index, .. } => {
                let server = self.server_mut(node);
                (server.applied, server.applied_any) = (index, true);
            }
            Fact::Sent { .. } | Fact::Delivered { .. } => {}
            _ => self.learn_other(fact),
        }
    }

    fn learn_other(&mut self, fact: &Fact<'_>) {
        let now = self.stamp.at;
        match *fact {
            Fact::StateDigest { index, digest, .. } => {
                _ = self.states.entry(index).or_insert(digest)
            }
            Fact::Booting { node, .. } => {
                let server = self.server_mut(node);
                (server.up, server.memory) = (true, None);
                (server.applied, server.applied_any) = (Index(0), false);
                server.steady_since = now;
            }
            Fact::TimersDisturbed { node, rate } => {
                let server = self.server_mut(node);
                server.steady_since = now;
                server.clock_rate = rate.unwrap_or(server.clock_rate);
            }
            Fact::Crashed { node } => {
                let server = self.server_mut(node);
                (server.up, server.memory) = (false, None);
            }
            Fact::DataLost { node, left } => {
                let server = self.server_mut(node);
                let had = (server.durable.term, server.durable.log.last());
                server.before_loss = server.before_loss.max(had);
                (server.durable, server.acked) = (Durable::empty(), (Term(0), Index(0)));
                server.lost_data = true;
                left.iter().for_each(|change| self.learn_durable(node, change));
            }
            _ => {}
        }
    }

    fn learn_event(&mut self, node: NodeId, event: &Event) {
        // The simulator emits `Halted` when a disk fails, even for servers that emit no events.
        self.emits |= !matches!(event, Event::Halted { .. });
        if let Event::Recovered { term, vote, snapshot, .. } = event {
            // The server continues with the log on its disk. The check `recovery` compares the
            // event with the disk.
            let server = self.server_mut(node);
            server.memory = Some(Memory {
                term: *term,
                vote: *vote,
                role: Role::Follower,
                log: server.durable.log.clone(),
                commit: snapshot.0,
                progress: BTreeMap::new(),
            });
            return;
        }
        if let Event::Committed { index } = event {
            self.learn_committed(node, *index);
        }
        let chain = match event {
            Event::Compacted { index, .. } | Event::Installed { index, .. } => {
                self.committed_chain(*index)
            }
            _ => None,
        };
        let changes = matches!(event, Event::Appended { content: EntryPayload::Membership(_), .. });
        let before = if changes { self.configuration_of(node).members } else { NodeSet::NONE };
        let has_lost_data =
            |node: &NodeId| self.servers.get(self.slot(*node)).is_some_and(|it| it.lost_data);
        let is_loss = matches!(event, Event::EntriesLost { server, .. } if has_lost_data(server));
        let starts_at_zero = self.dialect.has(Difference::LogStartsAtZero);
        let Some(memory) = &mut self.server_mut(node).memory else { return };
        match event {
            Event::Term { term, vote } => (memory.term, memory.vote) = (*term, *vote),
            Event::Role { role, term } => {
                memory.role = *role;
                if *role == Role::Leader {
                    memory.progress.clear();
                    self.leaders.entry(*term).or_insert(node);
                }
                let campaigns = &mut self.server_mut(node).campaigns;
                *campaigns = *campaigns << 1 | u16::from(*role != Role::Follower);
            }
            Event::Appended { index: Index(0), .. } if starts_at_zero => {}
            Event::Appended { term, content, .. } => {
                memory.log.push_content(*term, content);
                if let EntryPayload::Membership(members) = content {
                    // A leader resets the match index of a learner that is new or returns.
                    let is_new =
                        |node: &NodeId| members.learners.contains(node) && !before.contains(*node);
                    memory.progress.retain(|peer, _| !is_new(peer));
                }
            }
            Event::Truncated { from } => memory.log.truncate_from(*from),
            Event::Progress { peer, match_index, next_index } => {
                memory.progress.insert(*peer, (*match_index, *next_index));
            }
            // The leader resets the match index of a server that has lost entries.
            Event::EntriesLost { server, .. } if is_loss => _ = memory.progress.remove(server),
            Event::Committed { index } => memory.commit = *index,
            Event::Compacted { index, term } | Event::Installed { index, term, .. } => {
                memory.log.install_snapshot(*index, *term, chain);
                memory.commit = memory.commit.max(*index);
            }
            _ => {}
        }
    }

    fn learn_durable(&mut self, node: NodeId, change: &DurableChange) {
        let chain = match change {
            DurableChange::Snapshot { index, .. } => self.committed_chain(*index),
            _ => None,
        };
        let durable = &mut self.server_mut(node).durable;
        match change {
            DurableChange::HardState { term, vote } => {
                (durable.term, durable.vote) = (*term, *vote)
            }
            DurableChange::Truncated { from } => durable.log.truncate_from(*from),
            DurableChange::Entry { term, content, .. } => durable.log.push_content(*term, content),
            DurableChange::Snapshot { index, term, .. } => {
                durable.log.install_snapshot(*index, *term, chain)
            }
        }
    }

    fn learn_committed(&mut self, node: NodeId, index: Index) {
        while self.commit_index() < index {
            let next = self.commit_index().next();
            let Some(memory) = self.memory(node) else { return };
            let (by_term, Some(item)) = (memory.term, memory.log.get(next)) else { return };
            let members = memory.log.configuration_entry(next).cloned();
            self.commit_next(Some(item.term), item.hash, by_term);
            members.iter().for_each(|members| self.configurations.commit(next, members));
        }
    }

    fn learn_applied(&mut self, node: NodeId, index: Index, term: Option<Term>, hash: u64) {
        let server = self.server_mut(node);
        (server.applied, server.applied_any) = (index, true);
        if index == self.commit_index().next() {
            let on_disk = self.server(node).durable.log.get(index).filter(|item| item.hash == hash);
            // The leader made its term durable before it committed the entry.
            let by_term =
                self.servers().map(|(_, server)| server.durable.term).max().unwrap_or(Term(0));
            let members = on_disk
                .and_then(|_| self.server(node).durable.log.configuration_entry(index))
                .cloned();
            self.commit_next(term.or(on_disk.map(|item| item.term)), hash, by_term);
            members.iter().for_each(|members| self.configurations.commit(index, members));
        }
    }

    fn commit_next(&mut self, term: Option<Term>, hash: u64, by_term: Term) {
        let last = self.commit_index();
        let by_term = self.committed.last().map_or(by_term, |last| last.by_term.max(by_term));
        let digest =
            self.committed_state_digest(last).expect("the last committed entry has a digest");
        let chain = self
            .committed_chain(last)
            .zip(term)
            .map(|(chain, term)| extend_chain(chain, term, hash));
        let since = self.stamp.at;
        self.committed.push(Committed {
            term,
            hash,
            chain,
            by_term,
            digest: extend_state_digest(digest, hash),
            since,
        });
    }
}
