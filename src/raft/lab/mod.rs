//! Plugs this Raft into the simulator. The protocol itself does not depend on this module.
//!
//! Start with this file, which boots servers and decodes their messages for the simulator.
//! `disk_decoder.rs` then shows how the simulator's checks read a server's disk without relying on
//! the storage code under test.

pub mod disk_decoder;
mod trial_recovery;

use super::bugs::Bug;
use super::config::Config;
use super::driver::node::{Delivery, DriverOptions, Node};
use super::message::{
    AppendEntriesReply, AppendOutcome, InstallSnapshotReply, Message, PreVote, PreVoteReply,
    ReadIndex, ReadIndexReply, RequestVote, RequestVoteReply, TimeoutNow, kind,
};
use super::storage;
use super::types::{Entry, EntryId, Index, Payload, Saved, Term};
use crate::handlers::handler;
use bytes::Bytes;
use disk_decoder::DecodedDisk;
use futures::Stream;
use futures::future::BoxFuture;
use labrpc::persister::{self, Directory};
use labrpc::settings;
use labrpc::sim::DiskView;
use labrpc::{Direction, EntryPayload, Env, Kind, Members, NodeId};
use serde::Deserialize;
use sim_model::plan::Knobs;
use sim_model::system::{
    ApplyMsg, Booted, BugInfo, Capabilities, DiskPart, DiskSummary, DiskTracker, DurableChange,
    MessageClass, MessageSummary, PeerSetup, RaftPeer, Recovered, SystemOptions, SystemUnderTest,
    append_changes,
};
use std::error::Error;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use trial_recovery::TrialRecovery;

/// This repository's Raft, for the laboratory.
pub struct ShardlabRaft;

/// The owner of the files of a server.
pub(crate) fn identity(node: NodeId) -> String {
    format!("raft {node}")
}

/// The driver's settings for a run.
pub(crate) fn options(setup: &PeerSetup) -> DriverOptions {
    DriverOptions {
        inputs_per_ready: setup.knobs.inputs_per_ready.map(|most| most as usize),
        identity: identity(setup.me),
        peers: setup.servers.clone(),
    }
}

/// The protocol's settings for a run.
pub(crate) fn config(setup: &PeerSetup) -> Config {
    // A spare server knows no members before it receives a membership from the cluster.
    let initial = setup.voters.iter().copied().filter(|_| setup.voters.contains(&setup.me));
    let Knobs { election, heartbeat, .. } = setup.knobs;
    let knobs = &setup.knobs;
    let defaults = Config::new(setup.me, initial);
    Config {
        election_timeout: (election.min.0, election.max.0),
        heartbeat: heartbeat.0,
        max_entries: knobs.max_entries.map_or(usize::MAX, |most| most as usize),
        max_inflight: knobs.max_inflight as usize,
        empty_heartbeats: knobs.empty_heartbeats,
        noop_on_election: knobs.noop,
        pre_vote: knobs.pre_vote,
        check_quorum: knobs.check_quorum,
        retransmit_votes: knobs.retransmit_votes,
        chunk: knobs.chunk.into(),
        max_unapplied: knobs.max_unapplied.into(),
        max_uncommitted: knobs.max_pending.map_or(defaults.max_uncommitted, u64::from),
        bug: setup.bug.as_deref().and_then(Bug::named),
        ..defaults
    }
}

impl SystemUnderTest for ShardlabRaft {
    fn name(&self) -> &'static str {
        "raft"
    }

    fn boot(&self, env: Env, setup: PeerSetup) -> BoxFuture<'static, Result<Booted, String>> {
        Box::pin(async move {
            let mut config = config(&setup);
            config.retained_bytes =
                settings::RAFT_RETAINED_BYTES.get(&env.tuning()).unwrap_or(config.retained_bytes);
            let node = Node::boot(env, config, options(&setup))
                .await
                .map_err(|error| error.to_string())?;
            Ok(Booted { peer: Arc::new(node.clone()), applies: Box::pin(Deliveries(node)) })
        })
    }

    fn recover(&self, node: NodeId, disk: &dyn Directory) -> Result<Recovered, String> {
        recover(node, disk, false).map(|(state, _)| state).map_err(|refused| refused.to_string())
    }

    fn follow(self: Arc<Self>, node: NodeId) -> Box<dyn DiskTracker> {
        Box::new(DiskFollower::new(node, false))
    }

    fn decode(&self, kind: Kind, _: Direction, body: &[u8]) -> Option<MessageSummary> {
        explain(kind, body)
    }

    fn handlers(&self) -> Vec<(Kind, Option<String>)> {
        vec![
            (kind::PRE_VOTE, handler!("raft/extensions/pre_vote.rs", on_pre_vote)),
            (kind::PRE_VOTE_REPLY, handler!("raft/extensions/pre_vote.rs", on_pre_vote_reply)),
            (kind::VOTE, handler!("raft/election.rs", on_request_vote)),
            (kind::VOTE_REPLY, handler!("raft/election.rs", on_request_vote_reply)),
            (kind::APPEND, handler!("raft/replication.rs", on_append_entries)),
            (kind::APPEND_REPLY, handler!("raft/replication.rs", on_append_entries_reply)),
            (kind::INSTALL, handler!("raft/extensions/snapshot.rs", on_install_snapshot)),
            (
                kind::INSTALL_REPLY,
                handler!("raft/extensions/snapshot.rs", on_install_snapshot_reply),
            ),
            (kind::TIMEOUT_NOW, handler!("raft/extensions/transfer.rs", on_timeout_now)),
            (kind::READ_INDEX, handler!("raft/extensions/reads.rs", on_read_index)),
            (kind::READ_INDEX_REPLY, handler!("raft/extensions/reads.rs", on_read_index_reply)),
        ]
    }

    fn kinds(&self, part: MessageClass) -> &'static [Kind] {
        match part {
            MessageClass::VoteRequest => &[kind::PRE_VOTE, kind::VOTE],
            MessageClass::VoteReply => &[kind::PRE_VOTE_REPLY, kind::VOTE_REPLY],
            MessageClass::Append => &[kind::APPEND],
            MessageClass::AppendReply => &[kind::APPEND_REPLY],
            MessageClass::Install => &[kind::INSTALL],
            MessageClass::InstallReply => &[kind::INSTALL_REPLY],
            MessageClass::ReadIndex => &[kind::READ_INDEX],
            MessageClass::ReadIndexReply => &[kind::READ_INDEX_REPLY],
            _ => &[],
        }
    }

    fn options(&self) -> SystemOptions {
        let mut options = SystemOptions::default();
        options.decodes_messages = true;
        options.capabilities = Capabilities {
            snapshots: true,
            pre_vote: true,
            check_quorum: true,
            noop: true,
            transfer: true,
            reads: true,
            membership: true,
            own_state: false,
            groups: false,
            log_repair: true,
            outdated_peers: true,
            leases: true,
            follower_reads: true,
            transactions: false,
            snapshot_digests: false,
            engines: false,
            efficient: true,
        };
        options.survives_fork = true;
        options.supported_settings =
            sim_model::plan::SETTINGS.iter().map(|setting| setting.name).collect();
        options
    }

    fn bugs(&self) -> Vec<BugInfo> {
        crate::bugs::cards("raft")
    }
}

impl RaftPeer for Node {
    fn start(&self, command: Bytes) -> BoxFuture<'_, Option<(Index, Term)>> {
        Box::pin(async move { Node::start(self, command).await.ok().map(|id| (id.index, id.term)) })
    }

    fn state(&self) -> (Term, bool) {
        Node::state(self)
    }

    fn snapshot(&self, index: Index, content: Bytes) {
        Node::snapshot(self, index, content);
    }

    fn applied(&self, index: Index) {
        Node::applied(self, index);
    }

    fn transfer(&self, to: NodeId) {
        Node::transfer(self, to);
    }

    fn reconcile_membership(&self, voters: Vec<NodeId>) -> BoxFuture<'_, Option<bool>> {
        Box::pin(async move { Node::reconcile_membership(self, &voters).await.ok() })
    }

    fn read(&self) -> BoxFuture<'_, Option<Index>> {
        Box::pin(async move { Node::read(self).await.ok() })
    }

    fn queue_lengths(&self) -> Vec<(&'static str, usize)> {
        self.watch_queues()
    }
}

/// The deliveries of a node in the form that the laboratory's service expects.
struct Deliveries(Node);

impl Stream for Deliveries {
    type Item = ApplyMsg;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<ApplyMsg>> {
        self.0.poll_deliver(context).map(|delivery| {
            Some(match delivery {
                Delivery::Entry(Entry {
                    id: EntryId { term, index },
                    payload: Payload::Command(command),
                }) => ApplyMsg::Command { index, term: Some(term), command },
                Delivery::Entry(Entry {
                    id: EntryId { term, index },
                    payload: Payload::Membership(membership),
                }) => ApplyMsg::Membership { index, term: Some(term), members: membership.into() },
                Delivery::Entry(Entry { id: EntryId { term, index }, payload: Payload::Noop }) => {
                    ApplyMsg::Noop { index, term: Some(term) }
                }
                Delivery::Snapshot { meta, content } => {
                    ApplyMsg::Snapshot { index: meta.last.index, content }
                }
            })
        })
    }
}

// --- the disk

/// The state that the server's own code recovers from a disk, and the membership in the snapshot.
/// With `skips_content`, the content of the snapshot stays empty.
pub(crate) fn recover(
    node: NodeId,
    disk: &dyn Directory,
    skips_content: bool,
) -> Result<(Recovered, Option<Members>), Box<dyn Error>> {
    let records = persister::read_records(disk, &identity(node))?.unwrap_or_default();
    let saved = Saved::recover(records.iter())?;
    let snapshot = match saved.snapshot.as_ref().map(|meta| meta.last) {
        Some(last) if skips_content => Some((last.index, last.term, Bytes::new())),
        Some(last) => {
            let id = storage::snapshot_id(last);
            let content = persister::read_snapshot(disk, id, &identity(node))?;
            Some((last.index, last.term, content.into()))
        }
        None => None,
    };
    let entries = saved
        .entries
        .into_iter()
        .map(|entry| (entry.id.index, entry.id.term, content(entry.payload)));
    let state = Recovered {
        term: saved.hard_state.term,
        vote: saved.hard_state.vote,
        snapshot,
        entries: entries.collect(),
    };
    Ok((state, saved.snapshot.map(|meta| meta.membership.into())))
}

fn content(payload: Payload) -> EntryPayload {
    match payload {
        Payload::Noop => EntryPayload::Noop,
        Payload::Command(command) => EntryPayload::Command(command),
        Payload::Membership(membership) => EntryPayload::Membership(Box::new(membership.into())),
    }
}

/// Follows the disk of one server with the independent decoder.
pub(crate) struct DiskFollower {
    node: NodeId,
    /// Whether to leave the content of snapshots empty.
    skips_content: bool,
    pub decoded: DecodedDisk,
    trial: TrialRecovery,
}

impl DiskFollower {
    pub fn new(node: NodeId, skips_content: bool) -> DiskFollower {
        DiskFollower {
            node,
            skips_content,
            decoded: DecodedDisk::default(),
            trial: TrialRecovery::default(),
        }
    }

    fn read(&self, disk: &DiskView<'_>) -> Result<DecodedDisk, String> {
        self.decoded.read_again(disk, &identity(self.node), self.skips_content)
    }

    /// The state that the server must recover, if its own code finds the same.
    pub fn expected_state(&self, disk: &DiskView<'_>) -> Result<Recovered, String> {
        let read = (!self.decoded.is_current(disk)).then(|| self.read(disk)).transpose()?;
        let decoded = read.as_ref().unwrap_or(&self.decoded);
        let (state, members) = recover(self.node, disk, self.skips_content)
            .map_err(|refused| format!("the server refuses an intact disk: {refused}"))?;
        if state == decoded.state && members == decoded.members {
            return Ok(state);
        }
        let finds = state.summary();
        let holds = decoded.state.summary();
        Err(format!("the server misreads its disk: it finds {finds}; the disk holds {holds}"))
    }
}

impl DiskTracker for DiskFollower {
    fn changed(
        &mut self,
        disk: &DiskView<'_>,
        what: DiskPart<'_>,
        changes: &mut Vec<DurableChange>,
    ) -> Result<(), String> {
        match what {
            DiskPart::File(file) if file == self.decoded.log => {
                let earlier = changes.len();
                let outcome = self.decoded.follow(disk, changes);
                let trials = changes[earlier..].iter().map(|change| self.trial.replay(change));
                trials.fold(outcome, Result::and)
            }
            DiskPart::File(_) => Ok(()),
            // A new snapshot file matters only when a record names it.
            DiskPart::Directory if self.decoded.has_newest_log(disk) => Ok(()),
            DiskPart::Directory | DiskPart::Everything => {
                let found = self.read(disk)?;
                append_changes(&self.decoded.state, &found.state, changes);
                self.trial = TrialRecovery::starting_from(&found.state);
                self.decoded = found;
                // A log is complete when it gets its name. Records follow later.
                if what == DiskPart::Directory { self.decoded.expect_sealed() } else { Ok(()) }
            }
        }
    }

    fn expected(&self, disk: &DiskView<'_>) -> Result<DiskSummary, String> {
        self.expected_state(disk).map(|state| state.summary())
    }
}

// --- messages

/// The fields of an AppendEntries before the entries themselves, and the number of entries.
#[derive(Deserialize)]
struct AppendHead {
    _variant: u32,
    term: Term,
    prev_log: EntryId,
    leader_commit: Index,
    _round: u64,
    _match_index: Index,
    entries: u64,
}

/// The fields of an InstallSnapshot before its data, and the length of the data.
#[derive(Deserialize)]
struct InstallHead {
    _variant: u32,
    term: Term,
    snapshot: super::types::SnapshotMeta,
    offset: u64,
    _done: bool,
    bytes: u64,
}

fn explain(kind: Kind, body: &[u8]) -> Option<MessageSummary> {
    // Messages of these two kinds can be long, so only their first fields are decoded.
    if kind == kind::APPEND {
        let head: AppendHead = labgob::decode_prefix(body).ok()?;
        let prev = (head.prev_log.index, head.prev_log.term);
        return Some(MessageSummary::Append {
            term: head.term,
            prev,
            entries: head.entries,
            commit: head.leader_commit,
        });
    }
    if kind == kind::INSTALL {
        let head: InstallHead = labgob::decode_prefix(body).ok()?;
        let last = (head.snapshot.last.index, head.snapshot.last.term);
        return Some(MessageSummary::Install {
            term: head.term,
            last,
            chunk: (head.offset, head.bytes),
        });
    }
    Some(match labgob::decode::<Message>(body).ok()? {
        Message::PreVote(PreVote { term, last_log: last }) => {
            MessageSummary::VoteRequest { term, last: (last.index, last.term), pre: true }
        }
        Message::RequestVote(RequestVote { term, last_log: last, .. }) => {
            MessageSummary::VoteRequest { term, last: (last.index, last.term), pre: false }
        }
        Message::PreVoteReply(PreVoteReply { term, granted }) => {
            MessageSummary::VoteReply { term, granted, pre: true }
        }
        Message::RequestVoteReply(RequestVoteReply { term, granted }) => {
            MessageSummary::VoteReply { term, granted, pre: false }
        }
        Message::AppendEntriesReply(AppendEntriesReply { term, outcome, .. }) => {
            let matched = match outcome {
                AppendOutcome::Accepted { match_index } => Some(match_index),
                _ => None,
            };
            MessageSummary::AppendReply { term, match_index: matched }
        }
        Message::InstallSnapshotReply(InstallSnapshotReply { term, snapshot, done, .. }) => {
            MessageSummary::InstallReply { term, match_index: done.then_some(snapshot.index) }
        }
        Message::TimeoutNow(TimeoutNow { term })
        | Message::ReadIndex(ReadIndex { term, .. })
        | Message::ReadIndexReply(ReadIndexReply { term, .. }) => MessageSummary::Other { term },
        Message::AppendEntries(_) | Message::InstallSnapshot(_) => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::message::{AppendEntries, InstallSnapshot};
    use crate::raft::types::{Membership, SnapshotMeta};

    #[test]
    fn long_messages_are_explained_without_decoding_their_payload() {
        let id = |term, index| EntryId::new(Term(term), Index(index));
        let entry = Entry { id: id(3, 8), payload: Payload::Command(vec![7; 300].into()) };
        let append = Message::AppendEntries(AppendEntries {
            term: Term(3),
            prev_log: id(2, 7),
            leader_commit: Index(6),
            round: 5,
            match_index: Index(7),
            entries: vec![entry.clone(), entry],
            match_term: Term(2),
        });
        let facts = MessageSummary::Append {
            term: Term(3),
            prev: (Index(7), Term(2)),
            entries: 2,
            commit: Index(6),
        };
        assert_eq!(explain(append.kind(), &labgob::encode(&append).unwrap()), Some(facts));
        let install = Message::InstallSnapshot(InstallSnapshot {
            term: Term(3),
            snapshot: SnapshotMeta {
                last: id(2, 7),
                membership: Membership::of([NodeId(1), NodeId(2)]),
            },
            offset: 100,
            done: true,
            data: vec![1; 77].into(),
        });
        let facts =
            MessageSummary::Install { term: Term(3), last: (Index(7), Term(2)), chunk: (100, 77) };
        assert_eq!(explain(install.kind(), &labgob::encode(&install).unwrap()), Some(facts));
    }
}
